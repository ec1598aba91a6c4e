//! Restores what ends a ramp-up from stored intervals: the first successful iteration, and the failed iterations before it.
//!
//! The intervals of an earlier build do not count iterations. Their first success is estimated, and their failures are bounded.

use std::{collections::BTreeMap, time::Duration};

use kperf_engine::phase_result::{Interval, Series};
use kperf_report::{self as report, Report};
use run_result::workflow::Workflow;

use super::MAX_COUNT;
use crate::{
    iteration_counters::{self, FAILED, SUCCEEDED, is_step_of},
    threshold::monitor::target::started_iterations,
};

/// When the failed iterations that no interval counts are assumed to have ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum UncountedFailures {
    /// They ended the ramp-up as early as their number allows.
    Earliest,
    /// They failed after the ramp-up.
    Latest,
}

pub(super) struct StoredWorkflows<'a> {
    report: &'a Report,
    assumption: UncountedFailures,
    phases: BTreeMap<&'a str, Vec<WorkflowProgress>>,
}

struct WorkflowProgress {
    /// The counts of the whole phase.
    totals: Workflow,
    has_counted_successes: bool,
    /// The failures that [`UncountedFailures::Earliest`] has not assigned to an interval yet.
    assumed_failures: u64,
}

impl<'a> StoredWorkflows<'a> {
    pub(super) fn new(report: &'a Report, assumption: UncountedFailures) -> Self {
        Self {
            report,
            assumption,
            phases: BTreeMap::new(),
        }
    }

    /// Returns the workflows of the next interval of a phase. `interval` has the series of `stored`.
    pub(super) fn advance(
        &mut self,
        stored: &report::Interval,
        interval: &Interval,
    ) -> Vec<Series> {
        let report = self.report;
        let Some(phase) = report
            .phases
            .iter()
            .find(|phase| phase.name == stored.phase)
        else {
            return Vec::new();
        };
        let progress = self.phases.entry(&phase.name).or_insert_with(|| {
            let workflows = Workflow::from_metrics(&phase.metrics).into_iter();
            Vec::from_iter(workflows.map(|totals| WorkflowProgress::new(totals, phase, report)))
        });
        let mut workflows = Vec::new();
        for workflow in progress {
            let mut failed = iteration_counters::count(stored, &workflow.totals.name, FAILED);
            if self.assumption == UncountedFailures::Earliest {
                failed = failed.saturating_add(workflow.take_assumed_failures(interval));
            }
            let succeeded = match workflow.has_counted_successes {
                true => iteration_counters::count(stored, &workflow.totals.name, SUCCEEDED),
                false => may_have_succeeded(&workflow.totals, stored, phase, report).into(),
            };
            workflows.push(Series {
                succeeded: succeeded.min(MAX_COUNT),
                failed: failed.min(MAX_COUNT),
                ..Series::empty(&workflow.totals.name)
            });
        }
        workflows
    }
}

impl WorkflowProgress {
    fn new(totals: Workflow, phase: &report::Phase, report: &Report) -> Self {
        let counted = |counter| {
            report
                .intervals
                .iter()
                .filter(|stored| stored.phase == phase.name)
                .map(|stored| iteration_counters::count(stored, &totals.name, counter))
                .fold(0, u64::saturating_add)
        };
        let uncounted_failures = totals.failed().saturating_sub(counted(FAILED));
        Self {
            has_counted_successes: counted(SUCCEEDED) > 0,
            // Failures of half of the iterations can end the ramp-up if they occur late. Early failures have to cover all.
            assumed_failures: uncounted_failures.saturating_mul(2),
            totals,
        }
    }

    /// Takes one assumed failure for each iteration that started in the interval, as long as any remain.
    fn take_assumed_failures(&mut self, interval: &Interval) -> u64 {
        let started = interval
            .series
            .iter()
            .filter(|step| is_step_of(&step.name, &self.totals.name))
            .map(started_iterations)
            .fold(0, u64::saturating_add);
        let failed = started.min(self.assumed_failures);
        self.assumed_failures -= failed;
        failed
    }
}

/// True if the last step succeeded in the interval, and the fastest iteration of the workflow would have ended by then.
fn may_have_succeeded(
    workflow: &Workflow,
    stored: &report::Interval,
    phase: &report::Phase,
    report: &Report,
) -> bool {
    let elapsed = Duration::from_micros(stored.start_unix_us.saturating_sub(phase.start_unix_us))
        + Duration::from_nanos(stored.length_ns);
    let is_due = workflow
        .latency(report)
        .is_none_or(|latency| elapsed >= Duration::from_nanos(latency.min_ns));
    // The latency is that of the whole run, and another phase may have a faster workflow with the same name.
    let last_step = phase
        .series
        .iter()
        .rfind(|series| series.sent > 0 && is_step_of(&series.name, &workflow.name));
    let has_last_step = last_step.is_some_and(|last_step| {
        let mut steps = stored.series.iter();
        steps.any(|step| step.name == last_step.name && step.succeeded > 0)
    });
    workflow.succeeded > 0 && is_due && has_last_step
}
