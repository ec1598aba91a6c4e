//! [`Runtime`] turns the bytes of a component into a [`Plugin`]: it inspects, compiles and links the component, and
//! queries its identity.

use std::{
    any::Any,
    collections::HashMap,
    fmt,
    path::PathBuf,
    sync::{Arc, Mutex, OnceLock},
};

use wasmtime::{
    Engine,
    component::{Component, Linker},
};

use crate::{
    bindings_v0_1::exports::kperf::{benchmark::benchmark, core::identity},
    compilation_cache::Cache,
    config_schema::Schema,
    denied_imports,
    error::{Phase, PluginError, PluginErrorDetails},
    inspect::{Digests, Inspection, World, inspect_with_digests, inspect_with_limits},
    instance_state::{self, Guest, LinkedComponent},
    limited_subprocess::SubprocessRunner,
    limits::Limits,
    manifest::{PluginManifest, UPDATE_HINT},
    plugin::{Plugin, Trust},
    wasi::Seed,
    wasmtime_engine::{Compiler, new_engine, portable_engine, to_epochs},
    wasmtime_errors::PluginIdentity,
};

mod compilation;

pub use compilation::PrecompiledCode;

/// Called with a component's label when its compilation starts. The result is dropped when the compilation ends.
pub type CompilationHook = fn(&str) -> Box<dyn Any>;

#[derive(Clone, Debug, Default)]
pub struct RuntimeConfig {
    /// Directory for the compilation cache, which no other user may access; `None` = compile every time.
    pub cache_dir: Option<PathBuf>,
    /// Directory with code from [`Runtime::precompile`]. It is only read, after the cache.
    pub precompiled_dir: Option<PathBuf>,
    /// Program to start as a child process; usually this program. Its `main` must call [`crate::run_as_child`] first.
    /// The child compiles third-party plugins and validates their configurations, within [`Limits`]. `None` = do both
    /// in this process, without limits.
    pub child_program: Option<PathBuf>,
    pub on_compilation: Option<CompilationHook>,
    pub limits: Limits,
}

pub struct Runtime {
    limits: Arc<Limits>,
    cache_dir: Option<PathBuf>,
    precompiled_dir: Option<PathBuf>,
    subprocess_runner: Option<SubprocessRunner>,
    on_compilation: Option<CompilationHook>,
    add_benchmark_interfaces: instance_state::AddToLinker,
    /// Each backend is started when a plugin first needs it.
    optimizing: OnceLock<Result<Backend, PluginError>>,
    baseline: OnceLock<Result<Backend, PluginError>>,
}

/// The wasmtime engine of one compiler, and everything that is tied to that engine.
struct Backend {
    engine: Engine,
    cache: Option<Cache>,
    precompiled: Option<Cache>,
    /// The loaded code by its digest, because several plugins can share their code.
    components: Mutex<HashMap<String, Component>>,
    sync_linker: Linker<Guest>,
    exporter_linker: Linker<Guest>,
    benchmark_linker: Linker<Guest>,
}

impl Backend {
    fn start(compiler: Compiler, runtime: &Runtime) -> wasmtime::Result<Self> {
        let engine = new_engine(compiler)?;
        let cache_dir = runtime.cache_dir.as_deref();
        Ok(Self {
            cache: cache_dir.and_then(|dir| Cache::open(dir, &engine)),
            precompiled: match &runtime.precompiled_dir {
                Some(dir) => Cache::open_precompiled(dir, &portable_engine(compiler)?),
                None => None,
            },
            components: Mutex::default(),
            sync_linker: instance_state::sync_linker(&engine)?,
            exporter_linker: instance_state::exporter_linker(&engine)?,
            benchmark_linker: instance_state::benchmark_linker(
                &engine,
                runtime.add_benchmark_interfaces,
            )?,
            engine,
        })
    }

    /// The directories that may have a component's code, in order of preference.
    fn caches(&self) -> impl Iterator<Item = &Cache> {
        self.cache.iter().chain(&self.precompiled)
    }
}

fn engine_error(error: &wasmtime::Error) -> PluginError {
    PluginError::new(PluginErrorDetails {
        plugin: "runtime".to_owned(),
        code: "engine",
        message: format!("cannot start the WebAssembly runtime: {error:#}"),
        ..PluginErrorDetails::default()
    })
}

impl fmt::Debug for Runtime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Runtime").finish_non_exhaustive()
    }
}

impl Runtime {
    /// # Errors
    ///
    /// Fails if this machine cannot run WebAssembly.
    // The bindings of the benchmark interfaces are most of this crate's machine code, but a load never calls them. Only this
    // function refers to them, so `#[inline]` moves them to the calling crate, which the profile `quick` does not optimise.
    #[inline]
    pub fn new(config: RuntimeConfig) -> Result<Self, PluginError> {
        let mut runtime = Self {
            cache_dir: config.cache_dir,
            subprocess_runner: config
                .child_program
                .map(|program| SubprocessRunner { program }),
            precompiled_dir: config.precompiled_dir,
            on_compilation: config.on_compilation,
            limits: Arc::new(config.limits),
            add_benchmark_interfaces: crate::benchmark::add_to_linker,
            optimizing: OnceLock::new(),
            baseline: OnceLock::new(),
        };
        let backend = runtime.backend(Compiler::Optimizing)?;
        let (has_cache, has_precompiled) = (backend.cache.is_some(), backend.precompiled.is_some());
        // Forget an unusable directory, or the baseline backend would repeat the warning about it.
        runtime.cache_dir.take_if(|_| !has_cache);
        runtime.precompiled_dir.take_if(|_| !has_precompiled);
        Ok(runtime)
    }

    /// Returns whether compiled code outlives this process.
    #[must_use]
    pub fn has_cache(&self) -> bool {
        self.cache_dir.is_some()
    }

    fn backend(&self, compiler: Compiler) -> Result<&Backend, PluginError> {
        let backend = match compiler {
            Compiler::Optimizing => &self.optimizing,
            Compiler::Baseline => &self.baseline,
        };
        let started = backend
            .get_or_init(|| Backend::start(compiler, self).map_err(|error| engine_error(&error)));
        started.as_ref().map_err(Clone::clone)
    }

    /// Loads a third-party component. `label` identifies its origin in error messages.
    pub fn load(&self, label: &str, bytes: &[u8]) -> Result<Arc<Plugin>, PluginError> {
        let inspection = Arc::new(inspect_with_limits(label, bytes, &self.limits)?);
        let backend = self.backend(Compiler::Optimizing)?;
        let wasm = || bytes.to_vec();
        self.load_with(backend, label, &wasm, inspection, Trust::ThirdParty)
    }

    /// Loads a built-in component. It is trusted, so no child process is needed, and its `digests` are not verified.
    /// `outline` has the component's import, export and manifest sections. `wasm` returns the whole component, and is
    /// called only to compile it.
    pub fn load_builtin(
        &self,
        name: &str,
        outline: &[u8],
        wasm: &dyn Fn() -> Vec<u8>,
        digests: Digests,
        compiler: Compiler,
    ) -> Result<Arc<Plugin>, PluginError> {
        let inspection = inspect_with_digests(name, outline, &self.limits, Some(digests))?;
        let inspection = Arc::new(inspection);
        // Existing code is cheaper than even the baseline compiler.
        let mut caches = self.backend(Compiler::Optimizing)?.caches();
        let is_optimized = caches.any(|cache| cache.contains(&inspection.code_sha256));
        let compiler = if is_optimized {
            Compiler::Optimizing
        } else {
            compiler
        };
        compilation::with_fallback(compiler, |compiler| {
            self.load_with(
                self.backend(compiler)?,
                name,
                wasm,
                Arc::clone(&inspection),
                Trust::Builtin,
            )
        })
    }

    fn load_with(
        &self,
        backend: &Backend,
        label: &str,
        wasm: &dyn Fn() -> Vec<u8>,
        inspection: Arc<Inspection>,
        trust: Trust,
    ) -> Result<Arc<Plugin>, PluginError> {
        let subprocess_runner = match trust {
            Trust::Builtin => None,
            Trust::ThirdParty => self.subprocess_runner.clone(),
        };
        let mut identity = PluginIdentity {
            name: label.to_owned(),
            version: None,
            world: inspection.world,
            inspection,
        };
        let component = self.component(backend, &identity, wasm, subprocess_runner.as_ref())?;
        let link = |linker: &Linker<Guest>, denied_prefixes: &[&str]| {
            let linker = instance_state::with_denied_imports(linker, &component, denied_prefixes)
                .map_err(|error| {
                let message = format!(
                    "the plugin's imports are incompatible with this version of kperf-host: {error}"
                );
                identity.engine_error(Phase::Compile, "link", message, &error)
            })?;
            let prepared = linker.instantiate_pre(&component);
            prepared.map_err(|error| identity.interface_mismatch(Phase::Compile, &error))
        };
        // Every plugin runs `describe` in this component. Generators and tools use it for all calls, because their worlds
        // have no interface that is denied in `describe`.
        let sync_component = link(&backend.sync_linker, denied_imports::DENIED_IN_DESCRIBE)?;
        let async_component = match identity.world {
            World::Exporter => Some(link(
                &backend.exporter_linker,
                denied_imports::ALWAYS_DENIED,
            )?),
            World::Benchmark => Some(link(
                &backend.benchmark_linker,
                denied_imports::ALWAYS_DENIED,
            )?),
            _ => None,
        };
        let manifest = self.describe(backend, &identity, &sync_component)?;
        if let Some(section) = &identity.inspection.manifest
            && !section.is_snapshot_of(&manifest)
        {
            let message = "the plugin's manifest differs from what its code returns";
            return Err(identity
                .error(Phase::Describe, "invalid-manifest", message)
                .with_hint(UPDATE_HINT));
        }
        identity.name.clone_from(&manifest.name);
        identity.version = Some(manifest.version.clone());
        Ok(Arc::new(Plugin {
            identity,
            schema: match trust {
                Trust::Builtin => Schema::trusted(manifest.config_schema.clone()),
                Trust::ThirdParty => Schema::new(manifest.config_schema.clone()),
            },
            manifest,
            trust,
            subprocess_runner,
            engine: backend.engine.clone(),
            limits: Arc::clone(&self.limits),
            sync_component,
            async_component,
        }))
    }

    fn describe(
        &self,
        backend: &Backend,
        identity: &PluginIdentity,
        prepared: &LinkedComponent,
    ) -> Result<PluginManifest, PluginError> {
        let phase = Phase::Describe;
        let deadline = self.limits.describe_timeout;
        let mut store = Guest::new(identity, &self.limits, Some(Seed::default()))
            .into_store(&backend.engine, self.limits.generator_call_bytes);
        store.set_epoch_deadline(to_epochs(deadline));
        let instance = prepared
            .instantiate(&mut store)
            .map_err(|error| identity.trap(phase, &error, store.data(), deadline))?;
        let identity_exports = identity::GuestIndices::new(prepared)
            .and_then(|indices| indices.load(&mut store, &instance))
            .map_err(|error| identity.interface_mismatch(phase, &error))?;
        let raw_info = identity_exports
            .call_describe(&mut store)
            .map_err(|error| identity.trap(phase, &error, store.data(), deadline))?;
        let manifest = PluginManifest::from_description(raw_info, identity.world, &self.limits)
            .map_err(|(code, message)| identity.error(phase, code, message))?;
        instance_state::check_exports(&identity.inspection, prepared, &mut store, &instance)
            .map_err(|error| identity.interface_mismatch(phase, &error))?;
        let wanted_grants = match identity.world {
            World::Benchmark => benchmark::GuestIndices::new(prepared)
                .and_then(|benchmark| benchmark.load(&mut store, &instance))
                .and_then(|benchmark| benchmark.call_wanted_grants(&mut store))
                .map_err(|error| identity.trap(phase, &error, store.data(), deadline))?,
            _ => Vec::new(),
        };
        Ok(manifest.with_wanted_grants(&wanted_grants))
    }
}
