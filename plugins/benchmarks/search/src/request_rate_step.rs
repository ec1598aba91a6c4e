//! A search step that sends requests at a fixed rate.
//!
//! `timing` decides how long a step lasts, `profile` writes its load profile, and `evaluation` decides whether it has passed.

mod evaluation;
mod profile;
mod timing;

use std::cell::Cell;

use kperf_sdk::benchmark::prelude::*;
use thresholds::{Evaluation, Period, has_options, latency_bound};

use self::{
    evaluation::LoadEvaluator,
    profile::{ProfileTemplate, StepProfile},
    timing::{Arrivals, StepPlan, StepTiming},
};
use crate::{
    Config,
    backlog::StepValues,
    bottleneck::checkpoint,
    replicas::ConnectionCheck,
    steps::{NextStep, StepResult, Steps},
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
    evaluator: LoadEvaluator,
    thresholds: Vec<String>,
    /// The upper bound of the search.
    highest_rate: f64,
    is_first_step: Cell<bool>,
    connection_check: ConnectionCheck,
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
            evaluator: LoadEvaluator::new(workflows, &thresholds),
            thresholds,
            highest_rate: config.to,
            is_first_step: Cell::new(true),
            connection_check: ConnectionCheck::default(),
        })
    }

    pub(crate) fn thresholds(&self) -> &[String] {
        &self.thresholds
    }

    /// Returns true if the rate counts whole workflows.
    pub(crate) fn has_workflows(&self) -> bool {
        self.evaluator.has_workflows()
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
    pub(crate) fn declare_highest_step(&self) {
        let step = self.timing.plan(self.highest_rate);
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

    fn plan(&self, step: NextStep) -> StepPlan {
        let plan = self.timing.plan(step.rate);
        let long_seconds = step.long_seconds.unwrap_or(0.0).ceil() as u64;
        StepPlan {
            seconds: plan.seconds.max(long_seconds),
            ..plan
        }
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
        self.evaluator.evaluate(name, step, &outcome, evaluation)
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
}

impl Steps for RequestWorkload {
    fn expected_seconds(&self, step: NextStep) -> f64 {
        let plan = self.plan(step);
        match plan.arrivals {
            Arrivals::PoissonThenUniform => 2.0 * plan.seconds as f64,
            Arrivals::PoissonOnly | Arrivals::Uniform => plan.seconds as f64,
        }
    }

    fn run(&self, step: NextStep, name: &str) -> Result<StepResult, Failure> {
        let plan = self.plan(step);
        let is_first_step = self.is_first_step.replace(false);
        let result = self.run_load(name, plan, &self.template.render(plan, is_first_step))?;
        if result.failures.is_empty() && plan.arrivals == Arrivals::PoissonThenUniform {
            return self.repeat_with_uniform_arrivals(name, plan);
        }
        Ok(result)
    }

    /// No step may address more objects than [`RequestWorkload::declare_highest_step`] has declared.
    fn length_limit(&self, step: NextStep) -> Option<&'static str> {
        if !self.template.uses_index() {
            return None;
        }
        let highest = self.timing.plan(self.highest_rate);
        let declared = self.timing.max_requests_of_slower_step(highest);
        (self.plan(step).requests() > declared.unwrap_or(highest.requests())).then_some(
            "a step that outlasts the burst would send more requests than the step at --to; raise --to",
        )
    }

    fn short_step_warning(&self, rate: f64) -> Option<String> {
        let plan = self.timing.plan(rate);
        (self.timing.warning(plan)).or_else(|| self.evaluator.warning(plan))
    }

    fn connection_check(&self) -> Option<&ConnectionCheck> {
        Some(&self.connection_check)
    }
}

/// Returns the highest latency that any of the thresholds allows, in seconds.
pub(crate) fn max_latency_seconds(thresholds: &[String]) -> f64 {
    let latencies = thresholds.iter().filter_map(|text| latency_bound(text));
    latencies.fold(0.0, f64::max)
}

#[cfg(test)]
mod tests;
