//! Fuzzes plugin loading: arbitrary bytes either fail with a printable error or load as a plugin.
#![no_main]

use std::sync::LazyLock;

use kperf_runtime::{Runtime, RuntimeConfig};
use libfuzzer_sys::fuzz_target;

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    Runtime::new(RuntimeConfig::default()).expect("cannot create the plugin runtime")
});

fuzz_target!(|bytes: &[u8]| {
    match RUNTIME.load("fuzz.wasm", bytes) {
        Ok(plugin) => {
            let _ = plugin.resolve_config(None);
        }
        Err(error) => assert!(
            !error.to_string().chars().any(char::is_control),
            "{error:?}"
        ),
    }
});
