//! Translates the codes that cross an interface into the facts of a report.
//!
//! The engine does not depend on the report's types, and the plugin interface has only findings and error codes. The host
//! translates such a code once, when it receives the code. The migration does the same for earlier reports.

use kperf_report::{ConditionKind, Facts, LoadGeneratorStatus, SelfCheck, Severity};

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
