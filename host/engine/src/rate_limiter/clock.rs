//! Phase time: nanoseconds since the start of the phase.

use std::time::{Duration, Instant};

/// Converts between the monotonic clock and phase time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PhaseClock {
    start: Instant,
}

impl PhaseClock {
    pub(crate) fn new(start: Instant) -> Self {
        Self { start }
    }

    /// Converts an instant to phase time; zero if it is before the start.
    pub(crate) fn to_ns(self, instant: Instant) -> u64 {
        as_ns(instant.saturating_duration_since(self.start))
    }

    /// Converts phase time to an instant.
    pub(crate) fn to_instant(self, ns: u64) -> Instant {
        self.start + Duration::from_nanos(ns)
    }
}

/// Nanoseconds as `u64`, saturating after 584 years.
pub(crate) fn as_ns(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
