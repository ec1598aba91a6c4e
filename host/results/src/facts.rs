//! Translates the codes that cross an interface into the facts of a report.
//!
//! The engine does not depend on the report's types, and the plugin interface has only findings and error codes. The host
//! translates such a code once, when it receives the code. The migration does the same for earlier reports.

use kperf_formats::report_names::FindingCode;
use kperf_report::{
    BenchmarkThreshold, ConditionKind, CriterionStatus, Facts, Finding, LoadGeneratorStatus,
    SelfCheck, Severity,
};
use run_result::names::code::THRESHOLD_MISSED;

use crate::names::code;

const SELF_CHECK_PREFIX: &str = "self-check/";

/// Records the result of the self-check that has this code. Does nothing for other codes.
pub fn record_self_check(facts: &mut Facts, code: &str, severity: Severity) {
    if code == code::SELF_CHECK_CLOSED_LOOP.as_str() {
        return facts.record(ConditionKind::ClosedLoop);
    }
    let status = match severity {
        Severity::Error => LoadGeneratorStatus::Saturated,
        Severity::Warning => LoadGeneratorStatus::Degraded,
        _ => return,
    };
    if let Some(check) = code.strip_prefix(SELF_CHECK_PREFIX) {
        facts.self_checks.insert(SelfCheck {
            check: check.to_owned(),
            verdict: status.to_string(),
            phase: None,
        });
    }
}

/// Records that a plugin ended with an error of this class, such as `timeout`.
pub fn record_plugin_error(facts: &mut Facts, class: &str) {
    facts.record(ConditionKind::PluginFailed);
    match class {
        "timeout" => facts.record(ConditionKind::PluginTimedOut),
        // The plugin has returned an error, or the host could not continue.
        "failure" | "denied" | "no-free-client" | "connect" => {}
        _ => facts.record(ConditionKind::PluginCrashed),
    }
}

/// Returns the threshold whose result a benchmark has reported as this finding.
#[must_use]
pub fn benchmark_threshold(finding: &Finding) -> Option<BenchmarkThreshold> {
    let status = match (&FindingCode(&finding.code), finding.severity()?) {
        (code::THRESHOLD_PASSED, Severity::Info) if finding.subject.is_some() => {
            CriterionStatus::Passed
        }
        (code::THRESHOLD_NOT_EVALUATED, Severity::Warning) => CriterionStatus::Inconclusive,
        (code::THRESHOLD_EXCEEDED | THRESHOLD_MISSED, Severity::Error) => CriterionStatus::Failed,
        _ => return None,
    };
    Some(BenchmarkThreshold {
        name: finding.subject.clone(),
        status: status.to_string(),
        message: finding.message.clone(),
    })
}
