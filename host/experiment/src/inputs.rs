//! Detects changes to the files, plugins and flags that define an experiment's runs.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use kperf_cluster::{LoadedTarget, TargetSource, api::chunked_payload::sha256};
use kperf_input::{
    plugins::{self, PluginLoader, opened_files::Opened},
    variables::fingerprint,
};
use kperf_run::target::TargetChoice;
use kperf_text::file;

use super::{
    Experiment, commands,
    journal_compatibility::is_comparable_input,
    variants::{Variant, selects_target},
};

/// A larger file, such as an audit log, is identified by its size and modification time.
const MAX_HASHED_BYTES: u64 = 64 << 20;
/// The flags that do not affect what a run measures.
const IGNORED_FLAGS: &str = "resume repeat results-dir output output-set column baseline tolerance fail-on-inconclusive verbose plain live \
    lenient yes token prometheus-token allow allow-protected-context command-timeout cleanup-timeout";
const PLUGIN_PREFIX: &str = "the plugin ";

pub(super) struct Inputs {
    /// The digests are short, because the journal must not allow guessing a secret.
    pub(super) digests: BTreeMap<String, String>,
    pub(super) files: BTreeSet<PathBuf>,
    /// The files that must not change between runs.
    watched: BTreeSet<PathBuf>,
    watched_plugins: BTreeSet<String>,
    loader: PluginLoader,
}

impl Inputs {
    /// `opened` has the files that the validation of the variants has opened.
    pub(super) fn new(experiment: &Experiment<'_>, opened: Opened) -> Self {
        let base = experiment.base;
        let mut watched = BTreeSet::from_iter(base.input_files());
        watched.extend(experiment.options.file.clone());
        watched.retain(|path| file::can_reread(path));
        let directory = std::env::current_dir().unwrap_or_default();
        let mut files = watched.clone();
        files.extend(
            opened
                .paths
                .iter()
                .map(|path| path.strip_prefix(&directory).unwrap_or(path).to_owned()),
        );
        let all_commands = experiment.variants.iter().flat_map(Variant::commands);
        files.extend(all_commands.filter_map(commands::local_path));
        // Without commands, all files are watched. Otherwise only the input files are, because commands may generate the others.
        if experiment.programs.is_empty() {
            watched.clone_from(&files);
        }
        let mut digests: BTreeMap<_, _> = files.iter().map(|path| digest(path)).collect();
        let mut watched_plugins = opened.plugins;
        let loader = base.loader().clone();
        digests.extend(
            watched_plugins
                .iter()
                .map(|name| plugin_digest(name, &loader)),
        );
        // `before` and `after` may install plugins. A registry reference cannot change, because this process fetches it only once.
        watched_plugins
            .retain(|name| experiment.programs.is_empty() && !plugins::is_reference(name));
        for (flag, values) in experiment.command_line.given_flags() {
            if flag != "set" && !IGNORED_FLAGS.split(' ').any(|ignored| ignored == flag) {
                digests.insert(format!("--{flag}"), fingerprint(&values.join("\n")));
            }
        }
        // The values of `--set` include the flags of a benchmark that `bench` runs.
        for item in &base.parameters.sets.0 {
            digests.insert(
                format!("--set {}", item.path.join(".")),
                fingerprint(&item.text()),
            );
        }
        digests.insert(
            "the plugin".to_owned(),
            experiment.outline.plugin_id.clone(),
        );
        digests.insert(
            "the version of kperf-host".to_owned(),
            env!("CARGO_PKG_VERSION").to_owned(),
        );
        Self {
            digests,
            files,
            watched,
            watched_plugins,
            loader,
        }
    }

    /// Returns the names of the inputs that differ from those in a journal.
    pub(super) fn differences(&self, recorded: &BTreeMap<String, String>) -> Vec<String> {
        let names: BTreeSet<&String> = self.digests.keys().chain(recorded.keys()).collect();
        names
            .into_iter()
            .filter(|name| is_comparable_input(name, name.starts_with(PLUGIN_PREFIX), recorded))
            .filter(|name| self.digests.get(*name) != recorded.get(*name))
            .cloned()
            .collect()
    }

    pub(super) fn changed_input(&self) -> Option<String> {
        let files = self.watched.iter().map(|path| digest(path));
        let plugins = self.watched_plugins.iter();
        files
            .chain(plugins.map(|name| plugin_digest(name, &self.loader)))
            .find(|(name, digest)| self.digests.get(name) != Some(digest))
            .map(|(name, _)| name)
    }
}

/// Returns the name and the digest of a file.
fn digest(path: &Path) -> (String, String) {
    let identity = match (file::cached_pipe(path), fs::metadata(path)) {
        (Some(text), _) => sha256(text.as_bytes()),
        (None, Ok(file)) if file.len() > MAX_HASHED_BYTES => {
            format!("{} {:?}", file.len(), file.modified().ok())
        }
        _ => sha256(&fs::read(path).unwrap_or_default()),
    };
    (path.display().to_string(), fingerprint(&identity))
}

fn plugin_digest(name: &str, loader: &PluginLoader) -> (String, String) {
    let digest = loader
        .resolve(name)
        .map(|component| sha256(&component.bytes));
    (format!("{PLUGIN_PREFIX}{name}"), digest.unwrap_or_default())
}

/// The distinct targets that the variants read from a kubeconfig.
pub(super) struct Targets(Vec<TargetSource>);

impl Targets {
    pub(super) fn new(experiment: &Experiment<'_>) -> Self {
        let mut seen = BTreeSet::new();
        let distinct = experiment.variants.iter().filter(|&variant| {
            let flags = variant.flags.iter();
            seen.insert(Vec::from_iter(
                flags.filter(|(flag, _)| selects_target(flag)),
            ))
        });
        let sources = distinct
            .filter_map(
                |variant| match experiment.request(variant).ok()?.target.choice {
                    Ok(TargetChoice::Cluster(cluster)) => Some(cluster.source),
                    _ => None,
                },
            )
            .filter(|source| matches!(source, TargetSource::Kubeconfig { .. }));
        Self(sources.collect())
    }

    /// Reads the context, server and user of each target. Returns `None` if a target does not exist.
    pub(super) fn describe(&self) -> Option<String> {
        let summary = |source| Some(LoadedTarget::load(source).ok()?.summary());
        let summaries: Option<Vec<_>> = self.0.iter().map(summary).collect();
        Some(summaries?.join("; "))
    }
}
