//! The result of a run and of each threshold, in the words of the terminal summary.

use kperf_sdk::report::{EndState, LoadGeneratorStatus, Outcome, Report, Threshold};

/// How good a value or message is, which determines its colour.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Status {
    Fail,
    Warning,
    Pass,
    #[default]
    Neutral,
}

impl Status {
    pub(crate) fn css_class(self) -> &'static str {
        match self {
            Self::Fail => "fail",
            Self::Warning => "warn",
            Self::Pass => "pass",
            Self::Neutral => "neutral",
        }
    }
}

/// A word such as `PASS`, and its colour.
pub(crate) type Verdict = (&'static str, Status);

pub(crate) const PASS: Verdict = ("PASS", Status::Pass);
pub(crate) const FAIL: Verdict = ("FAIL", Status::Fail);
const NOT_EVALUATED: Verdict = ("NOT EVALUATED", Status::Warning);

pub(crate) fn run_verdict(report: &Report) -> Verdict {
    match outcome(report) {
        Some(Outcome::Passed) => PASS,
        Some(Outcome::Failed) => FAIL,
        Some(Outcome::Inconclusive) => ("INCONCLUSIVE", Status::Warning),
        Some(Outcome::Completed) => ("COMPLETED", Status::Neutral),
        _ => ("ERROR", Status::Fail),
    }
}

pub(crate) fn threshold_verdict(threshold: &Threshold, report: &Report) -> Verdict {
    // The host gives a reason to each threshold that a saturated load generator invalidates.
    let is_invalidated = is_generator_bottleneck(report) && !threshold.reason.is_empty();
    if threshold.passed {
        PASS
    } else if threshold.measured.is_none() || is_invalidated {
        NOT_EVALUATED
    } else {
        FAIL
    }
}

fn is_generator_bottleneck(report: &Report) -> bool {
    report.load_generator_status() == Some(LoadGeneratorStatus::Saturated)
        && !report.is_server_behind()
}

/// Returns the outcome. Reports of the first release have none, so it is derived from their other fields.
fn outcome(report: &Report) -> Option<Outcome> {
    let has_finding = |code: &str| report.findings.iter().any(|finding| finding.code == code);
    let has_threshold = |verdict: Verdict| {
        let mut thresholds = report.thresholds.iter();
        thresholds.any(|threshold| threshold_verdict(threshold, report) == verdict)
    };
    match report.answer.outcome() {
        // A benchmark can only pass or fail, so it adds a finding if it failed for lack of a result.
        Some(Outcome::Failed) if has_finding("inconclusive") && !has_threshold(FAIL) => {
            return Some(Outcome::Inconclusive);
        }
        outcome if !report.answer.is_empty() => return outcome,
        _ => {}
    }
    let has_no_success = report.overall.sent > 0 && report.overall.succeeded == 0;
    Some(if report.end_state() != Some(EndState::Completed) {
        Outcome::Error
    } else if has_finding("benchmark/failed") || has_threshold(FAIL) {
        Outcome::Failed
    } else if has_no_success || has_threshold(NOT_EVALUATED) {
        Outcome::Inconclusive
    } else if has_finding("benchmark/passed") || has_threshold(PASS) {
        Outcome::Passed
    } else {
        Outcome::Completed
    })
}
