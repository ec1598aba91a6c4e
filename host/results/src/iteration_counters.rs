//! Stores and reads the number of a workflow's iterations that ended in an interval.
//!
//! An interval of a report has a series for each step, but none for a workflow. So the report format puts these counts among the
//! counters of a step, under a key that names the workflow:
//!
//! ```json
//! {"name": "crud/create", "counters": {"succeeded_iterations:crud": 40, "failed_iterations:crud": 2}}
//! ```
//!
//! The step only carries the counts. A merged interval may have them in several steps, so a reader sums a key over all series.

use kperf_engine::phase_result::Series;
use kperf_report as report;

/// Counts either the successful or the failed iterations of one workflow.
pub(crate) struct IterationCounter {
    /// Includes the workflow, which the name of a step does not identify: `pods/get/0` may belong to `pods` or to `pods/get`.
    key: String,
}

impl IterationCounter {
    pub(crate) fn succeeded(workflow: &str) -> Self {
        Self {
            key: format!("succeeded_iterations:{workflow}"),
        }
    }

    pub(crate) fn failed(workflow: &str) -> Self {
        Self {
            key: format!("failed_iterations:{workflow}"),
        }
    }

    /// A count of 0 is omitted.
    pub(crate) fn store(&self, step: &mut report::Series, count: u64) {
        if count > 0 {
            step.counters.insert(self.key.clone(), count);
        }
    }

    pub(crate) fn in_interval(&self, interval: &report::Interval) -> u64 {
        interval
            .series
            .iter()
            .filter_map(|step| step.counters.get(&self.key).copied())
            .fold(0, u64::saturating_add)
    }

    pub(crate) fn in_phase(&self, report: &report::Report, phase: &str) -> u64 {
        report
            .intervals
            .iter()
            .filter(|interval| interval.phase == phase)
            .map(|interval| self.in_interval(interval))
            .fold(0, u64::saturating_add)
    }
}

/// Stores the counts of each workflow in the first of its steps in `series`. An iteration ends with a request, so an interval in
/// which an iteration ended has such a step.
pub(crate) fn record(series: &mut [report::Series], workflows: &[Series]) {
    for workflow in workflows {
        let mut steps = series.iter_mut();
        if let Some(step) = steps.find(|step| is_step_of(&step.name, &workflow.name)) {
            IterationCounter::succeeded(&workflow.name).store(step, workflow.succeeded);
            IterationCounter::failed(&workflow.name).store(step, workflow.failed);
        }
    }
}

/// The series of a step is called `WORKFLOW/STEP`.
pub(crate) fn is_step_of(series: &str, workflow: &str) -> bool {
    let step = series.strip_prefix(workflow);
    step.is_some_and(|step| step.starts_with('/'))
}
