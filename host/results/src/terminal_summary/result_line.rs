//! The last line of the output, such as `RESULT: FAIL (1 of 2 thresholds failed, exit code 3)`.

use kperf_report::{ConditionKind, CriterionStatus, EndState, Outcome, Report};
use run_result::{RunResult, ThresholdRow, ThresholdStatus, is_benchmark};

use super::{
    layout::{Style, Tone},
    number_format,
};
use crate::{
    compare::{Measure, capacity::CapacityMetrics, stored_result_reason},
    descriptor::{MetricRole, is_search, with_role},
    local_processes::has_exited_program,
    overall_result::{no_success_outcome, no_successful_request, unfinished_workflow},
    threshold::{describe_exceeded_limits, undelivered_work},
};

/// The result of a run or a comparison, and its reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResultLine {
    pub kind: RunResult,
    /// A few words of this program's own text, never text from a plugin, a server or a file. May be empty
    /// for a completed run and for an error.
    pub reason: String,
}

impl ResultLine {
    pub fn new(kind: RunResult, reason: impl Into<String>) -> Self {
        Self {
            kind,
            reason: reason.into(),
        }
    }

    pub fn from_report(report: &Report) -> Self {
        let is_comparison = run_result::is_comparison(report);
        let thresholds =
            |status, verb| count_thresholds(report, status, verb).filter(|_| !is_comparison);
        let kind = RunResult::of(report);
        if let Some(table) = run_result::experiment::Table::from_report(report) {
            return Self::new(kind, super::experiment::result_reason(report, &table, kind));
        }
        if let Some(reason) = stored_result_reason(report) {
            return Self::new(kind, reason);
        }
        let subject = if is_comparison {
            "the comparison"
        } else {
            "the benchmark"
        };
        let reason = match kind {
            RunResult::Pass if run_result::is_check(report) && !is_comparison => {
                super::check::pass_reason(report)
            }
            RunResult::Pass => search_result(report)
                .or_else(|| thresholds(ThresholdStatus::Passed, "passed"))
                .or_else(|| degraded_loads(report))
                .unwrap_or_else(|| format!("{subject} passed")),
            RunResult::Inconclusive => thresholds(ThresholdStatus::NotEvaluated, "not evaluated")
                .unwrap_or_else(|| inconclusive_reason(report).to_owned()),
            RunResult::Fail => thresholds(ThresholdStatus::Failed, "failed")
                .into_iter()
                .chain(describe_exceeded_limits(report))
                .reduce(|count, causes| format!("{count}; {causes}"))
                .unwrap_or_else(|| format!("{subject} failed")),
            RunResult::Error => error_reason(report).to_owned(),
            RunResult::Completed => load_result(report).unwrap_or_default(),
        };
        Self::new(kind, reason)
    }

    /// Returns the worst of the results of a command's runs, or `None` if there are none.
    pub fn worst(results: &[Self]) -> Option<Self> {
        if let [only] = results {
            return Some(only.clone());
        }
        let kind = results.iter().map(|result| result.kind).max()?;
        let matching = results.iter().filter(|result| result.kind == kind).count();
        let total = results.len();
        let verb = match kind {
            // The other runs had nothing to evaluate, which "1 of 2 runs passed" would present as a failure.
            RunResult::Pass if matching < total => {
                let passed = kperf_text::count(matching, "run");
                let others = total - matching;
                return Some(Self::new(
                    kind,
                    format!("{passed} passed, {others} had no thresholds"),
                ));
            }
            RunResult::Completed => "completed",
            RunResult::Pass => "passed",
            RunResult::Inconclusive => "inconclusive",
            RunResult::Fail => "failed",
            RunResult::Error => "had an error",
        };
        Some(Self::new(
            kind,
            format!("{matching} of {total} runs {verb}"),
        ))
    }

    /// Renders the line, with its line break.
    pub fn render(&self, exit_code: u8, style: Style) -> String {
        let word = self.kind.label();
        let tone = match self.kind {
            RunResult::Completed => Tone::Heading,
            RunResult::Pass => Tone::Good,
            RunResult::Inconclusive => Tone::Caution,
            RunResult::Fail | RunResult::Error => Tone::Bad,
        };
        let details = match (self.reason.as_str(), exit_code) {
            ("", 0) => String::new(),
            ("", code) => format!(" (exit code {code})"),
            (reason, 0) => format!(" ({reason})"),
            (reason, code) => format!(" ({reason}, exit code {code})"),
        };
        format!(
            "{}{details}\n",
            style.paint(&format!("RESULT: {word}"), tone)
        )
    }
}

/// The main figures of a single load without thresholds. `None` if the conclusion has a caveat about them.
fn load_result(report: &Report) -> Option<String> {
    let p99 = report.overall.response_time.quantile_ns(0.99)?;
    let rate = run_result::rates::Rates::from_report(report).throughput;
    let (p99, rate) = (number_format::nanoseconds(p99), number_format::rate(rate));
    (report.phases.len() == 1 && !is_benchmark(report) && report.answer.message.is_empty())
        .then(|| format!("p99 {p99} at {rate} req/s, no thresholds"))
}

/// Only thresholds fail an incident, so an incident passes although it has degraded a load.
fn degraded_loads(report: &Report) -> Option<String> {
    let loads = with_role(report, MetricRole::Degraded);
    let degraded = loads.filter(|load| load.value > 0.0).count();
    let loads = kperf_text::count(degraded, "load");
    (degraded > 0).then(|| format!("{loads} degraded, but only a threshold can fail an incident"))
}

/// The reason of an inconclusive result that no threshold explains. The conclusion has the details.
fn inconclusive_reason(report: &Report) -> &'static str {
    if report.end_state() == Some(EndState::Interrupted) {
        "the run was cut short"
    } else if report.facts.has(ConditionKind::AllDenied) {
        "every operation is denied"
    } else if no_successful_request(report).is_some() {
        "no request succeeded"
    } else if undelivered_work(report) == Some(ConditionKind::WebhookFailedOpen) {
        "a webhook failed open"
    } else if is_search(report) {
        "the search did not find the capacity"
    } else if report.facts.benchmark_result() > Some(CriterionStatus::Passed) {
        "the benchmark has too little evidence"
    } else if report.facts.has(ConditionKind::WatchesNotHeld) {
        "the watches were not held"
    } else if report.facts.has(ConditionKind::MeasurementsOmitted) {
        "the report lacks measurements"
    } else if no_success_outcome(report).is_some() {
        "a workflow never succeeded"
    } else if unfinished_workflow(report).is_some() {
        "iterations did not finish"
    } else if undelivered_work(report).is_some() {
        "the load was not delivered"
    } else if report.thresholds.iter().any(|threshold| threshold.implicit) {
        "too much work may have failed"
    } else if run_result::is_comparison(report) {
        "a regression cannot be ruled out"
    } else {
        // Only a merged report is left, whose totals hide the run.
        "a merged run has no valid result"
    }
}

/// Empty if only the conclusion has the cause.
fn error_reason(report: &Report) -> &'static str {
    match report.answer.outcome() {
        _ if has_exited_program(report) => "a started program exited early",
        Some(Outcome::Incomplete) => "results are missing",
        _ if report.facts.has(ConditionKind::PluginTimedOut) => "timed out",
        // The cause may be the server or the set-up instead of the plugin.
        Some(Outcome::Error) if is_benchmark(report) => "the benchmark could not finish",
        _ => "",
    }
}

/// Returns `1 of 2 thresholds failed`, or `None` if no threshold has the status. Implicit thresholds do not count.
fn count_thresholds(report: &Report, status: ThresholdStatus, verb: &str) -> Option<String> {
    let mut rows = ThresholdRow::from_report(report);
    rows.retain(|row| row.threshold.is_none_or(|threshold| !threshold.implicit));
    let matching = rows.iter().filter(|row| row.status == status).count();
    // A benchmark need not report those of its own thresholds that passed, so their total is unknown.
    let count = if rows.iter().all(|row| row.threshold.is_some()) {
        let total = kperf_text::count(rows.len(), "threshold");
        format!("{matching} of {total}")
    } else {
        kperf_text::count(matching, "threshold")
    };
    (matching > 0).then(|| format!("{count} {verb}"))
}

/// Returns `None` unless the report has exactly one result of a search. Merged searches have one for each run.
fn search_result(report: &Report) -> Option<String> {
    let capacity = CapacityMetrics::from_report(report)?;
    let [highest] = Vec::from_iter(run_result::named(report, &capacity.passed))[..] else {
        return None;
    };
    Some(match capacity.measure {
        Measure::Rate => format!(
            "highest passing rate {}/s",
            number_format::value(highest.value, "")
        ),
        _ => format!(
            "highest passing count {}",
            number_format::count(highest.value as u64)
        ),
    })
}
