//! Measures the pauses of this process. A pause delays the timestamps of a benchmark's objects, as send lag delays a load.
//! The backlog of a tracker has the same effect, and counts as a pause.

use std::{
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use kperf_report::{Check, Finding, LoadGeneratorStatus};
use kperf_results::{
    estimate::Uncertainty,
    names::{code, metric},
    report_builder::MeasuredPhase,
};
use parking_lot::Mutex;
use run_result::rates::measured;
use tokio::task::JoinSet;

const TICK: Duration = Duration::from_millis(50);
/// A shorter delay of a tick is the jitter of any machine.
const MIN_COUNTED_PAUSE: Duration = Duration::from_millis(20);
/// As for a load, a shorter pause causes no warning.
const NOTICEABLE_SECONDS: f64 = 0.5;

#[derive(Debug, Default)]
pub(super) struct PauseDetector {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    next_tick: Option<Instant>,
    /// The end and the length of each pause that no later pause has exceeded, so the lengths decrease.
    pauses: Vec<(SystemTime, Duration)>,
    max_backlog: Duration,
    total: Duration,
}

impl State {
    fn add(&mut self, pause: Duration) {
        self.pauses.retain(|(_, earlier)| *earlier > pause);
        self.pauses.push((SystemTime::now(), pause));
    }
}

impl PauseDetector {
    /// Measures until the returned set is dropped.
    pub(super) fn start(self: &Arc<Self>) -> JoinSet<()> {
        /// A detector that has stopped is not overdue.
        struct Running(Arc<PauseDetector>);
        impl Drop for Running {
            fn drop(&mut self) {
                self.0.state.lock().next_tick = None;
            }
        }
        let running = Running(Arc::clone(self));
        let mut tasks = JoinSet::new();
        tasks.spawn(async move {
            loop {
                running.0.on_tick();
                tokio::time::sleep(TICK).await;
            }
        });
        tasks
    }

    fn on_tick(&self) {
        let mut state = self.state.lock();
        if let Some(due) = state.next_tick.replace(Instant::now() + TICK) {
            let pause = due.elapsed();
            state.add(pause);
            if pause >= MIN_COUNTED_PAUSE {
                state.total += pause;
            }
        }
    }

    pub(super) fn add_backlog(&self, backlog: Duration) {
        let mut state = self.state.lock();
        state.add(backlog);
        state.max_backlog = state.max_backlog.max(backlog);
    }

    /// Returns a lower bound of the sum of all pauses, which reveals the many short pauses of a CPU limit.
    pub(super) fn total(&self) -> Duration {
        self.state.lock().total
    }

    /// Includes a pause that has just ended, and that the detector has not recorded yet.
    pub(super) fn max_since(&self, start: SystemTime) -> Duration {
        let state = self.state.lock();
        let recorded = state.pauses.iter().find(|(end, _)| *end >= start);
        let overdue = state.next_tick.map(|due| due.elapsed());
        let recorded = recorded.map(|(_, pause)| *pause);
        recorded.max(overdue).unwrap_or_default()
    }

    /// Marks the load generator as degraded in the first bulk operation whose objects a long pause may have delayed.
    pub(super) fn warn_about_pause(&self, phases: &mut [MeasuredPhase]) {
        let paused = phases
            .iter_mut()
            .filter(|phase| !phase.is_load() && !measured::is_setup(&phase.report))
            .filter_map(|phase| Some((phase.report.metric(metric::SEND_LAG_MAX)?, phase)))
            .find(|(seconds, _)| *seconds >= NOTICEABLE_SECONDS);
        let Some((seconds, phase)) = paused else {
            return;
        };
        phase.generator_status = phase.generator_status.max(LoadGeneratorStatus::Degraded);
        // A backlog has its own finding.
        if seconds > self.state.lock().max_backlog.as_secs_f64() {
            let message = format!(
                "kperf-host was paused for {}, which latencies may include; {}",
                kperf_text::seconds(seconds),
                Uncertainty::SendLag { seconds }.remedy()
            );
            phase
                .findings
                .push(Finding::warning(code::SELF_CHECK_SEND_LAG, message));
            phase
                .facts
                .record_self_check(Check::SendLag, LoadGeneratorStatus::Degraded);
        }
    }
}
