//! The preview of a benchmark, for its dry run and for the countdown.
//!
//! In a dry run a plugin declares a change by attempting it: the host denies the call and records it. The host also
//! records what the plugin lists and watches, and the loads that it validates.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use kperf_cluster::{
    Operation,
    access::grant::{Grant, Verb},
    preview::Intents,
};
use kperf_load::Stop;
use kperf_runtime::{
    Failure,
    benchmark::{BenchmarkHost, Kind},
};
use kperf_sim::SimConfig;
use tracing::subscriber::NoSubscriber;

use super::{
    Benchmark,
    end::{self, End},
    host::Host,
};
use crate::{
    load::{
        phases::PhaseSpec,
        preview::{self, Coverage, Preview, countdown},
        target::{self, RunTarget, TargetChoice},
    },
    output::live::Live,
    plugins::Plugins,
    process::{
        exit::{Exit, Failed, OrExit as _},
        waiter::Waiter,
    },
    run::{Run, job::Job},
};

/// Timeout for the plugin's dry run when the user did not request the preview.
const REHEARSAL_TIMEOUT: Duration = Duration::from_secs(60);
const MAX_LOADS: usize = 32;
/// The finding code with which a plugin reports that it could not declare all of its changes.
pub(super) const INCOMPLETE: &str = "preview-incomplete";
/// Bounds the memory that such findings use.
const MAX_FAILURES: usize = 20;

/// The changes and loads that a plugin has declared in a dry run.
#[derive(Default)]
pub(super) struct Declared {
    pub(super) intents: Intents,
    loads: Vec<(String, Vec<PhaseSpec>)>,
}

impl Host {
    /// Like [`Host::check_can_modify`], but also records the operation in a dry run.
    pub(super) fn may_perform(&self, operation: impl FnOnce() -> Operation) -> Result<(), Failure> {
        if self.benchmark.dry_run {
            self.declared.lock().intents.add_operation(&operation());
        }
        self.may_change()
    }

    pub(super) fn declare_access(&self, verbs: &[Verb], of: &Kind, namespace: &str) {
        if self.benchmark.dry_run {
            let intents = &mut self.declared.lock().intents;
            for &verb in verbs {
                intents.add_access(verb, &of.api_version, &of.kind, namespace);
            }
        }
    }

    pub(super) fn declare_load(&self, name: String, specs: Vec<PhaseSpec>) {
        if !self.benchmark.dry_run {
            return;
        }
        let mut declared = self.declared.lock();
        if declared.loads.len() < MAX_LOADS {
            declared.loads.push((name, specs));
        } else {
            let caveat = format!("only the first {MAX_LOADS} loads were examined");
            declared.intents.add_caveat(caveat);
        }
    }

    pub(super) fn declare_incomplete(&self, reason: &str) {
        let intents = &mut self.declared.lock().intents;
        if !intents.has_failed() || intents.caveats().len() < MAX_FAILURES {
            intents.add_failure(kperf_text::one_line(reason, 1000));
        }
    }

    fn take_declared(&self) -> Declared {
        std::mem::take(&mut *self.declared.lock())
    }
}

/// Resolves the target of the run. Before a real run, also shows the countdown if it is required.
pub(super) fn prepare(
    job: &mut Job,
    benchmark: &Benchmark,
    stop: &Stop,
    live: &Live,
) -> Result<(RunTarget, Option<DryRun>), Failed> {
    if benchmark.dry_run {
        let (target, dry_run) = DryRun::prepare(job, benchmark, stop, live)?;
        return Ok((target, (!benchmark.validate_only).then_some(dry_run)));
    }
    let target = target::resolve(&job.target)?;
    if countdown::is_required(&job.target) {
        let declared = rehearse(job, benchmark, &target, stop, live)?;
        let mut intents = declared.intents;
        for (_, specs) in &declared.loads {
            intents.merge(&preview::intents_of(specs, Coverage::Writers));
        }
        countdown::confirm(&target, &intents, stop)?;
    }
    Ok((target, None))
}

/// The part of a dry run that concerns the cluster.
pub(super) struct DryRun {
    cluster: Option<RunTarget>,
    /// The declarations for `cluster`, if the dry run itself uses a different target.
    rehearsed: Option<Declared>,
    grants: Vec<Grant>,
}

impl DryRun {
    /// The result of a dry run must not depend on a context that the user did not select explicitly. In that case the
    /// dry run uses the simulator, and a separate silent dry run queries the context.
    fn prepare(
        job: &mut Job,
        benchmark: &Benchmark,
        stop: &Stop,
        live: &Live,
    ) -> Result<(RunTarget, Self), Failed> {
        let mut dry_run = Self {
            cluster: None,
            rehearsed: None,
            grants: job.access.policy.grants.clone(),
        };
        if !matches!(&job.target, TargetChoice::Cluster(cluster) if cluster.is_implicit) {
            let target = target::resolve(&job.target)?;
            dry_run.cluster = (!target.in_process_server()).then(|| target.clone());
            return Ok((target, dry_run));
        }
        if let Some(cluster) = preview::dry_run_cluster(&job.target)? {
            match rehearse(job, benchmark, &cluster, stop, live) {
                Ok(declared) => {
                    live.say("dry run: the plan is computed on the simulator; the preview queries the target");
                    (dry_run.cluster, dry_run.rehearsed) = (Some(cluster), Some(declared));
                }
                Err(failed) if failed.exit == Exit::Target => live.warn(failed),
                Err(failed) => return Err(failed),
            }
        }
        let mut config = Box::<SimConfig>::default();
        config.seed_objects.kubevirt = true;
        job.target = TargetChoice::Sim(config);
        Ok((target::resolve(&job.target)?, dry_run))
    }

    /// Prints the plans of the declared loads, the affected objects and the missing permissions.
    pub(super) fn report(self, host: &Host, stop: &Stop) -> Result<(), Failed> {
        let Declared { mut intents, loads } =
            self.rehearsed.unwrap_or_else(|| host.take_declared());
        for (name, specs) in &loads {
            let heading = format!("plan of load {name}:");
            intents.merge(&preview::print_plan(
                &heading,
                specs,
                self.cluster.is_some(),
            ));
        }
        if !host.benchmark.keep {
            intents.add_cleanup();
        }
        if intents.is_empty() && self.cluster.is_some() {
            add_grants(&mut intents, &self.grants);
        }
        let preview = self.cluster.as_ref();
        let preview = preview.map(|cluster| Preview::query(cluster, &intents, stop));
        preview::print_dry_run(preview.transpose()?.as_ref(), &intents);
        Ok(())
    }
}

/// For a plugin that declares nothing, its grants are the best estimate. Wildcards show that they are only an upper bound.
fn add_grants(intents: &mut Intents, grants: &[Grant]) {
    let requests: Vec<_> = grants.iter().flat_map(Grant::requests).collect();
    let has_wildcard = requests
        .iter()
        .any(|request| [request.group, request.resource, request.subresource].contains(&"*"));
    let mut caveat = "the benchmark declares no changes in a dry run".to_owned();
    if !has_wildcard && !requests.is_empty() {
        caveat.push_str(", so only the permissions for its grants were checked");
        for request in &requests {
            intents.add_permission(request);
        }
    }
    intents.add_caveat(caveat);
}

/// Runs a silent dry run in a separate plugin instance, with its own run ID and no outputs.
fn rehearse(
    job: &Job,
    benchmark: &Benchmark,
    target: &RunTarget,
    stop: &Stop,
    live: &Live,
) -> Result<Declared, Failed> {
    let (access, load) = (job.access.clone(), job.load.clone());
    let job = Job {
        labels: job.labels.clone(),
        ..Job::new(job.target.clone(), access, load, job.seed)
    };
    let (plugin, config) = (Arc::clone(&benchmark.plugin), benchmark.config.clone());
    let rehearsal = Benchmark {
        dry_run: true,
        programs: benchmark.programs.clone(),
        runners: benchmark.runners.clone(),
        ..Benchmark::new(
            plugin,
            config,
            benchmark.files.clone(),
            benchmark.is_bundled,
        )
    };
    let mut target = target.clone();
    target.warnings.clear();
    let run = Run::begin(job, target, None, live)?;
    let plugins = Plugins::new().or_exit(Exit::Failure)?;
    let waiter = Waiter::with_threads(2).or_exit(Exit::Failure)?;
    let _within = waiter.enter();
    let host = Host::begin(
        &run,
        rehearsal,
        plugins,
        &waiter,
        (Instant::now(), stop),
        live,
    )?;
    let host = Arc::new(host);
    let played = benchmark.plugin.run_benchmark(
        end::context(&run, true),
        &benchmark.config,
        Arc::clone(&host) as Arc<dyn BenchmarkHost>,
    );
    let end = tracing::subscriber::with_default(NoSubscriber::new(), || {
        waiter.wait(async {
            tokio::select! {
                result = played => result.map_or_else(End::Failed, End::Verdict),
                () = stop.stopped() => End::Interrupted,
                () = tokio::time::sleep(REHEARSAL_TIMEOUT) => End::TimedOut(REHEARSAL_TIMEOUT),
            }
        })
    });
    let reason = match &end {
        // The run itself reports an invalid configuration.
        End::Failed(error) if !end.is_bad_config() => Some(error.to_string()),
        End::TimedOut(timeout) => Some(format!("timed out after {} s", timeout.as_secs())),
        _ => None,
    };
    let mut declared = host.take_declared();
    if let Some(reason) = reason {
        let reason = format!("the preview is incomplete: {reason}");
        declared.intents.add_failure(reason);
    }
    Ok(declared)
}
