//! Evaluates the thresholds of a run against its report.

use kperf_monitoring::server_metrics::prometheus::QueryThresholds;
use kperf_report::{Finding, Report};
use kperf_results::{
    names::code,
    threshold::{self, ThresholdSpec},
};

/// Evaluates the run's thresholds and the thresholds of its Prometheus queries, and stores the results in `report`. A failed
/// warn-only threshold becomes a finding. Results from during the load, which the report already has, take precedence.
pub fn evaluate_thresholds(
    report: &mut Report,
    thresholds: &[ThresholdSpec],
    queries: QueryThresholds,
) {
    // The unreported metrics are part of the report only during the evaluation.
    let reported = report.metrics.len();
    report.metrics.extend(queries.unreported_metrics);
    threshold::add_results(report, &[thresholds, &queries.required].concat());
    let warn_only = threshold::evaluate(report, &queries.warn_only);
    report.metrics.truncate(reported);
    for failed in warn_only.into_iter().filter(|threshold| !threshold.passed) {
        let measured = failed
            .measured
            .map_or_else(|| "no values".to_owned(), |value| format!("was {value}"));
        let message = format!("{}: {measured}", failed.expression);
        report
            .findings
            .push(Finding::warning(code::PROMETHEUS_LIMIT, message));
    }
}
