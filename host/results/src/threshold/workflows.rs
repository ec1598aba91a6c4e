//! The rules for thresholds on workflows that follow from their failed, unfinished and dropped iterations.

use kperf_report::{Report, labels};
use run_result::workflow::{self, NAME_LABEL, REASON_LABEL, Workflow};

use super::{
    Measurement, ThresholdSpec, missing_samples::percent, never_sent_ratio, selector::Selector,
};
use crate::workflow_results;

/// Returns the iterations of the phases that no interruption of the run cut short, including loads that a benchmark stopped.
pub(super) fn uninterrupted(report: &Report) -> Vec<Workflow> {
    if report.is_completed() {
        Workflow::from_metrics(report.phases.iter().flat_map(|phase| &phase.metrics))
    } else {
        workflow_results::in_completed_phases(&report.phases)
    }
}

impl ThresholdSpec {
    pub(super) fn is_on_workflow_failures(&self) -> bool {
        self.is_on(workflow::ERROR_RATIO) || self.is_on(workflow::FAILED)
    }

    /// True if the unfinished iterations of the workflow count against this threshold.
    pub(crate) fn counts_unfinished(&self, workflow: &Workflow) -> bool {
        let is_on_latency = self.is_on(workflow::LATENCY) && self.is_latency();
        (is_on_latency || self.is_on_workflow_failures())
            && self.is_upper_bound()
            && selects(self.selector(), workflow)
    }

    /// Returns a reason if a threshold on the failures of a workflow would fail, had its unfinished iterations failed.
    pub(super) fn unfinished_iterations_reason(&self, report: &Report) -> Option<String> {
        if !self.is_on_workflow_failures() {
            return None;
        }
        uninterrupted(report)
            .iter()
            .filter(|workflow| workflow.unfinished() > 0 && self.counts_unfinished(workflow))
            .find_map(|workflow| {
                let (unfinished, started) = (workflow.unfinished() as f64, workflow.started as f64);
                let failed = unfinished + selected_failures(self.selector(), workflow) as f64;
                let value = if self.is_error_ratio() {
                    failed / started
                } else {
                    failed
                };
                (!self.operator.holds(value, self.limit)).then(|| {
                    format!(
                        "{} of the iterations did not finish, and count as failed",
                        percent(unfinished / started)
                    )
                })
            })
    }
}

fn selected_failures(selector: &Selector, workflow: &Workflow) -> u64 {
    workflow
        .failures
        .iter()
        .filter(|(reason, _)| {
            selector.has_labels(&labels([
                (NAME_LABEL, &workflow.name),
                (REASON_LABEL, *reason),
            ]))
        })
        .map(|(_, count)| *count)
        .fold(0, u64::saturating_add)
}

/// The number of failed iterations of each matching workflow. The report has one metric per reason that occurred.
pub(super) fn failures(selector: &Selector, report: &Report) -> Vec<Measurement> {
    let workflows = Workflow::from_metrics(&report.metrics).into_iter();
    workflows
        .filter(|workflow| selects(selector, workflow))
        .map(|workflow| Measurement::count(selected_failures(selector, &workflow)))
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
