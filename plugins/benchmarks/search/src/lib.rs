//! The `search` benchmark: finds the capacity of an API server, which is the highest throughput at which all thresholds
//! pass.
//!
//! ```text
//! rate_bisection (picks the next rate) → step (runs and evaluates a load at that rate) → bottleneck (diagnoses the lowest failing step)
//! ```
//!
//! Each step is an open-loop load over connections that were warmed up for a second. The rate doubles while all
//! thresholds pass. The search then bisects between the highest passing rate and the lowest failing rate until they are
//! close. These two rates are the result, once both have been confirmed by repeated steps.
//!
//! The input is a [`Config`]. The output is one load phase per step, named after its rate, and these metrics:
//!
//! | metric | unit | meaning |
//! | --- | --- | --- |
//! | `highest_rate` | requests, iterations or objects per second | the highest rate at which all thresholds passed |
//! | `lowest_rate_missed` | the same | the lowest rate above it at which a threshold failed |
//! | `highest_count`, `lowest_count_missed` | count | the same bounds for `grow`, which increases a count instead of the rate |
//! | `search_step` | as `highest_rate` or `highest_count` | the rate or count of each step; labels `step`, `result` (`pass` or `fail`) and `reason` |
//! | `latency_threshold` | seconds | the limit of each latency threshold; label `expression` |
//! | `added_latency`, `baseline_latency`, `latency_cause` | | the breakdown of the lowest failing step; see `run.report-diagnosis` |
//! | `objects_without_times` | objects | new objects of a step whose latency to their condition is unknown; omitted if 0 |

mod bottleneck;
mod creation_rate;
mod names;
mod operator_rate_step;
mod pod_rate_step;
mod rate_bisection;
mod request_rate_step;
mod scale_step;
mod workflow_timing;

use kperf_sdk::benchmark::prelude::*;

use kperf_formats::report_names::MetricName;
use rate_bisection::{RateSearch, StepOutcome};

use crate::names::{code, metric};

/// The configuration of a capacity search. Set one of `profile`, `pod` and `operator`.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(extend("x-results" = [
    "pod_startup", "reached", "highest_rate", "lowest_rate_missed", "highest_count", "lowest_count_missed",
    "search_step", "create_to_ready", "update_to_reconciled", "delete_to_gone", "reconcile_throughput",
    "controller_cpu", "controller_cpu_per_object", "controller_peak_memory", "controller_peak_queue_depth",
    "controller_queue_wait", "controller_queue_retries", "controller_reconciles", "controller_reconcile_errors",
    "controller_requests_per_object", "component:controller", "latency_threshold",
], "x-live-results" = ["pod_startup", "create_to_ready", "update_to_reconciled"]))]
pub struct Config {
    /// A load profile with exactly one spec. The search overrides its rate, total and duration, and treats its clients
    /// and connections as minimums.
    profile: Option<Value>,
    /// Fixed number of clients for all rates. If unset, the number scales with the rate.
    #[schemars(range(min = 1))]
    clients: Option<u64>,
    /// Fixed number of connections. If unset, the number scales with the clients.
    #[schemars(range(min = 1))]
    connections: Option<u64>,
    /// A Pod manifest. The search finds how many such pods can be created per second.
    pod: Option<Value>,
    /// The content of an operator file. The search finds how many of its objects the controller reconciles per second.
    operator: Option<Value>,
    /// What to increase instead of the rate. `profile` is then optional, and runs at its own rate.
    grow: Option<scale_step::Grow>,
    /// Thresholds that must pass, in the syntax of --threshold.
    limits: Vec<String>,
    /// The first rate to try, in requests or pods per second. With `grow`, the first count.
    #[schemars(extend("exclusiveMinimum" = 0))]
    from: f64,
    /// The highest rate or count to try.
    #[schemars(extend("exclusiveMinimum" = 0))]
    to: f64,
    /// The maximum relative difference between the highest passing rate and the lowest failing rate in the result.
    #[schemars(range(min = 0.001, max = 1))]
    precision: f64,
    /// Minimum duration of a step, in seconds. A step runs longer if its percentiles need more samples.
    #[schemars(range(min = 1, max = 600))]
    step_seconds: u64,
    /// Time limit of the search, in seconds. A step that would end after the limit is not started. If unset, there is
    /// no limit.
    timeout_seconds: Option<u64>,
    /// Number of runners that share the load. The command line determines where they run.
    #[schemars(range(min = 1))]
    runners: u32,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            profile: None,
            clients: None,
            connections: None,
            pod: None,
            operator: None,
            grow: None,
            limits: Vec::new(),
            from: 100.0,
            to: 100_000.0,
            precision: 0.03,
            step_seconds: 5,
            timeout_seconds: None,
            runners: 1,
        }
    }
}

/// The result of one step.
#[derive(Clone, Debug)]
pub(crate) struct StepResult {
    /// The reasons why the step failed. Empty if it passed.
    failures: Vec<String>,
    /// Whether a retry would give the same result.
    is_final: bool,
    evidence: bottleneck::Evidence,
}

/// The quantity that a search increases, with its names for messages and metrics.
#[derive(Clone, Copy)]
struct Dimension {
    /// The unit that follows a value in messages, such as `req/s`.
    display_unit: &'static str,
    /// The suffix that follows a value in the name of a step. If empty, `display_unit` is used.
    step_suffix: &'static str,
    /// The names of the metrics for the highest passing value and the lowest failing value. `unit` is their unit.
    metric_names: [&'static MetricName<'static>; 2],
    unit: &'static str,
    /// The explanation for a search that ends although all thresholds pass.
    upper_bound_hint: &'static str,
    /// The advice if the load generator is the bottleneck.
    load_generator_hint: Option<&'static str>,
}

const REQUESTS: Dimension = Dimension {
    display_unit: "req/s",
    step_suffix: "/s",
    metric_names: [metric::HIGHEST_RATE, metric::LOWEST_RATE_MISSED],
    unit: "requests-per-second",
    upper_bound_hint: RAISE_TO_HINT,
    load_generator_hint: None,
};
const ITERATIONS: Dimension = Dimension {
    display_unit: "iterations/s",
    unit: "iterations-per-second",
    ..REQUESTS
};
const PODS: Dimension = Dimension {
    display_unit: "pods/s",
    unit: "objects-per-second",
    // Pods are always created from this machine, so more runners would not help.
    load_generator_hint: Some(
        "the load generator cannot create pods any faster: run the search from another machine",
    ),
    ..REQUESTS
};
const OBJECTS: Dimension = Dimension {
    display_unit: "objects/s",
    load_generator_hint: Some(
        "the load generator cannot create objects any faster: run the search from another machine",
    ),
    ..PODS
};

/// Explanations for a search that ends although all thresholds pass.
const RAISE_TO_HINT: &str = "which is the upper bound of the search; raise --to";
const NO_CAPACITY_HINT: &str =
    "and the cluster has no capacity for a step with more pods; add nodes, or use shorter steps";

struct Search;

impl Benchmark for Search {
    type Config = Config;

    fn wanted_grants() -> Vec<String> {
        // Needed to determine the cluster's free pod capacity.
        let capacity_grants = ["list:nodes", "list:pods"];
        let grow_grants = ["create:nodes"];
        let grants = capacity_grants.into_iter().chain(grow_grants);
        grants.map(str::to_owned).collect()
    }

    fn run(context: RunContext, config: Config) -> Result<Verdict, Failure> {
        if let Some(grow) = &config.grow {
            return search_growth(&context, grow, &config);
        }
        match (&config.profile, &config.pod, &config.operator) {
            (None, None, Some(file)) => search_operator(&context, file, &config),
            (Some(profile), None, None) => {
                let load = request_rate_step::RequestWorkload::new(profile, &config)?;
                register_thresholds(load.thresholds())?;
                load.validate(config.from)?;
                warn_before_start(load.short_step_warning(config.from));
                if context.dry_run {
                    load.declare_highest_step(config.to);
                    findings::info(code::DRY_RUN, &load.describe_plan());
                    return Ok(Verdict::passed("no requests were sent"));
                }
                let dimension = if load.has_workflows() {
                    ITERATIONS
                } else {
                    REQUESTS
                };
                search(
                    &config,
                    dimension,
                    |rate| load.step_seconds(rate) as f64,
                    |rate| load.short_step_warning(rate),
                    |rate, name| load.run_step(rate, name),
                )
            }
            (None, Some(pod), None) => {
                let mut workload = pod_rate_step::PodWorkload::new(&context, pod, &config)?;
                register_thresholds(workload.thresholds())?;
                if context.dry_run {
                    findings::info(code::DRY_RUN, &workload.describe_plan());
                    declare_objects(&context, pod);
                    return Ok(Verdict::passed("nothing was created"));
                }
                let max_rate = workload.prepare()?;
                let dimension = if max_rate < config.to {
                    Dimension {
                        upper_bound_hint: NO_CAPACITY_HINT,
                        ..PODS
                    }
                } else {
                    PODS
                };
                let config = Config {
                    to: config.to.min(max_rate),
                    ..config.clone()
                };
                search(
                    &config,
                    dimension,
                    |rate| workload.step_seconds(rate),
                    |_| None,
                    |rate, name| workload.run_step(rate, name),
                )
            }
            _ => Err(Failure::invalid_config(
                "profile",
                "set one of `profile` (to search for request throughput), `pod` (for pod creation throughput) and `operator` (for reconcile throughput)",
            )),
        }
    }
}

kperf_sdk::export_benchmark!(Search);

/// Declares the objects of a search in a dry run. The host denies these calls, but checks the permissions for them.
fn declare_objects(context: &RunContext, manifest: &Value) {
    let namespace = context.name("search");
    cluster::create_namespace(&namespace, &[]).ok();
    let copy = json!({
        "apiVersion": manifest["apiVersion"],
        "kind": manifest["kind"],
        "metadata": {"generateName": "copy-", "namespace": namespace},
    });
    cluster::create(&copy.to_string()).ok();
}

/// Searches for the highest rate at which a controller reconciles the objects of an operator file.
fn search_operator(
    context: &RunContext,
    file: &Value,
    config: &Config,
) -> Result<Verdict, Failure> {
    let steps = operator_rate_step::OperatorSteps::new(context, file, config)?;
    register_thresholds(steps.thresholds())?;
    if context.dry_run {
        steps.preview(context);
        return Ok(Verdict::passed("nothing was created"));
    }
    run::apply_setup()?;
    let max_rate = operator_rate_step::MAX_OBJECTS / config.step_seconds as f64;
    let config = Config {
        to: config.to.min(max_rate),
        ..config.clone()
    };
    search(
        &config,
        OBJECTS,
        |rate| steps.step_seconds(rate),
        |_| None,
        |rate, name| steps.run_step(rate, name),
    )
}

/// Searches for the highest number of nodes, watchers or objects at which all thresholds pass.
fn search_growth(
    context: &RunContext,
    grow: &scale_step::Grow,
    config: &Config,
) -> Result<Verdict, Failure> {
    let mut workload = scale_step::GrowthWorkload::new(context, grow, config)?;
    register_thresholds(workload.thresholds())?;
    workload.validate()?;
    warn_before_start(workload.short_step_warning());
    if context.dry_run {
        findings::info(code::DRY_RUN, &workload.describe_plan());
        if let scale_step::Grow::Objects { manifest, .. } = grow {
            declare_objects(context, manifest);
        }
        return Ok(Verdict::passed("nothing was created"));
    }
    workload.prepare()?;
    let dimension = Dimension {
        display_unit: workload.noun(),
        step_suffix: "",
        metric_names: [metric::HIGHEST_COUNT, metric::LOWEST_COUNT_MISSED],
        unit: "count",
        upper_bound_hint: RAISE_TO_HINT,
        load_generator_hint: None,
    };
    search(
        config,
        dimension,
        |_| workload.step_seconds() as f64,
        |_| workload.short_step_warning(),
        |size, name| workload.run_step(size, name),
    )
}

/// Logs the warning, because a finding would appear only after the search.
fn warn_before_start(warning: Option<String>) {
    if let Some(warning) = warning {
        kperf_sdk::warn!("{warning}");
    }
}

/// Validates the thresholds before any load is sent, and records their limits.
fn register_thresholds(thresholds: &[String]) -> Result<(), Failure> {
    run::judge("", thresholds, None)
        .map_err(|failure| Failure::invalid_config("limits", failure.message))?;
    thresholds::report_latency_thresholds(thresholds, None);
    Ok(())
}

fn report_step(name: &str, value: f64, unit: &str, step: &StepResult) {
    let result = if step.failures.is_empty() {
        "pass"
    } else {
        "fail"
    };
    let reason = step.failures.join(", ");
    let labels = [
        ("step", name),
        ("result", result),
        ("reason", reason.as_str()),
    ];
    run::report_metric(metric::SEARCH_STEP, value, unit, &labels.map(Label::from));
}

/// The reason why a search stopped before it reached the requested precision.
#[derive(Clone, Debug)]
enum EarlyStop {
    /// The time or the steps ran out. The bounds found so far may still be a valid result.
    Exhausted(&'static str),
    /// A step could not be run.
    StepError(String),
}

impl EarlyStop {
    fn reason(&self) -> &str {
        match self {
            Self::Exhausted(reason) => reason,
            Self::StepError(reason) => reason,
        }
    }
}

const TIMED_OUT: EarlyStop = EarlyStop::Exhausted("the time limit was reached");
const UNSTABLE: EarlyStop = EarlyStop::Exhausted(
    "results are unstable: the same rate both passes and fails; stop other workloads on the server's machine",
);

/// Keeps the search within the user's time limit.
struct TimeBudget {
    /// `None` means no time limit.
    deadline_ns: Option<u64>,
    /// How much longer the last step took than planned.
    overhead_ns: u64,
}

impl TimeBudget {
    fn new(seconds: Option<u64>) -> Self {
        Self {
            deadline_ns: seconds
                .map(|seconds| run::now_ns().saturating_add(seconds * 1_000_000_000)),
            overhead_ns: 0,
        }
    }

    /// Returns true if a step of this duration is expected to end before the deadline.
    fn has_time(&self, planned_ns: u64) -> bool {
        let end_ns = run::now_ns() + planned_ns + self.overhead_ns;
        self.deadline_ns
            .is_none_or(|deadline_ns| end_ns <= deadline_ns)
    }

    fn measure<T>(&mut self, planned_ns: u64, step: impl FnOnce() -> T) -> T {
        let start_ns = run::now_ns();
        let result = step();
        let elapsed_ns = run::now_ns().saturating_sub(start_ns);
        self.overhead_ns = elapsed_ns.saturating_sub(planned_ns);
        result
    }
}

/// Searches for the highest rate at which `run_step` passes. `step_seconds` returns the duration of a step at a given
/// rate, and `short_step_warning` explains why a pass at that rate is unreliable.
fn search(
    config: &Config,
    dimension: Dimension,
    step_seconds: impl Fn(f64) -> f64,
    short_step_warning: impl Fn(f64) -> Option<String>,
    run_step: impl Fn(f64, &str) -> Result<StepResult, Failure>,
) -> Result<Verdict, Failure> {
    let unit = dimension.display_unit;
    let mut rate_search = RateSearch::new(config.from, config.to, config.precision);
    if config.grow.is_some() {
        rate_search = rate_search.integers_only();
    }
    let mut steps: Vec<(f64, StepResult)> = Vec::new();
    let mut budget = TimeBudget::new(config.timeout_seconds);
    let mut early_stop = None;
    while let Some(rate) = rate_search.next() {
        let planned_ns = (step_seconds(rate) * 1e9) as u64;
        // Always run the first step, so that there is at least one result.
        if !steps.is_empty() && !budget.has_time(planned_ns) {
            early_stop = Some(TIMED_OUT);
            break;
        }
        let attempt_suffix = match steps
            .iter()
            .filter(|(step_rate, _)| step_rate.total_cmp(&rate).is_eq())
            .count()
        {
            0 => String::new(),
            1 => " again".to_owned(),
            attempts => format!(", try {}", attempts + 1),
        };
        let name = match dimension.step_suffix {
            "" => format!("{rate} {unit}{attempt_suffix}"),
            suffix => format!("{rate}{suffix}{attempt_suffix}"),
        };
        run::progress(&format!("{rate} {unit}{attempt_suffix}"), 0, 0);
        run::monitor(&name, &config.limits)?;
        let result = match budget.measure(planned_ns, || run_step(rate, &name)) {
            Ok(result) => result,
            // If a lower rate passed, an error at this rate means that the server has reached its capacity. Otherwise
            // the search has no result.
            Err(failure)
                if rate_search.highest_passed().is_some() || failure.code == "not-measured" =>
            {
                let reason = format!("at {rate} {unit}: {}", failure.message);
                early_stop = Some(EarlyStop::StepError(reason));
                break;
            }
            Err(failure) => return Err(failure),
        };
        let outcome = match &result {
            passed if passed.failures.is_empty() => StepOutcome::Passed,
            failed if failed.is_final => StepOutcome::FailedPermanently,
            _ => StepOutcome::Failed,
        };
        rate_search.record(rate, outcome);
        report_step(&name, rate, dimension.unit, &result);
        steps.push((rate, result));
        if outcome == StepOutcome::Passed && rate_search.highest_passed() == Some(rate) {
            run::conclude_from(&name);
        }
        // This description is shown as the result if the user interrupts the search.
        if let Some(rate) = rate_search.highest_passed() {
            run::describe(&format!("search: passed at {rate} {unit}"));
        }
    }
    if rate_search.is_unstable() {
        early_stop = Some(UNSTABLE);
    }
    let attempts = |rate: Option<f64>, passed: bool| {
        let is_match = move |(step_rate, step): &&(f64, StepResult)| {
            Some(*step_rate) == rate && step.failures.is_empty() == passed
        };
        steps.iter().filter(is_match)
    };
    // The last passing attempt is the most recent, so it is the most representative.
    let highest_passed = attempts(rate_search.highest_passed(), true)
        .next_back()
        .cloned();
    let failed_steps: Vec<_> = attempts(rate_search.lowest_failed(), false).collect();
    let evidence: Vec<_> = failed_steps
        .iter()
        .map(|(_, step)| &step.evidence)
        .collect();
    let baseline = highest_passed.as_ref().map(|(_, step)| &step.evidence);
    let (index, diagnosis) = bottleneck::diagnose(&evidence, baseline)?.unzip();
    let lowest_failed = index
        .map_or(failed_steps.last(), |index| failed_steps.get(index))
        .copied()
        .cloned();
    if let Some(((_, step), diagnosis)) = lowest_failed.as_ref().zip(diagnosis.as_ref()) {
        run::report_diagnosis(&step.evidence.part, diagnosis);
    }
    for (name, bound) in dimension
        .metric_names
        .into_iter()
        .zip([&highest_passed, &lowest_failed])
    {
        if let Some((rate, _)) = bound {
            run::report_metric(name, *rate, dimension.unit, &[]);
        }
    }
    let is_conclusive = match early_stop {
        None => true,
        Some(EarlyStop::Exhausted(_)) => rate_search.is_close(),
        Some(EarlyStop::StepError(_)) => false,
    };
    let mut verdict = conclude(
        dimension,
        highest_passed,
        lowest_failed,
        diagnosis.as_ref(),
        early_stop,
        is_conclusive,
    );
    if let Some(warning) = rate_search.highest_passed().and_then(short_step_warning) {
        verdict.message.push_str(&format!(". Warning: {warning}"));
    }
    if !verdict.passed {
        findings::info(code::INCONCLUSIVE, "the search did not find the capacity");
    }
    Ok(verdict)
}

/// Builds the conclusion of the search. `is_conclusive` is true if the two bounds are close enough to be a result.
fn conclude(
    Dimension {
        display_unit: unit,
        upper_bound_hint,
        load_generator_hint,
        ..
    }: Dimension,
    highest_passed: Option<(f64, StepResult)>,
    lowest_failed: Option<(f64, StepResult)>,
    diagnosis: Option<&run::Diagnosis>,
    early_stop: Option<EarlyStop>,
    is_conclusive: bool,
) -> Verdict {
    let describe_failures = |step: &StepResult| step.failures.join(", ");
    let stop_note = early_stop
        .as_ref()
        .map(|early_stop| format!(". The search stopped early: {}", early_stop.reason()))
        .unwrap_or_default();
    let bottleneck = diagnosis.map_or_else(String::new, |diagnosis| {
        format!(
            ". Latency: {}. Bottleneck: {}",
            diagnosis.breakdown, diagnosis.explanation
        )
    });
    let Some((passed_rate, _)) = highest_passed else {
        return Verdict::failed(match lowest_failed {
            Some((rate, step)) => format!(
                "inconclusive: even the lowest step, {rate} {unit}, failed: {}{bottleneck}{stop_note}",
                describe_failures(&step)
            ),
            None => format!("inconclusive: no step has a result{stop_note}"),
        });
    };
    let Some((rate, step)) = lowest_failed else {
        return Verdict::failed(match early_stop {
            Some(_) => {
                format!("inconclusive: all thresholds passed up to {passed_rate} {unit}{stop_note}")
            }
            None => format!(
                "inconclusive: all thresholds passed up to {passed_rate} {unit}, {upper_bound_hint}"
            ),
        });
    };
    if !is_conclusive {
        return Verdict::failed(format!(
            "inconclusive: all thresholds passed up to {passed_rate} {unit}; at {rate} {unit}, {}{bottleneck}{stop_note}",
            describe_failures(&step)
        ));
    }
    if diagnosis.is_some_and(|diagnosis| diagnosis.is_generator_limited) {
        let reason = load_generator_hint.unwrap_or("the load generator was the bottleneck");
        return Verdict::failed(format!(
            "inconclusive: the server sustains at least {passed_rate} {unit}, but {reason}{bottleneck}"
        ));
    }
    Verdict::passed(format!(
        "capacity is between {passed_rate} and {rate} {unit}: at {rate} {unit}, {}{bottleneck}{stop_note}",
        describe_failures(&step)
    ))
}
