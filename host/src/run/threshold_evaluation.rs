//! Evaluates the thresholds of a run against its report.

use kperf_report::{Finding, Report, Threshold};
use kperf_results::{
    names::code,
    threshold::{self, ThresholdSpec},
};

use crate::monitoring::server_metrics::prometheus::QueryThresholds;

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
    let mut results = threshold::evaluate(report, &[thresholds, &queries.required].concat());
    for live in std::mem::take(&mut report.thresholds) {
        let is_same = |result: &Threshold| result.expression == live.expression;
        if !results.iter().any(is_same) {
            results.push(live.clone());
        }
        // Passing windows do not outweigh the work that the whole run left without a latency.
        let same = results
            .iter_mut()
            .filter(|result| is_same(result) && (!live.passed || result.reason.is_empty()));
        same.for_each(|result| result.clone_from(&live));
    }
    report.thresholds = results;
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
