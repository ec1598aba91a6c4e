//! The plugins that `plugin install` has stored. They work by name, and are as untrusted as any other third-party plugin.
//!
//! A plugin is two files in the plugin directory: the record `NAME.plugin.json` and the component `NAME.DIGEST.wasm`.
//! The record is written last and removed first, so every change takes effect at once or not at all.

mod record;

use std::{
    fs::{self, File},
    io::{self, ErrorKind},
    path::{Path, PathBuf},
    sync::OnceLock,
};

use anyhow::{Context as _, anyhow, ensure};
use kperf_cluster::api::chunked_payload::sha256;
use kperf_process::{atomic_file, terminal::warnings::WarningPrinter, untrusted_file};
use kperf_runtime::Limits;

pub use self::record::InstalledPlugin;

const RECORD_SUFFIX: &str = ".plugin.json";
const MAX_RECORD_BYTES: u64 = 4 << 20;

/// The directory of installed plugins.
#[derive(Debug)]
pub struct PluginDirectory(PathBuf);

/// The plugins in the user's directory. The default has no directory.
#[derive(Debug, Default)]
pub struct InstalledPlugins {
    directory: Option<PluginDirectory>,
    records: OnceLock<Vec<InstalledPlugin>>,
}

impl InstalledPlugins {
    pub(super) fn from_environment() -> Self {
        Self {
            directory: PluginDirectory::from_environment(),
            records: OnceLock::new(),
        }
    }

    /// Returns `None` if installed plugins are disabled.
    pub fn directory(&self) -> Option<&PluginDirectory> {
        self.directory.as_ref()
    }

    /// Returns the plugins, sorted by name. The first call warns about each plugin that cannot be used.
    pub(super) fn all(&self, warnings: &WarningPrinter) -> &[InstalledPlugin] {
        self.records.get_or_init(|| self.read_all(warnings))
    }

    /// Returns whether `name` selects an installed plugin. A built-in plugin takes precedence.
    pub fn contains(&self, name: &str) -> bool {
        let name = super::strip_digest(name);
        kperf_plugins::find(name).is_none()
            && self
                .directory()
                .and_then(|directory| directory.record_path(name))
                .is_some_and(|path| path.exists())
    }

    fn read_all(&self, warnings: &WarningPrinter) -> Vec<InstalledPlugin> {
        let Some(directory) = self.directory() else {
            return Vec::new();
        };
        let names = directory.names().unwrap_or_else(|error| {
            let path = directory.0.display();
            warnings.warn(format_args!(
                "cannot read the installed plugins in {path}: {error}"
            ));
            Vec::new()
        });
        let read = |name: &String| {
            ensure!(
                kperf_plugins::find(name).is_none(),
                "the installed plugin {name} is ignored, because a built-in plugin has that name; remove it with \
             `kperf-host plugin uninstall {name}`"
            );
            directory.find(name)
        };
        let warn = |error: anyhow::Error| {
            warnings.warn(format_args!("{error:#}"));
            None
        };
        let plugins = names.iter().map(read);
        plugins
            .filter_map(|plugin| plugin.unwrap_or_else(warn))
            .collect()
    }
}

/// Returns the spelling of a name in the plugin directory; `-` and `_` are equivalent, as for built-in plugins. Returns
/// `None` for anything else than a name, such as a path.
pub fn canonical_name(name: &str) -> Option<String> {
    let is_allowed = |c: char| matches!(c, 'a'..='z' | '0'..='9' | '-' | '_');
    ((1..=64).contains(&name.len()) && name.chars().all(is_allowed)).then(|| name.replace('-', "_"))
}

impl PluginDirectory {
    /// Uses `$KPERF_PLUGIN_DIR`, where an empty value disables installed plugins. The default is `kperf-host/plugins` in
    /// `$XDG_DATA_HOME` or `~/.local/share`.
    fn from_environment() -> Option<Self> {
        super::user_directory("KPERF_PLUGIN_DIR", "XDG_DATA_HOME", ".local/share").map(Self)
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Reads the record of a plugin. Returns `None` if the plugin is not installed.
    pub fn find(&self, name: &str) -> anyhow::Result<Option<InstalledPlugin>> {
        let Some(path) = self.record_path(name).filter(|path| path.exists()) else {
            return Ok(None);
        };
        let read = || {
            let plugin = InstalledPlugin::from_json(name, &read_file(&path, MAX_RECORD_BYTES)?)?;
            let recorded_name = &plugin.manifest.name;
            ensure!(
                canonical_name(recorded_name) == canonical_name(name),
                "it describes the plugin {recorded_name}"
            );
            Ok(Some(plugin))
        };
        read().map_err(|error| {
            let problem = format!("cannot read its record {}: {error:#}", path.display());
            unusable(name, &problem)
        })
    }

    /// Reads the component of a plugin, and verifies it against the digest in the record.
    pub fn read_component(&self, plugin: &InstalledPlugin) -> anyhow::Result<Vec<u8>> {
        let (name, expected) = (&plugin.manifest.name, &plugin.sha256);
        let path = self.component_path(plugin);
        let bytes = read_file(&path, Limits::default().component_bytes)
            .map_err(|error| unusable(name, &format!("cannot read {}: {error}", path.display())))?;
        let found = sha256(&bytes);
        if found != *expected {
            let problem = format!(
                "its component has changed since the installation: expected sha256:{expected}, found sha256:{found}"
            );
            return Err(unusable(name, &problem));
        }
        Ok(bytes)
    }

    /// Creates the directory, and keeps other processes from changing it until the returned file is dropped.
    pub fn lock(&self) -> anyhow::Result<File> {
        let open = || fs::create_dir_all(&self.0).and_then(|()| File::open(&self.0));
        let directory = open().with_context(|| {
            let path = self.0.display();
            format!("cannot create the plugin directory {path}; KPERF_PLUGIN_DIR selects another")
        })?;
        // Some network file systems cannot lock a directory. Each file is still replaced atomically.
        directory.lock().ok();
        Ok(directory)
    }

    /// Stores a plugin, and replaces any plugin of the same name.
    pub fn install(&self, plugin: &InstalledPlugin, component: &[u8]) -> anyhow::Result<()> {
        let name = &plugin.manifest.name;
        let record_path = self.record_path(name).context("invalid plugin name")?;
        let component_path = self.component_path(plugin);
        let record = plugin.to_json()?;
        for (path, bytes) in [
            (&component_path, component),
            (&record_path, record.as_bytes()),
        ] {
            atomic_file::replace(path, bytes)
                .with_context(|| format!("cannot write {}", path.display()))?;
        }
        self.remove_components(name, Some(&plugin.sha256))
    }

    /// Removes a plugin, even if its record is corrupt. Returns whether the plugin was installed.
    pub fn uninstall(&self, name: &str) -> anyhow::Result<bool> {
        let Some(path) = self.record_path(name).filter(|path| path.exists()) else {
            return Ok(false);
        };
        let _lock = self.lock()?;
        remove_file(&path)?;
        self.remove_components(name, None)?;
        Ok(true)
    }

    /// Removes the components of a plugin, except the one with the digest `keep`.
    fn remove_components(&self, name: &str, keep: Option<&str>) -> anyhow::Result<()> {
        let prefix = format!("{}.", name.replace('-', "_"));
        for file in self.file_names()? {
            let digest = (file.strip_prefix(&prefix)).and_then(|rest| rest.strip_suffix(".wasm"));
            if digest.is_some_and(record::is_digest) && digest != keep {
                remove_file(&self.0.join(&file))?;
            }
        }
        Ok(())
    }

    /// The canonical names that have a record, sorted.
    fn names(&self) -> io::Result<Vec<String>> {
        let files = self.file_names()?;
        let mut names: Vec<String> = files
            .iter()
            .filter_map(|file| canonical_name(file.strip_suffix(RECORD_SUFFIX)?))
            .collect();
        names.sort();
        names.dedup();
        Ok(names)
    }

    fn file_names(&self) -> io::Result<Vec<String>> {
        match fs::read_dir(&self.0) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            entries => entries?
                .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
                .collect(),
        }
    }

    fn record_path(&self, name: &str) -> Option<PathBuf> {
        Some(self.0.join(canonical_name(name)? + RECORD_SUFFIX))
    }

    fn component_path(&self, plugin: &InstalledPlugin) -> PathBuf {
        let name = plugin.manifest.name.replace('-', "_");
        self.0.join(format!("{name}.{}.wasm", plugin.sha256))
    }
}

/// Follows symbolic links, because the files of a mounted ConfigMap or of a dotfile manager are links.
fn read_file(path: &Path, max_bytes: u64) -> io::Result<Vec<u8>> {
    untrusted_file::read(&path.canonicalize()?, max_bytes)
}

fn remove_file(path: &Path) -> anyhow::Result<()> {
    fs::remove_file(path).with_context(|| format!("cannot remove {}", path.display()))
}

fn unusable(name: &str, problem: &str) -> anyhow::Error {
    anyhow!(
        "the installed plugin {name} cannot be used: {problem}; install it again with `kperf-host plugin install --force`, \
         or remove it with `kperf-host plugin uninstall {name}`"
    )
}
