//! The rules for thresholds on workflows that follow from their failed, unfinished and dropped iterations.

use kperf_report::{Phase, Report, labels};
use run_result::workflow::{NAME_LABEL, REASON_LABEL, Workflow};

use super::{
    Measurement, ThresholdSpec,
    missing_samples::{count_as_worse, never_started_ratio},
    selector::Selector,
};
use crate::{
    estimate::{Estimate, MissingCause, Uncertainty},
    names::metric,
    workflow_results,
};

/// Returns the iterations of the phases that no interruption of the run cut short. Of a load that a benchmark
/// stopped, the iterations that were still on time are omitted.
pub(super) fn uninterrupted(report: &Report) -> Vec<Workflow> {
    if !report.is_completed() {
        return workflow_results::in_completed_phases(&report.phases);
    }
    let mut workflows =
        Workflow::from_metrics(report.phases.iter().flat_map(|phase| &phase.metrics));
    for phase in report
        .phases
        .iter()
        .filter(|phase| workflow_results::was_stopped(phase))
    {
        for stopped in Workflow::from_metrics(&phase.metrics) {
            let on_time = stopped
                .unfinished()
                .min(max_in_progress(&stopped, phase, report));
            if let Some(total) = workflows
                .iter_mut()
                .find(|total| total.name == stopped.name)
            {
                total.started = total.started.saturating_sub(on_time);
            }
        }
    }
    workflows
}

/// Returns how many iterations can be in progress if none is slower than the finished ones. By Little's law, the mean is
/// the rate times the latency; the margin is two standard deviations of Poisson arrivals.
fn max_in_progress(workflow: &Workflow, phase: &Phase, report: &Report) -> u64 {
    let slowest_ns = report
        .distributions
        .iter()
        .filter(|latency| {
            latency.name == metric::WORKFLOW && latency.label(NAME_LABEL) == Some(&workflow.name)
        })
        .map(|latency| latency.times.max_ns)
        .max();
    let mean =
        workflow.started as f64 * slowest_ns.unwrap_or(0) as f64 / phase.length_ns.max(1) as f64;
    (mean + 2.0 * mean.sqrt()).ceil() as u64
}

impl ThresholdSpec {
    pub(super) fn is_on_workflow_failures(&self) -> bool {
        self.is_on(metric::WORKFLOW_ERROR_RATIO) || self.is_on(metric::WORKFLOW_FAILED)
    }

    /// True if the unfinished iterations of the workflow count against this threshold.
    pub(crate) fn counts_unfinished(&self, workflow: &Workflow) -> bool {
        let is_on_latency = self.is_on(metric::WORKFLOW) && self.is_latency();
        (is_on_latency || self.is_on_workflow_failures())
            && self.is_upper_bound()
            && selects(self.selector(), workflow)
    }

    /// Counts the unfinished iterations of a workflow against a threshold on its failures.
    pub(super) fn count_unfinished_as_failed(
        &self,
        mut estimate: Estimate,
        report: &Report,
    ) -> Estimate {
        if !self.is_on_workflow_failures() {
            return estimate;
        }
        for workflow in uninterrupted(report) {
            if workflow.unfinished() == 0 || !self.counts_unfinished(&workflow) {
                continue;
            }
            let (unfinished, started) = (workflow.unfinished() as f64, workflow.started as f64);
            let mut failed = unfinished + selected_failures(self.selector(), &workflow) as f64;
            if self.is_error_ratio() {
                failed /= started;
            }
            let reason = Uncertainty::MissingSamples {
                ratio: unfinished / started,
                noun: "iterations",
                cause: MissingCause::Unfinished,
            };
            estimate = count_as_worse(estimate, failed, reason);
        }
        estimate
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
    let metrics = report.metrics.iter();
    metrics
        .filter(|metric| selector.matches_metric(metric))
        .map(|metric| {
            let dropped = never_started_ratio(report, metric.label(NAME_LABEL).unwrap_or_default());
            Measurement::new(metric.value + dropped * (1.0 - metric.value), &metric.unit)
        })
        .collect()
}

/// True if the selector's labels match the workflow, whichever reason for failures they select.
fn selects(selector: &Selector, workflow: &Workflow) -> bool {
    let mut any_reason = selector.clone();
    any_reason.labels.retain(|(key, _)| key != REASON_LABEL);
    any_reason.has_labels(&labels([(NAME_LABEL, &workflow.name)]))
}
