//! Accounts for an outage that continues past the end of the incident's period.

use kperf_sdk::benchmark::run::Second;
use thresholds::{is_on, is_upper_bound, parse_bound};

/// A shorter wait for the last responses is within the resolution of the measurement.
const MIN_PAUSE_SECONDS: usize = 2;
/// Each end of a gap that spans two periods is known to within a second.
const GAP_PRECISION_SECONDS: f64 = 2.0;

/// Returns the length of an outage that spans two periods. Each period has its seconds and its maximum gap.
pub(crate) fn spanning_gap(during: (&[Second], f64), after: (&[Second], f64)) -> Option<f64> {
    let tail = outage_seconds(during.0.iter().rev())?;
    let head = outage_seconds(after.0.iter())?;
    // The outage also covers a part of the adjacent second.
    let length = |seconds: usize, max_gap: f64| max_gap.min(seconds as f64 + 1.0);
    (tail + head > 0).then(|| length(tail, during.1) + length(head, after.1))
}

/// Returns the lower bound of a [`spanning_gap`].
pub(crate) fn min_gap(gap: f64, unobserved_seconds: Option<usize>) -> f64 {
    (gap - GAP_PRECISION_SECONDS - unobserved_seconds.unwrap_or(0) as f64).max(0.0)
}

/// Returns true if the threshold is an upper limit on gaps that does not allow this one.
pub(crate) fn exceeds_limit(gap: f64, threshold: &str) -> bool {
    is_on(threshold, "longest_gap") && is_upper_bound(threshold) && gap > parse_bound(threshold)
}

/// Counts the first seconds without a success. Returns `None` unless requests failed in them or just after them.
fn outage_seconds<'a>(seconds: impl Iterator<Item = &'a Second> + Clone) -> Option<usize> {
    let count = seconds
        .clone()
        .take_while(|second| second.succeeded == 0)
        .count();
    seconds
        .take(count + 1)
        .any(|second| second.failed > 0)
        .then_some(count)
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
    fn joins_only_an_outage_that_touches_both_sides() {
        for (during, after, expected) in [
            ("..xx", "xx..", Some(5.0)),
            (".xx.", "xx..", None),
            ("..xx", ".xx.", None),
        ] {
            assert_eq!(
                spanning_gap((&seconds(during), 2.5), (&seconds(after), 2.5)),
                expected
            );
        }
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
