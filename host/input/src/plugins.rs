//! Resolves plugin names and loads the plugins.

use std::{
    collections::HashMap,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context as _, bail};
use kperf_cluster::api::chunked_payload::sha256;
use kperf_plugins::BuiltinPlugin;
/// Third-party plugins are compiled and validated in child processes of this program, so `main` calls this first.
pub use kperf_runtime::run_as_child;
use kperf_runtime::{Compiler, Limits, Plugin, PluginManifest, PrecompiledCode};

pub mod catalog;
pub mod componentize;
pub mod file_access;
pub mod installed;
pub mod lockfile;
pub mod oci_registry;
pub mod opened_files;
mod path_suggestions;
pub mod plugin_index;
mod shared_runtime;
pub mod shorthands;
mod unknown_plugin;

use kperf_process::{terminal, untrusted_file};

pub use self::unknown_plugin::suggest_only;
use self::{oci_registry::Reference, shared_runtime::SharedRuntime, unknown_plugin::UnknownPlugin};

/// Resolves and loads plugins. Each component is loaded once.
pub struct Plugins {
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
    pub fn new() -> anyhow::Result<Self> {
        Self::with_memory_bytes(Limits::default().memory_bytes)
    }

    /// For commands that send no load, where the speed of generators does not matter.
    pub fn for_validation() -> anyhow::Result<Self> {
        Ok(Self::new()?.sending_load(false))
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
    pub fn with_memory(mib: u64) -> anyhow::Result<Self> {
        Self::with_memory_bytes(mib << 20)
    }

    fn with_memory_bytes(bytes: u64) -> anyhow::Result<Self> {
        Ok(Self {
            shared: SharedRuntime::get_or_start(bytes)?,
            loaded: HashMap::new(),
            generator_compiler: Compiler::Optimizing,
            loading_time: Duration::ZERO,
        })
    }

    /// Loads the plugin that `name` refers to; see [`resolve`].
    pub fn load(&mut self, name: &str) -> anyhow::Result<Arc<Plugin>> {
        if let Some(plugin) = self.loaded.get(name) {
            return Ok(Arc::clone(plugin));
        }
        // Resolving a built-in plugin would decompress it. With `.wasm`, a local file takes precedence.
        let plugin = match kperf_plugins::find(name).filter(|_| !name.ends_with(".wasm")) {
            Some(builtin) => self.load_builtin(builtin)?,
            None => self.load_component(&resolve(name)?)?,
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
        let component = resolve(name)?;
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

/// Resolves a plugin name from the user to a component.
///
/// | name | component |
/// | --- | --- |
/// | `quorum_list`, `quorum-list` | the built-in plugin, even if a file has that name |
/// | `hot_pods`, `hot-pods` | the installed plugin, unless a built-in plugin has that name |
/// | `quorum_list.wasm` | the file in the working directory if it exists, or else the built-in plugin |
/// | `./mine.wasm`, `dir/mine` | the file |
/// | `oci://ghcr.io/acme/hot-pods:1.2` | the component in that registry |
///
/// Any name can be followed by `@sha256:` and a digest; a component with different content is then rejected. For a
/// registry, this is the digest of the manifest, as in other OCI tools.
pub fn resolve(name: &str) -> anyhow::Result<ResolvedComponent> {
    if is_reference(name) {
        let reference: Reference = name.parse()?;
        opened_files::record_plugin(name);
        let registry_cache = cache_dir().map(|directory| directory.join("registry"));
        let fetched = oci_registry::fetch(&reference, registry_cache)?;
        return Ok(ResolvedComponent {
            label: reference.to_string(),
            bytes: fetched.component.clone(),
            is_builtin: false,
            reference: Some(reference.with_digest(&fetched.digest).to_string()),
        });
    }
    let unpinned_name = strip_digest(name);
    let component = resolve_local(unpinned_name)?;
    if let Some((_, expected)) = name.split_once(DIGEST_SEPARATOR) {
        let digest = sha256(&component.bytes);
        if !digest.eq_ignore_ascii_case(expected) {
            bail!(
                "plugin {unpinned_name} does not match its pinned digest: expected sha256:{expected}, found sha256:{digest}"
            );
        }
    }
    Ok(component)
}

/// Returns whether `name` is the name of a built-in or installed plugin.
#[must_use]
pub fn is_known_name(name: &str) -> bool {
    kperf_plugins::find(strip_digest(name)).is_some() || installed::is_installed(name)
}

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

fn resolve_local(name: &str) -> anyhow::Result<ResolvedComponent> {
    let path = Path::new(name);
    let is_path = name.contains('/');
    if (is_path || name.ends_with(".wasm")) && path.is_file() {
        opened_files::record(path);
        let max_bytes = Limits::default().component_bytes;
        let bytes = path
            .canonicalize()
            .and_then(|path| untrusted_file::read(&path, max_bytes))
            .with_context(|| format!("cannot read plugin file {name}"))?;
        return Ok(ResolvedComponent {
            label: name.to_owned(),
            bytes,
            is_builtin: false,
            reference: None,
        });
    }
    if is_path {
        // The message omits the URL, which may contain credentials.
        if name.contains("://") {
            bail!(
                "cannot load a plugin from this URL: download the file and specify its path, \
                 or specify a plugin in a registry as oci://HOST/NAME:TAG"
            );
        }
        let first = name.split('/').next().unwrap_or_default();
        if first.trim_matches('.').contains(['.', ':']) {
            bail!("plugin file {name} not found; for a plugin in a registry, use oci://{name}");
        }
    } else if let Some(builtin) = kperf_plugins::find(name) {
        return Ok(ResolvedComponent {
            label: builtin.name.to_owned(),
            bytes: builtin.wasm(),
            is_builtin: true,
            reference: None,
        });
    } else if let Some(directory) = installed::directory()
        && let Some(plugin) = directory.find(name)?
    {
        opened_files::record_plugin(name);
        return Ok(ResolvedComponent {
            label: plugin.manifest.name.clone(),
            bytes: directory.read_component(&plugin)?,
            is_builtin: false,
            reference: is_reference(&plugin.source).then_some(plugin.source),
        });
    }
    if path.is_file() {
        bail!(
            "unknown built-in plugin `{name}`; to use the local file of that name, specify ./{name}"
        );
    }
    if let Some(suggestion) = path_suggestions::similar_component(path) {
        let suggestion = Path::new(".")
            .join(suggestion)
            .components()
            .collect::<PathBuf>();
        bail!(
            "plugin file {name} not found; did you mean {}?",
            suggestion.display()
        );
    }
    if is_path {
        bail!("plugin file {name} not found");
    }
    Err(UnknownPlugin::new(name).into())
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
