//! `kperf:benchmark/load`: background loads that run while the benchmark continues. A load is sent either by a thread
//! of this process or by a runner group.

mod handle;
mod late_start;
mod limits;
mod runner_groups;
mod standby;

use std::{
    collections::VecDeque,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    thread::JoinHandle,
    time::Instant,
};

use kperf_cluster::Session;
use kperf_engine::{
    StopSignal,
    config::{EngineConfig, Growth, PhaseConfig},
    histogram::TimeHistogram,
    phase_result::{Interval, counter},
};
use kperf_results::{
    report_builder::{self, MeasuredPhase},
    threshold::{ParseError, ThresholdSpec},
};
use kperf_runtime::{
    Failure, async_trait,
    benchmark::{LoadHandle, LoadHost, LoadOutcome, Second},
    failure,
};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use self::{
    handle::{RunningLoad, load_outcome},
    limits::{LoadLimits, Senders},
    runner_groups::GroupTask,
    standby::StandbyLoads,
};
use super::{
    checkpoints::RequestLog,
    host_state::{Host, interrupted},
    measured_work::MeasuredWork,
    result_recorder::{LoadInfo, Recorder},
};
use crate::{
    input::profile::{self, PluginRef, Profile, ResolvedProfile},
    monitoring::{diagnosis::StageTimes, server_metrics::request_labels::SeriesClasses},
    output::run_exporters::IntervalSender,
    plugins::Plugins,
    process::{blocking_runtime::BlockingRuntime, exit_code::Exit},
    run::{LiveThresholds, LoadFeed, Observation, Opening, Period, Run, count_work},
    workload::{
        load::{
            kind_discovery::{self, UnknownKind},
            phases::{LoadSettings, PhaseListener, PhaseRunner, PreparedPhase},
            prepare_phases::prepare_phases,
        },
        runner_group::check_split,
    },
};

/// Limited because the report stores every profile.
const MAX_PROFILE_BYTES: usize = 1 << 20;

pub(super) struct BackgroundLoads {
    engine: LoadSettings,
    feed: IntervalSender,
    plugins: Arc<Mutex<Plugins>>,
    limits: LoadLimits,
    pub(super) classes: Arc<SeriesClasses>,
    pub(super) thresholds: LiveThresholds,
    pub(super) request_log: Arc<RequestLog>,
    /// The details of the latest diagnoses, each with its added times. The record that a plugin passes back to
    /// `report-diagnosis` has no field for them.
    pub(super) diagnosed_stages: Mutex<VecDeque<(Vec<f64>, StageTimes)>>,
    /// The number of loads started so far.
    started: AtomicU32,
    threads: Mutex<Vec<(StopSignal, JoinHandle<()>)>>,
    standby: Mutex<StandbyLoads>,
    groups: Mutex<Vec<GroupTask>>,
}

/// A load that the plugin has requested.
struct LoadRequest {
    name: String,
    /// The profile as the plugin wrote it.
    text: String,
    /// Paths in the profile are relative to this directory.
    base_path: PathBuf,
    profile: Profile,
    resolved: ResolvedProfile,
    /// The thresholds of the specs, with the names that their phases have in the run.
    thresholds: Vec<ThresholdSpec>,
    runners: u32,
}

#[async_trait]
impl LoadHost for Host {
    async fn validate(&self, name: String, profile: String, runners: u32) -> Result<(), Failure> {
        let request = self.parse_load_request(name, profile, runners.max(1))?;
        let (specs, config) = self.loads.prepare(&request)?;
        self.check_load_grants(&request.name, &request.profile, &specs)?;
        let senders = self.benchmark.runners.as_ref().map_or_else(
            || Senders::in_process(&specs, &config),
            Senders::for_placement,
        );
        // Use fresh limits, so that running loads are not counted and this load reserves nothing.
        let runners = self.benchmark.split_between.unwrap_or(request.runners);
        LoadLimits::default().acquire(&request.name, runners, senders)?;
        if self.benchmark.split_between.is_some() {
            check_split(&specs, runners).map_err(|error| invalid_load(&request.name, error))?;
            self.loads.standby.lock().announce(&request);
        }
        self.declare_load(request.name, specs);
        Ok(())
    }

    async fn load(
        &self,
        name: String,
        profile: String,
        runners: u32,
    ) -> Result<Box<dyn LoadHandle>, Failure> {
        self.check_can_modify()?;
        tracing::debug!("starting load {name}");
        let start = async {
            let request = self.parse_load_request(name, profile, runners.max(1))?;
            self.provide_namespace(&request.profile).await?;
            for threshold in &request.thresholds {
                self.loads.thresholds.add(threshold.clone());
            }
            let work = self
                .start_load_work(request.profile.warm_up.is_some())
                .await;
            match &self.benchmark.runners {
                Some(placement) => self.start_group(placement, request, work).await,
                None => self.start_thread(&request, work).await,
            }
        };
        self.unless_stopped(start).await
    }
}

impl Host {
    fn parse_load_request(
        &self,
        name: String,
        text: String,
        runners: u32,
    ) -> Result<LoadRequest, Failure> {
        let files = &self.benchmark.files;
        let base_path = files.load_profile_path();
        let (mut profile, resolved) = parse_profile(&name, &text, &base_path)?;
        profile.files = Some(files.clone());
        profile.scope = self.load_scope(&profile);
        if profile.cleanup && !self.benchmark.is_builtin {
            return Err(invalid_load(
                &name,
                "a third-party plugin's profile cannot contain `cleanup`; only the user can request it, with --cleanup",
            ));
        }
        self.session.gate().load_objects().is_deletion_requested |= profile.cleanup;
        if !self.benchmark.has_user_profile && profile.specs.iter().any(|spec| spec.user.is_some())
        {
            let checked = self.session.gate().check_impersonation();
            checked.map_err(|denial| failure("denied", denial.to_string()))?;
        }
        for entry in profile.specs.iter().flat_map(|spec| &spec.entries) {
            match &entry.plugin {
                PluginRef::Path(path) => files.check_plugin(path)?,
                PluginRef::Reference(name) => files.check_reference(name)?,
                PluginRef::Name(name) => files.check_name(name)?,
            }
        }
        let thresholds =
            run_thresholds(&name, &profile).map_err(|error| invalid_load(&name, error))?;
        self.thresholds.check(&thresholds)?;
        self.thresholds
            .check_phase_names(&name, &phase_names(&name, &profile))?;
        Ok(LoadRequest {
            thresholds,
            name,
            text,
            base_path,
            profile,
            resolved,
            runners,
        })
    }

    /// Starts a load on a thread of this process. Returns once its first phase has started.
    async fn start_thread(
        &self,
        request: &LoadRequest,
        work: MeasuredWork,
    ) -> Result<Box<dyn LoadHandle>, Failure> {
        let loads = &self.loads;
        let (specs, config) = self.prepare_to_start(request)?;
        self.check_load_grants(&request.name, &request.profile, &specs)?;
        let senders = Senders::in_process(&specs, &config);
        let permit = loads
            .limits
            .acquire(&request.name, request.runners, senders)?;
        self.recorder
            .add_load(LoadInfo::new(&request.text, request.runners));
        let stop = StopSignal::new();
        let (started_tx, started_rx) = oneshot::channel();
        let (outcome_tx, outcome_rx) = oneshot::channel();
        let load = InProcessLoad {
            name: request.name.clone(),
            specs,
            feed: loads.feed.clone(),
            engine: LoadSettings {
                config,
                seed: loads.next_seed().1,
                ..loads.engine.clone()
            },
            stop: stop.clone(),
            session: Arc::clone(&self.session),
            recorder: Arc::clone(&self.recorder),
            classes: Arc::clone(&loads.classes),
            thresholds: loads.thresholds.clone(),
            request_log: Arc::clone(&loads.request_log),
            observation: self.observation.clone(),
            period_to_open: work.period_to_open.clone(),
            epoch: self.epoch,
        };
        let thread = std::thread::Builder::new()
            .name("load".to_owned())
            .spawn(move || {
                // The receiver may have been dropped.
                outcome_tx.send(load.run(started_tx)).ok();
                drop(permit);
            })
            .map_err(|error| {
                failure(
                    "failed",
                    format!("cannot spawn a thread for the load: {error}"),
                )
            })?;
        loads.threads.lock().push((stop.clone(), thread));
        RunningLoad::wait_for_start(
            stop,
            started_rx,
            outcome_rx,
            &self.session,
            work,
            handle::cancel,
        )
        .await
    }

    /// Stops the loads that are still running, and waits for their results.
    pub(super) fn stop_loads(&self, runtime: &BlockingRuntime) {
        let threads = std::mem::take(&mut *self.loads.threads.lock());
        for (stop, _) in &threads {
            handle::cancel(stop, self.session.stop());
        }
        for (_, thread) in threads {
            // If the thread panicked, the panic was already printed and its phase is lost.
            thread.join().ok();
        }
        runtime.block_on(self.stop_groups());
    }
}

impl BackgroundLoads {
    pub(super) fn new(run: &Run, plugins: Plugins) -> Self {
        Self {
            engine: LoadSettings::from_run(run),
            feed: run.exporters.interval_sender(),
            plugins: Arc::new(Mutex::new(plugins)),
            limits: LoadLimits::default(),
            thresholds: run.thresholds.clone(),
            classes: Arc::clone(&run.classes),
            request_log: Arc::default(),
            diagnosed_stages: Mutex::default(),
            started: AtomicU32::new(0),
            threads: Mutex::default(),
            groups: Mutex::default(),
            standby: Mutex::default(),
        }
    }

    /// Returns the index and seed of the run's next load.
    fn next_seed(&self) -> (u32, u64) {
        let index = self.started.fetch_add(1, Ordering::Relaxed);
        (index, self.engine.for_load(index).seed)
    }

    fn prepare(
        &self,
        request: &LoadRequest,
    ) -> Result<(Vec<PreparedPhase>, EngineConfig), Failure> {
        let LoadRequest { name, runners, .. } = request;
        let specs = prepare_phases(
            &request.profile,
            &request.resolved,
            &mut self.plugins.lock(),
        );
        let mut specs = specs.map_err(|failed| invalid_load(name, failed))?;
        let is_multi_phase = specs.len() > 1;
        for (index, spec) in specs.iter_mut().enumerate() {
            let declared = request.profile.specs.get(index);
            let declared = declared.and_then(|declared| declared.name.as_deref());
            spec.config.name = phase_name(name, declared, index, is_multi_phase);
            scale_by_runners(&mut spec.config, *runners);
        }
        let mut config = self.engine.config.clone();
        request.resolved.configure(&mut config);
        config.conns = config.conns.saturating_mul(*runners);
        Ok((specs, config))
    }
}

fn invalid_load(load: &str, reason: impl std::fmt::Display) -> Failure {
    failure(
        "invalid",
        format!("load `{load}`: {}", reason.to_string().trim_end()),
    )
}

/// Parses a load's profile as if it were a file in `base_path`.
fn parse_profile(
    name: &str,
    text: &str,
    base_path: &Path,
) -> Result<(Profile, ResolvedProfile), Failure> {
    if text.len() > MAX_PROFILE_BYTES {
        let mib = MAX_PROFILE_BYTES >> 20;
        return Err(invalid_load(
            name,
            format!("the profile exceeds the limit of {mib} MiB"),
        ));
    }
    let parsed =
        profile::parse(text, base_path, false).map_err(|error| invalid_load(name, error))?;
    let resolved = parsed
        .profile
        .resolve()
        .map_err(|error| invalid_load(name, error))?;
    let in_specs = parsed
        .profile
        .specs
        .iter()
        .flat_map(|spec| &spec.thresholds);
    if parsed.profile.common.thresholds.len() > in_specs.count() {
        return Err(invalid_load(
            name,
            "a plugin's profile cannot contain top-level thresholds, because they apply to the whole run; set them in a spec, or in the benchmark's configuration",
        ));
    }
    if !parsed.profile.common.setup.is_empty() {
        return Err(invalid_load(
            name,
            "a plugin's profile cannot contain `setup`; a benchmark creates objects with `create` or a bulk operation",
        ));
    }
    if parsed.profile.common.observe.is_some() {
        let reason = "a plugin's profile cannot contain `observe`; use --observe";
        return Err(invalid_load(name, reason));
    }
    if !parsed.profile.common.grants.is_empty() {
        return Err(invalid_load(
            name,
            "a plugin's profile cannot contain grants; only the user can grant access, with --grant",
        ));
    }
    if parsed.profile.order == profile::PhaseOrder::Concurrent {
        return Err(invalid_load(
            name,
            "a plugin's profile cannot contain several `loads`; a benchmark starts each load itself",
        ));
    }
    Ok((parsed.profile, resolved))
}

fn run_thresholds(load: &str, profile: &Profile) -> Result<Vec<ThresholdSpec>, ParseError> {
    let thresholds = profile
        .specs
        .iter()
        .zip(phase_names(load, profile))
        .flat_map(|(spec, phase)| {
            spec.thresholds
                .iter()
                .map(move |threshold| threshold.in_load(&phase))
        });
    thresholds.collect()
}

fn phase_names(load: &str, profile: &Profile) -> Vec<String> {
    profile
        .specs
        .iter()
        .enumerate()
        .map(|(index, spec)| phase_name(load, spec.name.as_deref(), index, profile.specs.len() > 1))
        .collect()
}

fn phase_name(load: &str, spec: Option<&str>, index: usize, is_multi_phase: bool) -> String {
    match spec {
        Some(spec) => format!("{load} {spec}"),
        None if is_multi_phase => format!("{load}-{}", index + 1),
        None => load.to_owned(),
    }
}

/// Scales a phase so that this process alone sends the combined load of `runners` runners.
fn scale_by_runners(plan: &mut PhaseConfig, runners: u32) {
    plan.pacing = plan.pacing.scaled(f64::from(runners));
    plan.total = plan.total.map(|total| total.saturating_mul(runners.into()));
    // The limit for clients on demand applies to the process.
    if plan.growth == Growth::Fixed {
        plan.clients = plan.clients.saturating_mul(runners);
    }
}

/// A load that this process sends.
struct InProcessLoad {
    name: String,
    specs: Vec<PreparedPhase>,
    engine: LoadSettings,
    feed: IntervalSender,
    stop: StopSignal,
    session: Arc<Session>,
    recorder: Arc<Recorder>,
    classes: Arc<SeriesClasses>,
    thresholds: LiveThresholds,
    request_log: Arc<RequestLog>,
    observation: Option<Arc<Observation>>,
    period_to_open: Option<Period>,
    /// The start of the run.
    epoch: Instant,
}

impl InProcessLoad {
    fn run(self, started_tx: oneshot::Sender<()>) -> Result<LoadOutcome, Failure> {
        let Self {
            name,
            specs,
            engine,
            feed,
            stop,
            session,
            recorder,
            classes,
            thresholds,
            request_log,
            observation,
            period_to_open,
            epoch,
        } = self;
        let discovered = kind_discovery::connect(&specs, &engine.target, &[], UnknownKind::Wait);
        discovered.map_err(|failed| match failed.exit {
            Exit::Target => failure("unreachable", failed.to_string()),
            _ => invalid_load(&name, failed),
        })?;
        let connected = PhaseRunner::connect(&engine, &specs, Arc::clone(session.gate()), &stop);
        let mut runner = connected.map_err(|failed| match failed.exit {
            Exit::Interrupted => interrupted(),
            _ => failure("unreachable", failed.to_string()),
        })?;
        runner.set_classes(&classes);
        runner.warm_up(&specs, &stop, &mut |interval| {
            request_log.add(interval);
            if let Some(observation) = &observation {
                let series = report_builder::interval(interval).series;
                observation.add_unmeasured(count_work(&series, &classes));
            }
        });
        if let Some(period) = period_to_open.filter(|_| !session.stop().is_stopped()) {
            let runtime =
                BlockingRuntime::new().map_err(|error| failure("failed", error.to_string()))?;
            runtime.block_on(period.open(Opening::AfterPreparation));
        }
        if session.stop().is_stopped() {
            return Err(interrupted());
        }
        let mut listener = IntervalListener {
            stop: stop.clone(),
            feed,
            thresholds: thresholds.feed(&stop),
            started_tx: Some(started_tx),
            phase: Arc::default(),
            epoch,
            recorder,
            request_log,
        };
        let phases = runner.run(&specs, &stop, &mut listener);
        Ok(load_outcome(&phases))
    }
}

struct IntervalListener {
    stop: StopSignal,
    feed: IntervalSender,
    thresholds: LoadFeed,
    started_tx: Option<oneshot::Sender<()>>,
    phase: Arc<str>,
    /// The start of the run.
    epoch: Instant,
    recorder: Arc<Recorder>,
    request_log: Arc<RequestLog>,
}

impl PhaseListener for IntervalListener {
    fn on_start(&mut self, plan: &PhaseConfig) {
        self.thresholds.start_phase(&plan.name);
        self.phase = Arc::from(&*plan.name);
        if let Some(started_tx) = self.started_tx.take() {
            started_tx.send(()).ok();
        }
    }

    fn on_interval(&mut self, _: &PhaseConfig, interval: Interval) {
        self.feed.send(&interval);
        self.thresholds.observe(&interval);
        self.request_log.add(&interval);
        self.recorder
            .add_second(&self.phase, to_second(&interval, self.epoch));
    }

    fn on_end(&mut self, phase: &MeasuredPhase) {
        self.thresholds.end_phase(&phase.report.name);
        let mut phase = phase.clone();
        if self.stop.is_stopped() {
            kperf_results::workflow_results::mark_stopped(&mut phase.report);
        }
        self.recorder.add_phase(phase);
    }
}

/// Converts an interval to the record that the plugin sees.
fn to_second(interval: &Interval, epoch: Instant) -> Second {
    let mut response_time = TimeHistogram::default();
    let (mut succeeded, mut failed) = (0, 0);
    for series in &interval.series {
        response_time.add(&series.response_time);
        succeeded += series.succeeded;
        failed += series.failed;
    }
    let age = interval.start.elapsed().unwrap_or_default();
    let start = epoch.elapsed().saturating_sub(age);
    let sent = interval.counters.get(counter::SENT);
    Second {
        begin_ns: u64::try_from(start.as_nanos()).unwrap_or(u64::MAX),
        sent: sent.copied().unwrap_or(0),
        succeeded,
        failed,
        response_p50_ns: response_time.quantile(0.5).unwrap_or(0),
        response_p99_ns: response_time.quantile(0.99).unwrap_or(0),
    }
}

#[cfg(test)]
mod tests {
    use kperf_engine::config::Pacing;

    use super::*;

    #[test]
    fn in_process_load_scales_with_runner_count() {
        let mut plan = PhaseConfig {
            name: "load".to_owned(),
            pacing: Pacing::new(2.5),
            total: Some(1000),
            duration: None,
            clients: 4,
            max_retries: 1,
            arrivals: Default::default(),
            growth: Default::default(),
        };
        scale_by_runners(&mut plan, 10);
        assert_eq!(plan.pacing, Pacing::new(25.0));
        assert_eq!((plan.total, plan.clients), (Some(10_000), 40));
        assert_eq!(plan.max_retries, 1);
    }
}
