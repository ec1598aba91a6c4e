//! Converts between a benchmark's own threshold and the finding that describes it.
//!
//! A plugin may report such a threshold only as a finding, and so do earlier reports.

use kperf_formats::report_names::FindingCode;
use kperf_report::{BenchmarkThreshold, CriterionStatus, Finding, Severity};

use crate::names::code;

/// Returns the threshold whose result the finding describes.
pub fn from_finding(finding: &Finding) -> Option<BenchmarkThreshold> {
    let status = match (&FindingCode(&finding.code), finding.severity()?) {
        (code::THRESHOLD_PASSED, Severity::Info) if finding.subject.is_some() => {
            CriterionStatus::Passed
        }
        (code::THRESHOLD_NOT_EVALUATED, Severity::Warning) => CriterionStatus::Inconclusive,
        (code::THRESHOLD_EXCEEDED | code::THRESHOLD_MISSED, Severity::Error) => {
            CriterionStatus::Failed
        }
        _ => return None,
    };
    Some(BenchmarkThreshold {
        name: finding.subject.clone(),
        status: status.to_string(),
        message: finding.message.clone(),
    })
}

/// Returns the finding that describes the result of the threshold.
pub fn to_finding(threshold: &BenchmarkThreshold) -> Finding {
    let (severity, code) = match threshold.status() {
        CriterionStatus::Passed => (Severity::Info, code::THRESHOLD_PASSED),
        CriterionStatus::Failed => (Severity::Error, code::THRESHOLD_EXCEEDED),
        _ => (Severity::Warning, code::THRESHOLD_NOT_EVALUATED),
    };
    let mut finding = Finding::with_severity(severity, code, &*threshold.message);
    finding.subject.clone_from(&threshold.name);
    finding
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_status_round_trips_through_a_finding() {
        for status in CriterionStatus::ALL {
            let threshold = BenchmarkThreshold {
                name: Some("latency".to_owned()),
                status: status.to_string(),
                message: "measured 2s".to_owned(),
            };
            assert_eq!(from_finding(&to_finding(&threshold)), Some(threshold));
        }
    }
}
