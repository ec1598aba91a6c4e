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
    fine: Option<system::Fine>,
}

impl Timer {
    /// Must be called on the runtime that runs the waiting task.
    #[allow(clippy::new_without_default, reason = "requires a Tokio runtime")]
    #[must_use]
    pub fn new() -> Self {
        Self {
            fine: system::Fine::new()
                .inspect_err(
                    |error| tracing::warn!(%error, "no high-resolution timer is available; the rate limiter falls back to 1 ms resolution"),
                )
                .ok(),
        }
    }

    /// May return a few microseconds early, so the caller must check the clock.
    pub async fn sleep_until(&self, moment: Instant) {
        if let Some(fine) = &self.fine
            && fine.sleep_until(moment).await.is_ok()
        {
            return;
        }
        tokio::time::sleep_until(moment.into()).await;
    }
}

/// Lets the kernel wake this thread within a microsecond of the requested time. With the default slack of 50 µs, sends and
/// short sleeps would be late.
pub(crate) fn sharpen_thread_timers() {
    system::sharpen_thread_timers();
}
