//! Adds findings to the report: `findings::warning("few-pods", "10 pods are too few for a p99")`.
//!
//! These functions are typed forms of [`run::report_finding`]. The code is a machine-readable identifier for the kind
//! of finding.

use super::run;
use crate::report::Severity;

/// Reports a finding with the given severity.
pub fn report(severity: Severity, code: &str, message: &str) {
    run::report_finding(severity.as_str(), code, message);
}

/// Reports an informational finding.
pub fn info(code: &str, message: &str) {
    report(Severity::Info, code, message);
}

/// Reports a warning.
pub fn warning(code: &str, message: &str) {
    report(Severity::Warning, code, message);
}

/// Reports an error.
pub fn error(code: &str, message: &str) {
    report(Severity::Error, code, message);
}

/// Reports a finding about a step or a measurement. `subject` names its JUnit test case.
pub fn report_about(subject: &str, severity: Severity, code: &str, message: &str) {
    run::report_finding_about(subject, severity.as_str(), code, message);
}

/// Reports a warning that matters only if a threshold has no value. Outputs for humans omit it otherwise.
pub fn detail(code: &str, message: &str) {
    report_about("kperf-host.io/detail", Severity::Warning, code, message);
}
