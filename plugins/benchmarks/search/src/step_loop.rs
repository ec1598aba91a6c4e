//! Runs the steps of a search within its time limit, and reports the bounds that they have found.

use kperf_sdk::benchmark::prelude::*;

use crate::{
    Config, bottleneck,
    conclusion::{EarlyStop, conclude},
    dimension::Dimension,
    names::{code, metric},
    rate_bisection::RateSearch,
    replicas::ConnectionCheck,
    steps::{NextStep, StepResult, Steps},
    sustained_rate::SustainedSearch,
};

/// The host truncates labels to 256 bytes, even within a word.
const MAX_REASON_BYTES: usize = 250;
const UNCONFIRMED: &str =
    "the upper bound is unconfirmed, because the search ended before it could repeat that step";
const TIMED_OUT: EarlyStop = EarlyStop::Exhausted("the time limit was reached");
const UNSTABLE: EarlyStop = EarlyStop::Exhausted(
    "results are unstable: the same rate both passes and fails; stop other workloads on the server's machine",
);

/// The rate of a step, and its result.
type Attempt = (f64, StepResult);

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

    fn measure(
        &mut self,
        planned_ns: u64,
        step: impl FnOnce() -> Result<StepResult, Failure>,
    ) -> Result<StepResult, Failure> {
        let start_ns = run::now_ns();
        let result = step()?;
        let elapsed_ns = run::now_ns().saturating_sub(start_ns);
        let expected_ns = planned_ns.saturating_add_signed((result.added_seconds * 1e9) as i64);
        self.overhead_ns = elapsed_ns.saturating_sub(expected_ns);
        Ok(result)
    }
}

/// Searches for the highest rate at which the steps of `workload` pass.
pub(crate) fn search(
    config: &Config,
    dimension: Dimension,
    workload: &impl Steps,
) -> Result<Verdict, Failure> {
    let unit = dimension.display_unit;
    let mut bisection = RateSearch::new(config.from, config.to, config.precision);
    if config.grow.is_some() {
        bisection = bisection.integers_only();
    }
    let mut search = SustainedSearch::new(bisection, config.step_seconds as f64);
    let mut steps: Vec<Attempt> = Vec::new();
    let mut budget = TimeBudget::new(config.timeout_seconds);
    let mut early_stop = None;
    while let Some(step) = search.next() {
        let rate = step.rate;
        if let Some(reason) = step.long_seconds.and_then(|_| workload.length_limit(step)) {
            early_stop = Some(EarlyStop::Exhausted(reason));
            break;
        }
        let expected_seconds = workload.expected_seconds(step);
        let planned_ns = (expected_seconds * 1e9) as u64;
        // Always run the first step, so that there is at least one result.
        if !steps.is_empty() && !budget.has_time(planned_ns) {
            early_stop = Some(TIMED_OUT);
            break;
        }
        let suffix = attempt_suffix(&steps, step);
        let attempt = || run_step(workload, step, dimension, &suffix, &config.limits);
        let result = match budget.measure(planned_ns, attempt) {
            Ok(result) => result,
            // If a lower rate passed, an error at this rate means that the server has reached its capacity. Otherwise
            // the search has no result.
            Err(failure)
                if search.bounds().highest_passed().is_some()
                    || search.unconfirmed_pass().is_some()
                    || failure.code == "not-measured"
                    || failure.code == "invalid-config" && !steps.is_empty() =>
            {
                let reason = format!("at {rate} {unit}: {}", failure.message);
                early_stop = Some(EarlyStop::StepError(reason));
                break;
            }
            Err(failure) => return Err(failure),
        };
        search.record(result.finished(step, expected_seconds));
        let highest_passed = search.bounds().highest_passed();
        if result.failures.is_empty() && highest_passed == Some(rate) {
            run::conclude_from(&step_name(rate, dimension, &suffix));
        }
        steps.push((rate, result));
        // This description is shown as the result if the user interrupts the search.
        match (highest_passed, search.unconfirmed_pass()) {
            (Some(rate), _) => run::describe(&format!("search: passed at {rate} {unit}")),
            (None, Some(_)) => run::describe("search: no rate is confirmed yet"),
            (None, None) => {}
        }
    }
    if search.bounds().is_unstable() {
        early_stop = Some(UNSTABLE);
    }
    if let Some(step) = lighter_step(&search.bounds(), workload)
        && early_stop.is_none()
        && budget.has_time((workload.expected_seconds(step) * 1e9) as u64)
    {
        // The capacity is known, so an error in this step only leaves its cause undecided.
        run_step(workload, step, dimension, ", lighter", &config.limits).ok();
    }
    report_result(&search, &steps, early_stop, dimension, workload)
}

fn run_step(
    workload: &impl Steps,
    step: NextStep,
    dimension: Dimension,
    suffix: &str,
    thresholds: &[String],
) -> Result<StepResult, Failure> {
    let (rate, unit) = (step.rate, dimension.display_unit);
    let name = step_name(rate, dimension, suffix);
    run::progress(&format!("{rate} {unit}{suffix}"), 0, 0);
    run::monitor(&name, thresholds)?;
    let result = workload.run(step, &name)?;
    report_step(&name, rate, dimension.unit, &result);
    Ok(result)
}

fn step_name(rate: f64, dimension: Dimension, suffix: &str) -> String {
    match dimension.step_suffix {
        "" => format!("{rate} {}{suffix}", dimension.display_unit),
        unit => format!("{rate}{unit}{suffix}"),
    }
}

/// Returns a step at half of the capacity, if the cause of a slow controller depends on a comparison with it.
fn lighter_step(bounds: &RateSearch, workload: &impl Steps) -> Option<NextStep> {
    // A step with a given length is never extended, and has at least the usual length.
    let step = NextStep {
        long_seconds: Some(0.0),
        ..NextStep::usual(bounds.round(bounds.highest_passed()? / 2.0))
    };
    (workload
        .controller_steps()?
        .need_lighter_step(bounds.lowest_failed()?))
    .then_some(step)
}

/// Distinguishes the names of repeated steps at one rate.
fn attempt_suffix(steps: &[Attempt], step: NextStep) -> String {
    let earlier = steps.iter().filter(|(rate, _)| *rate == step.rate);
    let attempt = match earlier.count() {
        0 => String::new(),
        1 => " again".to_owned(),
        attempts => format!(", try {}", attempts + 1),
    };
    match step.long_seconds {
        Some(_) => format!("{attempt}, long"),
        None => attempt,
    }
}

/// Reports the bounds of a finished search, the diagnosis of its lowest failing step, and its caveats.
fn report_result(
    search: &SustainedSearch,
    steps: &[Attempt],
    early_stop: Option<EarlyStop>,
    dimension: Dimension,
    workload: &impl Steps,
) -> Result<Verdict, Failure> {
    let rate_search = search.bounds();
    // A search that has run out of time or steps still has a result if its bounds are close enough.
    let established = match early_stop {
        Some(EarlyStop::Exhausted(_)) => rate_search.established_range(),
        None | Some(EarlyStop::StepError(_)) => None,
    };
    let (lower, upper) = match established {
        Some((lower, upper)) => (Some(lower), Some(upper)),
        None => (rate_search.highest_passed(), rate_search.lowest_failed()),
    };
    let attempts = |rate: Option<f64>, passed: bool| {
        let is_match = move |(step_rate, step): &&Attempt| {
            Some(*step_rate) == rate && step.failures.is_empty() == passed
        };
        steps.iter().filter(is_match)
    };
    // The last passing attempt is the most recent, so it is the most representative.
    let highest_passed = attempts(lower, true).next_back().cloned();
    if let Some((_, step)) = &highest_passed {
        run::conclude_from(&step.evidence.part);
    }
    let failed_steps: Vec<_> = attempts(upper, false).collect();
    let evidence: Vec<_> = failed_steps
        .iter()
        .map(|(_, step)| &step.evidence)
        .collect();
    let baseline = highest_passed.as_ref().map(|(_, step)| &step.evidence);
    let (diagnosed_index, mut diagnosis) = bottleneck::diagnose(&evidence, baseline)?.unzip();
    if let Some(controller) = workload.controller_steps()
        && let Some((rate, step)) = failed_steps.last()
        && let Some(diagnosis) = &mut diagnosis
    {
        controller.explain(*rate, &step.evidence.part, diagnosis);
    }
    // The diagnosed attempt represents the upper bound. Without a diagnosis, the last attempt does.
    let lowest_failed = diagnosed_index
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
    let is_conclusive = early_stop.is_none() || established.is_some();
    let verdict = conclude(
        dimension,
        highest_passed,
        lowest_failed,
        diagnosis.as_ref(),
        early_stop,
        search.unconfirmed_pass(),
        is_conclusive,
    );
    // The diagnosis reports an uneven load as a fact, which makes a warning about the connections redundant.
    let mut diagnosed = diagnosis.iter().flat_map(|diagnosis| &diagnosis.findings);
    let is_uneven = diagnosed.any(|finding| finding.code == code::SERVER_UNEVEN_LOAD);
    let caveats = [
        workload
            .connection_check()
            .filter(|_| !is_uneven)
            .and_then(ConnectionCheck::warning),
        lower.and_then(|rate| workload.short_step_warning(rate)),
    ];
    for caveat in caveats.into_iter().flatten() {
        findings::warning(code::CAPACITY_UNCERTAIN, &caveat);
    }
    if established.is_none() && lower.is_some() && rate_search.is_unconfirmed() {
        findings::warning(code::INCONCLUSIVE, UNCONFIRMED);
    } else if !verdict.passed {
        findings::info(code::INCONCLUSIVE, "the search did not find the capacity");
    }
    Ok(verdict)
}

fn report_step(name: &str, value: f64, unit: &str, step: &StepResult) {
    let result = if step.failures.is_empty() {
        "pass"
    } else {
        "fail"
    };
    let mut reason = step.failures.join(", ");
    if reason.len() > MAX_REASON_BYTES {
        let spaces = reason.match_indices(' ').map(|(index, _)| index);
        let end = spaces.take_while(|index| *index <= MAX_REASON_BYTES).last();
        reason.replace_range(end.unwrap_or(reason.len()).., " …");
    }
    let labels = [
        ("step", name),
        ("result", result),
        ("reason", reason.as_str()),
    ];
    let inconclusive = step.is_inconclusive().then_some(("inconclusive", "true"));
    let labels = Vec::from_iter(labels.into_iter().chain(inconclusive).map(Label::from));
    run::report_metric(metric::SEARCH_STEP, value, unit, &labels);
}
