//! Measures how long a load takes to return to its baseline after an incident.
//!
//! The baseline is the range of the p50, the p99 and the failures per second before the incident. The load has recovered at
//! the first [`WINDOW_SECONDS`] consecutive seconds within that range. A *relapse* is as many consecutive seconds far outside it.

use kperf_sdk::benchmark::run::Second;

/// A load has recovered when this many consecutive seconds are at the baseline.
pub(crate) const WINDOW_SECONDS: usize = 3;
/// A second is at the baseline if its p50 is at most this multiple of the highest p50 before the incident, plus a margin.
const P50_TOLERANCE: f64 = 1.1;
const P50_MARGIN_NS: f64 = 2e6;
/// The margin if the period after the incident is not degraded as a whole. A smaller rise does not count as an impact either,
/// and is common when the machine becomes busy.
const HEALTHY_P50_MARGIN_NS: f64 = 5e6;
/// The tolerance and the margin of the p99. The margin allows for a brief pause.
const P99_TOLERANCE: f64 = 2.0;
const P99_MARGIN_NS: f64 = 100e6;
/// A second of the baseline is an outlier if its p50 or its failures exceed this multiple of the median, plus a margin.
const OUTLIER_FACTOR: u64 = 3;
const OUTLIER_MARGIN_NS: u64 = 10_000_000;
const OUTLIER_MARGIN_FAILURES: u64 = 2;
/// With fewer responses, a few slow requests of a mix can be the median of a second.
const MIN_OUTLIER_RESPONSES: u64 = 5;

/// Returns the value above which a second is an outlier.
fn outlier_limit(mut values: Vec<u64>, margin: u64) -> u64 {
    values.sort_unstable();
    let median = values.get(values.len() / 2).copied().unwrap_or(0);
    median.saturating_mul(OUTLIER_FACTOR).saturating_add(margin)
}

/// True if the second has neither a latency nor a failure.
fn is_silent(second: &Second) -> bool {
    second.response_p50_ns == 0 && second.failed == 0
}

/// The limits within which a second is at the baseline. Latencies are in nanoseconds.
struct Baseline {
    max_p50: f64,
    max_p99: f64,
    max_failed: u64,
    /// A second with more failures is an outlier.
    outlier_failures: u64,
}

impl Baseline {
    fn new(before: &[Second], is_degraded: bool) -> Self {
        let limit = |value: fn(&Second) -> u64, margin| {
            let active = before.iter().filter(|second| !is_silent(second));
            outlier_limit(active.map(value).collect(), margin)
        };
        let outlier_p50_ns = limit(|second| second.response_p50_ns, OUTLIER_MARGIN_NS);
        let outlier_failures = limit(|second| second.failed, OUTLIER_MARGIN_FAILURES);
        let is_outlier = |second: &Second| {
            second.succeeded + second.failed >= MIN_OUTLIER_RESPONSES
                && (second.response_p50_ns > outlier_p50_ns || second.failed > outlier_failures)
        };
        let stretches = before.chunk_by(|a, b| is_outlier(a) == is_outlier(b));
        // One stall or one burst of errors before the incident would make any later second look normal.
        let has_one_stall = stretches
            .filter(|stretch| stretch.iter().any(is_outlier))
            .count()
            == 1;
        let usual = before
            .iter()
            .filter(|second| !(has_one_stall && is_outlier(second)));
        let highest = |value: fn(&Second) -> u64| usual.clone().map(value).max().unwrap_or(0);
        let p50_margin = match is_degraded {
            true => P50_MARGIN_NS,
            false => HEALTHY_P50_MARGIN_NS,
        };
        let max_p50 = highest(|second| second.response_p50_ns) as f64 * P50_TOLERANCE + p50_margin;
        let max_p99 =
            highest(|second| second.response_p99_ns) as f64 * P99_TOLERANCE + P99_MARGIN_NS;
        let max_failed = highest(|second| second.failed);
        Self {
            max_p50,
            max_p99,
            max_failed,
            outlier_failures,
        }
    }
}

/// Returns the seconds from `end_ns` until recovery, or `None` if the load had not recovered when it ended. If the period
/// after the incident `is_degraded` as a whole, the recovery must follow any relapse.
pub(crate) fn recovery_seconds(
    before: &[Second],
    after: &[Second],
    end_ns: u64,
    is_degraded: bool,
) -> Option<f64> {
    let Baseline {
        max_p50,
        max_p99,
        max_failed,
        outlier_failures,
    } = Baseline::new(before, is_degraded);
    let is_at_baseline = |second: &Second| {
        second.failed <= max_failed
            && second.response_p50_ns > 0
            && second.response_p50_ns as f64 <= max_p50
            && second.response_p99_ns as f64 <= max_p99
    };
    // A load with a low rate has seconds without responses even when it is healthy.
    let is_sparse = before.iter().filter(|second| is_silent(second)).count() > 1;
    let after: Vec<_> = after
        .iter()
        .filter(|second| !(is_sparse && is_silent(second)))
        .collect();
    // A load that ends in an outage has not recovered, even if the outage is too short to be a relapse.
    let final_outage = after
        .iter()
        .rev()
        .take_while(|second| second.succeeded == 0);
    if is_degraded && final_outage.map(|second| second.failed).sum::<u64>() > outlier_failures {
        return None;
    }
    let is_far_from_baseline = |second: &&Second| {
        second.failed > max_failed
            || second.response_p50_ns == 0
            || second.response_p50_ns as f64 > max_p50 * OUTLIER_FACTOR as f64
    };
    let last_relapse = after
        .windows(WINDOW_SECONDS)
        .rposition(|window| is_degraded && window.iter().all(is_far_from_baseline));
    let mut windows = after
        .windows(WINDOW_SECONDS)
        .skip(last_relapse.unwrap_or(0));
    let first = windows
        .find(|window| window.iter().copied().all(is_at_baseline))?
        .first()?;
    Some(first.begin_ns.saturating_sub(end_ns) as f64 / 1e9)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each second has a p50 and a p99 in milliseconds.
    fn seconds(start_second: u64, latencies: &[(u64, u64)]) -> Vec<Second> {
        let seconds = (start_second..)
            .zip(latencies)
            .map(|(second, (p50, p99))| Second {
                begin_ns: second * 1_000_000_000,
                sent: 20,
                succeeded: 20,
                failed: 0,
                response_p50_ns: p50 * 1_000_000,
                response_p99_ns: p99 * 1_000_000,
            });
        seconds.collect()
    }

    #[test]
    fn load_below_one_request_per_second_recovers() {
        let sparse = [(9, 9), (0, 0)].repeat(4);
        assert_eq!(
            recovery_seconds(
                &seconds(0, &sparse),
                &seconds(16, &sparse),
                16_000_000_000,
                true
            ),
            Some(0.0)
        );
    }

    #[test]
    fn stall_before_the_incident_does_not_raise_the_baseline() {
        let before = seconds(0, &[(5, 9), (5, 9), (700, 1500), (6, 9), (5, 9)]);
        for (after, expected) in [((200, 250), None), ((6, 9), Some(0.0))] {
            let after = seconds(16, &[after; 4]);
            assert_eq!(
                recovery_seconds(&before, &after, 16_000_000_000, false),
                expected
            );
        }
    }

    #[test]
    fn rise_that_is_no_degradation_does_not_prevent_recovery() {
        let (before, after) = (seconds(0, &[(6, 9); 8]), seconds(16, &[(10, 25); 8]));
        for (is_degraded, expected) in [(false, Some(0.0)), (true, None)] {
            let recovery = recovery_seconds(&before, &after, 16_000_000_000, is_degraded);
            assert_eq!(recovery, expected);
        }
    }

    #[test]
    fn load_that_is_down_at_the_end_has_not_recovered() {
        let (before, mut after) = (seconds(0, &[(6, 9); 8]), seconds(16, &[(6, 9); 8]));
        (after[7].succeeded, after[7].failed) = (0, 20);
        assert_eq!(
            recovery_seconds(&before, &after, 16_000_000_000, true),
            None
        );
    }

    #[test]
    fn rare_slow_requests_belong_to_the_baseline() {
        let rare = [(5, 9), (5, 1000), (400, 400), (5, 9)].repeat(3);
        let (before, after) = (seconds(0, &rare), seconds(16, &rare));
        assert_eq!(
            recovery_seconds(&before, &after, 16_000_000_000, true),
            Some(0.0)
        );
    }

    #[test]
    fn recovery_needs_three_seconds_with_baseline_p50_and_p99() {
        const OK: (u64, u64) = (9, 20);
        let before = seconds(0, &[OK, (10, 30), OK]);
        for (after, expected) in [
            (&[OK, OK, OK][..], Some(0.0)),
            (&[(400, 500), OK, (200, 300), OK, OK, OK], Some(3.0)),
            (&[(9, 4000), (9, 2000), OK, OK, OK], Some(2.0)),
            (&[(0, 0), (0, 0), (0, 0), OK, OK], None),
            (&[OK, OK, OK, (0, 0), (900, 900), (900, 900)], None),
            (&[OK, OK, OK, (0, 0), (0, 0), (0, 0), OK, OK, OK], Some(6.0)),
            (&[OK, OK, OK, (20, 30), (20, 30), (20, 30)], Some(0.0)),
        ] {
            assert_eq!(
                recovery_seconds(&before, &seconds(16, after), 16_000_000_000, true),
                expected
            );
        }
    }
}
