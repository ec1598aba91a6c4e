//! How far in the future the start time of a group is proposed, and how late a runner may still start.

use std::time::Duration;

/// The requests between the choice of a start time and its arrival at the last runner: the leader reads and writes; the
/// runner finishes a read that misses the write, checks the Job and one peer, and reads again.
const DELAYS_PER_START: u32 = 6;
/// Limits the effect of a single stalled request. The runners' connections are idle during the margin.
const MAX_EXTRA_MARGIN: Duration = Duration::from_secs(20);

/// The fraction of the shortest phase that a runner may be late. The merged phase is longer by the lateness, so its rate
/// is lower by up to this fraction.
const MAX_LATENESS_RATIO: f64 = 0.1;
/// The tolerance for short phases, and for phases of unknown duration. The merged report shows the actual effect.
const MIN_LATENESS_TOLERANCE: Duration = Duration::from_secs(1);

/// Derives the start margin from the longest delay that was observed at the barrier.
#[derive(Debug)]
pub(super) struct StartMargin {
    min: Duration,
    poll_interval: Duration,
    max_delay: Duration,
}

impl StartMargin {
    pub(super) fn new(min: Duration, poll_interval: Duration) -> Self {
        Self {
            min,
            poll_interval,
            max_delay: Duration::ZERO,
        }
    }

    /// Records the round trip of a request, or how late a runner woke up.
    pub(super) fn observe(&mut self, delay: Duration) {
        self.max_delay = self.max_delay.max(delay.min(MAX_EXTRA_MARGIN));
    }

    pub(super) fn current(&self) -> Duration {
        let needed = self.poll_interval + self.max_delay * DELAYS_PER_START;
        needed.clamp(self.min, self.min + MAX_EXTRA_MARGIN)
    }
}

/// Returns how long after the start time a runner may still start its load.
pub(super) fn lateness_tolerance(shortest_phase: Option<Duration>) -> Duration {
    shortest_phase
        .unwrap_or_default()
        .mul_f64(MAX_LATENESS_RATIO)
        .max(MIN_LATENESS_TOLERANCE)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIN: Duration = Duration::from_secs(2);
    const POLL_INTERVAL: Duration = Duration::from_millis(250);

    fn margin_after(delays_ms: &[u64]) -> Duration {
        let mut margin = StartMargin::new(MIN, POLL_INTERVAL);
        for delay_ms in delays_ms {
            margin.observe(Duration::from_millis(*delay_ms));
        }
        margin.current()
    }

    #[test]
    fn fast_store_keeps_minimum_margin() {
        assert_eq!(margin_after(&[]), MIN);
        assert_eq!(margin_after(&[5, 200, 20]), MIN);
    }

    #[test]
    fn margin_follows_longest_delay() {
        assert_eq!(margin_after(&[5, 900, 5]), Duration::from_millis(5_650));
    }

    #[test]
    fn limits_margin_after_stalled_request() {
        assert_eq!(margin_after(&[30_000]), Duration::from_secs(22));
        assert_eq!(margin_after(&[u64::MAX]), Duration::from_secs(22));
    }

    #[test]
    fn lateness_tolerance_grows_with_phase_duration() {
        let tolerance = |seconds: Option<u64>| lateness_tolerance(seconds.map(Duration::from_secs));
        assert_eq!(tolerance(None), Duration::from_secs(1));
        assert_eq!(tolerance(Some(3)), Duration::from_secs(1));
        assert_eq!(tolerance(Some(300)).as_secs_f64().round(), 30.0);
    }
}
