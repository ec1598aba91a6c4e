//! Deletes the objects that a benchmark created.

use kperf_cluster::{
    RunId,
    session::cleanup::{self, CleanReport},
};
use kperf_report::Severity;

use super::host::Host;
use crate::{output::live::Live, process::waiter::Waiter};

impl Host {
    /// Deletes the run's objects and node pools. Returns whether there are unintended leftovers.
    pub(super) fn clean_up(&self, waiter: &Waiter, live: &Live) -> bool {
        let objects_left = self.delete_objects(waiter, live);
        // Delete the nodes last: a pod is only removed once the controller that simulates its node has confirmed the
        // deletion.
        waiter.wait(self.delete_pools(live)) || objects_left
    }

    fn delete_objects(&self, waiter: &Waiter, live: &Live) -> bool {
        let objects = self.session.objects();
        if objects.is_empty() {
            return false;
        }
        let conclude = |severity, code, message| self.reported.conclusion(severity, code, message);
        let run = self.session.run();
        let by_hand = format!("`kperf-host cleanup {}`", kperf_text::flag("--run", run));
        if self.benchmark.keep {
            let message = format!("cleanup skipped; run {by_hand} to delete the run's objects");
            conclude(Severity::Info, "cleanup/kept", message);
            return false;
        }
        let (cluster, timeout) = (self.session.cluster(), self.benchmark.cleanup_timeout);
        let cleaned = cleanup::clean(cluster, run, Some(&objects), timeout, |_| {});
        let report = waiter.wait(cleaned);
        say_clean(&report, run, live);
        for error in &report.errors {
            conclude(Severity::Error, "cleanup/error", error.clone());
        }
        for note in &report.notes {
            conclude(Severity::Info, "cleanup/note", note.clone());
        }
        if report.left_count > 0 {
            let message = format!(
                "cannot delete {} of the run within {:.0} s; run {by_hand} to retry",
                kperf_text::count(report.left_count, "object"),
                timeout.as_secs_f64()
            );
            conclude(Severity::Error, "cleanup/left", message);
        }
        !report.is_complete()
    }
}

pub fn say_clean(report: &CleanReport, run: &RunId, live: &Live) {
    let say = |text: String| live.say(&format!("run {run}: {text}"));
    let deleted = report.deleted.iter();
    let deleted: Vec<String> = deleted
        .map(|(resource, count)| format!("{count} {resource}"))
        .collect();
    if !deleted.is_empty() {
        say(format!("deleted {}", deleted.join(", ")));
    }
    report
        .left
        .iter()
        .for_each(|left| say(format!("leftover: {left}")));
    report.errors.iter().for_each(|error| say(error.clone()));
    report
        .notes
        .iter()
        .for_each(|note| say(format!("note: {note}")));
}
