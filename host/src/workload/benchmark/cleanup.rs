//! Deletes the objects and node pools that a benchmark created.

use kperf_cluster::access::load_objects::LoadObjects;
use kperf_report::{Report, Severity};
use kperf_results::names::code;

use super::host_state::Host;
use crate::{
    output::live_progress::LiveView,
    process::blocking_runtime::BlockingRuntime,
    run::{Run, cleanup::delete_objects},
};

impl Host {
    /// Adds the findings of the plugin and of the cleanup to the report. Returns whether there are unintended leftovers.
    pub(super) fn clean_up(
        &self,
        run: &Run,
        report: &mut Report,
        runtime: &BlockingRuntime,
        live: &LiveView,
    ) -> bool {
        let loads = self.load_objects(run);
        let mut outcome = delete_objects(&self.session, loads.clone(), self.cleanup, runtime, live);
        for finding in outcome.findings.drain(..) {
            let severity = finding.severity().unwrap_or(Severity::Info);
            self.recorder
                .add_final_finding(severity, &finding.code, finding.message);
        }
        // Delete the nodes last: a pod is only removed once the controller that simulates its node has confirmed the
        // deletion.
        let has_leftover_pools = runtime.block_on(self.delete_pools(live));
        report.findings.splice(..0, self.recorder.take_findings());
        if loads.is_deletion_requested {
            report
                .findings
                .retain(|finding| finding.code != code::CLEANUP_REMAINING);
        }
        if !self.benchmark.is_dry_run() {
            run.report_load_objects(&loads, &outcome, report);
        }
        has_leftover_pools || outcome.has_leftovers
    }

    fn load_objects(&self, run: &Run) -> LoadObjects {
        let benchmark = &self.benchmark;
        let mut objects = self.session.gate().load_objects().clone();
        objects.is_deletion_requested |= run.job.deletes_load_objects;
        objects.is_deletion_requested &=
            !self.cleanup.keep && !benchmark.is_dry_run() && !run.target.in_process_server();
        // Runners report their objects themselves, so the record lacks them. The loads of a third-party benchmark can
        // create objects only in the run's namespaces.
        if benchmark.runners.is_some() {
            objects.may_create = true;
            objects.is_partial |= objects.is_deletion_requested && benchmark.is_builtin;
        }
        objects
    }
}
