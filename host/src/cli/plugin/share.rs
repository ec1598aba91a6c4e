//! `plugin pull`, `plugin push` and `plugin lock`: distributes plugins through OCI registries and pins them by digest.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, anyhow};
use clap::Args;
use kperf_cluster::api::parcel::sha256;

use crate::{
    input::{
        profile,
        recognise::{FileKind, recognise},
    },
    plugins::{
        self, Plugins,
        lock::{self, Lock},
        registry::{self, Reference},
    },
    process::exit::{Exit, Failed, OrExit as _},
    terminal,
};

#[derive(Debug, Args)]
pub struct PullArgs {
    /// Plugin to download: `oci://HOST/NAME:TAG` or `oci://HOST/NAME@sha256:DIGEST`.
    #[arg(value_name = "REFERENCE")]
    pub reference: Reference,
    /// Also write the component to this file.
    #[arg(long, value_name = "FILE")]
    pub output: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub struct PushArgs {
    /// Component to publish: a path or the name of a built-in plugin.
    pub plugin: String,
    /// Destination, `oci://HOST/NAME:TAG`. Uses the credentials from `docker login` or `podman login`.
    #[arg(value_name = "REFERENCE")]
    pub reference: Reference,
}

#[derive(Debug, Args)]
pub struct LockArgs {
    /// Load profiles or runner group files; the lock file is written to the directory of each.
    #[arg(required_unless_present = "plugins", value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Pin a plugin that you pass on the command line, such as a benchmark or an exporter, in the lock file of the
    /// working directory. Repeatable.
    #[arg(long = "plugin", value_name = "PLUGIN")]
    pub plugins: Vec<String>,
}

pub(super) fn pull(args: &PullArgs) -> Result<Exit, Failed> {
    let found = plugins::find(&args.reference.to_string()).or_exit(Exit::Plugin)?;
    lock::check_argument(&found.label, &sha256(&found.bytes)).or_exit(Exit::Plugin)?;
    if let Some(path) = &args.output {
        fs::write(path, &found.bytes)
            .with_context(|| format!("cannot write {}", path.display()))
            .or_exit(Exit::Failure)?;
    }
    terminal::say(format_args!(
        "{}: {}",
        found.label,
        kperf_text::bytes(found.bytes.len() as u64)
    ));
    say_reference(found.reference.as_deref().unwrap_or_default())
}

pub(super) fn push(args: &PushArgs) -> Result<Exit, Failed> {
    if args.reference.tag.is_none() {
        return Err(anyhow!(
            "{}: a tag is required; the digest is computed from the content",
            args.reference
        ))
        .or_exit(Exit::Usage);
    }
    let mut loaded = Plugins::new().or_exit(Exit::Failure)?;
    // Push only plugins that load successfully.
    let plugin = loaded.load_argument(&args.plugin).or_exit(Exit::Plugin)?;
    let found = plugins::find(&args.plugin).or_exit(Exit::Plugin)?;
    let pushed = registry::push(&args.reference, &plugin, found.bytes)
        .with_context(|| format!("cannot push {} to {}", found.label, args.reference))
        .or_exit(Exit::Output)?;
    terminal::say(format_args!("{}: pushed", args.reference));
    say_reference(&pushed.to_string())
}

/// Prints the immutable digest reference on stdout, for scripts.
fn say_reference(reference: &str) -> Result<Exit, Failed> {
    terminal::write_data(format!("{reference}\n"))?;
    Ok(Exit::Success)
}

pub(super) fn lock(args: &LockArgs) -> Result<Exit, Failed> {
    let mut plugins = Plugins::new().or_exit(Exit::Failure)?;
    for file in &args.files {
        let count = lock_plugins_of(file, &mut plugins)?;
        let path = file.with_file_name(lock::NAME);
        terminal::say(format_args!(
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

fn lock_argument(name: &str, plugins: &mut Plugins) -> Result<(), Failed> {
    let found = plugins::find(name).or_exit(Exit::Plugin)?;
    if found.bundled {
        terminal::say(format_args!("plugin {name} is built in and needs no lock"));
        return Ok(());
    }
    let plugin = plugins.load(name).or_exit(Exit::Plugin)?;
    let mut lock = Lock::in_working_directory().or_exit(Exit::Usage)?;
    lock.pin(name, &plugin, &found);
    lock.write().or_exit(Exit::Failure)?;
    terminal::say(format_args!("{}: pinned {name}", lock::NAME));
    Ok(())
}

/// Pins the third-party plugins of a file and returns their number.
fn lock_plugins_of(file: &Path, plugins: &mut Plugins) -> Result<usize, Failed> {
    let profile = match recognise(file, plugins).or_exit(Exit::Usage)? {
        FileKind::RunnerGroup => {
            let group = profile::read_group(file, true).or_exit(Exit::Usage)?;
            group.profile
        }
        FileKind::Profile => profile::read(file, true).or_exit(Exit::Usage)?.profile,
        _ => {
            let file = file.display();
            return Err(anyhow!(
                "{file}: expected a load profile or a runner group; other files do not reference plugins"
            ))
            .or_exit(Exit::Usage);
        }
    };
    let mut lock = Lock::beside(file).or_exit(Exit::Usage)?;
    let mut count = 0;
    let entries = profile.specs.iter().flat_map(|spec| &spec.entries);
    for entry in entries.filter(|entry| entry.is_locked()) {
        let name = entry.plugin.name();
        let plugin = plugins
            .load(&name)
            .with_context(|| profile.place(&entry.path))
            .or_exit(Exit::Plugin)?;
        let found = plugins::find(&name).or_exit(Exit::Plugin)?;
        lock.pin(entry.written(), &plugin, &found);
        count += 1;
    }
    lock.write().or_exit(Exit::Failure)?;
    Ok(count)
}
