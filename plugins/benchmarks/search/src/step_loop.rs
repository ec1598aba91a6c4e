//! Runs the steps of a search within its time limit, and reports the bounds that they have found.

use kperf_sdk::benchmark::prelude::*;

use crate::{
    Config, StepResult, bottleneck,
    conclusion::{EarlyStop, conclude},
    dimension::Dimension,
    names::{code, metric},
    rate_bisection::{RateSearch, StepOutcome},
    replicas::ConnectionCheck,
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
        self.overhead_ns =
            elapsed_ns.saturating_sub(planned_ns + (result.added_seconds * 1e9) as u64);
        Ok(result)
    }
}

/// Searches for the highest rate at which `run_step` passes. `step_seconds` returns the duration of a step at a given
/// rate, and `short_step_warning` explains why a pass at that rate is unreliable.
/// `connections` is `None` if the search sends no load.
pub(crate) fn search(
    config: &Config,
    dimension: Dimension,
    connections: Option<&ConnectionCheck>,
    step_seconds: impl Fn(f64) -> f64,
    short_step_warning: impl Fn(f64) -> Option<String>,
    run_step: impl Fn(f64, &str) -> Result<StepResult, Failure>,
) -> Result<Verdict, Failure> {
    let unit = dimension.display_unit;
    let mut rate_search = RateSearch::new(config.from, config.to, config.precision);
    if config.grow.is_some() {
        rate_search = rate_search.integers_only();
    }
    let mut steps: Vec<Attempt> = Vec::new();
    let mut budget = TimeBudget::new(config.timeout_seconds);
    let mut early_stop = None;
    while let Some(rate) = rate_search.next() {
        let planned_ns = (step_seconds(rate) * 1e9) as u64;
        // Always run the first step, so that there is at least one result.
        if !steps.is_empty() && !budget.has_time(planned_ns) {
            early_stop = Some(TIMED_OUT);
            break;
        }
        let attempt_suffix = attempt_suffix(&steps, rate);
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
                if rate_search.highest_passed().is_some()
                    || failure.code == "not-measured"
                    || failure.code == "invalid-config" && !steps.is_empty() =>
            {
                let reason = format!("at {rate} {unit}: {}", failure.message);
                early_stop = Some(EarlyStop::StepError(reason));
                break;
            }
            Err(failure) => return Err(failure),
        };
        let outcome = step_outcome(&result);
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
    report_result(
        &rate_search,
        &steps,
        early_stop,
        dimension,
        connections,
        short_step_warning,
    )
}

/// Distinguishes the names of repeated steps at one rate.
fn attempt_suffix(steps: &[Attempt], rate: f64) -> String {
    match steps
        .iter()
        .filter(|(step_rate, _)| step_rate.total_cmp(&rate).is_eq())
        .count()
    {
        0 => String::new(),
        1 => " again".to_owned(),
        attempts => format!(", try {}", attempts + 1),
    }
}

fn step_outcome(result: &StepResult) -> StepOutcome {
    match result {
        passed if passed.failures.is_empty() => StepOutcome::Passed,
        failed if failed.is_long && !failed.is_inconclusive() => StepOutcome::Confirmed,
        failed if failed.is_incomplete => StepOutcome::Incomplete,
        _ => StepOutcome::Failed,
    }
}

/// Reports the bounds of a finished search, the diagnosis of its lowest failing step, and its caveats.
fn report_result(
    rate_search: &RateSearch,
    steps: &[Attempt],
    early_stop: Option<EarlyStop>,
    dimension: Dimension,
    connections: Option<&ConnectionCheck>,
    short_step_warning: impl Fn(f64) -> Option<String>,
) -> Result<Verdict, Failure> {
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
    let (diagnosed_index, diagnosis) = bottleneck::diagnose(&evidence, baseline)?.unzip();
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
        is_conclusive,
    );
    // The diagnosis reports an uneven load as a fact, which makes a warning about the connections redundant.
    let mut diagnosed = diagnosis.iter().flat_map(|diagnosis| &diagnosis.findings);
    let is_uneven = diagnosed.any(|finding| finding.code == code::SERVER_UNEVEN_LOAD);
    let caveats = [
        connections
            .filter(|_| !is_uneven)
            .and_then(ConnectionCheck::warning),
        lower.and_then(short_step_warning),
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
