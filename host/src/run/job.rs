//! A job: the settings of a run, parsed, validated and loaded before the first request.

use std::{path::Path, time::Duration};

use anyhow::{Context as _, bail};
use kperf_cluster::access::gate::Access;
use kperf_load::plan::EngineConfig;
use kperf_results::threshold::{OF_LOADS, ThresholdSpec};

use crate::{
    input::profile::{self, Profile, Resolved},
    load::{
        phases::{PhaseSpec, check_instances, shards},
        specs::specs,
        target::TargetChoice,
    },
    output::{export::ExportTarget, live::Live},
    plugins::Plugins,
    process::exit::{Exit, Failed, OrExit as _},
    servers::{ServerMetrics, prometheus::Source},
};

/// The settings that loads and benchmarks have in common.
pub struct Job {
    pub description: String,
    pub labels: Vec<(String, String)>,
    pub target: TargetChoice,
    /// The API requests that plugins may make.
    pub access: Access,
    /// Below 2^53. `None` selects a random seed.
    pub seed: Option<u64>,
    pub load: EngineConfig,
    pub server: ServerMetrics,
    /// Prometheus queries about the run.
    pub prometheus: Option<Source>,
    /// Time limit of the load or the benchmark, if any.
    pub timeout: Option<Duration>,
    /// A failed threshold changes the exit code.
    pub thresholds: Vec<ThresholdSpec>,
    pub outputs: Vec<ExportTarget>,
    /// Always true for a run with an output on stdout.
    pub summary_on_stderr: bool,
}

impl Job {
    /// Creates a job without outputs, thresholds, server metrics or Prometheus queries.
    #[must_use]
    pub fn new(
        target: TargetChoice,
        access: Access,
        load: EngineConfig,
        seed: Option<u64>,
    ) -> Self {
        Self {
            description: String::new(),
            labels: Vec::new(),
            target,
            access,
            seed,
            load,
            server: ServerMetrics::Off,
            prometheus: None,
            timeout: None,
            thresholds: Vec::new(),
            outputs: Vec::new(),
            summary_on_stderr: false,
        }
    }
}

/// Reads a profile and prints its warnings. With `lenient`, unknown keys are warnings instead of errors.
pub fn read_profile(path: &Path, lenient: bool, live: &Live) -> Result<Profile, Failed> {
    let read = profile::read(path, lenient).or_exit(Exit::Usage)?;
    live.warn_all(&read.warnings);
    Ok(read.profile)
}

/// Builds the job for a profile: applies defaults, loads plugins and validates their configurations. The caller adds
/// the settings that a profile does not have: outputs, labels, server metrics and Prometheus.
pub fn of_profile(
    profile: &Profile,
    mut config: EngineConfig,
    seed: Option<u64>,
    target: TargetChoice,
    plugins: &mut Plugins,
    live: &Live,
) -> Result<(Job, Vec<PhaseSpec>), Failed> {
    let resolved = profile.resolve().or_exit(Exit::Usage)?;
    live.warn_all(&resolved.warnings);
    let specs = specs(profile, &resolved, plugins)?;
    resolved.configure(&mut config);
    let access = Access::by_user(profile.grants.clone());
    let job = Job {
        description: profile.description.clone(),
        thresholds: thresholds(profile)?,
        ..Job::new(target, access, config, seed)
    };
    Ok((job, specs))
}

/// Parses the thresholds of a profile.
pub fn thresholds(profile: &Profile) -> Result<Vec<ThresholdSpec>, Failed> {
    let parsed = profile.thresholds.iter().map(|text| {
        ThresholdSpec::parse(text)
            .with_context(|| format!("{}: {text}", profile.place("thresholds")))
            .or_exit(Exit::Usage)
    });
    parsed.collect()
}

/// Rejects thresholds on metrics that no load measures. Only Prometheus queries could supply such metrics.
pub fn check_measured(limits: &[ThresholdSpec]) -> anyhow::Result<()> {
    for limit in limits {
        if let Some(metric) = limit.unknown_to_loads() {
            bail!(
                "the threshold `{}` can never pass: a load does not measure `{metric}`; it measures response, service, errors, {}",
                limit.expression(),
                OF_LOADS.join(", ")
            );
        }
    }
    Ok(())
}

/// Validates a profile: applies defaults and opens every plugin once.
pub fn check_profile(
    profile: &Profile,
    plugins: &mut Plugins,
) -> Result<(Resolved, Vec<PhaseSpec>), Failed> {
    let resolved = profile.resolve().or_exit(Exit::Usage)?;
    let specs = specs(profile, &resolved, plugins)?;
    thresholds(profile)?;
    let (shards, _) = shards(None, resolved.conns, &specs, false);
    check_instances(&specs, shards)?;
    Ok((resolved, specs))
}
