//! Computes the impact of an incident on a load by comparing the periods before, during and after it.

use kperf_sdk::benchmark::run::Second;

/// The Mann-Whitney z-score above which a latency increase is significant.
const MIN_Z_SCORE: f64 = 2.5;
/// Smaller slowdowns have no practical impact.
const MIN_SLOWDOWN: f64 = 1.2;
/// A lower error ratio is treated as noise.
const MIN_ERROR_RATIO: f64 = 0.001;
/// A load has recovered when this many consecutive seconds are at the baseline.
const RECOVERY_WINDOW_SECONDS: usize = 3;
/// A second is at the baseline if its latency is at most this multiple of the slowest second before the incident.
const BASELINE_TOLERANCE: f64 = 1.1;

/// The impact of the incident on one load.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Impact {
    /// The median latency before the incident, in seconds. `during` is the median latency during it.
    pub(crate) baseline: f64,
    pub(crate) during: f64,
    /// Whether the latency increase is significant.
    pub(crate) is_slower: bool,
    /// The ratio of requests that failed during the incident, or 0 if the ratio did not clearly increase.
    pub(crate) error_ratio: f64,
    /// Seconds from the end of the incident until recovery. `None` if the load had not recovered when it ended.
    pub(crate) recovery_seconds: Option<f64>,
}

impl Impact {
    /// Returns `None` if there is no baseline, because no response was received before the incident.
    pub(crate) fn from_intervals(
        before: &[Second],
        during: &[Second],
        after: &[Second],
        end_ns: u64,
    ) -> Option<Self> {
        let (latencies_before, latencies_during) = (latencies(before), latencies(during));
        let (median_before, median_during) = (
            median(&latencies_before)?,
            median(&latencies_during).unwrap_or(f64::INFINITY),
        );
        // A low-rate load has seconds without responses even when healthy, so compare both with and without those
        // seconds.
        let z_score = mann_whitney_z(&latencies_before, &latencies_during).max(mann_whitney_z(
            &latencies_with_gaps(before),
            &latencies_with_gaps(during),
        ));
        let ratio_during = error_ratio(during);
        let has_increased =
            ratio_during > MIN_ERROR_RATIO && ratio_during > 2.0 * error_ratio(before);
        Some(Self {
            baseline: median_before,
            during: median_during,
            is_slower: median_during > MIN_SLOWDOWN * median_before && z_score > MIN_Z_SCORE,
            error_ratio: if has_increased { ratio_during } else { 0.0 },
            recovery_seconds: recovery_seconds(before, after, end_ns),
        })
    }

    pub(crate) fn is_degraded(&self) -> bool {
        self.is_slower || self.error_ratio > 0.0
    }

    pub(crate) fn slowdown(&self) -> f64 {
        self.during / self.baseline
    }
}

/// Returns the median latency of each second that has responses.
fn latencies(seconds: &[Second]) -> Vec<f64> {
    let with_responses = seconds.iter().filter(|second| second.response_p50_ns > 0);
    with_responses
        .map(|second| second.response_p50_ns as f64 / 1e9)
        .collect()
}

/// Like [`latencies`], but a second without responses has infinite latency.
fn latencies_with_gaps(seconds: &[Second]) -> Vec<f64> {
    let medians = seconds.iter().map(|second| match second.response_p50_ns {
        0 => f64::INFINITY,
        ns => ns as f64 / 1e9,
    });
    medians.collect()
}

fn error_ratio(seconds: &[Second]) -> f64 {
    let failed: u64 = seconds.iter().map(|second| second.failed).sum();
    let completed: u64 = seconds
        .iter()
        .map(|second| second.failed + second.succeeded)
        .sum();
    failed as f64 / (completed as f64).max(1.0)
}

fn median(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted.get(sorted.len() / 2).copied()
}

/// Returns the z-score of the Mann-Whitney U test. It is positive if `after` tends to be larger than `before`.
fn mann_whitney_z(before: &[f64], after: &[f64]) -> f64 {
    let pairs = after
        .iter()
        .flat_map(|a| before.iter().map(move |b| a.total_cmp(b)));
    let u_statistic: f64 = pairs
        .map(|order| match order {
            std::cmp::Ordering::Greater => 1.0,
            std::cmp::Ordering::Equal => 0.5,
            std::cmp::Ordering::Less => 0.0,
        })
        .sum();
    let (n, m) = (before.len() as f64, after.len() as f64);
    let std_dev = (n * m * (n + m + 1.0) / 12.0).sqrt();
    (u_statistic - n * m / 2.0) / std_dev.max(f64::MIN_POSITIVE)
}

fn recovery_seconds(before: &[Second], after: &[Second], end_ns: u64) -> Option<f64> {
    let max_latency = latencies(before).into_iter().fold(0.0, f64::max) * BASELINE_TOLERANCE;
    let max_failed = before.iter().map(|second| second.failed).max().unwrap_or(0);
    let is_at_baseline = |second: &Second| {
        second.failed <= max_failed
            && second.response_p50_ns > 0
            && second.response_p50_ns as f64 / 1e9 <= max_latency
    };
    let recovered = after
        .windows(RECOVERY_WINDOW_SECONDS)
        .find(|window| window.iter().all(is_at_baseline))?;
    let first = recovered.first()?;
    Some(first.begin_ns.saturating_sub(end_ns) as f64 / 1e9)
}

#[cfg(test)]
mod tests;
