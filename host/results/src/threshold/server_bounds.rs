//! Extends the bounds of server-side metrics by the time and the requests that the scrapes have missed.
//!
//! A scrape gap prevents every threshold on a `server_interval_*` metric from passing. If the scrapes missed an API server,
//! only a threshold that selects one `instance` can pass an upper limit. A latency passes no upper limit if more requests
//! timed out than its quantile allows, or more than 1% for a mean.

use kperf_report::{ConditionKind, Metric, Report};

use super::{Measurement, Operator, Options, Selector, Statistic, Subject, ThresholdSpec, Unit};
use crate::{
    descriptor::host_metrics::Kind,
    estimate::{Estimate, MissingCause, Uncertainty},
    lower_bound::{BOUND_LABEL, LOAD_BEFORE_SCRAPE, UNCOUNTED_LOAD, has_unscraped_server},
    names::metric,
};

/// A larger fraction of uncounted requests may also be the share of an API server that was never scraped.
const MAX_UNCOUNTED_LOAD: f64 = 0.2;

impl Measurement {
    /// Reads a server-side metric, with the bounds that an upper limit on exactly that metric has.
    pub(crate) fn from_server_metric(metric: &Metric, report: &Report) -> Self {
        let spec = ThresholdSpec {
            expression: metric.name.clone(),
            subject: Subject::Named(Selector {
                name: Some(metric.name.clone()),
                labels: metric.labels.clone().into_iter().collect(),
            }),
            statistic: Statistic::Value,
            operator: Operator::AtMost,
            limit: metric.value,
            unit: Unit::Plain,
            options: Options::default(),
            load: None,
            is_preset: false,
            location: None,
            column: None,
        };
        let mut measurement = Self::from_metric(metric, report);
        measurement.estimate = spec.bound_by_scrapes(measurement.estimate, report);
        measurement
    }
}

impl ThresholdSpec {
    pub(super) fn bound_by_scrapes(&self, mut estimate: Estimate, report: &Report) -> Estimate {
        // True for a row that is only a bound, unless the threshold selects another instance or part.
        let is_selected_bound = |row: &Metric| {
            let differs = |key| (self.label(key).zip(row.label(key))).is_some_and(|(a, b)| a != b);
            row.label(BOUND_LABEL).is_some() && !["instance", "part"].into_iter().any(differs)
        };
        let has_bound = |name| run_result::named(report, name).any(is_selected_bound);
        let (value, worst) = (estimate.value, self.worst_value());
        let precedes_run = self.label("when") == Some("before") || self.is_on(metric::SERVER_CORES);
        let has_unscraped = has_unscraped_server(report);
        if has_unscraped
            && self.label("instance").is_none()
            && !self.is_on(metric::SERVER_UNSCRAPED_SHARE)
        {
            estimate = estimate.widen(value, f64::INFINITY, Uncertainty::UnscrapedServer);
        }
        if !precedes_run && report.facts.has(ConditionKind::ServerSeriesOmitted) {
            estimate = estimate.widen(value, f64::INFINITY, Uncertainty::OmittedSeries);
        }
        let last_value = |name| {
            run_result::named(report, name)
                .last()
                .map_or(0.0, |row| row.value)
        };
        let may_have_unscraped = last_value(UNCOUNTED_LOAD) > MAX_UNCOUNTED_LOAD;
        if may_have_unscraped && !precedes_run && self.label("instance").is_none() {
            estimate = estimate.widen(value, f64::INFINITY, Uncertainty::LateScrape);
        } else if self.is_kind(Kind::Total) {
            // This extrapolation assumes a steady load.
            let covered = (1.0 - last_value(LOAD_BEFORE_SCRAPE)).max(f64::EPSILON);
            estimate = estimate.widen(value, value / covered, Uncertainty::LateScrape);
        }
        // An instance has no first or last scrape, or one of the merged runs has no scrapes.
        if !precedes_run && has_bound(metric::SERVER_ANSWERED) {
            estimate = estimate.widen(value, f64::INFINITY, Uncertainty::ScrapeGap);
        }
        if self.is_on_server_intervals() && has_bound(metric::SERVER_INTERVAL_CORES_USED) {
            estimate = estimate.widen(value.min(worst), value.max(worst), Uncertainty::ScrapeGap);
        }
        self.bound_by_timeouts(estimate, report)
    }

    /// Removes the upper bound of a server's latency if more requests timed out than its quantile allows.
    fn bound_by_timeouts(&self, mut estimate: Estimate, report: &Report) -> Estimate {
        let value = estimate.value;
        // A server counts a request only when it ends. Of the failed requests, only timeouts have a sample.
        let requests = &report.overall;
        let timeouts = (requests.service_time.count).saturating_sub(requests.succeeded);
        let ratio = timeouts.min(requests.failed) as f64 / requests.sent.max(1) as f64;
        let quantile = self.label("quantile").and_then(|q| q.parse::<f64>().ok());
        if self.is_on_server_latency() && 1.0 - ratio < quantile.unwrap_or(0.99) {
            let (noun, cause) = ("requests", MissingCause::TimedOut);
            let reason = Uncertainty::MissingSamples { ratio, noun, cause };
            estimate = estimate.widen(value, f64::INFINITY, reason);
        }
        estimate
    }
}
