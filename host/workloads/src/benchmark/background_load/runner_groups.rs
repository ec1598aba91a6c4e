//! Loads sent by runner groups: pods in the cluster, or local processes.
//!
//! Each load has its own group. The runners' measurements are added to the run's report as if this process had recorded
//! them. The group is deleted when the load or the run ends.
//!
//! Runners' requests bypass this process, so its gate cannot deny them. A group with a third-party plugin
//! therefore starts only if the benchmark's grants cover every permission that the profile needs. Pods get a service
//! account with exactly those permissions.
//!
//! If the user has *split* the loads (`--runners N`), N runners share each load. They start in advance, and wait on
//! *standby* until the load is *released*. Otherwise the plugin chooses the number, and each runner sends the whole profile.

mod group_load;

use std::sync::Arc;

use kperf_cluster::{
    OUTER_RUN_LABEL, Session,
    access::ledger::{Creations, WHOLE_CLUSTER},
};
use kperf_engine::StopSignal;
use kperf_formats::report_names::MetricName;
use kperf_input::{
    overrides::Overrides,
    profile::{self, ResolvedProfile},
};
use kperf_process::exit_code::{Exit, ExitError};
use kperf_report::Severity;
use kperf_results::{
    names::{code, metric},
    threshold::ThresholdSpec,
};
use kperf_run::{
    Opening, Period, Run,
    cleanup::{CleanupOptions, CleanupOutcome},
    output::live_progress::LiveView,
};
use kperf_runtime::{Failure, benchmark::LoadHandle, failure};
use parking_lot::Mutex;
use serde_json::json;
use tokio::sync::oneshot;

use self::group_load::{GroupLoad, explicit_name};
use super::{
    access_check::AccessCheck,
    handle::RunningLoad,
    limits::Senders,
    load_request::{LoadRequest, RequestParser, invalid_load, phase_name},
    preparer::LoadPreparer,
    sinks::{LoadSinks, to_second},
    standby::{self, SpawnedGroup, StandbyLoads, StartHandshake},
};
use crate::{
    benchmark::{
        Benchmark, call_failure::to_plugin_failure, measured_work::MeasuredWork,
        progress::ProgressDisplay, result_recorder::LoadInfo, run_namespace::RunSetup,
        shared::Shared,
    },
    runner_group::{
        Group, GroupOptions, KindSource, MAX_PROMPT_PODS, PhaseEvent, Placement,
        delete_empty_namespace, prepare, unique_name,
    },
};

/// Maximum number of raw exchanges to record in all runners together. The kperf result needs them to list errors.
/// Longer loads only count errors by class, unless the user requests raw data.
const MAX_RAW_EXCHANGES: u64 = 1_000_000;
const MAX_RAW_EXCHANGES_PER_RUNNER: u64 = 100_000;
/// This many exchanges always fit into one part of a runner's report.
const EXCHANGES_PER_PART: u64 = 20_000;
/// The distributions that the run takes from the group's report, for each phase.
const PHASE_DISTRIBUTIONS: [&MetricName<'_>; 3] = [
    metric::WATCH_DELIVERY,
    metric::WORKFLOW,
    metric::USER_RESPONSE,
];

/// The task that runs a group and then deletes it.
struct GroupTask {
    stop: StopSignal,
    /// Closed once the report has the results of the group.
    recorded_rx: Option<oneshot::Receiver<()>>,
    cleanup: tokio::task::JoinHandle<CleanupOutcome>,
}

pub(super) struct GroupLoads {
    benchmark: Arc<Benchmark>,
    session: Arc<Session>,
    progress: Arc<ProgressDisplay>,
    setup: Arc<RunSetup>,
    parser: Arc<RequestParser>,
    access: Arc<AccessCheck>,
    preparer: Arc<LoadPreparer>,
    sinks: LoadSinks,
    cleanup: CleanupOptions,
    standby: Mutex<StandbyLoads>,
    groups: Mutex<Vec<GroupTask>>,
}

impl GroupLoads {
    pub(super) fn new(
        run: &Run,
        shared: &Shared,
        setup: &Arc<RunSetup>,
        parser: &Arc<RequestParser>,
        access: &Arc<AccessCheck>,
        preparer: &Arc<LoadPreparer>,
    ) -> Self {
        Self {
            benchmark: Arc::clone(&shared.benchmark),
            session: Arc::clone(&shared.session),
            progress: Arc::clone(&shared.progress),
            setup: Arc::clone(setup),
            parser: Arc::clone(parser),
            access: Arc::clone(access),
            preparer: Arc::clone(preparer),
            sinks: LoadSinks::new(run, shared),
            cleanup: run.job.cleanup,
            standby: Mutex::default(),
            groups: Mutex::default(),
        }
    }

    /// Makes the first load create the runners of this load too.
    pub(super) fn announce(&self, request: &LoadRequest) {
        self.standby.lock().announce(request);
    }

    /// Starts a load in a runner group. Returns once the runners are sending.
    pub(super) async fn start(
        &self,
        placement: &Placement,
        request: LoadRequest,
        work: MeasuredWork,
    ) -> Result<Box<dyn LoadHandle>, Failure> {
        self.prepare_standby(placement).await?;
        // Opening the measured period scrapes the baselines of the servers and components. Runners on standby wait for
        // that. Other runners start at the time that they have agreed on, so the period opens at that time.
        let (before_release, at_start) = match self.benchmark.split_between {
            Some(_) => (work.period_to_open.clone(), None),
            None => (None, work.period_to_open.clone()),
        };
        let ready = self.standby.lock().take_ready(&standby::key(&request));
        let mut group = match ready {
            Some(group) => group,
            None => self.spawn_group(placement, &request, at_start).await?,
        };
        self.sinks
            .recorder
            .add_load(LoadInfo::new(&request.text, request.runners));
        group.wait_until_ready().await;
        if let Some(period) = before_release {
            period.open(Opening::AfterPreparation).await;
        }
        group.release_tx.send(()).ok();
        RunningLoad::wait_for_start(
            group.stop,
            group.started_rx,
            group.outcome_rx,
            &self.session,
            work,
            |load, _| load.stop(),
        )
        .await
    }

    async fn prepare_standby(&self, placement: &Placement) -> Result<(), Failure> {
        let validated = self.standby.lock().take_validated();
        let mut groups = Vec::with_capacity(validated.len());
        for (name, text, runners) in validated {
            // The benchmark may have created its namespace since the validation.
            let request = self.parser.parse_load_request(name, text, runners)?;
            self.setup.provide_namespace(&request.profile).await?;
            let group = self.spawn_group(placement, &request, None).await?;
            groups.push((standby::key(&request), group));
        }
        for (_, group) in &mut groups {
            group.wait_until_ready().await;
        }
        self.standby.lock().add_ready(groups);
        Ok(())
    }

    /// Creates the runners of a load in the background.
    async fn spawn_group(
        &self,
        placement: &Placement,
        request: &LoadRequest,
        period_to_open: Option<Period>,
    ) -> Result<SpawnedGroup, Failure> {
        let senders = Senders::for_placement(placement);
        let limits = &self.preparer.limits;
        let permit = limits.acquire(
            &request.name,
            self.benchmark.split_between.unwrap_or(request.runners),
            senders,
        )?;
        let mut group = self.prepare(placement, request).await?;
        self.configure_streaming(&mut group, request);
        self.access
            .check_load_grants(&request.name, &request.profile, group.phases())?;
        if matches!(placement, Placement::Local(_)) {
            self.parser.warn_about_denials(group.phases()).await;
        }
        self.authorize_grants(&group)?;
        let (ready_tx, ready_rx) = oneshot::channel();
        let (release_tx, release_rx) = oneshot::channel();
        let stop = StopSignal::new();
        let (started_tx, started_rx) = oneshot::channel();
        let (outcome_tx, outcome_rx) = oneshot::channel();
        let load = GroupLoad {
            name: request.name.clone(),
            is_released: false,
            classes: Arc::clone(&self.sinks.classes),
            exporters: self.sinks.exporters.clone(),
            group,
            placement: placement.clone(),
            session: Arc::clone(&self.session),
            recorder: Arc::clone(&self.sinks.recorder),
            progress: Arc::clone(&self.progress),
            cleanup: self.cleanup,
            stop: stop.clone(),
            permit: Some(permit),
            period_to_open,
        };
        let handshake = StartHandshake {
            ready_tx,
            release_rx,
            started_tx,
        };
        let (recorded_tx, recorded_rx) = oneshot::channel();
        let task = load.run(
            self.event_recorder(&stop),
            handshake,
            outcome_tx,
            recorded_tx,
        );
        self.groups.lock().push(GroupTask {
            stop: stop.clone(),
            recorded_rx: Some(recorded_rx),
            cleanup: tokio::spawn(task),
        });
        Ok(SpawnedGroup {
            stop,
            ready_rx: Some(ready_rx),
            release_tx,
            started_rx,
            outcome_rx,
        })
    }

    /// Fails unless the benchmark may pass the group's grants on to its runners.
    fn authorize_grants(&self, group: &Group) -> Result<(), Failure> {
        let has_trusted_generators = group
            .phases()
            .iter()
            .flat_map(|phase| &phase.generators)
            .all(|generator| generator.plugin.is_trusted());
        // Only the runners' service account gets the permissions. Their generators need the same grants as in this
        // process, where the built-in generators of a built-in benchmark need none.
        if self.benchmark.plugin.is_trusted() && has_trusted_generators {
            return Ok(());
        }
        for grant in &group.grants {
            // As in a load test, `as` in the user's own profile needs no grant.
            let is_users_impersonation =
                self.benchmark.has_user_profile && grant.to_string() == "impersonate:users";
            if !is_users_impersonation {
                self.session
                    .authorize_grant(grant)
                    .map_err(to_plugin_failure)?;
            }
        }
        Ok(())
    }

    pub(super) fn warn_about_late_intervals(&self, runners: u32) {
        if matches!(self.benchmark.runners, Some(Placement::Cluster { .. }))
            && runners > MAX_PROMPT_PODS
        {
            let message = format!(
                "the intervals of {runners} runner pods arrive late, so a breakdown of the latency includes later server metrics, \
                 and windows do not sum concurrent loads; use at most {MAX_PROMPT_PODS} runners"
            );
            let code = code::RUNNER_GROUP_LATE_INTERVALS;
            let is_new = self
                .sinks
                .recorder
                .add_finding_once(Severity::Warning, code, &message);
            if is_new && !self.benchmark.is_dry_run() {
                self.progress.warn(&message);
            }
        }
    }

    /// Makes the runners send their intervals during the load, if the load is split or a threshold needs them.
    /// A benchmark whose loads the user has split expects them to behave like loads of this process.
    fn configure_streaming(&self, group: &mut Group, request: &LoadRequest) {
        let is_split = self.benchmark.split_between.is_some();
        if !is_split && !self.sinks.thresholds.needs_classes() {
            return;
        }
        // The run does not have the thresholds of a load on standby yet.
        group.stream_intervals(
            &[self.sinks.thresholds.specs(), request.thresholds.clone()].concat(),
        );
        let (plan, phases) = (&mut group.bundle.plan, &request.resolved.phases);
        if is_split {
            plan.put_on_standby();
        }
        for (index, phase) in phases.iter().enumerate() {
            let name = phase_name(
                &request.name,
                explicit_name(&phase.name, index),
                index,
                phases.len() > 1,
            );
            plan.phase_names.insert(phase.name.clone(), name);
        }
    }

    /// Returns a function that records the summed intervals of a group. `stop` ends the load.
    fn event_recorder(&self, stop: &StopSignal) -> impl FnMut(&str, PhaseEvent) + Send + use<> {
        let LoadSinks {
            recorder,
            request_log,
            exporters,
            thresholds,
            epoch,
            ..
        } = self.sinks.clone();
        let (stop, mut feed) = (stop.clone(), None);
        move |phase, event| {
            event.apply_to(feed.get_or_insert_with(|| thresholds.feed(&stop)), phase);
            match event {
                PhaseEvent::Start => {}
                PhaseEvent::Interval(interval) => {
                    exporters.send(&interval);
                    request_log.add(&interval);
                    recorder.add_second(&phase.into(), to_second(&interval, epoch));
                }
                PhaseEvent::End => recorder.expect_phase(phase),
            }
        }
    }

    /// Builds the group of a load as if from a runner group file, and records its grants and warnings for the run.
    async fn prepare(
        &self,
        placement: &Placement,
        request: &LoadRequest,
    ) -> Result<Group, Failure> {
        let LoadRequest { name, runners, .. } = request;
        let invalid = |reason: &dyn std::fmt::Display| invalid_load(name, reason);
        let (index, seed) = self.preparer.next_seed();
        let parts = report_parts(&request.resolved, *runners);
        let wants_raw = self.preparer.engine.config.raw;
        let options = GroupOptions {
            seed: Some(seed),
            engine: Some(self.preparer.engine.config.clone()),
            total_load: self.benchmark.split_between.map(|_| *runners),
            count: self.benchmark.split_between,
            access: Some(self.session.gate().access()),
            raw_data: wants_raw || parts.is_some(),
            kinds: KindSource::Benchmark(self.preparer.engine.target.clone()),
            ..placement.options()
        };
        let run = self.session.run().as_str();
        let profile = profile::yaml_to_json(&request.text).map_err(|error| invalid(&error))?;
        let mut file = json!({
            "count": runners,
            "loadProfile": profile,
            // If this process is killed, the run's cleanup finds the group's objects by this label.
            "labels": {OUTER_RUN_LABEL: run},
        });
        if let Some(parts) = parts.filter(|_| !wants_raw) {
            file["reportParts"] = parts.into();
        }
        let is_lenient = false;
        let file = profile::parse_group(
            &file.to_string(),
            &request.base_path,
            is_lenient,
            &Overrides::default(),
        );
        let mut file = file.map_err(|error| invalid(&error))?;
        file.profile.files.clone_from(&request.profile.files);
        file.profile.has_kperf_defaults = request.profile.has_kperf_defaults;
        // The run evaluates the thresholds of its loads.
        file.profile.common.thresholds.clear();
        if let phases @ [_, _, ..] = &request.resolved.phases[..] {
            // These thresholds only make the runners report the distributions of each phase.
            let by_phase = phases.iter().flat_map(|phase| {
                PHASE_DISTRIBUTIONS.iter().flat_map(|name| {
                    ThresholdSpec::parse(&format!("{name} count >= 0"))?.in_load(&phase.name)
                })
            });
            file.profile.common.thresholds.extend(by_phase);
        }
        file.profile.scope = request.profile.resolved_scope();
        let group_name = unique_name(name, run, index);
        let plugins = Arc::clone(&self.preparer.plugins);
        // Blocking: this compiles plugins and may run them.
        let prepared = tokio::task::spawn_blocking(move || {
            prepare(file, &group_name, options, &mut plugins.lock())
        });
        let group = match prepared.await {
            Ok(group) => group.map_err(|failed| invalid(&failed))?,
            Err(error) => return Err(failure("failed", format!("load `{name}`: {error}"))),
        };
        let is_local = matches!(placement, Placement::Local(_));
        let has_user_permissions = is_local && !group.impersonates();
        (self.session)
            .add_runner_grants(&group.grants, has_user_permissions)
            .await;
        if !is_local {
            self.session
                .gate()
                .ledger()
                .update(|ledger| ledger.record_namespace(WHOLE_CLUSTER, Creations::Possible));
        }
        for warning in &group.warnings {
            let message = format!("{name}: {warning}");
            self.sinks
                .recorder
                .add_finding(Severity::Warning, code::LOAD_PROFILE, message);
        }
        Ok(group)
    }

    /// Stops the groups that are still running, and waits for their results.
    pub(super) async fn stop(&self) {
        let mut pending = Vec::new();
        for task in &mut *self.groups.lock() {
            task.stop.stop();
            pending.extend(task.recorded_rx.take());
        }
        for recorded_rx in pending {
            recorded_rx.await.ok();
        }
    }

    /// Waits until the groups are deleted, and deletes their namespace.
    pub(super) async fn delete(&self, live: &LiveView) -> CleanupOutcome {
        let mut outcome = CleanupOutcome::default();
        let Some(placement) = self
            .benchmark
            .runners
            .as_ref()
            .filter(|_| !self.benchmark.is_dry_run())
        else {
            return outcome;
        };
        let tasks = std::mem::take(&mut *self.groups.lock());
        if tasks.is_empty() && self.benchmark.split_between.is_some() {
            live.warn("no runner was started, because the benchmark sent no load");
        }
        for task in tasks {
            task.stop.stop();
            outcome.add(task.cleanup.await.unwrap_or_else(|error| {
                CleanupOutcome::leftovers(format!(
                    "internal error while managing a runner group: {error}; run `kperf-host rg delete` to delete the group"
                ))
            }));
        }
        if let Placement::Cluster { namespace, .. } = placement
            && !outcome.has_leftovers
        {
            let (cluster, timeout) = (self.session.cluster(), self.cleanup.timeout);
            if let Err(error) = delete_empty_namespace(cluster, namespace, timeout, live).await {
                outcome.add(CleanupOutcome::leftovers(error.to_string()));
            }
        }
        outcome
    }
}

/// Returns the number of report parts that a runner needs for all raw exchanges, or `None` if there may be too many
/// exchanges.
fn report_parts(resolved: &ResolvedProfile, runners: u32) -> Option<u64> {
    let totals: Option<Vec<u64>> = resolved.phases.iter().map(|phase| phase.total).collect();
    let per_runner = totals?
        .iter()
        .fold(0_u64, |sum, total| sum.saturating_add(*total));
    let overall = per_runner.saturating_mul(runners.into());
    let fits = overall <= MAX_RAW_EXCHANGES && per_runner <= MAX_RAW_EXCHANGES_PER_RUNNER;
    fits.then_some(1 + per_runner / EXCHANGES_PER_PART)
}

fn exit_to_failure(failed: &ExitError) -> Failure {
    let code = match failed.exit {
        Exit::Usage => "invalid",
        Exit::Target => "unreachable",
        Exit::Interrupted => "interrupted",
        _ => "failed",
    };
    failure(code, failed.to_string())
}

#[cfg(test)]
mod tests;
