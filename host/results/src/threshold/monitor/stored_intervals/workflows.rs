//! Restores what ends a ramp-up from stored intervals: the first successful iteration, and the failed iterations before it.
//!
//! A phase can have more failed iterations than its intervals count, for example if a merge has omitted intervals. The time of
//! these failures is unknown, so a window is evaluated for both extremes.

use std::collections::BTreeMap;

use kperf_engine::phase_result::{Interval, Series};
use kperf_report::{self as report, Report};
use run_result::workflow::Workflow;

use super::MAX_COUNT;
use crate::{
    iteration_counters::{IterationCounter, is_step_of},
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
            let mut failed = IterationCounter::failed(&workflow.totals.name).in_interval(stored);
            if self.assumption == UncountedFailures::Earliest {
                failed = failed.saturating_add(workflow.take_assumed_failures(interval));
            }
            let succeeded = IterationCounter::succeeded(&workflow.totals.name).in_interval(stored);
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
        let counted = IterationCounter::failed(&totals.name).in_phase(report, &phase.name);
        let uncounted_failures = totals.failed().saturating_sub(counted);
        Self {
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
