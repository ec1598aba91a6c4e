//! The wasmtime configuration, and the epoch ticker that enforces call timeouts.

use std::{
    sync::{Mutex, PoisonError},
    thread,
    time::Duration,
};

use kperf_text::one_line;
use wasmtime::{Config, Engine, EngineWeak, Strategy};

use crate::limits::Limits;

/// The compiler that translates a component to machine code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compiler {
    /// Cranelift: for generators, which run between requests, and for all third-party plugins, because more users have
    /// tested its sandbox.
    Optimizing,
    /// Winch, which compiles several times faster and produces slower code.
    Baseline,
}

/// An engine that runs plugins, and whose code uses all features of this machine's CPU.
pub(crate) fn new_engine(compiler: Compiler) -> Result<Engine, wasmtime::Error> {
    let engine = Engine::new(&config(compiler))?;
    add_to_ticker(&engine)?;
    Ok(engine)
}

/// An engine that only compiles, for every CPU of this architecture: with an explicit target, wasmtime enables no optional
/// CPU features. The [`new_engine`] of the same compiler accepts the code, because it requires only that the CPU has the
/// features that the code uses.
pub(crate) fn portable_engine(compiler: Compiler) -> Result<Engine, wasmtime::Error> {
    Engine::new(config(compiler).target(&target_lexicon::HOST.to_string())?)
}

/// Changing these settings does not require a new cache version, because cache keys include wasmtime's hash of the
/// settings.
fn config(compiler: Compiler) -> Config {
    let mut config = Config::new();
    config
        .strategy(match compiler {
            Compiler::Optimizing => Strategy::Cranelift,
            Compiler::Baseline => Strategy::Winch,
        })
        .wasm_component_model(true)
        // No world has async WIT functions, and support for them would cost 0.7 µs per call.
        .concurrency_support(false)
        // Tables for stack traces add an eighth to the compiled code. Only the author of a third-party plugin needs the
        // offsets in its trace, and wasmtime needs no native unwind information to collect one.
        .generate_address_map(compiler == Compiler::Optimizing)
        .native_unwind_info(false)
        .epoch_interruption(true);
    config
}

/// Compiles a component to code for [`crate::compilation_cache::load_code`].
pub(crate) fn compile(engine: &Engine, component: &[u8]) -> Result<Vec<u8>, String> {
    engine
        .precompile_component(component)
        .map_err(|error| one_line(&error.root_cause().to_string(), 500))
}

/// Advances the engine's epoch every [`Limits::EPOCH`] until it is dropped. The list is a static, so that the process
/// has only one ticker thread, whose wake-ups disturb the measurement. The thread ends with the last engine.
fn add_to_ticker(engine: &Engine) -> Result<(), wasmtime::Error> {
    static ENGINES: Mutex<Vec<EngineWeak>> = Mutex::new(Vec::new());
    let lock = || ENGINES.lock().unwrap_or_else(PoisonError::into_inner);
    let mut engines = lock();
    if engines.is_empty() {
        thread::Builder::new()
            .name("plugin-epoch".to_owned())
            // The thread only sleeps and increments epochs, so a small stack is enough.
            .stack_size(64 << 10)
            .spawn(move || {
                loop {
                    thread::sleep(Limits::EPOCH);
                    let mut engines = lock();
                    engines
                        .retain(|weak| weak.upgrade().inspect(Engine::increment_epoch).is_some());
                    if engines.is_empty() {
                        break;
                    }
                }
            })?;
    }
    engines.push(engine.weak());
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
