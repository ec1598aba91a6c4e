//! Gets the machine code of a component: from the cache, from the precompiled directory, or from a compiler.

use std::{
    io,
    path::Path,
    sync::{Arc, PoisonError},
};

use wasmtime::{Engine, component::Component};

use super::{Backend, Runtime, engine_error};
use crate::{
    compilation_cache::{Cache, load_code},
    error::{Phase, PluginError},
    inspect::inspect_with_limits,
    limited_subprocess::{SubprocessError, SubprocessRunner, Task},
    wasmtime_engine::{Compiler, compile, portable_engine},
    wasmtime_errors::PluginIdentity,
};

/// Code that [`Runtime::precompile`] has compiled.
#[derive(Debug)]
pub struct PrecompiledCode {
    engine: Engine,
    component_sha256: String,
    code: Vec<u8>,
}

impl PrecompiledCode {
    /// Adds the code to a directory for [`super::RuntimeConfig::precompiled_dir`], and creates the directory if necessary.
    pub fn write_to(&self, directory: &Path) -> io::Result<()> {
        Cache::create_precompiled(directory, &self.engine)?
            .write(&self.component_sha256, &self.code)
    }
}

impl Runtime {
    /// Compiles a component for every CPU of this architecture. `builtin` is the compiler of a built-in component; `None`
    /// treats the component as untrusted, like [`Runtime::load`].
    pub fn precompile(
        &self,
        label: &str,
        bytes: &[u8],
        builtin: Option<Compiler>,
    ) -> Result<PrecompiledCode, PluginError> {
        let inspection = Arc::new(inspect_with_limits(label, bytes, &self.limits)?);
        let identity = PluginIdentity {
            name: label.to_owned(),
            version: None,
            world: inspection.world,
            inspection,
        };
        let runner = self.subprocess_runner.as_ref();
        let child = runner
            .filter(|_| builtin.is_none())
            .map(|runner| (runner, Task::Precompile));
        with_fallback(builtin.unwrap_or(Compiler::Optimizing), |compiler| {
            let engine = portable_engine(compiler).map_err(|error| engine_error(&error))?;
            Ok(PrecompiledCode {
                code: self.compile(&engine, &identity, bytes, child)?,
                component_sha256: identity.inspection.code_sha256.clone(),
                engine,
            })
        })
    }

    pub(super) fn component(
        &self,
        backend: &Backend,
        identity: &PluginIdentity,
        wasm: &dyn Fn() -> Vec<u8>,
        subprocess_runner: Option<&SubprocessRunner>,
    ) -> Result<Component, PluginError> {
        let sha256 = &identity.inspection.code_sha256;
        let components = || {
            backend
                .components
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
        };
        if let Some(component) = components().get(sha256) {
            return Ok(component.clone());
        }
        let component = self.load_or_compile(backend, identity, wasm, subprocess_runner)?;
        components().insert(sha256.clone(), component.clone());
        Ok(component)
    }

    fn load_or_compile(
        &self,
        backend: &Backend,
        identity: &PluginIdentity,
        wasm: &dyn Fn() -> Vec<u8>,
        subprocess_runner: Option<&SubprocessRunner>,
    ) -> Result<Component, PluginError> {
        let sha256 = &identity.inspection.code_sha256;
        let mut caches = backend.caches();
        if let Some(component) = caches.find_map(|cache| cache.load(&backend.engine, sha256)) {
            return Ok(component);
        }
        let child = subprocess_runner.map(|runner| (runner, Task::Compile));
        let code = self.compile(&backend.engine, identity, &wasm(), child)?;
        let component = load_code(&backend.engine, &code).map_err(|error| {
            identity.engine_error(
                Phase::Compile,
                "invalid-code",
                "cannot load the compiled code",
                &error,
            )
        })?;
        if let Some(cache) = &backend.cache {
            cache.store(sha256, &code);
        }
        Ok(component)
    }

    /// Compiles with `engine`, or in a child process whose task selects an equivalent engine.
    fn compile(
        &self,
        engine: &Engine,
        identity: &PluginIdentity,
        bytes: &[u8],
        child: Option<(&SubprocessRunner, Task)>,
    ) -> Result<Vec<u8>, PluginError> {
        let _progress = self.on_compilation.map(|hook| hook(&identity.name));
        let mut process_limits = self.limits.compile;
        process_limits.cpu_seconds +=
            self.limits.compile_seconds_per_mib * (bytes.len() >> 20) as u64;
        let code = match child {
            Some((runner, task)) => runner.run(task, bytes, process_limits),
            None => compile(engine, bytes).map_err(SubprocessError::InvalidInput),
        };
        let compile_error = |code, message| identity.error(Phase::Compile, code, message);
        code.map_err(|error| match error {
            SubprocessError::InvalidInput(reason) => {
                let is_async = reason.contains("component model async");
                let error = compile_error("invalid-component", format!("invalid WebAssembly component: {reason}"));
                if is_async {
                    error.with_hint(
                        "kperf-host does not support async functions yet; with componentize-qjs, build with --sync",
                    )
                } else {
                    error
                }
            }
            SubprocessError::LimitExceeded(usage) => compile_error(
                "too-much-to-compile",
                format!(
                    "compilation of the plugin ({} KiB) exceeded a resource limit: it used {usage}",
                    bytes.len().div_ceil(1 << 10)
                ),
            ),
            SubprocessError::Failed(reason) => compile_error("no-compiler", reason),
        })
    }
}

/// Tries again with Cranelift if Winch fails, because Winch supports fewer CPUs.
pub(super) fn with_fallback<T>(
    compiler: Compiler,
    attempt: impl Fn(Compiler) -> Result<T, PluginError>,
) -> Result<T, PluginError> {
    match attempt(compiler) {
        Err(error) if compiler == Compiler::Baseline => {
            tracing::debug!("the baseline compiler failed: {error}");
            attempt(Compiler::Optimizing)
        }
        result => result,
    }
}
