//! `plugin pull`, `plugin push` and `plugin lock`: distributes plugins through OCI registries and pins them by digest.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, anyhow};
use clap::Args;
use kperf_cluster::api::chunked_payload::sha256;
use kperf_experiment::Experiment;
use kperf_input::{
    format_detection::{FileKind, detect_file_kind},
    overrides::Overrides,
    plugins::{
        PluginLoader, Plugins,
        lockfile::{self, Lock},
        oci_registry::{self, Reference},
    },
    profile::{self, Profile},
};
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    terminal,
};

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  # With a registry on a local port
  kperf-host plugin push stale_get oci://localhost:5000/stale-get:1.0
  kperf-host plugin pull oci://localhost:5000/stale-get:1.0 --output get.wasm")]
pub struct PullArgs {
    /// Plugin to download: `oci://HOST/NAME:TAG` or `oci://HOST/NAME@sha256:DIGEST`.
    #[arg(value_name = "REFERENCE")]
    pub reference: Reference,
    /// Also write the component to this file.
    #[arg(long, value_name = "FILE")]
    pub output: Option<PathBuf>,
}

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  # With a registry on a local port
  kperf-host plugin push stale_get oci://localhost:5000/stale-get:1.0")]
pub struct PushArgs {
    /// Component to publish: a path or the name of a built-in plugin.
    pub plugin: String,
    /// Destination, `oci://HOST/NAME:TAG`.
    ///
    /// Uses the credentials from `docker login` or `podman login`.
    #[arg(value_name = "REFERENCE")]
    pub reference: Reference,
}

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  kperf-host new load
  # Pin the third-party plugins that you have added to the profile
  kperf-host plugin lock load.yaml")]
pub struct LockArgs {
    /// Load profiles or runner group files.
    ///
    /// The lock file is written to the directory of each.
    #[arg(required_unless_present = "plugins", value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Pin a plugin that you pass on the command line.
    ///
    /// For example, a benchmark or an exporter. The plugin is pinned in the lock file of the working directory.
    /// Repeatable.
    #[arg(long = "plugin", value_name = "PLUGIN")]
    pub plugins: Vec<String>,
}

pub(super) fn pull(args: &PullArgs, loader: &PluginLoader) -> Result<Exit, ExitError> {
    let component = loader
        .resolve(&args.reference.to_string())
        .or_exit(Exit::Plugin)?;
    lockfile::check_argument(&component.label, &sha256(&component.bytes)).or_exit(Exit::Plugin)?;
    if let Some(path) = &args.output {
        fs::write(path, &component.bytes)
            .with_context(|| format!("cannot write {}", path.display()))
            .or_exit(Exit::Failure)?;
    }
    terminal::print_message(format_args!(
        "{}: {}",
        component.label,
        kperf_text::bytes(component.bytes.len() as u64)
    ));
    print_reference(component.reference.as_deref().unwrap_or_default())
}

pub(super) fn push(args: &PushArgs, loader: &PluginLoader) -> Result<Exit, ExitError> {
    if args.reference.tag.is_none() {
        return Err(anyhow!(
            "{}: a tag is required, as in oci://HOST/NAME:TAG; the digest is computed from the content",
            args.reference
        ))
        .or_exit(Exit::Usage);
    }
    let mut plugins = Plugins::new(loader).or_exit(Exit::Failure)?;
    // Push only plugins that load successfully.
    let plugin = plugins.load_argument(&args.plugin).or_exit(Exit::Plugin)?;
    let component = loader.resolve(&args.plugin).or_exit(Exit::Plugin)?;
    let pushed = oci_registry::push(&args.reference, &plugin, component.bytes)
        .with_context(|| format!("cannot push {} to {}", component.label, args.reference))
        .or_exit(Exit::Output)?;
    terminal::print_message(format_args!("{}: pushed", args.reference));
    print_reference(&pushed.to_string())
}

/// Prints the immutable digest reference on stdout, for scripts.
fn print_reference(reference: &str) -> Result<Exit, ExitError> {
    terminal::write_data(format!("{reference}\n"))?;
    Ok(Exit::Success)
}

pub(super) fn lock(args: &LockArgs, loader: &PluginLoader) -> Result<Exit, ExitError> {
    let mut plugins = Plugins::new(loader).or_exit(Exit::Failure)?;
    for file in &args.files {
        let count = lock_file_plugins(file, &mut plugins)?;
        let path = file.with_file_name(lockfile::FILE_NAME);
        terminal::print_message(format_args!(
            "{}: pinned {}",
            path.display(),
            kperf_text::count(count, "third-party plugin"),
        ));
    }
    for name in &args.plugins {
        lock_argument(name, &mut plugins)?;
    }
    Ok(Exit::Success)
}

fn lock_argument(name: &str, plugins: &mut Plugins) -> Result<(), ExitError> {
    let component = plugins.loader().resolve(name).or_exit(Exit::Plugin)?;
    if component.is_builtin {
        terminal::print_message(format_args!(
            "plugin {name} is built in and does not need to be locked"
        ));
        return Ok(());
    }
    // Rejects a file that is not a plugin.
    plugins.manifest(name).or_exit(Exit::Plugin)?;
    let mut lock = Lock::in_working_directory().or_exit(Exit::Usage)?;
    lock.pin(name, &component);
    lock.write().or_exit(Exit::Failure)?;
    terminal::print_message(format_args!("{}: pinned {name}", lockfile::FILE_NAME));
    Ok(())
}

/// Pins the third-party plugins of a file and returns their number.
fn lock_file_plugins(file: &Path, plugins: &mut Plugins) -> Result<usize, ExitError> {
    let loader = &plugins.loader().clone();
    let defaults = Overrides::default();
    let is_lenient = true;
    let read =
        |overrides: &Overrides| profile::read(file, is_lenient, overrides).or_exit(Exit::Usage);
    let mut lock = Lock::next_to(file).or_exit(Exit::Usage)?;
    let mut pinned = BTreeSet::new();
    let mut pin = |profile: Profile| -> Result<(), ExitError> {
        for entry in profile.specs.iter().flat_map(|spec| &spec.entries) {
            if !entry.is_lockable(loader) || pinned.contains(entry.written_name()) {
                continue;
            }
            let name = entry.plugin.name();
            plugins
                .manifest(&name)
                .with_context(|| profile.location(&entry.path))
                .or_exit(Exit::Plugin)?;
            let component = loader.resolve(&name).or_exit(Exit::Plugin)?;
            lock.pin(entry.written_name(), &component);
            pinned.insert(entry.written_name().to_owned());
        }
        Ok(())
    };
    match detect_file_kind(file, loader).or_exit(Exit::Usage)? {
        FileKind::RunnerGroup => {
            let group = profile::read_group(file, is_lenient, &defaults).or_exit(Exit::Usage)?;
            pin(group.profile)?;
        }
        FileKind::Profile => {
            let variants = Experiment::variant_overrides(file, loader).or_exit(Exit::Usage)?;
            let result = read(&defaults).and_then(|parsed| pin(parsed.profile));
            // In an experiment, the default of a varied variable may be a placeholder, so only the variants must be valid.
            if variants.is_empty() {
                result?;
            }
            for overrides in &variants {
                pin(read(overrides)?.profile)?;
            }
        }
        _ => {
            let file = file.display();
            return Err(anyhow!(
                "{file}: expected a load profile or a runner group; other files do not reference plugins"
            ))
            .or_exit(Exit::Usage);
        }
    }
    lock.write().or_exit(Exit::Failure)?;
    Ok(pinned.len())
}
