//! Counts the failures that the load generator cannot have caused.

use kperf_formats::report_names::MetricName;
use kperf_report::{Report, Series};
use run_result::workflow::{NAME_LABEL, Workflow};

use super::{
    Selector, Statistic, Subject, ThresholdSpec, missing_samples::never_started_ratio,
    never_sent_ratio,
};
use crate::{
    estimate::{Estimate, GeneratorEffect, MissingCause, Uncertainty},
    names::metric,
};

/// Error classes whose members are mostly timeouts and local errors.
const CLIENT_CLASSES: [&str; 2] = ["connection/", "unknown/"];
/// The members of those classes that the server or the network causes.
const CLOSED_BY_SERVER: [&str; 4] = [
    "connection/connection refused",
    "connection/connection reset by peer",
    "connection/EOF",
    "connection/unexpected EOF",
];
/// The classes of the requests for whose response the load generator has stopped waiting.
const ABANDONED: [&str; 2] = [
    "connection/given up after the end of the load",
    "unknown/aborted",
];

impl ThresholdSpec {
    /// Lowers the lower bound of errors by the requests that a run has abandoned because it ended early. They might have
    /// succeeded.
    pub(super) fn bound_by_abandoned(&self, estimate: Estimate, report: &Report) -> Estimate {
        let series = self.error_series(report);
        let total: f64 = series.iter().map(|series| abandoned(series) as f64).sum();
        if report.is_completed() || total == 0.0 {
            return estimate;
        }
        let lower = match self.subject {
            Subject::Errors(_) => series
                .iter()
                .filter_map(|series| {
                    let failed = series.failed.saturating_sub(abandoned(series));
                    Some(self.error_statistic(series, failed, report)?.value())
                })
                .fold(0.0, f64::max),
            _ => estimate.value - total,
        };
        let sent: f64 = series.iter().map(|series| series.sent as f64).sum();
        let reason = Uncertainty::MissingSamples {
            ratio: total / sent.max(total),
            noun: "requests",
            cause: MissingCause::Abandoned,
        };
        let value = estimate.value;
        estimate.widen(lower, value, reason)
    }

    /// The value of an upper limit on failures, had every request succeeded that timed out or was never sent.
    pub(super) fn server_errors(&self, report: &Report) -> f64 {
        if self.is_on_workflows() {
            return workflow_errors(self.selector(), report);
        }
        let values = self.error_series(report).into_iter().map(|series| {
            let errors = server_errors(series) as f64;
            let arrivals = series.sent as f64 / (1.0 - never_sent_ratio(report, &[series]));
            match self.statistic {
                Statistic::Ratio => errors / arrivals,
                _ => errors,
            }
        });
        values.fold(0.0, f64::max)
    }

    /// True if the failure of this threshold in a window cannot be due to the load generator. The report does not show
    /// in which window an error occurred.
    pub(super) fn has_only_server_errors(&self, report: &Report) -> bool {
        self.error_series(report).into_iter().any(|series| {
            series.failed > 0
                && server_errors(series) == series.failed
                && never_sent_ratio(report, &[series]) == 0.0
        })
    }

    /// The series whose errors this threshold limits. Empty for any other threshold.
    fn error_series<'a>(&self, report: &'a Report) -> Vec<&'a Series> {
        match &self.subject {
            _ if !self.is_upper_bound() => Vec::new(),
            Subject::Errors(selector) => selector.series(report),
            Subject::Named(selector) if self.is_on_errors() => selector.labelled_series(report),
            Subject::Named(_) | Subject::Latency(..) => Vec::new(),
        }
    }
}

/// Whether the load generator explains both the requests that were never sent and those that failed on the client.
pub(super) fn may_have_caused_failures(generator: &GeneratorEffect, report: &Report) -> bool {
    // The report of a window may have only one series, and no totals.
    let requests = match report.series.as_slice() {
        [series] if report.overall.sent == 0 => series,
        _ => &report.overall,
    };
    // Of the failed requests, only timeouts have a sample.
    let has_timeouts = requests.service_time.count > requests.succeeded;
    let wait = has_timeouts.then_some(requests.service_time.max_ns as f64 / 1e9);
    let has_client_errors = server_errors(requests) < requests.failed;
    generator.explains_unsent(never_sent_ratio(report, &[requests]))
        && (!has_client_errors || generator.explains_timeouts(wait))
}

/// The reasons for failed iterations are free text, so each request that failed on the client is assumed to have failed
/// one iteration of the selected workflow.
fn workflow_errors(selector: &Selector, report: &Report) -> f64 {
    let client_errors = report
        .overall
        .failed
        .saturating_sub(server_errors(&report.overall));
    let workflows = Workflow::from_metrics(&report.metrics);
    let metrics = report.metrics.iter();
    metrics
        .filter(|metric| selector.matches_metric(metric))
        .map(|metric| {
            let is_named = |workflow: &&Workflow| metric.label(NAME_LABEL) == Some(&workflow.name);
            match (&MetricName(&metric.name), workflows.iter().find(is_named)) {
                (metric::WORKFLOW_FAILED, _) => metric.value - client_errors as f64,
                (metric::WORKFLOW_ERROR_RATIO, Some(workflow)) => {
                    let never_sent = never_started_ratio(report, &workflow.name);
                    let errors = workflow.failed().saturating_sub(client_errors);
                    errors as f64 * (1.0 - never_sent) / workflow.finished() as f64
                }
                _ => 0.0,
            }
        })
        .fold(0.0, f64::max)
}

fn abandoned(series: &Series) -> u64 {
    let counts = ABANDONED
        .iter()
        .filter_map(|class| series.errors.get(*class));
    counts.copied().fold(0, u64::saturating_add)
}

fn server_errors(series: &Series) -> u64 {
    let is_server_error = |class: &str| {
        let is_client_class = CLIENT_CLASSES
            .iter()
            .any(|prefix| class.starts_with(prefix));
        !is_client_class || CLOSED_BY_SERVER.contains(&class)
    };
    series
        .errors
        .iter()
        .filter(|(class, _)| is_server_error(class))
        .map(|(_, count)| *count)
        .fold(0, u64::saturating_add)
}
