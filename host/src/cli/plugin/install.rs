//! `plugin install` and `plugin uninstall`: makes third-party plugins available by name.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context as _, anyhow, bail, ensure};
use clap::Args;
use kperf_cluster::api::chunked_payload::sha256;
use kperf_input::{
    file_types::file_type_names,
    format_detection::conflicting_builtin_type,
    plugins::{
        self, PluginLoader, Plugins, ResolvedComponent,
        installed::{InstalledPlugin, PluginDirectory, canonical_name},
        plugin_index::{self, PublishedPlugin},
    },
};
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    terminal,
};
use kperf_runtime::Plugin;

use super::inspect;

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  # Replace the reference with that of your plugin
  kperf-host plugin install oci://ghcr.io/me/hot-pods:1.0
  # Upgrade
  kperf-host plugin install --force oci://ghcr.io/me/hot-pods:1.1")]
pub struct InstallArgs {
    /// Registry reference, path, or name of a published plugin.
    ///
    /// Append `@sha256:DIGEST` to reject any other content. The plugin is installed under the name in its manifest.
    #[arg(value_name = "PLUGIN")]
    pub plugin: String,
    /// Replace an installed plugin that has the same name and different content.
    #[arg(long)]
    pub force: bool,
    /// Look up the name in this list of published plugins instead of the built-in list.
    #[arg(long, value_name = "FILE")]
    pub list: Option<PathBuf>,
}

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  kperf-host plugin uninstall hot-pods")]
pub struct UninstallArgs {
    /// Names of installed plugins.
    #[arg(required = true, value_name = "NAME")]
    pub names: Vec<String>,
}

pub(super) fn install(args: &InstallArgs, loader: &PluginLoader) -> Result<Exit, ExitError> {
    let directory = plugin_directory(loader)?;
    let listed = find_published(args).or_exit(Exit::Usage)?;
    let source = listed
        .as_ref()
        .map_or(&args.plugin, |entry| &entry.reference);
    let component = loader.resolve(source).or_exit(Exit::Plugin)?;
    // Loading validates the plugin, and leaves its compiled code in the cache for the first run.
    let mut plugins = Plugins::new(loader).or_exit(Exit::Failure)?;
    let plugin = plugins.load_argument(source).or_exit(Exit::Plugin)?;
    plugin.check_schema().or_exit(Exit::Plugin)?;
    check_installable(&plugin, &component, listed.as_ref(), loader)
        .with_context(|| format!("cannot install {}", args.plugin))
        .or_exit(Exit::Plugin)?;
    let record = InstalledPlugin {
        source: component.reference.clone().unwrap_or_else(|| {
            let path = std::path::absolute(&component.label);
            path.map_or(component.label.clone(), |path| path.display().to_string())
        }),
        sha256: plugin.sha256().to_owned(),
        manifest: Arc::new(plugin.manifest().clone()),
    };
    let outcome = store(directory, &record, &component.bytes, args.force)?;
    let text = format!(
        "{outcome}\n  {}\n\nworld      {}\nfrom       {}\nsha256     {}\n{}",
        record.manifest.summary,
        plugin.world(),
        record.source,
        record.sha256,
        inspect::describe_use(&plugin),
    );
    terminal::print(&text, false)?;
    Ok(Exit::Success)
}

pub(super) fn uninstall(args: &UninstallArgs, loader: &PluginLoader) -> Result<Exit, ExitError> {
    let directory = plugin_directory(loader)?;
    for name in &args.names {
        if directory.uninstall(name).or_exit(Exit::Failure)? {
            terminal::print(&format!("uninstalled {name}\n"), false)?;
        } else if kperf_plugins::find(name).is_some() {
            bail_usage!("plugin {name} is built in and cannot be uninstalled");
        } else {
            bail_usage!(
                "plugin {name} is not installed in {}; `kperf-host plugin list` lists the installed plugins",
                directory.path().display()
            );
        }
    }
    Ok(Exit::Success)
}

fn plugin_directory(loader: &PluginLoader) -> Result<&PluginDirectory, ExitError> {
    loader
        .installed()
        .directory()
        .context("there is no directory for installed plugins; set KPERF_PLUGIN_DIR to a directory")
        .or_exit(Exit::Usage)
}

/// Looks up a name in the list of published plugins. Returns `None` for a path or a reference.
fn find_published(args: &InstallArgs) -> anyhow::Result<Option<PublishedPlugin>> {
    let name = plugins::strip_digest(&args.plugin);
    if name.contains('/') || name.ends_with(".wasm") {
        return Ok(None);
    }
    ensure!(
        kperf_plugins::find(name).is_none(),
        "plugin {name} is built in and needs no installation"
    );
    let wanted = canonical_name(name);
    let entry = plugin_index::read(args.list.as_deref())?
        .into_iter()
        .find(|entry| wanted.is_some() && canonical_name(&entry.name) == wanted);
    let Some(entry) = entry else {
        if Path::new(name).is_file() {
            bail!("no published plugin is named `{name}`; to install the file, specify ./{name}");
        }
        bail!(
            "no published plugin is named `{name}`; search with `kperf-host plugin search`, or specify a file or an oci:// reference"
        );
    };
    let pinned_name = plugins::with_digest(name, &entry.sha256);
    ensure!(
        args.plugin == name || args.plugin.eq_ignore_ascii_case(&pinned_name),
        "plugin {} does not match its pinned digest: the list of published plugins has {pinned_name}",
        args.plugin
    );
    Ok(Some(entry))
}

/// Rejects a plugin that would shadow a built-in plugin, or that differs from its entry in the list of published plugins.
fn check_installable(
    plugin: &Plugin,
    component: &ResolvedComponent,
    listed: Option<&PublishedPlugin>,
    loader: &PluginLoader,
) -> anyhow::Result<()> {
    let manifest = plugin.manifest();
    let (name, digest) = (&manifest.name, plugin.sha256());
    ensure!(
        sha256(&component.bytes) == digest,
        "the file changed while it was read; try again"
    );
    if let Some(entry) = listed {
        ensure!(
            entry.sha256 == digest && canonical_name(&entry.name) == canonical_name(name),
            "the list of published plugins has the digest sha256:{}, but {} is the plugin {name} with sha256:{digest}",
            entry.sha256,
            entry.reference
        );
    }
    let remedy = "use the plugin by its path or reference instead";
    ensure!(
        kperf_plugins::find(name).is_none(),
        "a built-in plugin already has the name `{name}`; {remedy}"
    );
    file_type_names(manifest).map_err(|reason| anyhow!(reason))?;
    if let Some(conflict) = conflicting_builtin_type(manifest, loader) {
        bail!("{conflict}; {remedy}");
    }
    Ok(())
}

/// Stores the plugin, and describes the change.
fn store(
    directory: &PluginDirectory,
    plugin: &InstalledPlugin,
    component: &[u8],
    force: bool,
) -> Result<String, ExitError> {
    let _lock = directory.lock().or_exit(Exit::Failure)?;
    let name = &plugin.manifest.name;
    let title = format!("{name} {}", plugin.manifest.version);
    let previous = match directory.find(name) {
        Err(_) if force => None,
        previous => previous.or_exit(Exit::Usage)?,
    };
    let outcome = match previous {
        None => format!("installed {title}"),
        Some(previous) if previous.sha256 == plugin.sha256 => {
            if previous.manifest == plugin.manifest && directory.read_component(&previous).is_ok() {
                return Ok(format!("{title} is already installed"));
            }
            format!("repaired {title}")
        }
        Some(previous) => {
            let previous = format!("{} (sha256:{})", previous.manifest.version, previous.sha256);
            if !force {
                bail_usage!(
                    "plugin {name} {previous} is already installed; add --force to replace it with {} (sha256:{})",
                    plugin.manifest.version,
                    plugin.sha256
                );
            }
            format!("installed {title}, replacing {previous}")
        }
    };
    directory
        .install(plugin, component)
        .or_exit(Exit::Failure)?;
    Ok(outcome)
}
