//! Shared code for the benchmarks that run other tools' workload files.
//!
//! ```text
//! template text → manifest → rate-limited bulk operation → Group (one watch) → running → measured → deleted
//! ```
//!
//! [`readiness`] defines when an object of each kind counts as running. Each benchmark parses its own file format.

pub mod background_task;
pub mod bulk_operations;
pub mod dry_run_preview;
mod duration;
mod exec_and_http;
pub mod exposition_parser;
pub mod file_paths;
pub mod manifest;
pub mod names;
pub mod namespaces;
mod object_group;
pub mod planned_objects;
pub mod pod_security;
pub mod readiness;
pub mod tracked_objects;
mod user_input;

pub use bulk_operations::RateLimit;
pub use duration::GoDuration;
pub use exec_and_http::{IMMEDIATELY, fetch, report_packed, wait_for_reply, wait_for_running_pods};
pub use object_group::{Group, GroupOptions};
pub use user_input::{keep_objects, load_flag_messages, reject_ignored_input};
pub use yaml::find_duplicate_key;

use std::collections::BTreeSet;

use kperf_formats::report_names::FindingCode;
use kperf_sdk::{
    Failure,
    benchmark::{
        findings,
        prelude::{Label, ThresholdStatus, Tracker},
        run,
    },
    report::Severity,
};

use crate::names::code;

/// The failure code with which the host ends a wait whose pods cannot start.
pub const PODS_CANNOT_START: &str = "pods-cannot-start";

/// The problems of a run, one sentence each. The benchmark's result message reports the first.
#[derive(Debug, Default)]
pub struct Problems(pub Vec<String>);

impl Problems {
    /// Adds a problem, and reports it as an error finding.
    pub fn add(&mut self, code: &FindingCode, message: String) {
        findings::error(code, &message);
        self.0.push(message);
    }

    /// Like [`Self::add`], and records the step or measurement that failed as the subject of the finding.
    pub fn add_with_subject(&mut self, subject: &str, code: &FindingCode, message: String) {
        findings::report_about(subject, Severity::Error, code, &message);
        self.0.push(message);
    }

    /// Reports the result of a threshold, which is a problem if it has failed. `subject` names a JUnit test case, so it must not
    /// change.
    pub fn add_threshold(&mut self, subject: &str, status: ThresholdStatus, message: &str) {
        let message = format!("{subject}: {message}");
        run::report_threshold(subject, status, &message);
        self.0
            .extend((status == ThresholdStatus::Failed).then_some(message));
    }
}

/// Reports a skipped measurement. `subject` is the name of its JUnit test case, so it must not change.
pub fn warn_not_measured(subject: &str, message: &str) {
    findings::report_about(subject, Severity::Warning, code::NOT_MEASURED, message);
}

/// Timeout of [`catch_up`].
const CATCH_UP_TIMEOUT_NS: u64 = 2_000_000_000;

/// Waits until trackers have received the events that another watch has already delivered, because one watch can lag
/// behind another. Call this before stopping the trackers.
///
/// Each tracker is paired with a milestone and the minimum number of objects expected to reach it. The wait times out
/// after two seconds, because some objects may never reach the milestone.
pub fn catch_up<'t>(
    trackers: impl IntoIterator<Item = (&'t Tracker, &'t str, u64)>,
) -> Result<(), Failure> {
    wait_for_milestones(trackers, CATCH_UP_TIMEOUT_NS)
}

/// Like [`catch_up`], with any timeout.
pub fn wait_for_milestones<'t>(
    trackers: impl IntoIterator<Item = (&'t Tracker, &'t str, u64)>,
    timeout_ns: u64,
) -> Result<(), Failure> {
    let deadline_ns = run::now_ns().saturating_add(timeout_ns);
    for (tracker, milestone, min_count) in trackers {
        loop {
            let count = tracker.counts().seen.max(min_count);
            let remaining_ms = ms(deadline_ns.saturating_sub(run::now_ns()));
            match tracker.wait(milestone, count, remaining_ms) {
                Err(failure) if failure.code == "interrupted" => return Err(failure),
                // The tracker saw more objects during the wait.
                Ok(()) if remaining_ms > 0 && tracker.counts().seen > count => {}
                _ => break,
            }
        }
    }
    Ok(())
}

/// Maximum number of variables listed in a message.
const MAX_LISTED_VARIABLES: usize = 12;

/// Returns a warning about variables that no template uses, which may be misspelt. The warning also lists the variables
/// in use.
pub fn unused_variables_warning<'v>(
    variables: impl Iterator<Item = &'v String>,
    used: &BTreeSet<String>,
) -> Option<String> {
    let unused: Vec<&str> = variables
        .filter(|name| !used.contains(*name))
        .map(String::as_str)
        .collect();
    if unused.is_empty() {
        return None;
    }
    let mut message = format!("variables that no template uses: {}", unused.join(", "));
    if !used.is_empty() {
        let listed: Vec<&str> = used
            .iter()
            .take(MAX_LISTED_VARIABLES)
            .map(String::as_str)
            .collect();
        let ellipsis = if used.len() > MAX_LISTED_VARIABLES {
            ", …"
        } else {
            ""
        };
        message.push_str(&format!(
            "; variables in use: {}{ellipsis}",
            listed.join(", ")
        ));
    }
    Some(message)
}

/// Rejects a `restartAt` that the run would not reach. `seconds` is the planned length of the measurement, if it is known.
pub fn check_restart(seconds: Option<f64>) -> Result<(), Failure> {
    let Some(restart) = run::planned_restart() else {
        return Ok(());
    };
    let due = restart.due_ns as f64 / 1e9;
    let message = match seconds {
        Some(seconds) if due < seconds => return Ok(()),
        Some(seconds) => format!(
            "`restartAt` is {}, but the measurement ends after {}; lower it, or lengthen the run",
            kperf_text::seconds(due),
            kperf_text::seconds(seconds)
        ),
        None => "`restartAt` needs a run of a known length; set `duration` or `rate`".to_owned(),
    };
    Err(Failure::invalid_config("setup", message))
}

/// Converts nanoseconds to milliseconds, rounding up.
pub fn ms(ns: u64) -> u64 {
    ns.div_ceil(1_000_000)
}

pub fn label(key: &str, value: impl Into<String>) -> Label {
    Label {
        key: key.to_owned(),
        value: value.into(),
    }
}

/// Returns an error for a configuration that matches its schema but is still invalid.
pub fn invalid(key: impl Into<String>, message: impl std::fmt::Display) -> Failure {
    let key = key.into();
    let message = format!("{key}: {message}");
    Failure::invalid_config(key, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unused_variable_warning_lists_variables_in_use() {
        let used = ["CL2_PODS", "Nodes"].map(str::to_owned).into();
        let provided = ["CL2_PODS", "PODS"].map(str::to_owned);
        assert_eq!(
            unused_variables_warning(provided.iter(), &used).unwrap(),
            "variables that no template uses: PODS; variables in use: CL2_PODS, Nodes"
        );
        assert_eq!(unused_variables_warning(provided[..1].iter(), &used), None);
    }
}
