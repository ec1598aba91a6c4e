//! Deletes the objects that a benchmark created.

use kperf_cluster::{
    RunId,
    session::cleanup::{self, CleanupReport},
};
use kperf_report::Severity;

use super::host_state::Host;
use crate::{output::live_progress::LiveView, process::blocking_runtime::BlockingRuntime};

impl Host {
    /// Deletes the run's objects and node pools. Returns whether there are unintended leftovers.
    pub(super) fn clean_up(&self, runtime: &BlockingRuntime, live: &LiveView) -> bool {
        let has_leftovers = self.delete_objects(runtime, live);
        // Delete the nodes last: a pod is only removed once the controller that simulates its node has confirmed the
        // deletion.
        runtime.block_on(self.delete_pools(live)) || has_leftovers
    }

    fn delete_objects(&self, runtime: &BlockingRuntime, live: &LiveView) -> bool {
        let objects = self.session.objects();
        if objects.is_empty() {
            return false;
        }
        let add_finding =
            |severity, code, message| self.recorder.add_final_finding(severity, code, message);
        let run = self.session.run();
        let cleanup_command = format!("`kperf-host cleanup {}`", kperf_text::flag("--run", run));
        if self.benchmark.keep {
            let message =
                format!("cleanup skipped; run {cleanup_command} to delete the run's objects");
            add_finding(Severity::Info, "cleanup/kept", message);
            return false;
        }
        let (cluster, timeout) = (self.session.cluster(), self.benchmark.cleanup_timeout);
        let deletion = cleanup::clean_up(cluster, run, Some(&objects), timeout, |_| {});
        let report = runtime.block_on(deletion);
        print_cleanup_report(&report, run, live);
        for error in &report.errors {
            add_finding(Severity::Error, "cleanup/error", error.clone());
        }
        for note in &report.notes {
            add_finding(Severity::Info, "cleanup/note", note.clone());
        }
        if report.leftover_count > 0 {
            let message = format!(
                "cannot delete {} of the run within {:.0} s; run {cleanup_command} to retry",
                kperf_text::count(report.leftover_count, "object"),
                timeout.as_secs_f64()
            );
            add_finding(Severity::Error, "cleanup/left", message);
        }
        !report.is_complete()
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
