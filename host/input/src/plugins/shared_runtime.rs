//! The plugin runtime and the built-in plugins that all runs of a command share. Neither has the state of a run.

use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

use kperf_plugins::BuiltinPlugin;
use kperf_process::terminal::slow_step::SlowStep;
use kperf_runtime::{Compiler, Digests, Limits, Plugin, Runtime, RuntimeConfig};
use parking_lot::Mutex;

use super::cache_dir;

pub(super) struct SharedRuntime {
    pub(super) runtime: Runtime,
    builtins: Mutex<Vec<(&'static str, Compiler, Arc<Plugin>)>>,
}

/// One runtime for each memory limit.
#[derive(Default)]
pub(super) struct Runtimes(Mutex<BTreeMap<u64, Arc<SharedRuntime>>>);

impl Runtimes {
    /// Returns the runtime in which each plugin may use `memory_bytes`.
    pub(super) fn get_or_start(&self, memory_bytes: u64) -> anyhow::Result<Arc<SharedRuntime>> {
        let mut runtimes = self.0.lock();
        if let Some(shared) = runtimes.get(&memory_bytes) {
            return Ok(Arc::clone(shared));
        }
        let runtime = Runtime::new(RuntimeConfig {
            cache_dir: cache_dir(),
            precompiled_dir: std::env::var_os("KPERF_PRECOMPILED_DIR")
                .filter(|dir| !dir.is_empty())
                .map(PathBuf::from),
            child_program: Some(current_executable()),
            on_compilation: Some(|label| {
                Box::new(SlowStep::start(format!("compiling plugin {label}")))
            }),
            limits: Limits {
                memory_bytes,
                ..Limits::default()
            },
        })?;
        let shared = Arc::new(SharedRuntime {
            runtime,
            builtins: Mutex::default(),
        });
        runtimes.insert(memory_bytes, Arc::clone(&shared));
        Ok(shared)
    }
}

impl SharedRuntime {
    pub(super) fn load_builtin(
        &self,
        builtin: &BuiltinPlugin,
        compiler: Compiler,
    ) -> anyhow::Result<Arc<Plugin>> {
        let is_same = |(name, used, _): &&(&str, _, _)| (*name, *used) == (builtin.name, compiler);
        if let Some((.., plugin)) = self.builtins.lock().iter().find(is_same) {
            return Ok(Arc::clone(plugin));
        }
        let digests = Digests {
            sha256: builtin.sha256.to_owned(),
            code_sha256: builtin.code_sha256.to_owned(),
        };
        let (outline, wasm) = (builtin.outline(), || builtin.wasm());
        let plugin = self
            .runtime
            .load_builtin(builtin.name, &outline, &wasm, digests, compiler)?;
        self.builtins
            .lock()
            .push((builtin.name, compiler, Arc::clone(&plugin)));
        Ok(plugin)
    }
}

/// The path of this program. Prefers `/proc/self/exe`, which works even if the file was replaced or removed.
fn current_executable() -> PathBuf {
    let link = PathBuf::from("/proc/self/exe");
    if link.exists() {
        link
    } else {
        std::env::current_exe().unwrap_or(link)
    }
}
