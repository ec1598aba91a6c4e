//! Detects an outage: a period in which no shard of a phase has a connection to the server.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use crate::pace::clock::as_ns;

/// Ends a phase without a duration when the server is unreachable; such a phase would otherwise continue for days with
/// only failed dials. The phase continues as long as any shard has a connection.
#[derive(Clone, Debug)]
pub(crate) struct Outage {
    begin: Instant,
    /// When any shard last had a connection, relative to `start`.
    connected_ns: Arc<AtomicU64>,
    pub(super) longest: Duration,
}

impl Outage {
    pub(crate) fn new(longest: Duration) -> Self {
        Self {
            begin: Instant::now(),
            connected_ns: Arc::default(),
            longest,
        }
    }

    /// Reports whether the calling shard is connected. Returns true if no shard has had a connection for
    /// `max_duration`.
    pub(crate) fn is_too_long(&self, now: Instant, is_connected: bool) -> bool {
        let now_ns = as_ns(now.saturating_duration_since(self.begin));
        if is_connected {
            self.connected_ns.fetch_max(now_ns, Ordering::Relaxed);
            return false;
        }
        let connected_ns = self.connected_ns.load(Ordering::Relaxed);
        now_ns.saturating_sub(connected_ns) >= as_ns(self.longest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_connected_shard_is_enough_to_go_on() {
        let outage = Outage::new(Duration::from_secs(10));
        let other = outage.clone();
        let at = |seconds| outage.begin + Duration::from_secs(seconds);
        assert!(!outage.is_too_long(at(9), false));
        assert!(!other.is_too_long(at(9), true));
        assert!(!outage.is_too_long(at(18), false));
        assert!(outage.is_too_long(at(19), false));
    }
}
