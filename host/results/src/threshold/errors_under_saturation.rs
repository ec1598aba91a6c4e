//! Evaluates error thresholds on the failures that a saturated load generator cannot have caused.

use kperf_report::{Report, Series};
use run_result::workflow::{self, NAME_LABEL, Workflow};

use super::{
    Operator, Statistic, Subject, ThresholdSpec, never_sent_ratio,
    selector::{Selector, names_match},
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

impl ThresholdSpec {
    /// True if this threshold is an upper bound on errors, and fails even if every request that timed out or was never
    /// sent had succeeded.
    pub(crate) fn fails_on_server_errors(&self, report: &Report) -> bool {
        if !matches!(self.operator, Operator::AtMost | Operator::Below)
            && (self.operator != Operator::Equal || self.limit != 0.0)
        {
            return false;
        }
        let series = match &self.subject {
            Subject::Errors(selector) => selector.series(report),
            Subject::Named(Selector {
                name: Some(name),
                labels,
            }) if labels.is_empty() && names_match(name, "failed") => vec![&report.overall],
            Subject::Named(selector) => return self.fails_on_workflow_errors(selector, report),
            Subject::Latency(..) => return false,
        };
        series.into_iter().any(|series| {
            let errors = server_errors(series) as f64;
            let arrivals = series.sent as f64 / (1.0 - never_sent_ratio(report, &[series]));
            let value = match self.statistic {
                Statistic::Ratio => errors / arrivals,
                _ => errors,
            };
            errors > 0.0 && !self.operator.holds(value, self.limit)
        })
    }

    /// The reasons for failed iterations are free text, so each request that failed on the client is assumed to have
    /// failed one iteration of the selected workflow.
    fn fails_on_workflow_errors(&self, selector: &Selector, report: &Report) -> bool {
        let client_errors = report
            .overall
            .failed
            .saturating_sub(server_errors(&report.overall));
        let workflows = Workflow::from_metrics(&report.metrics);
        let metrics = report.metrics.iter();
        metrics
            .filter(|metric| selector.matches_metric(metric))
            .any(|metric| {
                let is_named =
                    |workflow: &&Workflow| metric.label(NAME_LABEL) == Some(&workflow.name);
                let value = match (metric.name.as_str(), workflows.iter().find(is_named)) {
                    (workflow::FAILED, _) => metric.value - client_errors as f64,
                    (workflow::ERROR_RATIO, Some(workflow)) => {
                        let never_sent = never_sent_ratio(report, &[&report.overall]);
                        let errors = workflow.failed().saturating_sub(client_errors);
                        errors as f64 * (1.0 - never_sent) / workflow.finished() as f64
                    }
                    _ => return false,
                };
                value > 0.0 && !self.operator.holds(value, self.limit)
            })
    }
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
