//! The result of a run and of each threshold, in the words of the terminal summary.

use kperf_sdk::report::Report;
use run_result::{RunResult, ThresholdStatus};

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

pub(crate) fn run_verdict(report: &Report) -> Verdict {
    let result = RunResult::of(report);
    let status = match result {
        RunResult::Pass => Status::Pass,
        RunResult::Fail | RunResult::Error => Status::Fail,
        RunResult::Inconclusive => Status::Warning,
        RunResult::Completed => Status::Neutral,
    };
    (result.label(), status)
}

pub(crate) fn threshold_verdict(result: ThresholdStatus) -> Verdict {
    let status = match result {
        ThresholdStatus::Passed => Status::Pass,
        ThresholdStatus::Failed => Status::Fail,
        ThresholdStatus::NotEvaluated => Status::Warning,
    };
    (result.label(), status)
}
