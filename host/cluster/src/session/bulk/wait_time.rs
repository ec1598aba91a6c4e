//! The time during which at least one bulk has waited for earlier actions.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

#[derive(Debug, Default)]
pub(in crate::session) struct WaitTime(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    finished: Duration,
    waiters: u32,
    /// Set while there are waiters.
    since: Option<Instant>,
}

/// The wait ends when this guard is dropped.
pub(super) struct Waiting<'a>(&'a WaitTime);

impl WaitTime {
    pub(super) fn start(&self) -> Waiting<'_> {
        let mut state = self.0.lock();
        state.waiters += 1;
        state.since.get_or_insert_with(Instant::now);
        Waiting(self)
    }

    pub(super) fn total(&self) -> Duration {
        let state = self.0.lock();
        state.finished + state.since.map_or(Duration::ZERO, |since| since.elapsed())
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let mut state = self.0.0.lock();
        state.waiters -= 1;
        if state.waiters == 0
            && let Some(since) = state.since.take()
        {
            state.finished += since.elapsed();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn concurrent_waits_count_once() {
        let (wait, start, length) = (
            WaitTime::default(),
            Instant::now(),
            Duration::from_millis(5),
        );
        let waits = [wait.start(), wait.start()];
        std::thread::sleep(length);
        drop(waits);
        assert!((length..=start.elapsed()).contains(&wait.total()));
    }
}
