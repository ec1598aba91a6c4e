//! Retry backoff after a failed list or watch.

use std::time::Duration;

use crate::api::retry::random_fraction;

/// Exponential backoff with an upper limit. Half of each delay is random jitter, so that clients do not retry at the
/// same time.
#[derive(Debug)]
pub(crate) struct Backoff {
    initial: Duration,
    max: Duration,
    failures: u32,
}

impl Backoff {
    pub(crate) fn new(initial: Duration, max: Duration) -> Self {
        Self {
            initial,
            max: max.max(initial),
            failures: 0,
        }
    }

    pub(crate) fn reset(&mut self) {
        self.failures = 0;
    }

    /// Returns the next delay. `retry_after` is the server's `Retry-After`, which is honoured up to the limit.
    pub(crate) fn next_delay(&mut self, retry_after: Option<Duration>) -> Duration {
        let doubled = self
            .initial
            .saturating_mul(1 << self.failures.min(16))
            .min(self.max);
        self.failures = self.failures.saturating_add(1);
        let jittered = doubled / 2 + (doubled / 2).mul_f64(random_fraction());
        jittered.max(retry_after.unwrap_or_default().min(self.max))
    }
}

#[cfg(test)]
mod tests;
