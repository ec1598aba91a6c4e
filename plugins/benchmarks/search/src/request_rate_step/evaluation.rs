//! Decides whether a load of a step has passed.
//!
//! A load fails if a threshold fails, if workflow iterations do not finish, or if its backlog grows.

use std::cell::RefCell;

use kperf_sdk::benchmark::prelude::*;
use thresholds::{Evaluation, evaluate, is_on_workflows};

use super::timing::{Arrivals, StepPlan};
use crate::{
    backlog::{Backlog, StepValues, is_latency_rising, is_queued},
    bottleneck::{Evidence, Symptom},
    forbidden::ForbiddenCheck,
    steps::StepResult,
    workflow_timing::WorkflowTiming,
};

pub(super) struct LoadEvaluator {
    /// `None` if the profile has only single requests.
    workflows: Option<WorkflowTiming>,
    /// True if unfinished iterations count against none of the user's thresholds.
    checks_iterations: bool,
    forbidden_check: ForbiddenCheck,
    /// The rates of the steps whose backlog grew, but by too few requests to fail them.
    uncertain_rates: RefCell<Vec<f64>>,
}

impl LoadEvaluator {
    pub(super) fn new(workflows: Option<WorkflowTiming>, thresholds: &[String]) -> Self {
        Self {
            workflows,
            checks_iterations: workflows.is_some()
                && !thresholds.iter().any(|text| is_on_workflows(text)),
            forbidden_check: ForbiddenCheck::default(),
            uncertain_rates: RefCell::default(),
        }
    }

    pub(super) fn has_workflows(&self) -> bool {
        self.workflows.is_some()
    }

    /// `evaluation` has the values of [`StepValues::EXPRESSIONS`].
    pub(super) fn evaluate(
        &self,
        name: &str,
        step: StepPlan,
        outcome: &load::Outcome,
        evaluation: Evaluation,
    ) -> Result<StepResult, Failure> {
        self.forbidden_check
            .after_step(name, outcome, &evaluation)?;
        let values = StepValues::from_evaluated(&evaluation.values);
        evaluation.ensure_measured(outcome.is_completed() && values.has_samples())?;
        let backlog = Backlog::new(&values, step.rate, step.seconds as f64);
        let mut failures = evaluation.failures.clone();
        if failures.is_empty() && self.checks_iterations && has_unfinished_iterations(name)? {
            failures.push("workflow iterations did not finish".to_owned());
        }
        // The repetition of a step decides whether its backlog grows.
        if failures == evaluation.inconclusive && step.arrivals != Arrivals::PoissonThenUniform {
            failures.extend(self.check_backlog(step, &values, backlog));
        }
        let symptom = if failures.is_empty() || evaluation.is_component_failure() {
            Symptom::Other
        } else if evaluation.is_error_failure {
            Symptom::FailedRequests
        } else {
            Symptom::SlowRequests
        };
        let success_ratio = outcome.succeeded as f64 / outcome.sent.max(1) as f64;
        Ok(StepResult {
            evidence: Evidence {
                part: name.to_owned(),
                symptom,
                has_inconclusive_thresholds: evaluation.is_inconclusive(),
                object_latencies: Vec::new(),
            },
            failures,
            inconclusive: evaluation.inconclusive,
            is_incomplete: false,
            is_extended: false,
            added_seconds: 0.0,
            throughput: values.throughput(backlog, self.has_workflows(), success_ratio),
        })
    }

    /// Returns a warning if the step at this rate was too short to rule out an overload.
    pub(super) fn warning(&self, StepPlan { rate, seconds, .. }: StepPlan) -> Option<String> {
        self.uncertain_rates.borrow().contains(&rate).then(|| {
            format!(
                "the backlog grew slightly at {rate}/s, and a step of {seconds} s cannot distinguish that from noise, \
                 so the capacity may be lower; raise --step"
            )
        })
    }

    /// Returns a failure if the server did not keep up.
    fn check_backlog(
        &self,
        step: StepPlan,
        values: &StepValues,
        backlog: Backlog,
    ) -> Option<String> {
        // Think times delay the last response of a workflow, whatever the latency.
        let is_rising = !self.has_workflows() && is_latency_rising(values, backlog);
        let is_poisson = step.arrivals == Arrivals::PoissonOnly;
        let is_queued = is_queued(values, backlog, self.workflows, is_poisson);
        if is_queued && backlog.may_be_growing() {
            self.uncertain_rates.borrow_mut().push(step.rate);
        }
        let is_overloaded =
            backlog.all_clients_busy() || is_queued && (backlog.is_growing() || is_rising);
        is_overloaded.then(|| {
            format!(
                "the request backlog is growing ({:.2} s of added delay after {} s)",
                backlog.added_delay(),
                step.seconds
            )
        })
    }
}

fn has_unfinished_iterations(step: &str) -> Result<bool, Failure> {
    // An unfinished iteration counts as a failure for every reason, and no other failure has this reason.
    let threshold = r#"workflow_failed{reason="unfinished"} == 0"#.to_owned();
    Ok(!evaluate(step, &[threshold], &[])?.failures.is_empty())
}
