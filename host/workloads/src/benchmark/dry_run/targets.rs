//! Chooses where the plugin of a dry run runs, and which cluster the plan describes.

use kperf_process::exit_code::ExitError;
use kperf_run::{
    job::Job,
    output::live_progress::LiveView,
    preview::dry_run_cluster,
    target::{self, RunTarget, TargetChoice},
};

use super::{
    PluginRecord,
    silent::{Ending, SilentDryRun},
};
use crate::benchmark::Benchmark;

pub(super) struct Targets {
    /// Selects `plugin`.
    pub(super) choice: TargetChoice,
    /// The target of the plugin's calls.
    pub(super) plugin: RunTarget,
    /// The cluster that the plan describes.
    pub(super) cluster: Option<RunTarget>,
    /// Set if the plugin has failed in `cluster`, and so runs against the simulator.
    pub(super) record_in_cluster: Option<PluginRecord>,
}

impl Targets {
    /// The benchmark may be meant for another cluster than that of the current context. A silent dry run therefore tries
    /// that context first, and the simulator is the fallback.
    pub(super) fn choose(
        job: &Job,
        benchmark: &Benchmark,
        live: &LiveView,
    ) -> Result<Self, ExitError> {
        // A new control plane has no objects to preview, and a dry run starts no program.
        if job.target.control_plane().is_some() {
            return Self::simulator(job);
        }
        let is_implicit =
            matches!(&job.target, TargetChoice::Cluster(cluster) if cluster.is_implicit);
        if !is_implicit {
            return Ok(Self::single(job, job.resolve_target()?));
        }
        let Some(mut context) = dry_run_cluster(job)? else {
            return Self::simulator(job);
        };
        let attempt = SilentDryRun::run(job, benchmark, &context, live)?;
        if attempt.ending == Ending::Passed {
            // The warnings have been printed.
            context.warnings.clear();
            return Ok(Self::single(job, context));
        }
        live.print_message("dry run: the benchmark fails in the current context, so it runs against the simulator; use --context to see the failure");
        let mut record = attempt.record;
        if let Some(failure) = attempt.ending.failure() {
            record.declared.intents.add_failure(failure);
        }
        Ok(Self {
            cluster: Some(context),
            record_in_cluster: Some(record),
            ..Self::simulator(job)?
        })
    }

    /// The plugin runs in the job's target, and the plan describes that target.
    fn single(job: &Job, target: RunTarget) -> Self {
        Self {
            choice: job.target.clone(),
            cluster: (!target.in_process_server()).then(|| target.clone()),
            plugin: target,
            record_in_cluster: None,
        }
    }

    fn simulator(job: &Job) -> Result<Self, ExitError> {
        let choice = TargetChoice::Sim(Box::default()).with_simulator_addons();
        Ok(Self {
            plugin: target::resolve(&choice, &job.invocation)?,
            choice,
            cluster: None,
            record_in_cluster: None,
        })
    }
}
