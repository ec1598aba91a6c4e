//! The retry loop, and exponential backoff for retries and polls. Callers decide which results are retried.

use std::time::Duration;

/// Repeats `call` until `delay_after` returns `None`. `delay_after` receives the last result and the number of attempts.
pub async fn retry_with<F: Future>(
    mut call: impl FnMut() -> F,
    mut delay_after: impl FnMut(&F::Output, u32) -> Option<Duration>,
) -> F::Output {
    let mut attempts = 0;
    loop {
        let result = call().await;
        attempts += 1;
        let Some(delay) = delay_after(&result, attempts) else {
            return result;
        };
        // An unread response would hold its connection during the delay.
        drop(result);
        tokio::time::sleep(delay).await;
    }
}

/// A delay that doubles up to a limit.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    initial: Duration,
    max: Duration,
    attempts: u32,
}

impl Backoff {
    pub const fn new(initial: Duration, max: Duration) -> Self {
        Self {
            initial,
            max,
            attempts: 0,
        }
    }

    /// Returns the delay after attempt number `attempt`, starting at 1.
    pub fn delay_after(&self, attempt: u32) -> Duration {
        let factor = 2u32.saturating_pow(attempt.saturating_sub(1));
        self.initial.saturating_mul(factor).min(self.max)
    }

    pub(crate) fn next_delay(&mut self) -> Duration {
        self.attempts = self.attempts.saturating_add(1);
        self.delay_after(self.attempts)
    }

    /// Honours the server's `Retry-After` up to the limit.
    pub(crate) fn next_delay_with_jitter(&mut self, retry_after: Option<Duration>) -> Duration {
        let requested = retry_after.unwrap_or_default().min(self.max);
        with_jitter(self.next_delay(), random_fraction()).max(requested)
    }

    pub(crate) fn reset(&mut self) {
        self.attempts = 0;
    }
}

/// Returns 50 % to 100 % of `delay` for a `fraction` from 0 to 1, so that calls that failed together do not retry together.
pub fn with_jitter(delay: Duration, fraction: f64) -> Duration {
    delay.mul_f64(0.5 + 0.5 * fraction)
}

/// Returns a random number from 0 to 1. It is not seeded, because it is only used for jitter.
pub fn random_fraction() -> f64 {
    use std::hash::{BuildHasher as _, RandomState};
    let bits = RandomState::new().hash_one(0u8) >> 11;
    bits as f64 / (1u64 << 53) as f64
}

#[cfg(test)]
mod tests;
