//! Deletes the objects and node pools that a benchmark created.

use kperf_report::{Finding, Report, Severity};

use super::host_state::Host;
use crate::{
    output::live_progress::LiveView,
    process::blocking_runtime::BlockingRuntime,
    run::{
        REMAINING_OBJECTS, Run,
        cleanup::{CleanupOptions, delete_objects},
    },
};

impl Host {
    /// Returns whether there are unintended leftovers.
    pub(super) fn clean_up(&self, runtime: &BlockingRuntime, live: &LiveView) -> bool {
        let outcome = delete_objects(&self.session, self.cleanup_options(), runtime, live);
        self.session.gate().load_objects().foreign_uids = outcome.foreign_uids;
        for finding in outcome.findings {
            let severity = finding.severity().unwrap_or(Severity::Info);
            self.recorder
                .add_final_finding(severity, &finding.code, finding.message);
        }
        // Delete the nodes last: a pod is only removed once the controller that simulates its node has confirmed the
        // deletion.
        runtime.block_on(self.delete_pools(live)) || outcome.has_leftovers
    }

    /// Reports or deletes the objects that loads created outside the run's namespaces. Returns whether there are
    /// unintended leftovers.
    pub(super) fn finish_load_objects(
        &self,
        run: &Run,
        report: &mut Report,
        live: &LiveView,
    ) -> bool {
        let options = self.cleanup_options();
        let mut objects = self.session.gate().load_objects().clone();
        objects.is_deletion_requested |= run.job.deletes_load_objects;
        if objects.is_deletion_requested && !options.keep {
            // Runners report their objects themselves, so the record lacks them. The loads of a third-party benchmark
            // can create objects only in the run's namespaces.
            objects.is_partial |= self.benchmark.runners.is_some() && self.benchmark.is_builtin;
            let is_current = |finding: &Finding| finding.code != REMAINING_OBJECTS;
            report.findings.retain(is_current);
        }
        !self.benchmark.dry_run && run.finish_load_objects(&objects, options, report, live)
    }

    pub(super) fn cleanup_options(&self) -> CleanupOptions {
        CleanupOptions {
            keep: self.benchmark.keep,
            timeout: self.benchmark.cleanup_timeout,
        }
    }
}
