//! Stored intervals have no workflows. This module derives what ends a ramp-up: the first successful iteration, and the
//! failed iterations before it.
//!
//! A failed request does not show a failed iteration, because of checks and retries. However, an iteration occupies a
//! client until it ends, so the busy clients show how many iterations have ended. Before the first success, they all failed.

use std::{collections::BTreeMap, time::Duration};

use kperf_engine::phase_result::{Interval, Series};
use kperf_report::{self as report, Report};
use run_result::workflow::Workflow;

use crate::threshold::monitor::target::{finished, is_step_of, started_iterations};

/// The busy clients do not show to which of several workflows an iteration belongs. With one workflow, both bounds are equal.
#[derive(Clone, Copy, Debug)]
pub(super) enum FailureBound {
    Lower,
    Upper,
}

pub(super) struct StoredWorkflows<'a> {
    report: &'a Report,
    bound: FailureBound,
    phases: BTreeMap<&'a str, PhaseProgress>,
}

struct PhaseProgress {
    workflows: Vec<WorkflowProgress>,
    /// The requests in flight that belong to no workflow.
    other_requests: u64,
}

struct WorkflowProgress {
    /// The counts of the whole phase.
    totals: Workflow,
    started: u64,
    failed: u64,
}

impl<'a> StoredWorkflows<'a> {
    pub(super) fn new(report: &'a Report, bound: FailureBound) -> Self {
        Self {
            report,
            bound,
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
        let progress = self
            .phases
            .entry(&phase.name)
            .or_insert_with(|| PhaseProgress::new(phase));
        progress.count_requests(interval);
        let running = interval.in_flight.saturating_sub(progress.other_requests);
        let all_started = progress.workflows.iter().map(|workflow| workflow.started);
        let all_started = all_started.fold(0, u64::saturating_add);
        let mut workflows = Vec::new();
        for workflow in &mut progress.workflows {
            // The few failures of a long, healthy load must not be taken for a failed start.
            let fails_mostly = workflow.totals.failed() > workflow.totals.succeeded;
            let started = match self.bound {
                FailureBound::Upper if fails_mostly => all_started,
                _ => workflow.started,
            };
            let ended = started.saturating_sub(running).min(workflow.started);
            let failed = ended.min(workflow.totals.failed());
            let new_failures = failed.saturating_sub(workflow.failed);
            workflow.failed += new_failures;
            workflows.push(Series {
                failed: new_failures,
                succeeded: may_have_succeeded(&workflow.totals, stored, phase, report).into(),
                ..Series::empty(&workflow.totals.name)
            });
        }
        workflows
    }
}

impl PhaseProgress {
    fn new(phase: &report::Phase) -> Self {
        let workflows = Workflow::from_metrics(&phase.metrics).into_iter();
        let workflows = workflows.map(|totals| WorkflowProgress {
            totals,
            started: 0,
            failed: 0,
        });
        Self {
            workflows: workflows.collect(),
            other_requests: 0,
        }
    }

    fn count_requests(&mut self, interval: &Interval) {
        for series in &interval.series {
            let mut workflows = self.workflows.iter_mut();
            match workflows.find(|workflow| is_step_of(&series.name, &workflow.totals.name)) {
                Some(workflow) => {
                    workflow.started = workflow.started.saturating_add(started_iterations(series));
                }
                None => {
                    let requests = self.other_requests.saturating_add(series.sent);
                    self.other_requests = requests.saturating_sub(finished(series));
                }
            }
        }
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
