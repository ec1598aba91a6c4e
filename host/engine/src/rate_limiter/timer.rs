//! A high-resolution timer. Tokio's timer is only accurate to a millisecond.

use std::time::Instant;

#[cfg(target_os = "linux")]
mod linux;
#[cfg(any(test, not(target_os = "linux")))]
mod thread;

#[cfg(target_os = "linux")]
use linux as system;
#[cfg(not(target_os = "linux"))]
use thread as system;

/// A timer for one task.
#[derive(Debug)]
pub struct Timer {
    precise: Option<system::PreciseTimer>,
}

impl Timer {
    /// Must be called on the runtime that runs the waiting task.
    #[allow(clippy::new_without_default, reason = "requires a Tokio runtime")]
    #[must_use]
    pub fn new() -> Self {
        Self {
            precise: system::PreciseTimer::new()
                .inspect_err(
                    |error| tracing::warn!(%error, "no high-resolution timer is available; the rate limiter falls back to 1 ms resolution"),
                )
                .ok(),
        }
    }

    /// May return a few microseconds early, so the caller must check the clock.
    pub async fn sleep_until(&self, deadline: Instant) {
        if let Some(precise) = &self.precise
            && precise.sleep_until(deadline).await.is_ok()
        {
            return;
        }
        tokio::time::sleep_until(deadline.into()).await;
    }
}

/// Lets the kernel wake this thread within a microsecond of the requested time. With the default slack of 50 µs, sends and
/// short sleeps would be late.
pub(crate) fn reduce_timer_slack() {
    system::reduce_timer_slack();
}
