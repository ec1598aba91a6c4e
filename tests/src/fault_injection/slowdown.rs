//! A delay that can be changed while a proxy or a webhook applies it.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread,
    time::{Duration, Instant},
};

/// How long to hold an item, which is a chunk of bytes in a proxy and a call in a webhook.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Delay {
    /// Every item is held for this time, concurrently with all others.
    Constant(Duration),
    /// Items queue for one resource that serves this many bytes or calls per second.
    Throughput(f64),
}

/// The items that were delayed, and the measured time for which they were held.
#[derive(Clone, Copy, Debug, Default)]
pub struct DelayTotals {
    pub items: u32,
    pub time: Duration,
}

/// A handle to the delay of a proxy or a webhook. Initially there is no delay.
#[derive(Clone, Debug, Default)]
pub struct Slowdown(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    delay: Option<Delay>,
    /// When the queue of [`Delay::Throughput`] is empty again.
    busy_until: Option<Instant>,
    totals: DelayTotals,
}

/// The period for which one item is held.
#[derive(Clone, Copy, Debug)]
pub(super) struct Hold {
    start: Instant,
    end: Instant,
}

impl Slowdown {
    /// Sets the delay of the items that arrive from now on.
    pub fn set(&self, delay: Option<Delay>) {
        self.state().delay = delay;
    }

    /// Returns the totals since the previous call.
    #[must_use]
    pub fn take_totals(&self) -> DelayTotals {
        std::mem::take(&mut self.state().totals)
    }

    /// Schedules an item of `size` bytes or calls that arrives now. Returns `None` if there is no delay.
    pub(super) fn schedule(&self, size: usize) -> Option<Hold> {
        let start = Instant::now();
        let mut state = self.state();
        let end = match state.delay? {
            Delay::Constant(delay) => start + delay,
            Delay::Throughput(per_second) => {
                let service_start = state
                    .busy_until
                    .map_or(start, |busy_until| busy_until.max(start));
                let service_time = Duration::from_secs_f64(size as f64 / per_second);
                *state.busy_until.insert(service_start + service_time)
            }
        };
        Some(Hold { start, end })
    }

    /// Sleeps until the hold ends, and records its actual duration.
    pub(super) fn wait(&self, hold: Hold) {
        thread::sleep(hold.end.saturating_duration_since(Instant::now()));
        let mut state = self.state();
        state.totals.items += 1;
        state.totals.time += hold.start.elapsed();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constant_delay_does_not_queue() {
        let slowdown = Slowdown::default();
        assert!(slowdown.schedule(1).is_none());
        let delay = Duration::from_secs(3600);
        slowdown.set(Some(Delay::Constant(delay)));
        for _ in 0..2 {
            let hold = slowdown.schedule(1).unwrap();
            assert_eq!(hold.end - hold.start, delay);
        }
    }

    #[test]
    fn limited_throughput_queues_items() {
        let slowdown = Slowdown::default();
        slowdown.set(Some(Delay::Throughput(2.0)));
        let first = slowdown.schedule(7200).unwrap();
        let second = slowdown.schedule(10).unwrap();
        assert_eq!(second.end - first.end, Duration::from_secs(5));
    }
}
