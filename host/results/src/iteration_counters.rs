//! The intervals of a report have no workflows. Instead, the series of a step counts the iterations that ended in an interval.

use kperf_engine::phase_result::Series;
use kperf_report as report;

pub(crate) const SUCCEEDED: &str = "succeeded_iterations";
pub(crate) const FAILED: &str = "failed_iterations";

/// Adds the counts of each workflow to one of its steps. An iteration ends with a request, so the interval has a step.
pub(crate) fn record(series: &mut [report::Series], workflows: &[Series]) {
    for workflow in workflows {
        let mut steps = series.iter_mut();
        let Some(step) = steps.find(|step| is_step_of(&step.name, &workflow.name)) else {
            continue;
        };
        for (counter, count) in [(SUCCEEDED, workflow.succeeded), (FAILED, workflow.failed)] {
            if count > 0 {
                step.counters.insert(key(counter, &workflow.name), count);
            }
        }
    }
}

/// Sums a counter over all series, because the parts of a merged interval may have used different steps.
pub(crate) fn count(interval: &report::Interval, workflow: &str, counter: &str) -> u64 {
    let key = key(counter, workflow);
    interval
        .series
        .iter()
        .filter_map(|step| step.counters.get(&key).copied())
        .fold(0, u64::saturating_add)
}

/// Sums a counter over the intervals of a phase.
pub(crate) fn total(report: &report::Report, phase: &str, workflow: &str, counter: &str) -> u64 {
    report
        .intervals
        .iter()
        .filter(|interval| interval.phase == phase)
        .map(|interval| count(interval, workflow, counter))
        .fold(0, u64::saturating_add)
}

/// The name of a step does not identify its workflow, because `pods/get/0` may belong to `pods` or to `pods/get`.
pub(crate) fn key(counter: &str, workflow: &str) -> String {
    format!("{counter}:{workflow}")
}

/// The series of a step is called `WORKFLOW/STEP`.
pub(crate) fn is_step_of(series: &str, workflow: &str) -> bool {
    let step = series.strip_prefix(workflow);
    step.is_some_and(|step| step.starts_with('/'))
}
