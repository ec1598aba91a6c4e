//! Classifies an evaluated threshold as passed, failed or not evaluated.

use kperf_report::Threshold;

/// The `reason` of a threshold whose value describes the load generator rather than the server.
pub(crate) const GENERATOR_SATURATED: &str = "the load generator was saturated";

/// Ordered from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ThresholdStatus {
    Failed,
    /// The metric has no samples, or the load generator was saturated.
    NotEvaluated,
    Passed,
}

impl ThresholdStatus {
    pub const ALL: [Self; 3] = [Self::Failed, Self::NotEvaluated, Self::Passed];

    pub fn of(threshold: &Threshold) -> Self {
        if threshold.passed {
            Self::Passed
        } else if threshold.measured.is_none() || threshold.reason == GENERATOR_SATURATED {
            Self::NotEvaluated
        } else {
            Self::Failed
        }
    }

    /// The word with which a threshold's row starts in the summary.
    pub fn label(self) -> &'static str {
        match self {
            Self::Failed => "FAIL",
            Self::NotEvaluated => "NOT EVALUATED",
            Self::Passed => "PASS",
        }
    }
}
