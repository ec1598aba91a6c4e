//! Detects the end of a workflow's ramp-up: an iteration has succeeded, or it is clear that most will not.

use std::{collections::BTreeMap, time::Duration};

use kperf_engine::phase_result::{Interval, Series};

use super::target::{finished, is_step_of, started_iterations};

/// A short burst of errors at the start of a phase fails most iterations so far, but must not end the ramp-up.
const MIN_FAILED_RAMP_UP: Duration = Duration::from_secs(10);
/// Fewer responses do not show that a step always fails.
const MIN_RESPONSES: u64 = 3;

#[derive(Clone, Debug, Default)]
pub(super) struct FirstIterations {
    pub(super) started: f64,
    pub(super) has_ended: bool,
    failed: f64,
    elapsed: Duration,
    steps: BTreeMap<String, StepHistory>,
}

#[derive(Clone, Debug, Default)]
struct StepHistory {
    responses: u64,
    /// True if an iteration is known to have continued after the step.
    has_passed: bool,
}

impl FirstIterations {
    pub(super) fn observe(&mut self, name: &str, interval: &Interval) {
        let steps = Vec::from_iter(
            interval
                .series
                .iter()
                .filter(|series| is_step_of(&series.name, name)),
        );
        let workflow = interval
            .workflows
            .iter()
            .find(|workflow| workflow.name == name);
        let failed = workflow.map_or(0, |workflow| workflow.failed);
        // The request of a step whose check fails counts as successful.
        let failed_checks = steps
            .iter()
            .map(|step| step.failed)
            .fold(failed, u64::saturating_sub);
        for step in &steps {
            self.started += started_iterations(step) as f64;
            let history = self.steps.entry(step.name.clone()).or_default();
            history.responses = history.responses.saturating_add(finished(step));
            history.has_passed |= step.succeeded.div_ceil(2) > failed_checks;
        }
        self.failed += failed as f64;
        self.elapsed = self.elapsed.saturating_add(interval.length);
        let has_failing_step = self
            .steps
            .values()
            .any(|step| !step.has_passed && step.responses >= MIN_RESPONSES);
        self.has_ended = workflow.is_some_and(|workflow| workflow.succeeded > 0)
            || has_failing_step && fails_at_later_steps(failed, &steps)
            || self.elapsed >= MIN_FAILED_RAMP_UP && self.failed > self.started / 2.0;
    }
}

/// True if most iterations of an interval failed. Errors that also affect the first step do not count, because they
/// indicate a fault of the server.
fn fails_at_later_steps(failed_iterations: u64, steps: &[&Series]) -> bool {
    let first_step = steps.iter().find(|step| started_iterations(step) > 0);
    let error_ratio = first_step.map_or(0.0, |step| {
        step.failed as f64 / finished(step).max(1) as f64
    });
    let responses = steps.iter().map(|step| finished(step) as f64);
    let server_errors = error_ratio * responses.clone().sum::<f64>();
    failed_iterations as f64 - server_errors > responses.fold(0.0, f64::max) / 2.0
}
