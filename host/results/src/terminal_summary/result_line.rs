//! The last line of the output, such as `RESULT: FAIL (1 of 2 thresholds failed, exit code 3)`.

use kperf_report::{Outcome, Report};

use super::{
    findings::INCONCLUSIVE,
    layout::{Style, Tone},
};
use crate::threshold::ThresholdStatus;

/// Ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ResultKind {
    /// There was nothing to evaluate.
    Completed,
    Pass,
    Inconclusive,
    Fail,
    Error,
}

impl From<Outcome> for ResultKind {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Completed => Self::Completed,
            Outcome::Passed => Self::Pass,
            Outcome::Inconclusive => Self::Inconclusive,
            Outcome::Failed => Self::Fail,
            _ => Self::Error,
        }
    }
}

/// The result of a run or a comparison.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunResult {
    pub kind: ResultKind,
    /// A few words of this program's own text, never text from a plugin, a server or a file. May be empty.
    pub reason: String,
}

impl RunResult {
    pub fn new(kind: ResultKind, reason: impl Into<String>) -> Self {
        Self {
            kind,
            reason: reason.into(),
        }
    }

    pub fn from_report(report: &Report) -> Self {
        let thresholds = |status, verb: &str| {
            let all = report.thresholds.iter().map(ThresholdStatus::of);
            let matching = all.filter(|other| *other == status).count();
            let total = kperf_text::count(report.thresholds.len(), "threshold");
            (matching > 0).then(|| format!("{matching} of {total} {verb}"))
        };
        // Reports of the first release have no outcome.
        let outcome = report.answer.outcome();
        let kind = outcome.map_or(ResultKind::Completed, ResultKind::from);
        let reason = match kind {
            ResultKind::Pass => thresholds(ThresholdStatus::Passed, "passed"),
            ResultKind::Inconclusive => thresholds(ThresholdStatus::NotEvaluated, "not evaluated"),
            ResultKind::Fail => thresholds(ThresholdStatus::Failed, "failed"),
            ResultKind::Completed | ResultKind::Error => None,
        };
        let is_inconclusive = report
            .findings
            .iter()
            .any(|finding| finding.code == INCONCLUSIVE);
        match (kind, reason) {
            (kind, Some(reason)) => Self::new(kind, reason),
            (ResultKind::Fail, None) if is_inconclusive => Self::new(ResultKind::Inconclusive, ""),
            (ResultKind::Fail, None) => Self::new(kind, "the benchmark failed"),
            (_, None) if outcome == Some(Outcome::Incomplete) => {
                Self::new(kind, "results are missing")
            }
            (kind, None) => Self::new(kind, ""),
        }
    }

    /// Returns the worst of the results of a command's runs, or `None` if there are none.
    pub fn worst(results: &[Self]) -> Option<Self> {
        if let [only] = results {
            return Some(only.clone());
        }
        let kind = results.iter().map(|result| result.kind).max()?;
        let matching = results.iter().filter(|result| result.kind == kind).count();
        let verb = match kind {
            ResultKind::Completed => "completed",
            ResultKind::Pass => "passed",
            ResultKind::Inconclusive => "inconclusive",
            ResultKind::Fail => "failed",
            ResultKind::Error => "had an error",
        };
        let total = results.len();
        Some(Self::new(
            kind,
            format!("{matching} of {total} runs {verb}"),
        ))
    }
}

/// Renders the result line, with its line break.
pub fn result_line(result: &RunResult, exit_code: u8, style: Style) -> String {
    let (word, tone) = match result.kind {
        ResultKind::Completed => ("COMPLETED", Tone::Heading),
        ResultKind::Pass => ("PASS", Tone::Good),
        ResultKind::Inconclusive => ("INCONCLUSIVE", Tone::Caution),
        ResultKind::Fail => ("FAIL", Tone::Bad),
        ResultKind::Error => ("ERROR", Tone::Bad),
    };
    let details = match (result.reason.as_str(), exit_code) {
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
