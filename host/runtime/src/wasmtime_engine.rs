//! The wasmtime configuration, and the epoch ticker that enforces call timeouts.

use std::{thread, time::Duration};

use kperf_text::one_line;
use wasmtime::{Config, Engine};

use crate::limits::Limits;

/// Changing these settings does not require a new cache version, because cache keys include wasmtime's hash of the
/// settings.
pub(crate) fn new_engine() -> Result<Engine, wasmtime::Error> {
    let mut config = Config::new();
    config
        .wasm_component_model(true)
        // No world has async WIT functions, and support for them would cost 0.7 µs per call.
        .concurrency_support(false)
        .epoch_interruption(true);
    let engine = Engine::new(&config)?;
    start_ticker(&engine)?;
    Ok(engine)
}

/// Compiles a component to code for [`crate::compilation_cache::load_code`].
pub(crate) fn compile(engine: &Engine, component: &[u8]) -> Result<Vec<u8>, String> {
    engine
        .precompile_component(component)
        .map_err(|error| one_line(&error.root_cause().to_string(), 500))
}

/// Starts a thread that advances wasmtime's epoch every [`Limits::EPOCH`], until the engine is dropped.
fn start_ticker(engine: &Engine) -> Result<(), wasmtime::Error> {
    let weak = engine.weak();
    thread::Builder::new()
        .name("plugin-epoch".to_owned())
        // The thread only sleeps and increments the epoch, so a small stack is enough.
        .stack_size(64 << 10)
        .spawn(move || {
            loop {
                thread::sleep(Limits::EPOCH);
                match weak.upgrade() {
                    Some(engine) => engine.increment_epoch(),
                    None => break,
                }
            }
        })?;
    Ok(())
}

/// Converts a time limit to epochs. One epoch is added, since the current epoch has partly elapsed.
pub(crate) fn to_epochs(deadline: Duration) -> u64 {
    let rounded_up = deadline.as_nanos().div_ceil(Limits::EPOCH.as_nanos());
    u64::try_from(rounded_up)
        .unwrap_or(u64::MAX / 2)
        .saturating_add(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn epoch_deadlines_round_up() {
        assert_eq!(to_epochs(Duration::from_millis(250)), 6);
        assert_eq!(to_epochs(Duration::from_millis(251)), 7);
        assert_eq!(to_epochs(Duration::ZERO), 1);
    }
}
