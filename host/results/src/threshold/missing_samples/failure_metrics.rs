//! Latencies whose failed requests are in another metric of the report, not in a series.

use kperf_report::{Distribution, Report};
use run_result::user::{self, User};

use super::{MAJORITY, NEGLIGIBLE_FAILURES, Population, never_sent_ratio};
use crate::{names::metric, threshold::ThresholdSpec};

impl<'a> Population<'a> {
    pub(super) fn from_user(latency: &'a Distribution, report: &Report) -> Self {
        let mut population = Self::from_api_calls(latency, report);
        // The counts are exact, but the report of a single load lacks them.
        let mut users = User::from_report(report).into_iter();
        if let Some((_, user)) = users.find(|(name, _)| latency.label(user::LABEL) == Some(name)) {
            population.failed = user
                .sent
                .saturating_sub(latency.times.count)
                .min(user.failed);
            population.timed_out = user.failed - population.failed;
        }
        population
    }
}

impl ThresholdSpec {
    /// True if `limit` is an upper limit on the metric `failures`, for all of this latency's requests.
    pub(super) fn has_failures_limited_by(&self, limit: &Self, failures: &str) -> bool {
        let mut labels = limit.selector().labels.iter();
        limit.is_on(failures)
            && limit.has_maximum()
            && labels.all(|label| self.selector().labels.contains(label))
    }

    /// For a latency that is a metric without a histogram, returns the highest error ratio of its requests, and the error
    /// ratio that it tolerates.
    pub(super) fn error_ratio_of_metric(&self, report: &Report) -> Option<(f64, f64)> {
        let descriptor = self.descriptor(report);
        let name = descriptor.failures.filter(|_| !self.has_statistic())?;
        let mut selector = self.selector().clone();
        let is_median = descriptor.median
            || (selector.labels.iter()).any(|(key, value)| key == "quantile" && value == "0.5");
        selector.labels.retain(|(key, _)| key != "quantile");
        let ratios = run_result::named(report, &name)
            .filter(|failures| selector.has_labels(&failures.labels))
            .map(|failures| {
                if !self.is_on(metric::RUNNER_P99) {
                    return failures.value;
                }
                let sent = run_result::named(report, metric::RUNNER_SENT)
                    .find(|sent| sent.label("runner") == failures.label("runner"));
                let failed = failures.value / sent.map_or(0.0, |sent| sent.value).max(1.0);
                failed.max(never_sent_ratio(report, &[&report.overall]))
            });
        let tolerated = if is_median {
            MAJORITY
        } else {
            NEGLIGIBLE_FAILURES
        };
        Some((ratios.fold(0.0, f64::max), tolerated))
    }
}
