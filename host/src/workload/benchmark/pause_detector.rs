//! Measures the pauses of this process. A pause delays the timestamps of a benchmark's objects, as send lag delays a load.

use std::{
    sync::{Arc, atomic::AtomicBool},
    time::{Duration, Instant, SystemTime},
};

use parking_lot::Mutex;
use tokio::task::JoinSet;

const TICK: Duration = Duration::from_millis(50);

#[derive(Debug, Default)]
pub(super) struct PauseDetector {
    state: Mutex<State>,
    /// True if a pause explains the failure of a threshold that the plugin evaluates itself.
    pub(super) has_voided_threshold: AtomicBool,
}

#[derive(Debug, Default)]
struct State {
    next_tick: Option<Instant>,
    /// The end and the length of each pause that no later pause has exceeded, so the lengths decrease.
    pauses: Vec<(SystemTime, Duration)>,
}

impl PauseDetector {
    /// Measures until the returned set is dropped, on the runtime that also receives the watch events.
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
            state.pauses.retain(|(_, earlier)| *earlier > pause);
            state.pauses.push((SystemTime::now(), pause));
        }
    }

    /// Includes a pause that has just ended, and that the detector has not recorded yet.
    pub(super) fn max_since(&self, start: SystemTime) -> Duration {
        let state = self.state.lock();
        let recorded = state.pauses.iter().find(|(end, _)| *end >= start);
        let overdue = state.next_tick.map(|due| due.elapsed());
        let recorded = recorded.map(|(_, pause)| *pause);
        recorded.max(overdue).unwrap_or_default()
    }
}
