//! Deletes the objects that a load or a benchmark created, and reports leftovers.

use std::{collections::BTreeSet, time::Duration};

use kperf_cluster::{
    RunId, Session,
    session::cleanup::{self, CleanupReport},
};
use kperf_report::Finding;

use crate::{output::live_progress::LiveView, process::blocking_runtime::BlockingRuntime};

#[derive(Clone, Copy, Debug)]
pub struct CleanupOptions {
    /// Whether to skip the cleanup and keep the objects that the run created.
    pub keep: bool,
    pub timeout: Duration,
}

impl Default for CleanupOptions {
    fn default() -> Self {
        Self {
            keep: false,
            timeout: Duration::from_secs(300),
        }
    }
}

#[derive(Debug, Default)]
pub struct CleanupOutcome {
    pub findings: Vec<Finding>,
    /// Whether objects remain that the user did not choose to keep.
    pub has_leftovers: bool,
    /// Objects with the run label that the run did not create.
    pub foreign_uids: BTreeSet<String>,
}

impl CleanupOutcome {
    /// Prints the next steps, for a run without a report.
    pub fn print(&self, live: &LiveView) {
        for finding in &self.findings {
            if matches!(&*finding.code, "cleanup/kept" | "cleanup/left") {
                live.print_message(&finding.message);
            }
        }
    }
}

pub fn delete_objects(
    session: &Session,
    options: CleanupOptions,
    runtime: &BlockingRuntime,
    live: &LiveView,
) -> CleanupOutcome {
    let objects = session.objects();
    if objects.is_empty() {
        return CleanupOutcome::default();
    }
    let run = session.run();
    let cleanup_command = cleanup_command(run, objects.only_namespace());
    if options.keep {
        let message = format!("cleanup skipped; run {cleanup_command} to delete the run's objects");
        return CleanupOutcome {
            findings: vec![Finding::info("cleanup/kept", message)],
            ..CleanupOutcome::default()
        };
    }
    let deletion = cleanup::clean_up(
        session.cluster(),
        run,
        Some(&objects),
        options.timeout,
        |_| {},
    );
    let report = runtime.block_on(deletion);
    conclude_cleanup(&report, run, &cleanup_command, options.timeout, live)
}

/// Formats the command that deletes the objects of a run, which are all in `namespace` if there is one.
pub(super) fn cleanup_command(run: &RunId, namespace: Option<&str>) -> String {
    let mut flags = vec![kperf_text::flag("--run", run)];
    flags.extend(namespace.map(|namespace| kperf_text::flag("--namespace", namespace)));
    format!("`kperf-host cleanup {}`", flags.join(" "))
}

/// Prints the result of a cleanup, and converts it to findings.
pub(super) fn conclude_cleanup(
    report: &CleanupReport,
    run: &RunId,
    cleanup_command: &str,
    timeout: Duration,
    live: &LiveView,
) -> CleanupOutcome {
    print_cleanup_report(report, run, live);
    let mut findings = Vec::new();
    for error in &report.errors {
        findings.push(Finding::error("cleanup/error", error));
    }
    for note in &report.notes {
        findings.push(Finding::info("cleanup/note", note));
    }
    if report.leftover_count > 0 {
        let message = format!(
            "cannot delete {} of the run within {:.0} s; run {cleanup_command} to retry",
            kperf_text::count(report.leftover_count, "object"),
            timeout.as_secs_f64()
        );
        findings.push(Finding::error("cleanup/left", message));
    }
    CleanupOutcome {
        findings,
        has_leftovers: !report.is_complete(),
        foreign_uids: report.foreign_uids.clone(),
    }
}

pub fn print_cleanup_report(report: &CleanupReport, run: &RunId, live: &LiveView) {
    let print = |text: String| live.print_message(&format!("run {run}: {text}"));
    let deleted: Vec<String> = report
        .deleted
        .iter()
        .map(|(resource, count)| kperf_cluster::api::count_objects(*count, resource))
        .collect();
    if !deleted.is_empty() {
        print(format!("deleted {}", deleted.join(", ")));
    }
    report
        .leftovers
        .iter()
        .for_each(|leftover| print(format!("leftover: {leftover}")));
    report.errors.iter().for_each(|error| print(error.clone()));
    report
        .notes
        .iter()
        .for_each(|note| print(format!("note: {note}")));
}
