//! Loads that a thread of this process sends.

use std::{sync::Arc, time::Instant};

use kperf_cluster::Session;
use kperf_engine::{StopSignal, config::PhaseConfig, phase_result::Interval};
use kperf_monitoring::server_metrics::request_labels::SeriesClasses;
use kperf_process::{blocking_runtime::BlockingRuntime, exit_code::Exit};
use kperf_results::report_builder::{self, MeasuredPhase};
use kperf_run::{
    LiveThresholds, LoadFeed, Observation, Opening, Period, count_work,
    output::run_exporters::IntervalSender,
};
use kperf_runtime::{
    Failure,
    benchmark::{LoadHandle, LoadOutcome},
    failure,
};
use tokio::sync::oneshot;

use super::{
    LoadRequest,
    handle::{self, RunningLoad, load_outcome},
    invalid_load,
    limits::Senders,
    to_second,
};
use crate::{
    benchmark::{
        checkpoints::RequestLog,
        host_state::{Host, interrupted},
        measured_work::MeasuredWork,
        result_recorder::{LoadInfo, Recorder},
    },
    load::{
        default_account,
        kind_discovery::{self, UnknownKind},
        phases::{LoadSettings, PhaseListener, PhaseRunner, PreparedPhase},
    },
};

impl Host {
    /// Starts a load on a thread of this process. Returns once its first phase has started.
    pub(super) async fn start_thread(
        &self,
        request: &LoadRequest,
        work: MeasuredWork,
    ) -> Result<Box<dyn LoadHandle>, Failure> {
        let loads = &self.loads;
        let (specs, config) = self.prepare_to_start(request)?;
        self.check_load_grants(&request.name, &request.profile, &specs)?;
        self.warn_about_denials(&specs).await;
        if loads.needs_default_account && !loads.has_started_any() {
            default_account::wait(&self.session, &specs).await;
        }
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
