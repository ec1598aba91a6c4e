//! The result of a run and of each threshold, in the words of the terminal summary.

use kperf_report::{EndState, LoadGeneratorStatus, Outcome, Report, Threshold};

/// Code of the finding by which a benchmark that did not pass declares its result inconclusive.
const INCONCLUSIVE: &str = "inconclusive";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunResult {
    Pass,
    Fail,
    Inconclusive,
    Error,
    /// There was nothing to evaluate.
    Completed,
}

impl RunResult {
    pub fn of(report: &Report) -> Self {
        let has_finding = |code| report.findings.iter().any(|finding| finding.code == code);
        let has_threshold = |status| {
            let mut thresholds = report.thresholds.iter();
            thresholds.any(|threshold| ThresholdStatus::of(threshold, report) == status)
        };
        let has_failed_threshold = has_threshold(ThresholdStatus::Failed);
        match report.answer.outcome() {
            Some(Outcome::Passed) => Self::Pass,
            Some(Outcome::Failed) if has_finding(INCONCLUSIVE) && !has_failed_threshold => {
                Self::Inconclusive
            }
            Some(Outcome::Failed) => Self::Fail,
            Some(Outcome::Inconclusive) => Self::Inconclusive,
            Some(Outcome::Completed) => Self::Completed,
            _ if !report.answer.is_empty() => Self::Error,
            // Reports of the first release have no outcome, so it is derived from their other fields.
            _ if report.end_state() != Some(EndState::Completed) => Self::Error,
            _ if has_finding("benchmark/failed") || has_failed_threshold => Self::Fail,
            _ if report.overall.sent > 0 && report.overall.succeeded == 0 => Self::Inconclusive,
            _ if has_threshold(ThresholdStatus::NotEvaluated) => Self::Inconclusive,
            _ if has_finding("benchmark/passed") || !report.thresholds.is_empty() => Self::Pass,
            _ => Self::Completed,
        }
    }

    pub fn label(self) -> &'static str {
        match self {
            Self::Pass => "PASS",
            Self::Fail => "FAIL",
            Self::Inconclusive => "INCONCLUSIVE",
            Self::Error => "ERROR",
            Self::Completed => "COMPLETED",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ThresholdStatus {
    Failed,
    /// The metric has no samples, or the load generator was saturated.
    NotEvaluated,
    Passed,
}

impl ThresholdStatus {
    /// From worst to best.
    pub const ALL: [Self; 3] = [Self::Failed, Self::NotEvaluated, Self::Passed];

    pub fn of(threshold: &Threshold, report: &Report) -> Self {
        // The host gives a reason to each threshold that a saturated load generator invalidates.
        let is_invalidated = || !threshold.reason.is_empty() && is_generator_bottleneck(report);
        if threshold.passed {
            Self::Passed
        } else if threshold.measured.is_none() || is_invalidated() {
            Self::NotEvaluated
        } else {
            Self::Failed
        }
    }

    pub fn label(self) -> &'static str {
        match self {
            Self::Failed => "FAIL",
            Self::NotEvaluated => "NOT EVALUATED",
            Self::Passed => "PASS",
        }
    }
}

/// Returns true if the load generator was the bottleneck, so that the metrics do not describe the server.
fn is_generator_bottleneck(report: &Report) -> bool {
    report.load_generator_status() == Some(LoadGeneratorStatus::Saturated)
        && !report.is_server_behind()
}
