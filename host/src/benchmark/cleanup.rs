//! Deletes the objects and node pools that a benchmark created.

use kperf_report::Severity;

use super::host_state::Host;
use crate::{
    output::live_progress::LiveView,
    process::blocking_runtime::BlockingRuntime,
    run::cleanup::{CleanupOptions, delete_objects},
};

impl Host {
    /// Returns whether there are unintended leftovers.
    pub(super) fn clean_up(&self, runtime: &BlockingRuntime, live: &LiveView) -> bool {
        let outcome = delete_objects(&self.session, self.cleanup_options(), runtime, live);
        for finding in outcome.findings {
            let severity = finding.severity().unwrap_or(Severity::Info);
            self.recorder
                .add_final_finding(severity, &finding.code, finding.message);
        }
        // Delete the nodes last: a pod is only removed once the controller that simulates its node has confirmed the
        // deletion.
        runtime.block_on(self.delete_pools(live)) || outcome.has_leftovers
    }

    pub(super) fn cleanup_options(&self) -> CleanupOptions {
        CleanupOptions {
            keep: self.benchmark.keep,
            timeout: self.benchmark.cleanup_timeout,
        }
    }
}
