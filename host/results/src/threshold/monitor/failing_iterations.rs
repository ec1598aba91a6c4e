//! Ends the ramp-up of a workflow whose iterations keep failing. Such a workflow may never succeed, and would postpone
//! every window and abort until the end of its phase.

use std::time::Duration;

use kperf_engine::phase_result::Interval;

use super::target::started_iterations;
use crate::iteration_counters::is_step_of;

/// A short burst of errors at the start of a phase fails most iterations so far, but must not end the ramp-up.
const MIN_FAILED_RAMP_UP: Duration = Duration::from_secs(10);
/// Failed iterations per started iteration. Below this ratio, the number of thinking iterations is still growing.
const MIN_FAILURE_RATIO: f64 = 0.9;

#[derive(Clone, Debug, Default)]
pub(super) struct FailingIterations {
    /// The totals at the end of each interval, from the workflow's first request.
    history: Vec<Totals>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Totals {
    elapsed: Duration,
    started: f64,
    failed: f64,
}

impl FailingIterations {
    pub(super) fn observe(&mut self, name: &str, interval: &Interval) {
        let mut totals = self.totals();
        totals.elapsed = totals.elapsed.saturating_add(interval.length);
        totals.started += interval
            .series
            .iter()
            .filter(|series| is_step_of(&series.name, name))
            .map(|step| started_iterations(step) as f64)
            .sum::<f64>();
        let mut workflows = interval.workflows.iter();
        if let Some(workflow) = workflows.find(|workflow| workflow.name == name) {
            totals.failed += workflow.failed as f64;
        }
        if totals.started > 0.0 {
            self.history.push(totals);
        }
    }

    /// True if most iterations have failed, and the second half of the ramp-up had about as many failures as starts.
    pub(super) fn keep_failing(&self) -> bool {
        let Some(halfway) = self.history.get(self.history.len().saturating_sub(1) / 2) else {
            return false;
        };
        let now = self.totals();
        now.elapsed >= MIN_FAILED_RAMP_UP
            && now.failed > now.started / 2.0
            && now.failed - halfway.failed > MIN_FAILURE_RATIO * (now.started - halfway.started)
    }

    fn totals(&self) -> Totals {
        self.history.last().copied().unwrap_or_default()
    }
}
