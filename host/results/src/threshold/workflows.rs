//! The rules for thresholds on workflows that follow from their failed and dropped iterations.

use kperf_report::Report;
use run_result::workflow::{self, NAME_LABEL, Workflow};

use super::{never_sent_ratio, selector::Selector};

/// Returns a reason if the selector matches the latency of a workflow, and too many iterations failed or never started.
/// `allowed_missing` is the fraction of the slowest samples that the threshold ignores.
pub(super) fn missing_iterations_reason(
    selector: &Selector,
    report: &Report,
    allowed_missing: f64,
) -> Option<String> {
    let names: Vec<&str> = selector
        .distributions(report)
        .filter(|distribution| distribution.name == workflow::LATENCY)
        .filter_map(|distribution| distribution.label(NAME_LABEL))
        .collect();
    if names.is_empty() {
        return None;
    }
    let workflows = Workflow::from_metrics(&report.metrics);
    let failing = workflows.iter().find(|workflow| {
        names.contains(&workflow.name.as_str()) && workflow.failed() > workflow.succeeded
    });
    let (ratio, cause) = match failing.and_then(Workflow::error_ratio) {
        Some(ratio) => (ratio, "iterations failed"),
        None => {
            let ratio = never_sent_ratio(report, &[&report.overall]);
            (ratio > allowed_missing).then_some((ratio, "scheduled iterations never started"))?
        }
    };
    Some(format!(
        "{:.0} % of the {cause} and are not included in the measured value",
        ratio * 100.0
    ))
}
