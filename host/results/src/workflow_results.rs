//! Builds the results of workflows, and the counters of generator plugins. [`run_result::workflow`] reads them.
//!
//! Each phase has its own counts. The counts of a run are the sums over its phases.

use kperf_engine::phase_result::{Series, counter};
use kperf_report::{self as report, Distribution, Finding, Metric, Phase};
use run_result::rates;
use run_result::workflow::{self, NAME_LABEL, REASON_LABEL, Workflow};

use crate::{
    histogram::histogram,
    names::{code, metric},
    terminal_summary::number_format,
};

/// Maximum number of workflows with a finding.
const MAX_FINDINGS: usize = 5;

/// Converts the engine's workflows to distributions. An iteration that failed without a timeout is `missing`.
pub fn distributions(workflows: &[Series]) -> Vec<Distribution> {
    let distributions = workflows.iter().map(|workflow| Distribution {
        name: metric::WORKFLOW.to_string(),
        labels: name_label(&workflow.name),
        times: histogram(&workflow.response_time),
        missing: (workflow.succeeded + workflow.failed)
            .saturating_sub(workflow.response_time.len()),
    });
    distributions.collect()
}

/// Converts the engine's workflows to metrics.
pub fn metrics(workflows: &[Series]) -> Vec<Metric> {
    let workflows = workflows.iter().map(|series| Workflow {
        name: series.name.clone(),
        started: series.sent,
        succeeded: series.succeeded,
        failures: series.errors.clone(),
    });
    workflows
        .flat_map(|workflow| workflow_metrics(&workflow))
        .collect()
}

/// Returns true for the metrics that [`run_metrics`] derives from the phases.
pub fn is_derived_from_phases(name: &str) -> bool {
    workflow::covers(name) || name == metric::GENERATOR_COUNTER || name == metric::ITERATION_RATE
}

/// The number of iterations that a phase started: its requests without the follow-up steps of workflows.
pub fn iterations(phase: &Phase) -> u64 {
    let follow_ups = phase.counter(counter::FOLLOW_UP_STEPS);
    phase.overall.sent.saturating_sub(follow_ups)
}

/// Returns the rate of iterations, if any of the phases has workflows.
pub(crate) fn iteration_rate(phases: &[&Phase]) -> Option<Metric> {
    let rate = rates::rate(phases, iterations, rates::arrival_ns);
    phases
        .iter()
        .any(|phase| rates::has_workflows(phase))
        .then(|| Metric::new(metric::ITERATION_RATE, rate, "iterations-per-second"))
}

/// Returns the metrics of a run: the sums over its phases, and the ratios and the rate of these sums.
pub(crate) fn run_metrics(phases: &[&Phase]) -> Vec<Metric> {
    let phase_metrics = || phases.iter().flat_map(|phase| &phase.metrics);
    let workflows = Workflow::from_metrics(phase_metrics());
    let mut metrics = Vec::from_iter(iteration_rate(phases));
    metrics.extend(workflows.iter().flat_map(workflow_metrics));
    let counters = workflow::generator_counters(phase_metrics());
    metrics.extend(counter_metrics(&counters));
    metrics
}

pub(crate) fn counter_metrics(counters: &report::Counts) -> impl Iterator<Item = Metric> + '_ {
    counters.iter().map(|(name, count)| Metric {
        labels: name_label(name),
        ..Metric::new(metric::GENERATOR_COUNTER, *count as f64, "count")
    })
}

fn workflow_metrics(workflow: &Workflow) -> Vec<Metric> {
    let mut metrics = vec![
        Metric::new(metric::WORKFLOW_STARTED, workflow.started as f64, "count"),
        Metric::new(
            metric::WORKFLOW_SUCCEEDED,
            workflow.succeeded as f64,
            "count",
        ),
    ];
    metrics.extend(workflow.failures.iter().map(|(reason, count)| Metric {
        labels: report::labels([(REASON_LABEL, reason.as_str())]),
        ..Metric::new(metric::WORKFLOW_FAILED, *count as f64, "count")
    }));
    for metric in &mut metrics {
        metric.labels.extend(name_label(&workflow.name));
    }
    metrics.extend(error_ratio(workflow));
    metrics
}

pub(crate) fn error_ratio(workflow: &Workflow) -> Option<Metric> {
    let ratio = workflow.error_ratio()?;
    Some(Metric {
        labels: name_label(&workflow.name),
        ..Metric::new(metric::WORKFLOW_ERROR_RATIO, ratio, "ratio")
    })
}

/// Records that a benchmark stopped the load. The phase is still complete if it had started all its iterations.
pub fn mark_stopped(phase: &mut Phase) {
    let workflows = Workflow::from_metrics(&phase.metrics);
    let unfinished: u64 = workflows.iter().map(Workflow::unfinished).sum();
    if unfinished > 0 {
        phase.metrics.push(Metric::new(
            metric::ITERATIONS_STOPPED,
            unfinished as f64,
            "count",
        ));
    }
}

pub(crate) fn was_stopped(phase: &Phase) -> bool {
    !phase.is_completed() || phase.metric(metric::ITERATIONS_STOPPED).is_some()
}

/// Returns the iterations of the phases that ran to their end. No interruption explains their unfinished iterations.
pub(crate) fn in_completed_phases<'a>(
    phases: impl IntoIterator<Item = &'a Phase>,
) -> Vec<Workflow> {
    let completed = phases.into_iter().filter(|phase| phase.is_completed());
    Workflow::from_metrics(completed.flat_map(|phase| &phase.metrics))
}

/// Returns the warnings about unfinished iterations.
pub(crate) fn findings(phases: &[&Phase]) -> Vec<Finding> {
    let workflows = in_completed_phases(phases.iter().copied());
    let unfinished = workflows
        .iter()
        .filter(|workflow| workflow.unfinished() > 0);
    let findings = unfinished.take(MAX_FINDINGS).map(|workflow| {
        let message = format!(
            "workflow `{}` did not finish {} of {} iterations before the end of the load, so its latency and its error ratio \
             exclude the slowest iterations; raise --drain to wait for them",
            workflow.name,
            number_format::count(workflow.unfinished()),
            number_format::count(workflow.started),
        );
        Finding::warning(code::WORKFLOW_UNFINISHED, message)
    });
    findings.collect()
}

/// Describes the first workflow that has failed iterations but no successful iteration.
pub(crate) fn describe_unsuccessful(phases: &[Phase]) -> Option<String> {
    let workflows = Workflow::from_metrics(phases.iter().flat_map(|phase| &phase.metrics));
    let workflow = workflows
        .iter()
        .find(|workflow| workflow.succeeded == 0 && workflow.failed() > 0)?;
    let (reason, count) = *workflow.reasons().first()?;
    Some(format!(
        "no iteration of workflow `{}` succeeded ({} started); {count} failed with {reason}",
        workflow.name, workflow.started
    ))
}

fn name_label(name: &str) -> report::Labels {
    report::labels([(NAME_LABEL, name)])
}
