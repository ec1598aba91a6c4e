//! Finds and loads plugins. A command has one [`PluginLoader`], and each of its runs has its own [`Plugins`].

use std::{
    collections::HashMap,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use kperf_plugins::BuiltinPlugin;
/// Third-party plugins are compiled and validated in child processes of this program, so `main` calls this first.
pub use kperf_runtime::run_as_child;
use kperf_runtime::{Compiler, Limits, Plugin, PluginManifest, PrecompiledCode};

pub mod catalog;
pub mod componentize;
pub mod file_access;
pub mod installed;
mod loader;
pub mod lockfile;
pub mod oci_registry;
pub mod opened_files;
mod path_suggestions;
pub mod plugin_index;
mod shared_runtime;
pub mod shorthands;
mod unknown_plugin;

use kperf_process::terminal;

use self::shared_runtime::SharedRuntime;
pub use self::{loader::PluginLoader, unknown_plugin::suggest_only};

/// The plugins of one run. Each component is loaded once.
pub struct Plugins {
    loader: PluginLoader,
    shared: Arc<SharedRuntime>,
    loaded: HashMap<String, Arc<Plugin>>,
    /// The compiler of built-in generators.
    generator_compiler: Compiler,
    loading_time: Duration,
}

/// A component that has been resolved but not loaded.
#[derive(Debug)]
pub struct ResolvedComponent {
    /// The path, built-in name or reference, for messages.
    pub label: String,
    pub bytes: Vec<u8>,
    pub is_builtin: bool,
    /// For a component from a registry: the reference by digest, which always resolves to the same bytes.
    pub reference: Option<String>,
}

impl Plugins {
    /// Uses the default limits and the user's cache of compiled code.
    pub fn new(loader: &PluginLoader) -> anyhow::Result<Self> {
        Self::with_memory_bytes(loader, Limits::default().memory_bytes)
    }

    /// For commands that send no load, where the speed of generators does not matter.
    pub fn for_validation(loader: &PluginLoader) -> anyhow::Result<Self> {
        Ok(Self::new(loader)?.sending_load(false))
    }

    /// With `false`, as in a dry run, built-in generators get the compiler that takes less time.
    #[must_use]
    pub fn sending_load(mut self, sends_load: bool) -> Self {
        self.generator_compiler = if sends_load {
            Compiler::Optimizing
        } else {
            Compiler::Baseline
        };
        self
    }

    /// Uses the default limits, except for the memory limit of each plugin.
    pub fn with_memory(loader: &PluginLoader, mib: u64) -> anyhow::Result<Self> {
        Self::with_memory_bytes(loader, mib << 20)
    }

    fn with_memory_bytes(loader: &PluginLoader, bytes: u64) -> anyhow::Result<Self> {
        Ok(Self {
            loader: loader.clone(),
            shared: loader.runtimes().get_or_start(bytes)?,
            loaded: HashMap::new(),
            generator_compiler: Compiler::Optimizing,
            loading_time: Duration::ZERO,
        })
    }

    pub fn loader(&self) -> &PluginLoader {
        &self.loader
    }

    /// Loads the plugin that `name` refers to; see [`PluginLoader::resolve`].
    pub fn load(&mut self, name: &str) -> anyhow::Result<Arc<Plugin>> {
        if let Some(plugin) = self.loaded.get(name) {
            return Ok(Arc::clone(plugin));
        }
        // Resolving a built-in plugin would decompress it. With `.wasm`, a local file takes precedence.
        let plugin = match kperf_plugins::find(name).filter(|_| !name.ends_with(".wasm")) {
            Some(builtin) => self.load_builtin(builtin)?,
            None => self.load_component(&self.loader.resolve(name)?)?,
        };
        self.loaded.insert(name.to_owned(), Arc::clone(&plugin));
        Ok(plugin)
    }

    fn load_component(&mut self, component: &ResolvedComponent) -> anyhow::Result<Arc<Plugin>> {
        let label = &component.label;
        match kperf_plugins::find(label) {
            Some(builtin) if component.is_builtin => return self.load_builtin(builtin),
            Some(_) => terminal::print_message(format_args!(
                "plugin {label}: using the local file instead of the built-in plugin of the same name"
            )),
            None => {}
        }
        let start = Instant::now();
        let plugin = self.shared.runtime.load(label, &component.bytes)?;
        self.loading_time += start.elapsed();
        tracing::debug!("loaded plugin {label}");
        Ok(plugin)
    }

    fn load_builtin(&mut self, builtin: &BuiltinPlugin) -> anyhow::Result<Arc<Plugin>> {
        let start = Instant::now();
        let plugin = self
            .shared
            .load_builtin(builtin, self.builtin_compiler(builtin.name))?;
        self.loading_time += start.elapsed();
        tracing::debug!("loaded plugin {}", builtin.name);
        Ok(plugin)
    }

    fn builtin_compiler(&self, name: &str) -> Compiler {
        match catalog::builtin_manifest(name) {
            Some(manifest) if manifest.world.is_generator() => self.generator_compiler,
            _ => Compiler::Baseline,
        }
    }

    /// The time that [`Plugins::load`] has taken so far, most of it in the compiler.
    #[must_use]
    pub fn loading_time(&self) -> Duration {
        self.loading_time
    }

    /// Returns whether compiled code outlives this process.
    #[must_use]
    pub fn has_cache(&self) -> bool {
        self.shared.runtime.has_cache()
    }

    /// Compiles a component for every CPU of this architecture.
    pub fn precompile(&self, component: &ResolvedComponent) -> anyhow::Result<PrecompiledCode> {
        let compiler = (component.is_builtin).then(|| self.builtin_compiler(&component.label));
        Ok(self
            .shared
            .runtime
            .precompile(&component.label, &component.bytes, compiler)?)
    }

    /// Returns the manifest of the plugin that `name` refers to. Compiles the plugin only if it has no manifest section.
    pub fn manifest(&mut self, name: &str) -> anyhow::Result<Arc<PluginManifest>> {
        // With `.wasm`, a local file takes precedence.
        if let Some(manifest) = catalog::builtin_manifest(name).filter(|_| !name.ends_with(".wasm"))
        {
            return Ok(manifest);
        }
        let component = self.loader.resolve(name)?;
        Ok(Arc::new(
            match kperf_runtime::inspect(&component.label, &component.bytes)?.manifest {
                Some(manifest) => manifest,
                None => self.load(name)?.manifest().clone(),
            },
        ))
    }

    /// Returns the component with an up-to-date manifest section. This compiles it, and later runs find the code in the
    /// cache.
    pub fn add_manifest(&self, label: &str, component: &[u8]) -> anyhow::Result<Vec<u8>> {
        let component = kperf_runtime::without_manifest(component);
        let plugin = self.shared.runtime.load(label, &component)?;
        Ok(kperf_runtime::with_manifest(&component, plugin.manifest()))
    }

    /// Loads a plugin that is named on the command line, unless a lock file pins it to other content.
    pub fn load_argument(&mut self, name: &str) -> anyhow::Result<Arc<Plugin>> {
        let plugin = self.load(name)?;
        let unpinned_name = strip_digest(name);
        // A built-in plugin is not locked, even if a locked file has its name.
        if !plugin.is_trusted() || unpinned_name.contains(['/', '.']) {
            lockfile::check_argument(name, plugin.sha256())?;
        }
        Ok(plugin)
    }

    pub fn has_third_party_workload(&self) -> bool {
        let mut loaded = self.loaded.values();
        loaded
            .any(|plugin| plugin.world() != kperf_runtime::World::Exporter && !plugin.is_trusted())
    }
}

/// Separates the name of a plugin from its expected digest.
const DIGEST_SEPARATOR: &str = "@sha256:";

/// Returns whether `name` refers to a plugin in a registry.
#[must_use]
pub fn is_reference(name: &str) -> bool {
    name.starts_with(oci_registry::SCHEME)
}

/// Appends the expected SHA-256 digest to a plugin name.
pub fn with_digest(name: &str, digest: &str) -> String {
    let digest = digest.strip_prefix("sha256:").unwrap_or(digest);
    format!("{name}{DIGEST_SEPARATOR}{digest}")
}

/// Removes the digest from a plugin name.
pub fn strip_digest(name: &str) -> &str {
    name.split_once(DIGEST_SEPARATOR)
        .map_or(name, |(base, _)| base)
}

/// The interfaces that a plugin exports or imports, such as `kperf:workload/generator@0.1.0`.
pub fn interfaces(plugin: &Plugin, exported: bool) -> Vec<String> {
    plugin
        .inspection()
        .interfaces
        .iter()
        .filter(|interface| interface.exported == exported)
        .map(|interface| format!("{}@{}", interface.name, interface.version))
        .collect()
}

/// Returns `$KPERF_CACHE_DIR`, where an empty value disables the cache. The default is `kperf-host/plugins` in
/// `$XDG_CACHE_HOME` or `~/.cache`. Other programs write to those two directories, and must not be able to modify
/// compiled plugins.
pub fn cache_dir() -> Option<PathBuf> {
    user_directory("KPERF_CACHE_DIR", "XDG_CACHE_HOME", ".cache")
}

/// Returns the value of `variable`, or `None` if it is empty. The default is `kperf-host/plugins` in an XDG base directory.
fn user_directory(variable: &str, xdg_variable: &str, xdg_default: &str) -> Option<PathBuf> {
    if let Some(dir) = std::env::var_os(variable) {
        return (!dir.is_empty()).then(|| PathBuf::from(dir));
    }
    let base = std::env::var_os(xdg_variable)
        .map(PathBuf::from)
        .filter(|dir| dir.is_absolute())
        .or_else(|| std::env::home_dir().map(|home| home.join(xdg_default)))?;
    Some(base.join("kperf-host").join("plugins"))
}

#[cfg(test)]
mod tests;
