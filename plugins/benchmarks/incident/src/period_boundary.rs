//! Accounts for an outage that continues past the end of the incident's period.

use kperf_sdk::benchmark::run::Second;
use thresholds::{is_on, is_upper_bound, parse_bound};

/// A shorter wait for the last responses is within the resolution of the measurement.
const MIN_PAUSE_SECONDS: usize = 2;

/// Returns true if requests failed, or none succeeded, in the last second of a period.
pub(crate) fn ends_in_outage(seconds: &[Second]) -> bool {
    seconds
        .last()
        .is_some_and(|second| second.failed > 0 || second.succeeded == 0)
}

/// Returns the upper bound of a pause, which also covers a part of the second before it.
pub(crate) fn max_pause(unobserved_seconds: usize) -> f64 {
    unobserved_seconds as f64 + 1.0
}

/// Returns the lower bound of a gap that spans two periods.
pub(crate) fn min_gap(gap: f64, unobserved_seconds: Option<usize>) -> f64 {
    (gap - unobserved_seconds.map_or(0.0, max_pause)).max(0.0)
}

/// Returns true if the threshold is an upper limit on gaps that does not allow this one.
pub(crate) fn exceeds_limit(gap: f64, threshold: &str) -> bool {
    is_on(threshold, "longest_gap") && is_upper_bound(threshold) && gap > parse_bound(threshold)
}

/// Returns for how many seconds a load sent nothing, because it waited for requests that then failed. The server may
/// have recovered at any time in between.
pub(crate) fn unobserved_seconds(during: &[Second]) -> Option<usize> {
    let mut pause = during
        .iter()
        .rev()
        .take_while(|second| second.sent + second.succeeded == 0);
    let seconds = pause.clone().count();
    (seconds >= MIN_PAUSE_SECONDS && pause.any(|second| second.failed > 0)).then_some(seconds)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `.` is a healthy second, `x` one with only failures, and `w` one with failures of earlier requests.
    fn seconds(pattern: &str) -> Vec<Second> {
        let second = |kind| Second {
            begin_ns: 0,
            sent: u64::from(kind != 'w'),
            succeeded: u64::from(kind == '.'),
            failed: u64::from(kind != '.'),
            response_p50_ns: 0,
            response_p99_ns: 0,
        };
        pattern.chars().map(second).collect()
    }

    #[test]
    fn only_an_outage_in_the_last_second_continues() {
        assert!(ends_in_outage(&seconds("..xx")));
        assert!(!ends_in_outage(&seconds(".xx.")));
    }

    #[test]
    fn only_a_limit_within_the_bounds_of_a_gap_is_undecided() {
        for (threshold, expected) in [
            ("longest_gap < 1m", [false, false]),
            ("longest-gap<=6000ms", [false, true]),
            ("longest_gap < 4s", [true, true]),
            ("longest_gap > 1s", [false, false]),
            ("response p99 < 1s", [false, false]),
        ] {
            let bounds = [min_gap(10.0, Some(3)), 10.0];
            assert_eq!(
                bounds.map(|gap| exceeds_limit(gap, threshold)),
                expected,
                "{threshold}"
            );
        }
    }

    #[test]
    fn wait_for_timeouts_is_unobserved() {
        assert_eq!(unobserved_seconds(&seconds("..xwww")), Some(3));
        assert_eq!(unobserved_seconds(&seconds("..xxxx")), None);
    }
}
