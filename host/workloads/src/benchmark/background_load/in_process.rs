//! Loads that a thread of this process sends.

use std::{sync::Arc, thread::JoinHandle};

use kperf_cluster::Session;
use kperf_engine::{StopSignal, config::PhaseConfig, phase_result::Interval};
use kperf_process::{blocking_runtime::BlockingRuntime, exit_code::Exit};
use kperf_results::report_builder::{self, MeasuredPhase};
use kperf_run::{LoadFeed, Observation, Opening, Period, Run, count_work};
use kperf_runtime::{
    Failure,
    benchmark::{LoadHandle, LoadOutcome},
    failure,
};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::{
    access_check::AccessCheck,
    handle::{self, RunningLoad, load_outcome},
    limits::Senders,
    load_request::{LoadRequest, RequestParser, invalid_load},
    preparer::LoadPreparer,
    sinks::{LoadSinks, to_second},
};
use crate::{
    benchmark::{
        call_failure::interrupted, measured_work::MeasuredWork, result_recorder::LoadInfo,
        shared::Shared,
    },
    load::{
        default_account,
        kind_discovery::{self, UnknownKind},
        phases::{LoadSettings, PhaseListener, PhaseRunner, PreparedPhase},
    },
};

pub(super) struct InProcessLoads {
    session: Arc<Session>,
    parser: Arc<RequestParser>,
    access: Arc<AccessCheck>,
    preparer: Arc<LoadPreparer>,
    sinks: LoadSinks,
    observation: Option<Arc<Observation>>,
    needs_default_account: bool,
    threads: Mutex<Vec<(StopSignal, JoinHandle<()>)>>,
}

impl InProcessLoads {
    pub(super) fn new(
        run: &Run,
        shared: &Shared,
        parser: &Arc<RequestParser>,
        access: &Arc<AccessCheck>,
        preparer: &Arc<LoadPreparer>,
    ) -> Self {
        Self {
            session: Arc::clone(&shared.session),
            parser: Arc::clone(parser),
            access: Arc::clone(access),
            preparer: Arc::clone(preparer),
            sinks: LoadSinks::new(run, shared),
            observation: shared.observation.clone(),
            needs_default_account: default_account::is_needed(run),
            threads: Mutex::default(),
        }
    }

    /// Starts a load on a thread of this process. Returns once its first phase has started.
    pub(super) async fn start(
        &self,
        request: &LoadRequest,
        work: MeasuredWork,
    ) -> Result<Box<dyn LoadHandle>, Failure> {
        let (specs, config) = self.preparer.prepare_to_start(request)?;
        self.access
            .check_load_grants(&request.name, &request.profile, &specs)?;
        self.parser.warn_about_denials(&specs).await;
        if self.needs_default_account && !self.preparer.has_started_any() {
            default_account::wait(&self.session, &specs).await;
        }
        let senders = Senders::in_process(&specs, &config);
        let permit = self
            .preparer
            .limits
            .acquire(&request.name, request.runners, senders)?;
        self.sinks
            .recorder
            .add_load(LoadInfo::new(&request.text, request.runners));
        let stop = StopSignal::new();
        let (started_tx, started_rx) = oneshot::channel();
        let (outcome_tx, outcome_rx) = oneshot::channel();
        let load = InProcessLoad {
            name: request.name.clone(),
            specs,
            engine: LoadSettings {
                config,
                seed: self.preparer.next_seed().1,
                ..self.preparer.engine.clone()
            },
            stop: stop.clone(),
            session: Arc::clone(&self.session),
            sinks: self.sinks.clone(),
            observation: self.observation.clone(),
            period_to_open: work.period_to_open.clone(),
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
        self.threads.lock().push((stop.clone(), thread));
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
    pub(super) fn stop(&self) {
        let threads = std::mem::take(&mut *self.threads.lock());
        for (stop, _) in &threads {
            handle::cancel(stop, self.session.stop());
        }
        for (_, thread) in threads {
            // If the thread panicked, the panic was already printed and its phase is lost.
            thread.join().ok();
        }
    }
}

/// A load that this process sends.
struct InProcessLoad {
    name: String,
    specs: Vec<PreparedPhase>,
    engine: LoadSettings,
    stop: StopSignal,
    session: Arc<Session>,
    sinks: LoadSinks,
    observation: Option<Arc<Observation>>,
    period_to_open: Option<Period>,
}

impl InProcessLoad {
    fn run(self, started_tx: oneshot::Sender<()>) -> Result<LoadOutcome, Failure> {
        let Self {
            name,
            specs,
            engine,
            stop,
            session,
            sinks,
            observation,
            period_to_open,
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
        runner.set_classes(&sinks.classes);
        runner.warm_up(&specs, &stop, &mut |interval| {
            sinks.request_log.add(interval);
            if let Some(observation) = &observation {
                let series = report_builder::interval(interval).series;
                observation.add_unmeasured(count_work(&series, &sinks.classes));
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
            thresholds: sinks.thresholds.feed(&stop),
            started_tx: Some(started_tx),
            phase: Arc::default(),
            sinks,
        };
        let phases = runner.run(&specs, &stop, &mut listener);
        Ok(load_outcome(&phases))
    }
}

struct IntervalListener {
    stop: StopSignal,
    thresholds: LoadFeed,
    started_tx: Option<oneshot::Sender<()>>,
    phase: Arc<str>,
    sinks: LoadSinks,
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
        self.sinks.exporters.send(&interval);
        self.thresholds.observe(&interval);
        self.sinks.request_log.add(&interval);
        self.sinks
            .recorder
            .add_second(&self.phase, to_second(&interval, self.sinks.epoch));
    }

    fn on_end(&mut self, phase: &MeasuredPhase) {
        self.thresholds.end_phase(&phase.report.name);
        let mut phase = phase.clone();
        if self.stop.is_stopped() {
            kperf_results::workflow_results::mark_stopped(&mut phase.report);
        }
        self.sinks.recorder.add_phase(phase);
    }
}
