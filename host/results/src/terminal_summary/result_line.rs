//! The last line of the output, such as `RESULT: FAIL (1 of 2 thresholds failed, exit code 3)`.

use kperf_report::{Outcome, Report};
use run_result::{RunResult, ThresholdStatus};

use super::layout::{Style, Tone};
use crate::names::code;

/// The result of a run or a comparison, and its reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResultLine {
    pub kind: RunResult,
    /// A few words of this program's own text, never text from a plugin, a server or a file. May be empty.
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
        let thresholds = |status, verb: &str| {
            let all = report
                .thresholds
                .iter()
                .map(|threshold| ThresholdStatus::of(threshold, report));
            let matching = all.filter(|other| *other == status).count();
            let total = kperf_text::count(report.thresholds.len(), "threshold");
            (matching > 0).then(|| format!("{matching} of {total} {verb}"))
        };
        let kind = RunResult::of(report);
        if let Some(table) = run_result::experiment::Table::from_report(report) {
            return Self::new(kind, super::experiment::result_reason(&table, kind));
        }
        let mut findings = report.findings.iter();
        let has_timed_out = findings.any(|finding| finding.code == code::PLUGIN_TIMEOUT);
        let reason = match kind {
            RunResult::Pass => thresholds(ThresholdStatus::Passed, "passed"),
            RunResult::Inconclusive => thresholds(ThresholdStatus::NotEvaluated, "not evaluated"),
            RunResult::Fail => thresholds(ThresholdStatus::Failed, "failed")
                .or_else(|| Some("the benchmark failed".to_owned())),
            RunResult::Error if report.answer.outcome() == Some(Outcome::Incomplete) => {
                Some("results are missing".to_owned())
            }
            RunResult::Error if has_timed_out => Some("timed out".to_owned()),
            RunResult::Completed | RunResult::Error => None,
        };
        Self::new(kind, reason.unwrap_or_default())
    }

    /// Returns the worst of the results of a command's runs, or `None` if there are none.
    pub fn worst(results: &[Self]) -> Option<Self> {
        if let [only] = results {
            return Some(only.clone());
        }
        let kind = results.iter().map(|result| result.kind).max()?;
        let matching = results.iter().filter(|result| result.kind == kind).count();
        let verb = match kind {
            RunResult::Completed => "completed",
            RunResult::Pass => "passed",
            RunResult::Inconclusive => "inconclusive",
            RunResult::Fail => "failed",
            RunResult::Error => "had an error",
        };
        let total = results.len();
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
