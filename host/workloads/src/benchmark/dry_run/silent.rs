//! Dry runs that print nothing: for validation, and for the writes that need consent.

use std::{sync::Arc, time::Duration};

use kperf_cluster::run_preview::{Intents, allows_foreign_changes};
use kperf_input::plugins::Plugins;
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_run::{
    Run,
    job::{Job, Mode},
    output::live_progress::LiveView,
    target::{RunTarget, TargetChoice},
};
use kperf_runtime::benchmark::BenchmarkHost;
use serde_json::Value;
use tracing::subscriber::NoSubscriber;

use super::discover_kinds;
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

/// Returns the writes that the plugin declares in a silent dry run, and those of its loads.
///
/// A failed dry run is no reason to ask: the real run reports a failure that recurs, and checks each write and
/// each load before it is sent.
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
    let declared = silent_dry_run(job, benchmark, target, live)?;
    let mut intents = declared.intents;
    intents.has_unexamined_loads |= !declared.has_passed || !benchmark.plugin.is_trusted();
    intents.remove_new_objects(|name| name.contains(&declared.run_id));
    for (_, specs) in &declared.loads {
        discover_kinds(specs, &target.server, &job.setup);
        intents.merge(&load::preview::writes(specs, 1, grants));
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
    let mut dry_run = |choice| {
        job.target = choice;
        silent_dry_run(&job, benchmark, &job.resolve_target()?, live)
    };
    let mut declared = dry_run(TargetChoice::Sim(Box::default()).with_simulator_addons())?;
    // A template may be valid only for the run's own target, for example with its number of nodes.
    if declared.config_error.is_some() && benchmark.mode == Mode::Execute {
        declared = dry_run(own_target).unwrap_or(declared);
    }
    if let Some(error) = declared.config_error {
        bail_usage!("{error}");
    }
    for warning in benchmark.profile_warnings.lock().iter() {
        warn(warning.clone());
    }
    // A run or its preview prints these warnings itself, for its own target.
    if benchmark.mode == Mode::Validate {
        declared.warnings.into_iter().for_each(&mut *warn);
    }
    // The benchmark may need objects that only the real target has. It need not support dry runs.
    if !declared.has_passed && !declared.has_ended_at_write {
        for caveat in declared
            .intents
            .caveats()
            .into_iter()
            .chain(declared.failure)
        {
            warn(format!("on the simulator, {caveat}"));
        }
    }
    let seconds = declared
        .loads
        .iter()
        .map(|(_, phases)| planned_seconds(phases))
        .fold(0.0, f64::max);
    Ok((seconds, declared.rendered_digest))
}

/// Runs a silent dry run in a separate plugin instance, with its own run ID and no outputs.
pub(super) fn silent_dry_run(
    job: &Job,
    benchmark: &Benchmark,
    target: &RunTarget,
    live: &LiveView,
) -> Result<Declarations, ExitError> {
    let (access, load) = (job.access.clone(), job.load.clone());
    let job = Job {
        labels: job.labels.clone(),
        setup: job.setup.clone(),
        ..Job::new(
            job.invocation.clone(),
            job.target.clone(),
            access,
            load,
            job.seed,
        )
    };
    let (plugin, config) = (Arc::clone(&benchmark.plugin), benchmark.config.clone());
    let dry_run_benchmark = Benchmark {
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
    };
    let mut target = target.clone();
    target.warnings.clear();
    let run = Run::start(job, target, live)?;
    let plugins = Plugins::new(&run.job.invocation.plugins)
        .or_exit(Exit::Failure)?
        .sending_load(!benchmark.is_dry_run());
    let (runtime, stop) = (run.runtime()?, &run.job.stop);
    let host = Arc::new(Host::new(&run, dry_run_benchmark, plugins, live)?);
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
    let reason = match &outcome {
        // The run itself reports an invalid configuration.
        Some(failed @ PluginOutcome::Failed(error)) if !failed.is_invalid_config() => {
            Some(error.to_string())
        }
        Some(_) => None,
        None => Some(format!(
            "the benchmark timed out after {} s",
            SILENT_DRY_RUN_TIMEOUT.as_secs()
        )),
    };
    let outcome = outcome.unwrap_or(PluginOutcome::Interrupted);
    let mut declared = host.shared.take_declared();
    declared.has_passed = outcome.is_pass();
    if let PluginOutcome::Failed(error) = &outcome {
        let is_denial = error.details().plugin_code.as_deref() == Some("denied");
        declared.has_ended_at_write = is_denial && declared.has_attempted_write;
    }
    if let (PluginOutcome::Failed(error), true) = (&outcome, outcome.is_invalid_config()) {
        declared.config_error = Some(plugin_execution::describe_error(error, benchmark));
    }
    declared.failure = reason.map(|reason| format!("the preview is incomplete: {reason}"));
    declared.run_id.clone_from(&run.id);
    Ok(declared)
}
