//! Dry runs that print nothing: for validation, and for the writes that need consent.

use std::{sync::Arc, time::Duration};

use kperf_cluster::run_preview::{Intents, allows_foreign_changes};
use kperf_input::plugins::Plugins;
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_run::{
    Run,
    job::{Job, Mode},
    output::live_progress::LiveView,
    target::{self, RunTarget, TargetChoice},
};
use kperf_runtime::benchmark::BenchmarkHost;
use serde_json::Value;
use tracing::subscriber::NoSubscriber;

use super::{PluginRecord, discover_kinds};
use crate::{
    benchmark::{
        Benchmark,
        change_guard::Declarations,
        check_thresholds, grant_preflight,
        host::Host,
        plugin_execution::{self, PluginOutcome},
        virtual_nodes::eks,
    },
    load::{self, phases::planned_seconds},
};

/// Timeout for the plugin's dry run when the user did not request the preview.
const SILENT_DRY_RUN_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns what the plugin declares, without starting or contacting the run's own target.
pub(in crate::benchmark) fn declarations_on_simulator(
    job: &Job,
    benchmark: &Benchmark,
) -> Result<Declarations, ExitError> {
    let choice = TargetChoice::Sim(Box::default()).with_simulator_addons();
    let simulator = target::resolve(&choice, &job.invocation)?;
    let dry_run = SilentDryRun::run(job, benchmark, &simulator, &LiveView::silent())?;
    Ok(dry_run.record.declared)
}

/// Returns the writes that the plugin declares in a silent dry run, and those of its loads.
///
/// A failed dry run is no reason to ask the user for consent: the real run reports a failure that recurs, and checks
/// each write and each load before it is sent.
pub fn writes(
    job: &Job,
    benchmark: &Benchmark,
    target: &RunTarget,
    live: &LiveView,
) -> Result<Intents, ExitError> {
    let grants = &job.access.policy.grants;
    if !benchmark.plugin.is_trusted() && !allows_foreign_changes(grants) {
        return Ok(Intents::default());
    }
    let dry_run = SilentDryRun::run(job, benchmark, target, live)?;
    let declared = dry_run.record.declared;
    let mut intents = declared.intents;
    intents.has_unexamined_loads |=
        dry_run.ending != Ending::Passed || !benchmark.plugin.is_trusted();
    intents.remove_new_objects(|name| name.contains(&dry_run.run_id));
    // The phases are already scaled to the load of all runners.
    let runners = 1;
    for (_, specs) in &declared.loads {
        discover_kinds(specs, &target.server, &job.setup);
        intents.merge(&load::preview::writes(specs, runners, grants));
    }
    if benchmark.pools.removes_eks_tolerations {
        eks::add_intents(&mut intents);
    }
    Ok(intents)
}

/// Makes the checks of a dry run on the simulator. Returns the planned seconds of the longest load, and the digest
/// of the rendered templates if the plugin reports one.
pub fn validate_silently(
    mut job: Job,
    benchmark: &Benchmark,
    warn: &mut dyn FnMut(String),
) -> Result<(f64, Option<Value>), ExitError> {
    let live = &LiveView::silent();
    check_thresholds(&job, benchmark, &job.thresholds).or_exit(Exit::Usage)?;
    grant_preflight::check(&job, benchmark, live)?;
    let own_target = job.target.clone();
    let mut run_in = |choice| {
        job.target = choice;
        SilentDryRun::run(&job, benchmark, &job.resolve_target()?, live)
    };
    let mut dry_run = run_in(TargetChoice::Sim(Box::default()).with_simulator_addons())?;
    // A template may be valid only for the run's own target, for example with its number of nodes.
    if matches!(dry_run.ending, Ending::InvalidConfig(_)) && benchmark.mode == Mode::Execute {
        dry_run = run_in(own_target).unwrap_or(dry_run);
    }
    if let Ending::InvalidConfig(error) = &dry_run.ending {
        bail_usage!("{error}");
    }
    for warning in benchmark.profile_warnings.lock().iter() {
        warn(warning.clone());
    }
    // A run or its preview prints these warnings itself, for its own target.
    if benchmark.mode == Mode::Validate {
        dry_run.warnings.into_iter().for_each(&mut *warn);
    }
    let declared = dry_run.record.declared;
    // The benchmark may need objects that only the real target has. It need not support dry runs.
    if !matches!(dry_run.ending, Ending::Passed | Ending::DeniedWrite(_)) {
        let caveats = declared.intents.caveats().into_iter();
        for caveat in caveats.chain(dry_run.ending.failure()) {
            warn(format!("on the simulator, {caveat}"));
        }
    }
    let seconds = declared
        .loads
        .iter()
        .map(|(_, phases)| planned_seconds(phases))
        .fold(0.0, f64::max);
    Ok((seconds, dry_run.rendered_digest))
}

/// How the plugin of a silent dry run has ended.
#[derive(PartialEq, Eq)]
pub(super) enum Ending {
    Passed,
    /// The plugin has returned a failed verdict, or the run was stopped.
    NotPassed,
    InvalidConfig(String),
    /// The plugin has attempted a write, and has returned its denial as an error.
    DeniedWrite(String),
    Error(String),
    TimedOut,
}

impl Ending {
    fn new(outcome: &PluginOutcome, record: &PluginRecord, benchmark: &Benchmark) -> Self {
        let PluginOutcome::Failed(error) = outcome else {
            return if outcome.is_pass() {
                Self::Passed
            } else {
                Self::NotPassed
            };
        };
        let is_denial = error.details().plugin_code.as_deref() == Some("denied");
        if outcome.is_invalid_config() {
            Self::InvalidConfig(plugin_execution::describe_error(error, benchmark))
        } else if is_denial && record.declared.has_attempted_write {
            Self::DeniedWrite(error.to_string())
        } else {
            Self::Error(error.to_string())
        }
    }

    /// Returns why the plugin could not declare everything. The run itself reports an invalid configuration.
    pub(super) fn failure(&self) -> Option<String> {
        let reason = match self {
            Self::Passed | Self::NotPassed | Self::InvalidConfig(_) => return None,
            Self::DeniedWrite(error) | Self::Error(error) => error.clone(),
            Self::TimedOut => format!(
                "the benchmark timed out after {} s",
                SILENT_DRY_RUN_TIMEOUT.as_secs()
            ),
        };
        Some(format!("the preview is incomplete: {reason}"))
    }
}

pub(super) struct SilentDryRun {
    pub(super) record: PluginRecord,
    pub(super) ending: Ending,
    run_id: String,
    /// The warnings among the findings.
    warnings: Vec<String>,
    rendered_digest: Option<Value>,
}

impl SilentDryRun {
    /// Runs a separate plugin instance, with its own run ID and no outputs.
    pub(super) fn run(
        job: &Job,
        benchmark: &Benchmark,
        target: &RunTarget,
        live: &LiveView,
    ) -> Result<Self, ExitError> {
        let mut target = target.clone();
        target.warnings.clear();
        let run = Run::start(silent_job(job), target, live)?;
        let plugins = Plugins::new(&run.job.invocation.plugins)
            .or_exit(Exit::Failure)?
            .sending_load(!benchmark.is_dry_run());
        let (runtime, stop) = (run.runtime()?, &run.job.stop);
        let host = Arc::new(Host::new(&run, silent_benchmark(benchmark), plugins, live)?);
        let plugin_run = benchmark.plugin.run_benchmark(
            plugin_execution::run_context(&run, &host.shared.benchmark),
            &benchmark.config,
            Arc::clone(&host) as Arc<dyn BenchmarkHost>,
        );
        let outcome = tracing::subscriber::with_default(NoSubscriber::new(), || {
            runtime.block_on(async {
            tokio::select! {
                result = plugin_run => Some(result.map_or_else(PluginOutcome::Failed, PluginOutcome::Returned)),
                () = stop.stopped() => Some(PluginOutcome::Interrupted),
                () = tokio::time::sleep(SILENT_DRY_RUN_TIMEOUT) => None,
            }
        })
        });
        let record = PluginRecord::take(&host.shared);
        let ending = outcome.map_or(Ending::TimedOut, |outcome| {
            Ending::new(&outcome, &record, benchmark)
        });
        Ok(Self {
            record,
            ending,
            run_id: run.id.clone(),
            warnings: host.shared.recorder.warnings(),
            rendered_digest: host.shared.recorder.rendered_digest(),
        })
    }
}

/// Copies the settings that the plugin can see.
fn silent_job(job: &Job) -> Job {
    let (access, load) = (job.access.clone(), job.load.clone());
    Job {
        labels: job.labels.clone(),
        setup: job.setup.clone(),
        thresholds: job.thresholds.clone(),
        ..Job::new(
            job.invocation.clone(),
            job.target.clone(),
            access,
            load,
            job.seed,
        )
    }
}

fn silent_benchmark(benchmark: &Benchmark) -> Benchmark {
    let (plugin, config) = (Arc::clone(&benchmark.plugin), benchmark.config.clone());
    Benchmark {
        mode: if benchmark.is_dry_run() {
            benchmark.mode
        } else {
            Mode::Preview
        },
        allowed_programs: benchmark.allowed_programs.clone(),
        allowed_urls: benchmark.allowed_urls.clone(),
        allowed_tokens: benchmark.allowed_tokens.clone(),
        runners: benchmark.runners.clone(),
        has_user_profile: benchmark.has_user_profile,
        is_lenient: benchmark.is_lenient,
        warnings_without_load: benchmark.warnings_without_load.clone(),
        profile_warnings: Arc::clone(&benchmark.profile_warnings),
        ..Benchmark::new(plugin, config, &benchmark.files)
    }
}
