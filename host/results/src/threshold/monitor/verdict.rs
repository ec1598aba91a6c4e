//! Decides whether the failure of a threshold on a part of the run will last.

use std::time::Duration;

use super::{target::finished, window::Slice};
use crate::threshold::{
    LatencyKind, Operator, Statistic, Subject, ThresholdSpec, missing_samples::NEGLIGIBLE_FAILURES,
};

/// A mean, or another statistic without a test of significance, needs this many samples to abort a run.
pub(super) const MIN_SAMPLES: u64 = 100;
/// The rate since the start of the run aborts the run only after this time.
const MIN_RATE_PERIOD: Duration = Duration::from_secs(10);

impl ThresholdSpec {
    /// True if `value` fails the threshold, and further requests can only raise it.
    pub(in crate::threshold) fn is_irreversible(&self, value: f64) -> bool {
        (self.is_count() || self.statistic == Statistic::Max)
            && !matches!(self.operator, Operator::AtLeast | Operator::Above)
            && value >= self.limit
            && !self.operator.holds(value, self.limit)
    }

    /// True if the run so far has enough samples to show that its failure is not due to chance.
    pub(super) fn is_significant(&self, value: Option<f64>, run: &Slice) -> bool {
        if self.is_count() {
            return false;
        }
        if self.is_rate() {
            return run.length >= MIN_RATE_PERIOD;
        }
        let requests = finished(&run.series);
        let Some(value) = value else {
            return requests >= MIN_SAMPLES;
        };
        // A threshold whose value holds has failed because of missing samples.
        let exceeds_limit = self.is_upper_bound() && !self.operator.holds(value, self.limit);
        match self.statistic {
            Statistic::Quantile(q) if exceeds_limit => {
                let (slow, samples) = self.count_slow_samples(run);
                exceeds_significantly(slow as f64, samples as f64, 1.0 - q)
            }
            _ if exceeds_limit && self.is_error_ratio() => {
                exceeds_significantly(value * requests as f64, requests as f64, self.limit)
            }
            _ => requests >= MIN_SAMPLES,
        }
    }

    /// True if the failed and the slow requests so far significantly exceed the number that a latency threshold allows.
    pub(super) fn has_significant_failures(&self, run: &Slice) -> bool {
        let (slow, samples) = self.count_slow_samples(run);
        // A timeout has a sample.
        let failed = finished(&run.series)
            .saturating_sub(samples)
            .min(run.series.failed);
        let (count, allowed) = match self.statistic {
            Statistic::Quantile(q) => (failed + slow, NEGLIGIBLE_FAILURES.max(1.0 - q)),
            _ => (failed, NEGLIGIBLE_FAILURES),
        };
        self.is_latency()
            && self.is_upper_bound()
            && exceeds_significantly(count as f64, (samples + failed) as f64, allowed)
    }

    /// Returns the number of samples that reach the limit, and the number of all samples.
    fn count_slow_samples(&self, run: &Slice) -> (u64, u64) {
        let times = match self.subject {
            Subject::Latency(_, LatencyKind::Service) => &run.series.service_time,
            _ => &run.series.response_time,
        };
        let slow = times
            .counts()
            .filter(|(bucket, _)| bucket.highest() as f64 / 1e9 >= self.limit);
        (slow.map(|(_, count)| count).sum(), times.len())
    }
}

/// True if `count` of `total` is more than three standard deviations above the allowed `ratio`. Five more are required,
/// because the normal approximation does not hold for small counts.
pub(super) fn exceeds_significantly(count: f64, total: f64, ratio: f64) -> bool {
    let allowed = total * ratio;
    count >= allowed + 3.0 * (allowed * (1.0 - ratio)).sqrt() + 5.0
}
