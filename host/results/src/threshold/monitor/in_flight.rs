//! Tracks how long requests have been in flight without any response. A stalled server produces no samples, so a window
//! would otherwise look idle.

use std::time::Duration;

/// The requests that were sent and that finished in an interval.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Flow {
    pub(super) sent: u64,
    pub(super) finished: u64,
}

/// Numbers of requests, each with the instant since which they have been in flight at least. Each entry has at least one
/// request, so there are no more entries than clients.
#[derive(Clone, Debug, Default)]
pub(super) struct InFlight(Vec<(Duration, u64)>);

impl InFlight {
    pub(super) fn update(&mut self, flow: Flow, now: Duration) {
        let mut new = flow.sent;
        // Intervals do not show which requests finished, so all others count as just sent.
        if flow.finished > 0 {
            new = self
                .count()
                .saturating_add(new)
                .saturating_sub(flow.finished);
            self.0.clear();
        }
        if new > 0 {
            self.0.push((now, new));
        }
    }

    pub(super) fn count(&self) -> u64 {
        self.0
            .iter()
            .map(|(_, count)| *count)
            .fold(0, u64::saturating_add)
    }

    /// Lower bounds of the ages, each with its number of requests. No request has finished for the longest age.
    pub(super) fn ages(&self, now: Duration) -> impl Iterator<Item = (Duration, u64)> + '_ {
        self.0
            .iter()
            .map(move |(since, count)| (now.saturating_sub(*since), *count))
    }
}
