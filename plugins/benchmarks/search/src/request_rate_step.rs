//! A search step that sends requests at a fixed rate.

use std::cell::{Cell, RefCell};

use kperf_sdk::benchmark::prelude::*;
use thresholds::{
    Period, evaluate, has_options, is_on_components, is_on_ratio, is_on_workflows, latency_bound,
    parse_bound, quantile,
};

use crate::{
    Config, StepResult,
    backlog::{Backlog, STEP_EXPRESSIONS, is_latency_rising},
    bottleneck::{Evidence, Symptom, checkpoint},
    forbidden::ForbiddenCheck,
    replicas::ConnectionCheck,
    workflow_timing::WorkflowTiming,
};

/// Warm-up before each step, for connections and caches. The `warmUp` of the profile replaces it in the first step.
const WARM_UP_SECONDS: u64 = 1;
/// Runners may be slow to start. The server is idle meanwhile, which would hide its CPU usage during the step.
const MAX_START_NS: u64 = 4_000_000_000;
/// The minimum number of samples above a percentile. With fewer, the percentile is mostly noise.
const MIN_TAIL_SAMPLES: f64 = 10.0;
/// The minimum number of errors that an error ratio threshold must allow, so that a single error never fails a step.
const MIN_ALLOWED_ERRORS: f64 = 2.0;
/// The maximum duration of a step, even if its thresholds need more samples.
const MAX_STEP_SECONDS: f64 = 60.0;
/// The minimum number of steps that must fit into the user's time limit.
const MIN_STEPS: f64 = 8.0;
/// A step lasts this multiple of the highest latency that the thresholds allow. In a shorter step, more requests are in
/// flight at the end than at the midpoint even if the server keeps up.
const STEP_LATENCY_FACTOR: f64 = 2.0;
/// A step has enough clients for this many seconds of requests, so that clients are not the bottleneck. If the
/// thresholds allow higher latencies, it has more.
const CLIENT_HEADROOM_SECONDS: f64 = 2.0;
const MIN_CLIENTS: u64 = 10;
const MAX_CLIENTS: u64 = 5000;
/// The number of streams per connection that API servers handle without queueing.
const CLIENTS_PER_CONNECTION: u64 = 100;
const DEFAULT_THRESHOLDS: [&str; 2] = ["response p99 < 1s", "errors ratio < 0.1%"];
/// A workflow can fail although all its requests have an expected status.
const DEFAULT_WORKFLOW_THRESHOLD: &str = "workflow_error_ratio < 0.1%";

/// With this many Poisson arrivals, two standard deviations of a step's load are 5%.
const MIN_POISSON_REQUESTS: f64 = 1600.0;
/// A step with Poisson arrivals is extended and repeated only if this many such steps fit into the user's time limit.
const MIN_REPEATED_STEPS: u64 = 24;
/// Without a repetition, a backlog must grow by this many standard deviations of the number of requests in flight.
const MIN_POISSON_SIGMAS: f64 = 2.0;

/// Sends the requests of a profile at the rate of each step.
pub(crate) struct RequestWorkload {
    profile: Value,
    min_clients: u64,
    min_connections: u64,
    fixed_clients: Option<u64>,
    fixed_connections: Option<u64>,
    thresholds: Vec<String>,
    min_seconds: u64,
    /// The maximum duration of a step, unless `min_seconds` is longer.
    max_seconds: f64,
    /// The number of requests that the thresholds need as samples.
    min_requests: f64,
    /// The highest latency that any threshold allows.
    max_latency_seconds: f64,
    workflows: Option<WorkflowTiming>,
    is_poisson: bool,
    /// The maximum duration of a step that the time limit allows to repeat.
    max_repeated_seconds: u64,
    forbidden_check: ForbiddenCheck,
    runners: u32,
    is_first_step: Cell<bool>,
    pub(crate) connection_check: ConnectionCheck,
    /// The rates of the steps whose backlog grew, but by too few requests to fail them.
    uncertain_rates: RefCell<Vec<f64>>,
}

impl RequestWorkload {
    pub(crate) fn new(profile: &Value, config: &Config) -> Result<Self, Failure> {
        let specs = profile.get("specs").and_then(Value::as_array);
        let spec = match specs.map(Vec::as_slice) {
            Some([spec]) => spec,
            _ => {
                let message =
                    "a search requires a profile with exactly one entry in `specs` or `loads`";
                return Err(Failure::invalid_config("profile", message));
            }
        };
        let number = |key: &str| spec.get(key).and_then(Value::as_u64).unwrap_or(0);
        let workflows = WorkflowTiming::from_spec(spec);
        let on_workflows = workflows.map(|_| DEFAULT_WORKFLOW_THRESHOLD);
        let thresholds = config.thresholds(DEFAULT_THRESHOLDS.into_iter().chain(on_workflows));
        Ok(Self {
            profile: profile.clone(),
            min_clients: number("client"),
            min_connections: number("conns"),
            fixed_clients: config.clients,
            fixed_connections: config.connections,
            min_seconds: config.step_seconds,
            max_seconds: config.timeout_seconds.map_or(MAX_STEP_SECONDS, |seconds| {
                (seconds as f64 / MIN_STEPS).min(MAX_STEP_SECONDS)
            }),
            min_requests: min_requests(&thresholds),
            is_poisson: spec["arrivals"] == "poisson",
            max_repeated_seconds: config.timeout_seconds.map_or(u64::MAX, |seconds| {
                (seconds / MIN_REPEATED_STEPS / 2).saturating_sub(WARM_UP_SECONDS)
            }),
            forbidden_check: ForbiddenCheck::default(),
            max_latency_seconds: max_latency_seconds(&thresholds),
            thresholds,
            workflows,
            runners: config.runners.max(1),
            is_first_step: Cell::new(true),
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

    /// Returns how long an iteration occupies a client if each request takes `request_seconds`.
    fn iteration_seconds(&self, request_seconds: f64) -> f64 {
        self.workflows.map_or(request_seconds, |timing| {
            timing.iteration_seconds(request_seconds)
        })
    }

    /// Returns the rate in the profile, or 0 if it has none.
    pub(crate) fn profile_rate(&self) -> f64 {
        let rate = self.profile.pointer("/specs/0/rate");
        rate.and_then(Value::as_f64).unwrap_or(0.0)
    }

    /// Rejects a profile with which a step at this rate could not start.
    pub(crate) fn validate(&self, rate: f64) -> Result<(), Failure> {
        let profile = self.step_profile(rate, self.step_seconds(rate), true);
        load::validate("search", &profile.to_string(), self.runners).map_err(|failure| {
            match &*failure.code {
                "invalid" => Failure::invalid_config("profile", failure.message),
                _ => failure,
            }
        })
    }

    /// Declares the step with the most requests in a dry run. `$index` restarts in each step, so this step addresses the
    /// objects of all the others.
    pub(crate) fn declare_highest_step(&self, rate: f64) {
        let seconds = self.step_seconds(rate);
        let mut profile = self.step_profile(rate, seconds, false);
        // A slower step is extended by whole seconds to reach its target, and may then send more requests.
        let target = self.target_requests();
        let max_extended = target + (target / seconds as f64).min(rate);
        if (seconds as f64) < self.max_seconds
            && max_extended > rate * seconds as f64
            && let Some(Value::Object(spec)) = profile.pointer_mut("/specs/0")
        {
            let total = (max_extended / f64::from(self.runners)).ceil() as u64;
            spec.remove("duration");
            spec.insert("total".to_owned(), json!(total));
        }
        if let Err(failure) = load::validate("highest step", &profile.to_string(), self.runners) {
            kperf_sdk::warn!(
                "the preview covers only the first step, and later steps may change more objects: {}",
                failure.message
            );
        }
    }

    /// Describes the search for a dry run.
    pub(crate) fn describe_plan(&self) -> String {
        let (min, max) = (
            self.step_seconds(f64::INFINITY),
            self.max_seconds.ceil() as u64,
        );
        let length = if min < max {
            format!(
                "at least {min} s each, and of up to {max} s to reach {:.0} requests",
                self.target_requests()
            )
        } else {
            format!("{min} s each")
        };
        let repetition = match self.is_repeated(f64::INFINITY) {
            true => ", and repeats passing steps with uniform arrivals",
            false => "",
        };
        format!(
            "runs steps of {length}{repetition}, until one of these thresholds fails: {}",
            self.thresholds.join(", ")
        )
    }

    /// Returns the duration of a step at `rate`, in seconds.
    pub(crate) fn step_seconds(&self, rate: f64) -> u64 {
        let seconds = self.step_seconds_within(rate, self.max_seconds);
        let extended = (self.target_requests() / rate).min(self.max_seconds).ceil() as u64;
        seconds.max(extended.min(self.max_repeated_seconds))
    }

    /// Returns the number of requests that a step sends at least, if the limits on its duration allow.
    fn target_requests(&self) -> f64 {
        match self.is_repeated(f64::INFINITY) {
            true => self.min_requests.max(MIN_POISSON_REQUESTS),
            false => self.min_requests,
        }
    }

    /// Returns true if a passing step is repeated with uniform arrivals. Whether a server keeps up depends only on the mean
    /// rate, but the queues of random arrivals can both hide and mimic an overload of several per cent.
    fn is_repeated(&self, rate: f64) -> bool {
        self.is_poisson
            && self.step_seconds_within(rate, self.max_seconds) <= self.max_repeated_seconds
    }

    /// Like [`Self::step_seconds`], but includes the repetition of a step with Poisson arrivals.
    pub(crate) fn total_step_seconds(&self, rate: f64) -> u64 {
        self.step_seconds(rate) * (1 + u64::from(self.is_repeated(rate)))
    }

    fn step_seconds_within(&self, rate: f64, max_seconds: f64) -> u64 {
        let iteration_seconds = self.iteration_seconds(self.max_latency_seconds);
        let seconds = (self.min_requests / rate).max(iteration_seconds * STEP_LATENCY_FACTOR);
        let seconds = seconds.min(max_seconds).ceil() as u64;
        seconds.max(self.min_seconds)
    }

    /// Returns a warning if a step at `rate` is too short for its thresholds, or was too short to rule out an overload.
    pub(crate) fn short_step_warning(&self, rate: f64) -> Option<String> {
        let seconds = self.step_seconds(rate);
        let needed = self.step_seconds_within(rate, MAX_STEP_SECONDS);
        if rate > 0.0 && seconds < needed {
            return Some(format!(
                "--timeout shortens a step at {rate}/s from {needed} s to {seconds} s, which is too short for its \
                 thresholds, so a pass is unreliable; raise --timeout to {:.0}s",
                needed as f64 * MIN_STEPS
            ));
        }
        if self.is_poisson && rate > 0.0 && !self.is_repeated(rate) {
            return Some(format!(
                "--timeout leaves no time to repeat a step at {rate}/s with uniform arrivals, so Poisson arrivals may \
                 hide an overload; raise --timeout to {}s",
                (seconds + WARM_UP_SECONDS) * 2 * MIN_REPEATED_STEPS
            ));
        }
        if self.is_poisson && rate > 0.0 && rate * (seconds as f64) < MIN_POISSON_REQUESTS {
            return Some(format!(
                "with Poisson arrivals, the load of a step at {rate}/s varies by over 5%, which affects its latency; raise --step, and --timeout with it"
            ));
        }
        self.uncertain_rates.borrow().contains(&rate).then(|| {
            format!(
                "the backlog grew slightly at {rate}/s, and a step of {seconds} s cannot distinguish that from noise, \
                 so the capacity may be lower; raise --step"
            )
        })
    }

    /// Sends requests at `rate`, and evaluates the thresholds.
    pub(crate) fn run_step(&self, rate: f64, name: &str) -> Result<StepResult, Failure> {
        let step = self.run_load(rate, name, false)?;
        if !step.failures.is_empty() || !self.is_repeated(rate) {
            return Ok(step);
        }
        let name = format!("{name}, uniform");
        run::monitor(&name, &self.thresholds)?;
        let mut step = self.run_load(rate, &name, true)?;
        for reason in step.failures.iter_mut().chain(&mut step.inconclusive) {
            reason.push_str(" with uniform arrivals");
        }
        Ok(step)
    }

    fn run_load(&self, rate: f64, name: &str, is_repetition: bool) -> Result<StepResult, Failure> {
        let is_first = self.is_first_step.replace(false);
        let mut profile = self.step_profile(rate, self.step_seconds(rate), is_first);
        if is_repetition && let Some(arrivals) = profile.pointer_mut("/specs/0/arrivals") {
            *arrivals = json!("uniform");
        }
        // `auto` needs no check, and with HTTP/1.1 each client has a connection of its own.
        let is_http1 = profile.pointer("/specs/0/disableHTTP2") == Some(&json!(true));
        let connections = profile.pointer("/specs/0/conns").and_then(Value::as_u64);
        if let Some(connections) = connections.filter(|_| !is_http1) {
            self.connection_check
                .before_step(connections * u64::from(self.runners));
        }
        checkpoint()?;
        let start_ns = run::now_ns();
        let load = load::Phase::start(name, &profile.to_string(), self.runners)?;
        let was_slow_to_start = run::now_ns() - start_ns > MAX_START_NS;
        // The load is already running, so the components must not wait for a scrape of the API servers.
        let period = Period::start(name, &self.thresholds)?;
        if was_slow_to_start {
            checkpoint()?;
        }
        let outcome = load.wait()?;
        period.stop();
        checkpoint()?;
        let evaluation = period.evaluate(&STEP_EXPRESSIONS)?;
        let failed = &evaluation.failed_thresholds;
        // Every other cause of an early end has a reason.
        let was_aborted = outcome.reason.is_empty() && failed.iter().any(|text| has_options(text));
        if !outcome.is_completed() && !was_aborted {
            let message = format!(
                "the load of step {name} ended early ({}): {}",
                outcome.ended, outcome.reason
            );
            return Err(Failure::new("load", message));
        }
        self.forbidden_check
            .after_step(name, &outcome, &evaluation)?;
        evaluation.ensure_measured(
            outcome.is_completed() && matches!(evaluation.values.last(), Some(Some(_))),
        )?;
        let is_component_failure = evaluation.is_component_failure();
        let has_inconclusive_thresholds = evaluation.is_inconclusive();
        let mut failures = evaluation.failures;
        if failures.is_empty() && self.has_unfinished_iterations(name)? {
            failures.push("workflow iterations did not finish".to_owned());
        }
        if failures.is_empty() && (is_repetition || !self.is_repeated(rate)) {
            failures.extend(self.check_backlog(&evaluation.values, rate));
        }
        Ok(StepResult {
            evidence: Evidence {
                part: name.to_owned(),
                symptom: match (
                    failures.is_empty() || is_component_failure,
                    evaluation.is_error_failure,
                ) {
                    (true, _) => Symptom::Other,
                    (false, true) => Symptom::FailedRequests,
                    (false, false) => Symptom::SlowRequests,
                },
                has_inconclusive_thresholds,
                object_latencies: Vec::new(),
            },
            failures,
            inconclusive: evaluation.inconclusive,
            is_incomplete: false,
            is_long: false,
            added_seconds: 0.0,
        })
    }

    /// Returns a failure if the server did not keep up. `values` holds the values of [`STEP_EXPRESSIONS`].
    fn check_backlog(&self, values: &[Option<f64>], rate: f64) -> Option<String> {
        let seconds = self.step_seconds(rate);
        let backlog = Backlog::new(values, rate, seconds as f64);
        // Think times delay the last response of a workflow, whatever the latency.
        let is_rising = !self.has_workflows() && is_latency_rising(values, backlog);
        let is_queued = self.is_queued(values, backlog);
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

    /// Returns true if the additional requests in flight have waited for the server. Held watches and think times
    /// also occupy more clients, but add no latency. `values` holds the values of [`STEP_EXPRESSIONS`].
    fn is_queued(&self, values: &[Option<f64>], backlog: Backlog) -> bool {
        let &[.., Some(arrival), Some(completion), _, Some(p50), Some(p90)] = values else {
            return true;
        };
        let is_random = self.is_poisson && !self.is_repeated(backlog.rate);
        if is_random && backlog.growth() <= MIN_POISSON_SIGMAS * backlog.pending.sqrt() {
            return false;
        }
        // The wait for the last response also shows a queue of a rare request type.
        let late_latency = match self.has_workflows() {
            true => p90,
            false => p90.max(completion - arrival),
        };
        // Each request of an iteration has a share of the delay.
        self.iteration_seconds(late_latency) - self.iteration_seconds(p50)
            > backlog.added_delay() / 2.0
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

    /// Builds the profile of one runner for a step. It gets more clients than configured if the rate needs them, unless the user
    /// fixed their number.
    fn step_profile(&self, total_rate: f64, seconds: u64, is_first: bool) -> Value {
        let rate = total_rate / f64::from(self.runners);
        let clients = self.fixed_clients.unwrap_or_else(|| {
            let clients = rate
                * self
                    .iteration_seconds(CLIENT_HEADROOM_SECONDS * self.max_latency_seconds.max(1.0));
            let clients = clients.ceil() as u64;
            clients
                .clamp(MIN_CLIENTS, MAX_CLIENTS)
                .max(self.min_clients)
        });
        let connections = self.fixed_connections.unwrap_or_else(|| {
            let connections = clients.div_ceil(CLIENTS_PER_CONNECTION);
            connections.max(self.min_connections)
        });
        let mut profile = self.profile.clone();
        if let Some(profile) = profile.as_object_mut() {
            // These keys belong to the run, not to a load.
            profile.remove("thresholds");
            profile.remove("grants");
            if !is_first || !profile.contains_key("warmUp") {
                profile.insert("warmUp".to_owned(), json!(WARM_UP_SECONDS));
            }
        }
        if let Some(spec) = profile
            .pointer_mut("/specs/0")
            .and_then(Value::as_object_mut)
        {
            spec.remove("total");
            // The phase must have exactly the name of its step, because thresholds are evaluated by phase name.
            spec.remove("name");
            spec.insert("rate".to_owned(), json!(rate));
            spec.insert("duration".to_owned(), json!(seconds));
            spec.insert("client".to_owned(), json!(clients));
            let is_auto = spec.get("conns").is_some_and(|conns| conns == "auto");
            if !is_auto || self.fixed_connections.is_some() {
                spec.insert("conns".to_owned(), json!(connections));
            }
        }
        profile
    }
}

/// Returns the number of requests that a step needs so that no threshold is decided by noise.
fn min_requests(thresholds: &[String]) -> f64 {
    let on_requests = thresholds.iter().filter(|text| !is_on_components(text));
    let needed = on_requests.map(|threshold| {
        let tail_ratio = quantile(threshold).map_or(0.01, |quantile| 1.0 - quantile);
        let error_ratio = Some(parse_bound(threshold))
            .filter(|bound| *bound > 0.0 && is_on_ratio(threshold))
            .unwrap_or(1.0);
        let samples_for = |min_count: f64, ratio: f64| min_count / ratio.clamp(0.000_1, 1.0);
        samples_for(MIN_TAIL_SAMPLES, tail_ratio).max(samples_for(MIN_ALLOWED_ERRORS, error_ratio))
    });
    needed.fold(0.0, f64::max)
}

/// Returns the highest latency that any of the thresholds allows, in seconds.
pub(crate) fn max_latency_seconds(thresholds: &[String]) -> f64 {
    let latencies = thresholds.iter().filter_map(|text| latency_bound(text));
    latencies.fold(0.0, f64::max)
}

#[cfg(test)]
mod tests;
