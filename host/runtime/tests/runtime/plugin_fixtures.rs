//! Misbehaving test plugins, and a runtime to load them.

use std::{
    fs,
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

use kperf_runtime::{Limits, Plugin, Runtime, RuntimeConfig};

/// The component with this name: `generator` or `exporter`.
pub(crate) fn bytes(kind: &str) -> Vec<u8> {
    fs::read(kperf_test_support::plugin_build::hostile(kind)).unwrap()
}

/// Size limits are small, so that they are reached quickly. Time limits are generous, so that tests pass on a busy machine.
pub(crate) fn limits() -> Limits {
    Limits {
        memory_bytes: 64 << 20,
        next_timeout: Duration::from_secs(20),
        open_timeout: Duration::from_secs(20),
        describe_timeout: Duration::from_secs(20),
        ..Limits::default()
    }
}

pub(crate) fn load(kind: &str, limits: Limits) -> Arc<Plugin> {
    // With an empty cache, concurrent tests would each compile the same plugin.
    static LOADING: Mutex<()> = Mutex::new(());
    let _guard = LOADING.lock();
    runtime(limits)
        .load(&format!("./{kind}.wasm"), &bytes(kind))
        .unwrap()
}

pub(crate) fn runtime(limits: Limits) -> Runtime {
    Runtime::new(RuntimeConfig {
        // A shared cache, so that each plugin is compiled once and not for every test.
        cache_dir: Some(Path::new(env!("CARGO_TARGET_TMPDIR")).join("code")),
        limits,
        ..RuntimeConfig::default()
    })
    .unwrap()
}
