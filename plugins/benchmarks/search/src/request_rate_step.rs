//! A search step that sends requests at a fixed rate.
//!
//! `timing` decides how long a step lasts, and `profile` writes the step's load profile. A step fails if a threshold fails, if
//! workflow iterations do not finish, or if its backlog grows.

mod profile;
mod timing;

use std::cell::{Cell, RefCell};

use kperf_sdk::benchmark::prelude::*;
use thresholds::{Evaluation, Period, evaluate, has_options, is_on_workflows, latency_bound};

use self::{
    profile::{ProfileTemplate, StepProfile},
    timing::{Arrivals, StepPlan, StepTiming},
};
use crate::{
    Config, StepResult,
    backlog::{Backlog, StepValues, is_latency_rising, is_queued},
    bottleneck::{Evidence, Symptom, checkpoint},
    forbidden::ForbiddenCheck,
    replicas::ConnectionCheck,
    workflow_timing::WorkflowTiming,
};

/// Runners may be slow to start. The server is idle meanwhile, which would hide its CPU usage during the step.
const MAX_START_NS: u64 = 4_000_000_000;
const DEFAULT_THRESHOLDS: [&str; 2] = ["response p99 < 1s", "errors ratio < 0.1%"];
/// A workflow can fail although all its requests have an expected status.
const DEFAULT_WORKFLOW_THRESHOLD: &str = "workflow_error_ratio < 0.1%";

/// Sends the requests of a profile at the rate of each step.
pub(crate) struct RequestWorkload {
    template: ProfileTemplate,
    timing: StepTiming,
    thresholds: Vec<String>,
    /// `None` if the profile has only single requests.
    workflows: Option<WorkflowTiming>,
    is_first_step: Cell<bool>,
    forbidden_check: ForbiddenCheck,
    pub(crate) connection_check: ConnectionCheck,
    /// The rates of the steps whose backlog grew, but by too few requests to fail them.
    uncertain_rates: RefCell<Vec<f64>>,
}

impl RequestWorkload {
    pub(crate) fn new(profile: &Value, config: &Config) -> Result<Self, Failure> {
        let Some([spec]) = profile["specs"].as_array().map(Vec::as_slice) else {
            let message =
                "a search requires a profile with exactly one entry in `specs` or `loads`";
            return Err(Failure::invalid_config("profile", message));
        };
        let workflows = WorkflowTiming::from_spec(spec);
        let on_workflows = workflows.map(|_| DEFAULT_WORKFLOW_THRESHOLD);
        let thresholds = config.thresholds(DEFAULT_THRESHOLDS.into_iter().chain(on_workflows));
        let iteration = workflows.unwrap_or(WorkflowTiming::SINGLE_REQUEST);
        let max_latency = max_latency_seconds(&thresholds);
        let max_iteration = iteration.iteration_seconds(max_latency);
        let is_poisson = spec["arrivals"] == "poisson";
        Ok(Self {
            template: ProfileTemplate::new(profile, config, iteration, max_latency),
            timing: StepTiming::new(config, &thresholds, max_iteration, is_poisson),
            thresholds,
            workflows,
            is_first_step: Cell::new(true),
            forbidden_check: ForbiddenCheck::default(),
            connection_check: ConnectionCheck::default(),
            uncertain_rates: RefCell::default(),
        })
    }

    pub(crate) fn thresholds(&self) -> &[String] {
        &self.thresholds
    }

    /// Returns true if the rate counts whole workflows.
    pub(crate) fn has_workflows(&self) -> bool {
        self.workflows.is_some()
    }

    /// Returns the rate in the profile, or 0 if it has none.
    pub(crate) fn profile_rate(&self) -> f64 {
        self.template.rate()
    }

    /// Rejects a profile with which a step at this rate could not start.
    pub(crate) fn validate(&self, rate: f64) -> Result<(), Failure> {
        let is_first_step = true;
        let profile = self.template.render(self.timing.plan(rate), is_first_step);
        profile
            .validate("search")
            .map_err(|failure| match &*failure.code {
                "invalid" => Failure::invalid_config("profile", failure.message),
                _ => failure,
            })
    }

    /// Declares the step with the most requests in a dry run. `$index` restarts in each step, so this step addresses the
    /// objects of all the others.
    pub(crate) fn declare_highest_step(&self, rate: f64) {
        let step = self.timing.plan(rate);
        let is_first_step = false;
        let mut profile = self.template.render(step, is_first_step);
        if let Some(requests) = self.timing.max_requests_of_slower_step(step) {
            profile.set_total(requests);
        }
        if let Err(failure) = profile.validate("highest step") {
            kperf_sdk::warn!(
                "the preview covers only the first step, and later steps may change more objects: {}",
                failure.message
            );
        }
    }

    /// Describes the search for a dry run.
    pub(crate) fn describe_plan(&self) -> String {
        format!(
            "runs {}, until one of these thresholds fails: {}",
            self.timing.describe(),
            self.thresholds.join(", ")
        )
    }

    /// Returns the duration of a step at `rate`, in seconds.
    pub(crate) fn step_seconds(&self, rate: f64) -> u64 {
        self.timing.plan(rate).seconds
    }

    /// Like [`Self::step_seconds`], but includes the repetition of a step with Poisson arrivals.
    pub(crate) fn total_step_seconds(&self, rate: f64) -> u64 {
        let step = self.timing.plan(rate);
        match step.arrivals {
            Arrivals::PoissonThenUniform => 2 * step.seconds,
            Arrivals::PoissonOnly | Arrivals::Uniform => step.seconds,
        }
    }

    /// Returns a warning if a step at `rate` is too short for its thresholds, or was too short to rule out an overload.
    pub(crate) fn short_step_warning(&self, rate: f64) -> Option<String> {
        let step = self.timing.plan(rate);
        let is_uncertain = self.uncertain_rates.borrow().contains(&rate);
        self.timing.warning(step).or_else(|| {
            is_uncertain.then(|| {
                format!(
                    "the backlog grew slightly at {rate}/s, and a step of {} s cannot distinguish that from noise, \
                     so the capacity may be lower; raise --step",
                    step.seconds
                )
            })
        })
    }

    /// Sends requests at `rate`, and evaluates the thresholds.
    pub(crate) fn run_step(&self, rate: f64, name: &str) -> Result<StepResult, Failure> {
        let step = self.timing.plan(rate);
        let is_first_step = self.is_first_step.replace(false);
        let result = self.run_load(name, step, &self.template.render(step, is_first_step))?;
        if result.failures.is_empty() && step.arrivals == Arrivals::PoissonThenUniform {
            return self.repeat_with_uniform_arrivals(name, step);
        }
        Ok(result)
    }

    fn repeat_with_uniform_arrivals(
        &self,
        name: &str,
        step: StepPlan,
    ) -> Result<StepResult, Failure> {
        let name = format!("{name}, uniform");
        let step = StepPlan {
            arrivals: Arrivals::Uniform,
            ..step
        };
        let is_first_step = false;
        let mut profile = self.template.render(step, is_first_step);
        profile.set_uniform_arrivals();
        run::monitor(&name, &self.thresholds)?;
        let mut result = self.run_load(&name, step, &profile)?;
        for reason in result.failures.iter_mut().chain(&mut result.inconclusive) {
            reason.push_str(" with uniform arrivals");
        }
        Ok(result)
    }

    fn run_load(
        &self,
        name: &str,
        step: StepPlan,
        profile: &StepProfile,
    ) -> Result<StepResult, Failure> {
        let (outcome, evaluation) = self.measure(name, profile)?;
        self.forbidden_check
            .after_step(name, &outcome, &evaluation)?;
        let values = StepValues::from_evaluated(&evaluation.values);
        evaluation.ensure_measured(outcome.is_completed() && values.has_samples())?;
        let mut failures = evaluation.failures.clone();
        if failures.is_empty() && self.has_unfinished_iterations(name)? {
            failures.push("workflow iterations did not finish".to_owned());
        }
        // The repetition of a step decides whether its backlog grows.
        if failures.is_empty() && step.arrivals != Arrivals::PoissonThenUniform {
            failures.extend(self.check_backlog(step, &values));
        }
        let symptom = if failures.is_empty() || evaluation.is_component_failure() {
            Symptom::Other
        } else if evaluation.is_error_failure {
            Symptom::FailedRequests
        } else {
            Symptom::SlowRequests
        };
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
            is_long: false,
            added_seconds: 0.0,
        })
    }

    /// Sends a load, and evaluates the thresholds and [`StepValues::EXPRESSIONS`]. Fails if anything but a threshold ends the
    /// load early.
    fn measure(
        &self,
        name: &str,
        profile: &StepProfile,
    ) -> Result<(load::Outcome, Evaluation), Failure> {
        if let Some(connections) = profile.total_connections() {
            self.connection_check.before_step(connections);
        }
        checkpoint()?;
        let start_ns = run::now_ns();
        let load = profile.start(name)?;
        let was_slow_to_start = run::now_ns() - start_ns > MAX_START_NS;
        // The load is already running, so the components must not wait for a scrape of the API servers.
        let period = Period::start(name, &self.thresholds)?;
        // Move the start of the step's server metrics past the idle time.
        if was_slow_to_start {
            checkpoint()?;
        }
        let outcome = load.wait()?;
        period.stop();
        checkpoint()?;
        let evaluation = period.evaluate(&StepValues::EXPRESSIONS)?;
        let failed = &evaluation.failed_thresholds;
        // Only a threshold with options, such as an abort, can end a load. Every other cause of an early end has a reason.
        let was_aborted = outcome.reason.is_empty() && failed.iter().any(|text| has_options(text));
        if !outcome.is_completed() && !was_aborted {
            let message = format!(
                "the load of step {name} ended early ({}): {}",
                outcome.ended, outcome.reason
            );
            return Err(Failure::new("load", message));
        }
        Ok((outcome, evaluation))
    }

    /// Returns a failure if the server did not keep up.
    fn check_backlog(&self, step: StepPlan, values: &StepValues) -> Option<String> {
        let StepPlan { rate, seconds, .. } = step;
        let backlog = Backlog::new(values, rate, seconds as f64);
        // Think times delay the last response of a workflow, whatever the latency.
        let is_rising = !self.has_workflows() && is_latency_rising(values, backlog);
        let is_poisson = step.arrivals == Arrivals::PoissonOnly;
        let is_queued = is_queued(values, backlog, self.workflows, is_poisson);
        if is_queued && backlog.may_be_growing() {
            self.uncertain_rates.borrow_mut().push(rate);
        }
        let is_overloaded =
            backlog.all_clients_busy() || is_queued && (backlog.is_growing() || is_rising);
        is_overloaded.then(|| {
            format!(
                "the request backlog is growing ({:.2} s of added delay after {seconds} s)",
                backlog.added_delay()
            )
        })
    }

    /// Returns whether a step has unfinished iterations that count against none of the user's thresholds.
    fn has_unfinished_iterations(&self, step: &str) -> Result<bool, Failure> {
        if !self.has_workflows() || self.thresholds.iter().any(|text| is_on_workflows(text)) {
            return Ok(false);
        }
        // An unfinished iteration counts as a failure for every reason, and no other failure has this reason.
        let threshold = r#"workflow_failed{reason="unfinished"} == 0"#.to_owned();
        Ok(!evaluate(step, &[threshold], &[])?.failures.is_empty())
    }
}

/// Returns the highest latency that any of the thresholds allows, in seconds.
pub(crate) fn max_latency_seconds(thresholds: &[String]) -> f64 {
    let latencies = thresholds.iter().filter_map(|text| latency_bound(text));
    latencies.fold(0.0, f64::max)
}

#[cfg(test)]
mod tests;
