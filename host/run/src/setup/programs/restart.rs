//! The key `restartAt`: a thread kills a program during the measured period, starts it again, and times its return.

use std::{
    sync::{Arc, OnceLock},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use kperf_cluster::observe::{LocalProcess, PlannedRestart, RestartStage};
use kperf_engine::StopSignal;
use kperf_input::common_keys::ProgramSpec;
use kperf_monitoring::observe::ScrapeRegistry;
use kperf_process::blocking_runtime::BlockingRuntime;
use parking_lot::Mutex;
use tokio::{
    sync::watch,
    time::{sleep, sleep_until, timeout},
};

use super::{
    start_times::Elapsed,
    startup::{Startup, Status},
    supervisor::Supervisor,
};

/// The kill waits this long for the observers' last values.
const LAST_POLL_TIMEOUT: Duration = Duration::from_secs(5);

/// What the restart needs to know of the measured period.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PeriodState {
    pub(crate) start: Option<Instant>,
    /// False while the start is provisional, and after a provisional end.
    pub(crate) is_measuring: bool,
    pub(crate) has_ended: bool,
}

/// The times since the kill.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RestartTimes {
    pub(super) ready: Option<Elapsed>,
    pub(super) drained: Option<Elapsed>,
}

/// The restart of one program.
pub struct Restart {
    /// When the kill is due, since the start of the measured period.
    pub due: Duration,
    task: Arc<Task>,
    thread: Mutex<Option<JoinHandle<RestartTimes>>>,
}

struct Task {
    /// With the ports of the run.
    spec: ProgramSpec,
    process: LocalProcess,
    observed: PlannedRestart,
    supervisor: Arc<Supervisor>,
    period: watch::Sender<PeriodState>,
    scrapes: ScrapeRegistry,
    stop: StopSignal,
    killed: OnceLock<Instant>,
}

impl Restart {
    /// Returns `None` for a program without `restartAt`.
    pub(super) fn new(
        spec: &ProgramSpec,
        process: &LocalProcess,
        supervisor: &Arc<Supervisor>,
        period: &watch::Sender<PeriodState>,
        scrapes: &ScrapeRegistry,
        stop: &StopSignal,
    ) -> Option<Self> {
        Some(Self {
            due: spec.restart_at?,
            task: Arc::new(Task {
                spec: spec.clone(),
                process: process.clone(),
                observed: process.restart.clone()?,
                supervisor: Arc::clone(supervisor),
                period: period.clone(),
                scrapes: scrapes.clone(),
                stop: stop.clone(),
                killed: OnceLock::new(),
            }),
            thread: Mutex::default(),
        })
    }

    pub fn killed(&self) -> Option<Instant> {
        self.task.killed.get().copied()
    }

    /// Returns the name of the program and the stages of its restart, if the program serves webhooks.
    pub fn webhook_server(&self) -> Option<(&str, &PlannedRestart)> {
        let Task { spec, observed, .. } = &*self.task;
        spec.webhooks.is_some().then_some((&spec.name, observed))
    }

    /// True from the kill until the program is ready again, or has failed.
    pub(super) fn is_in_progress(&self) -> bool {
        self.killed().is_some() && self.task.observed.stage() != RestartStage::Over
    }

    /// Call this once the program has started.
    pub(super) fn schedule(&self) -> anyhow::Result<()> {
        let (task, due, runtime) = (Arc::clone(&self.task), self.due, BlockingRuntime::new()?);
        let run = move || {
            let times = runtime.block_on(task.run(due));
            if task.observed.stage() != RestartStage::Planned {
                task.enter(RestartStage::Over);
            }
            times.unwrap_or_default()
        };
        let thread = thread::Builder::new()
            .name("restart".to_owned())
            .spawn(run)?;
        *self.thread.lock() = Some(thread);
        Ok(())
    }

    /// Cancels a restart that is not due yet. Waits until a killed program is ready again, unless the run is stopped.
    pub(super) fn finish(&self) -> RestartTimes {
        self.task
            .period
            .send_modify(|period| period.has_ended = true);
        let thread = self.thread.lock().take();
        thread
            .and_then(|thread| thread.join().ok())
            .unwrap_or_default()
    }
}

impl Task {
    fn enter(&self, stage: RestartStage) {
        self.observed.stage.send_replace(stage);
    }

    async fn run(&self, due: Duration) -> Option<RestartTimes> {
        self.unless_stopped(self.wait_until(due)).await??;
        self.enter(RestartStage::Announced);
        let last_polls = timeout(LAST_POLL_TIMEOUT, self.observed.observers.closed());
        self.unless_stopped(last_polls).await?.ok();
        self.enter(RestartStage::Killing);
        let restarted = self.supervisor.restart(&self.spec)?;
        self.killed.get_or_init(|| restarted.killed);
        *self.process.id.lock() = Some(restarted.pid);
        self.enter(RestartStage::Starting);
        let log = (restarted.log.as_path(), restarted.log_offset);
        let times_queues = true;
        let mut startup = Startup::new(
            &self.spec,
            &self.scrapes,
            restarted.killed,
            log,
            times_queues,
        )
        .inspect_err(|error| self.fail(&format!("cannot be probed: {error:#}")))
        .ok()?;
        self.unless_stopped(self.follow(&mut startup)).await;
        Some(RestartTimes {
            ready: startup.time_to_ready(),
            drained: startup.time_to_drained(),
        })
    }

    async fn unless_stopped<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.stop.stopped() => None,
            result = work => Some(result),
        }
    }

    /// Returns `None` if the period ends first.
    async fn wait_until(&self, due: Duration) -> Option<()> {
        let mut states = self.period.subscribe();
        loop {
            let period = *states.borrow_and_update();
            if period.has_ended {
                return None;
            }
            let Some(start) = period.start.filter(|_| period.is_measuring) else {
                states.changed().await.ok()?;
                continue;
            };
            tokio::select! {
                biased;
                changed = states.changed() => changed.ok()?,
                () = sleep_until((start + due).into()) => return Some(()),
            }
        }
    }

    /// The program must become ready even after the end of the period. Its queues are timed only until then.
    async fn follow(&self, startup: &mut Startup<'_>) {
        let mut states = self.period.subscribe();
        loop {
            let has_ended = states.borrow_and_update().has_ended;
            match startup.poll().await {
                Status::Starting(_) => {}
                Status::Draining if !has_ended => self.enter(RestartStage::Over),
                Status::Draining | Status::Done => return,
                Status::Failed(reason) => return self.fail(&reason),
            }
            tokio::select! {
                _ = states.changed() => {}
                () = sleep(startup.poll_interval()) => {}
            }
        }
    }

    fn fail(&self, reason: &str) {
        self.supervisor.fail(&self.spec.name, reason);
    }
}
