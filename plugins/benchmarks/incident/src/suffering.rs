//! Computes the impact of an incident on a load by comparing the periods before, during and after it.

use kperf_sdk::benchmark::run::Second;

/// The Mann-Whitney z-score above which a latency increase is significant.
const SURE: f64 = 2.5;
/// Smaller slowdowns have no practical impact.
const LEAST_FACTOR: f64 = 1.2;
/// A lower error ratio is treated as noise.
const FAILED_SHARE: f64 = 0.001;
/// A load has recovered when this many consecutive seconds are at the baseline.
const CALM_SECONDS: usize = 3;
/// A second is at the baseline if its latency is at most this multiple of the slowest second before the incident.
const NORMAL: f64 = 1.1;

/// The impact of the incident on one load.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Suffering {
    /// The median latency before the incident, in seconds. `during` is the median latency during it.
    pub(crate) before: f64,
    pub(crate) during: f64,
    /// Whether the latency increase is significant.
    pub(crate) is_slower: bool,
    /// The ratio of requests that failed during the incident, or 0 if the ratio did not clearly increase.
    pub(crate) failed: f64,
    /// Seconds from the end of the incident until recovery. `None` if the load had not recovered when it ended.
    pub(crate) back_after: Option<f64>,
}

impl Suffering {
    /// Returns `None` if there is no baseline, because no response was received before the incident.
    pub(crate) fn of(
        before: &[Second],
        during: &[Second],
        after: &[Second],
        end_ns: u64,
    ) -> Option<Self> {
        let (was, is) = (times(before), times(during));
        let (median_before, median_during) = (median(&was)?, median(&is).unwrap_or(f64::INFINITY));
        // A low-rate load has seconds without responses even when healthy, so compare both with and without those
        // seconds.
        let deviations = deviations(&was, &is).max(deviations(&waits(before), &waits(during)));
        let failed = failed_share(during);
        let has_grown = failed > FAILED_SHARE && failed > 2.0 * failed_share(before);
        Some(Self {
            before: median_before,
            during: median_during,
            is_slower: median_during > LEAST_FACTOR * median_before && deviations > SURE,
            failed: if has_grown { failed } else { 0.0 },
            back_after: back_after(before, after, end_ns),
        })
    }

    pub(crate) fn is_hurt(&self) -> bool {
        self.is_slower || self.failed > 0.0
    }

    pub(crate) fn factor(&self) -> f64 {
        self.during / self.before
    }
}

/// Returns the median latency of each second that has responses.
fn times(seconds: &[Second]) -> Vec<f64> {
    let answered = seconds.iter().filter(|second| second.response_p50_ns > 0);
    answered
        .map(|second| second.response_p50_ns as f64 / 1e9)
        .collect()
}

/// Like [`latencies`], but a second without responses has infinite latency.
fn waits(seconds: &[Second]) -> Vec<f64> {
    let times = seconds.iter().map(|second| match second.response_p50_ns {
        0 => f64::INFINITY,
        ns => ns as f64 / 1e9,
    });
    times.collect()
}

fn failed_share(seconds: &[Second]) -> f64 {
    let failed: u64 = seconds.iter().map(|second| second.failed).sum();
    let ended: u64 = seconds
        .iter()
        .map(|second| second.failed + second.succeeded)
        .sum();
    failed as f64 / (ended as f64).max(1.0)
}

fn median(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted.get(sorted.len() / 2).copied()
}

/// Returns the z-score of the Mann-Whitney U test. It is positive if `after` tends to be larger than `before`.
fn deviations(before: &[f64], after: &[f64]) -> f64 {
    let pairs = after
        .iter()
        .flat_map(|a| before.iter().map(move |b| a.total_cmp(b)));
    let above: f64 = pairs
        .map(|order| match order {
            std::cmp::Ordering::Greater => 1.0,
            std::cmp::Ordering::Equal => 0.5,
            std::cmp::Ordering::Less => 0.0,
        })
        .sum();
    let (n, m) = (before.len() as f64, after.len() as f64);
    let deviation = (n * m * (n + m + 1.0) / 12.0).sqrt();
    (above - n * m / 2.0) / deviation.max(f64::MIN_POSITIVE)
}

fn back_after(before: &[Second], after: &[Second], end_ns: u64) -> Option<f64> {
    let slowest = times(before).into_iter().fold(0.0, f64::max) * NORMAL;
    let most_failed = before.iter().map(|second| second.failed).max().unwrap_or(0);
    let is_normal = |second: &Second| {
        second.failed <= most_failed
            && second.response_p50_ns > 0
            && second.response_p50_ns as f64 / 1e9 <= slowest
    };
    let calm = after
        .windows(CALM_SECONDS)
        .find(|some| some.iter().all(is_normal))?;
    let first = calm.first()?;
    Some(first.begin_ns.saturating_sub(end_ns) as f64 / 1e9)
}

#[cfg(test)]
mod tests;
