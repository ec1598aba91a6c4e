//! Resolves plugin names to components, and holds the caches that all runs of a command share.

use std::{
    fmt,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

use anyhow::{Context as _, bail};
use kperf_cluster::api::chunked_payload::sha256;
use kperf_process::{terminal::warnings::WarningPrinter, untrusted_file};
use kperf_runtime::Limits;

use super::{
    DIGEST_SEPARATOR, ResolvedComponent, cache_dir,
    catalog::Catalog,
    file_access::ScannerCache,
    installed::{InstalledPlugin, InstalledPlugins},
    is_reference,
    oci_registry::{FetchedComponents, Reference},
    opened_files::OpenedFiles,
    path_suggestions,
    shared_runtime::Runtimes,
    strip_digest,
    unknown_plugin::UnknownPlugin,
};

/// The source of a command's plugins. Clones share their caches, so a command reads the catalog, fetches a reference and
/// compiles a built-in plugin only once.
///
/// The default has no installed plugins, so that tests do not depend on what the developer has installed.
#[derive(Clone, Default)]
pub struct PluginLoader(Arc<Shared>);

#[derive(Default)]
struct Shared {
    warnings: WarningPrinter,
    installed: InstalledPlugins,
    catalog: OnceLock<Catalog>,
    fetched: FetchedComponents,
    runtimes: Runtimes,
    opened_files: OpenedFiles,
    secret_scanner: ScannerCache,
}

impl fmt::Debug for PluginLoader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PluginLoader").finish_non_exhaustive()
    }
}

impl PluginLoader {
    /// Creates a loader that also finds the user's installed plugins. Reads no file yet.
    #[must_use]
    pub fn from_environment(warnings: WarningPrinter) -> Self {
        Self(Arc::new(Shared {
            warnings,
            installed: InstalledPlugins::from_environment(),
            ..Shared::default()
        }))
    }

    pub fn installed(&self) -> &InstalledPlugins {
        &self.0.installed
    }

    /// The first call warns about each plugin that cannot be used.
    pub fn installed_plugins(&self) -> &[InstalledPlugin] {
        self.installed().all(self.warnings())
    }

    /// The command's printer, for warnings about plugins and their configurations.
    pub fn warnings(&self) -> &WarningPrinter {
        &self.0.warnings
    }

    /// The first call reads the manifests of all plugins.
    pub fn catalog(&self) -> &Catalog {
        self.0
            .catalog
            .get_or_init(|| Catalog::new(self.installed_plugins()))
    }

    pub fn opened_files(&self) -> &OpenedFiles {
        &self.0.opened_files
    }

    pub(super) fn runtimes(&self) -> &Runtimes {
        &self.0.runtimes
    }

    pub(super) fn secret_scanner(&self) -> &ScannerCache {
        &self.0.secret_scanner
    }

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
    pub fn resolve(&self, name: &str) -> anyhow::Result<ResolvedComponent> {
        if is_reference(name) {
            let reference: Reference = name.parse()?;
            self.opened_files().add_plugin(name);
            let registry_cache = cache_dir().map(|directory| directory.join("registry"));
            let fetched = self.0.fetched.get_or_fetch(&reference, registry_cache)?;
            return Ok(ResolvedComponent {
                label: reference.to_string(),
                bytes: fetched.component.clone(),
                is_builtin: false,
                reference: Some(reference.with_digest(&fetched.digest).to_string()),
            });
        }
        let unpinned_name = strip_digest(name);
        let component = self.resolve_local(unpinned_name)?;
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
    pub fn is_known_name(&self, name: &str) -> bool {
        kperf_plugins::find(strip_digest(name)).is_some() || self.installed().contains(name)
    }

    fn resolve_local(&self, name: &str) -> anyhow::Result<ResolvedComponent> {
        let path = Path::new(name);
        let is_path = name.contains('/');
        if (is_path || name.ends_with(".wasm")) && path.is_file() {
            self.opened_files().add_path(path);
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
        } else if let Some(directory) = self.installed().directory()
            && let Some(plugin) = directory.find(name)?
        {
            self.opened_files().add_plugin(name);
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
        Err(UnknownPlugin::new(name, self.clone()).into())
    }
}
