//! The rules for thresholds on workflows that follow from their failed and dropped iterations.

use kperf_report::{Report, labels};
use run_result::workflow::{self, NAME_LABEL, REASON_LABEL, Workflow};

use super::{Measurement, never_sent_ratio, selector::Selector};
use crate::workflow_results;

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

/// Returns a reason if the selector matches the latency or the failures of a workflow, and most of its iterations were
/// still running when a load completed.
pub(super) fn unfinished_iterations_reason(selector: &Selector, report: &Report) -> Option<String> {
    let subjects = [workflow::LATENCY, workflow::ERROR_RATIO, workflow::FAILED];
    if !subjects.iter().any(|name| selector.matches_name(name)) {
        return None;
    }
    let workflows = workflow_results::in_completed_phases(&report.phases);
    let unfinished = workflows.iter().find(|workflow| {
        selects(selector, workflow) && workflow.unfinished() > workflow.finished()
    })?;
    Some(format!(
        "{:.0} % of the iterations did not finish and are not included in the measured value",
        unfinished.unfinished() as f64 / unfinished.started as f64 * 100.0
    ))
}

/// The number of failed iterations of each matching workflow. The report has one metric per reason that occurred.
pub(super) fn failures(selector: &Selector, report: &Report) -> Vec<Measurement> {
    let workflows = Workflow::from_metrics(&report.metrics).into_iter();
    workflows
        .filter(|workflow| selects(selector, workflow))
        .map(|workflow| {
            let failures = workflow.failures.iter().filter(|(reason, _)| {
                selector.has_labels(&labels([
                    (NAME_LABEL, &workflow.name),
                    (REASON_LABEL, *reason),
                ]))
            });
            Measurement::count(
                failures
                    .map(|(_, count)| *count)
                    .fold(0, u64::saturating_add),
            )
        })
        .collect()
}

/// The error ratio of each matching workflow. As for `errors`, iterations that never started count as failed.
pub(super) fn error_ratios(selector: &Selector, report: &Report) -> Vec<Measurement> {
    let never_started = never_sent_ratio(report, &[&report.overall]);
    let mut ratios = selector.metrics(report);
    for ratio in &mut ratios {
        ratio.value += never_started * (1.0 - ratio.value);
    }
    ratios
}

/// True if the selector's labels match the workflow, whichever reason for failures they select.
fn selects(selector: &Selector, workflow: &Workflow) -> bool {
    let mut any_reason = selector.clone();
    any_reason.labels.retain(|(key, _)| key != REASON_LABEL);
    any_reason.has_labels(&labels([(NAME_LABEL, &workflow.name)]))
}
