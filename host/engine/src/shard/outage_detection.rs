//! Detects an outage: a period in which no shard of a phase has a connection to the server.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use crate::rate_limiter::clock::as_ns;

/// Ends a phase without a duration when the server is unreachable; such a phase would otherwise continue for days with
/// only failed dials. The phase continues as long as any shard has a connection.
#[derive(Clone, Debug)]
pub(crate) struct OutageDetector {
    start: Instant,
    /// When any shard last had a connection, relative to `start`.
    last_connected_ns: Arc<AtomicU64>,
    pub(super) max_duration: Duration,
}

impl OutageDetector {
    pub(crate) fn new(max_duration: Duration) -> Self {
        Self {
            start: Instant::now(),
            last_connected_ns: Arc::default(),
            max_duration,
        }
    }

    /// Reports whether the calling shard is connected. Returns true if no shard has had a connection for
    /// `max_duration`.
    pub(crate) fn is_exceeded(&self, now: Instant, is_connected: bool) -> bool {
        let now_ns = as_ns(now.saturating_duration_since(self.start));
        if is_connected {
            self.last_connected_ns.fetch_max(now_ns, Ordering::Relaxed);
            return false;
        }
        let connected_ns = self.last_connected_ns.load(Ordering::Relaxed);
        now_ns.saturating_sub(connected_ns) >= as_ns(self.max_duration)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_connected_shard_resets_outage_timer() {
        let outage = OutageDetector::new(Duration::from_secs(10));
        let other = outage.clone();
        let at = |seconds| outage.start + Duration::from_secs(seconds);
        assert!(!outage.is_exceeded(at(9), false));
        assert!(!other.is_exceeded(at(9), true));
        assert!(!outage.is_exceeded(at(18), false));
        assert!(outage.is_exceeded(at(19), false));
    }
}
