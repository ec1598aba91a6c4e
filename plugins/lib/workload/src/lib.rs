//! Shared code for the benchmarks that run other tools' workload files.
//!
//! ```text
//! template text → manifest → rate-limited bulk operation → Group (one watch) → running → measured → deleted
//! ```
//!
//! [`readiness`] defines when an object of each kind counts as running. Each benchmark parses its own file format.

mod calls;
pub mod changes;
mod duration;
mod group;
pub mod manifest;
pub mod meanwhile;
pub mod namespaces;
pub mod paths;
pub mod preview;
pub mod readiness;
pub mod tracked;

pub use calls::{NOW, reply, report_packed, running_pods};
pub use changes::Pace;
pub use duration::GoDuration;
pub use group::{Group, GroupOptions};
pub use yaml::key_twice;

use std::collections::BTreeSet;

use kperf_sdk::{
    Failure,
    benchmark::{
        findings,
        prelude::{Label, Tracker},
        run,
    },
};

/// The problems of a run, one sentence each. The benchmark's result message reports the first.
#[derive(Debug, Default)]
pub struct Problems(pub Vec<String>);

impl Problems {
    /// Adds a problem, and reports it as an error finding.
    pub fn add(&mut self, code: &str, message: String) {
        findings::error(code, &message);
        self.0.push(message);
    }
}

/// Timeout of [`catch_up`].
const CATCH_UP_NS: u64 = 2_000_000_000;

/// Waits until trackers have received the events that another watch has already delivered, because one watch can lag
/// behind another. Call this before stopping the trackers.
///
/// Each tracker is paired with a milestone and the minimum number of objects expected to reach it. The wait times out
/// after two seconds, because some objects may never reach the milestone.
pub fn catch_up<'t>(
    trackers: impl IntoIterator<Item = (&'t Tracker, &'t str, u64)>,
) -> Result<(), Failure> {
    let until_ns = run::now_ns() + CATCH_UP_NS;
    for (tracker, milestone, at_least) in trackers {
        loop {
            let count = tracker.counts().seen.max(at_least);
            let left_ms = ms(until_ns.saturating_sub(run::now_ns()));
            match tracker.wait(milestone, count, left_ms) {
                Err(failure) if failure.code == "interrupted" => return Err(failure),
                // The tracker saw more objects during the wait.
                Ok(()) if left_ms > 0 && tracker.counts().seen > count => {}
                _ => break,
            }
        }
    }
    Ok(())
}

/// Reports a latency distribution, preceded by the number of objects without a sample, which the host counts as
/// missing.
pub fn report_times(name: &str, labels: &[Label], times_ns: &[u64], missing: usize) {
    if missing > 0 {
        let labels = [labels, &[label("transition", name)]].concat();
        run::report_metric("objects_without_times", missing as f64, "objects", &labels);
    }
    run::report_distribution(name, labels, times_ns);
}

/// Maximum number of variables listed in a message.
const MAX_TOLD: usize = 12;

/// Returns a warning about variables that no template uses, which may be misspelt. The warning also lists the variables
/// in use.
pub fn unread<'v>(
    variables: impl Iterator<Item = &'v String>,
    read: &BTreeSet<String>,
) -> Option<String> {
    let unread: Vec<&str> = variables
        .filter(|name| !read.contains(*name))
        .map(String::as_str)
        .collect();
    if unread.is_empty() {
        return None;
    }
    let mut message = format!("no template uses {}", unread.join(", "));
    if !read.is_empty() {
        let known: Vec<&str> = read.iter().take(MAX_TOLD).map(String::as_str).collect();
        let more = if read.len() > MAX_TOLD { ", …" } else { "" };
        message.push_str(&format!("; variables in use: {}{more}", known.join(", ")));
    }
    Some(message)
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
    fn a_misspelt_variable_is_told_with_those_there_are() {
        let read = ["CL2_PODS", "Nodes"].map(str::to_owned).into();
        let given = ["CL2_PODS", "PODS"].map(str::to_owned);
        assert_eq!(
            unread(given.iter(), &read).unwrap(),
            "no template uses PODS; variables in use: CL2_PODS, Nodes"
        );
        assert_eq!(unread(given[..1].iter(), &read), None);
    }
}
