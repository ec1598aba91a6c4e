//! Asks once for the changes that all variants make to existing objects.

use kperf_plan::{Mode, RunPlan, Workload};
use kperf_process::exit_code::ExitError;
use kperf_run::{
    consent::{Consent, ForeignChanges},
    output::live_progress::LiveView,
};
use kperf_workloads::benchmark;

use super::Experiment;

impl Experiment<'_> {
    /// Previews the variants before the first run. Commands may create the target or its objects, so the runs of an
    /// experiment with commands repeat the preview until one of them asks.
    pub(super) fn obtain_consent(&self, live: &LiveView) -> Result<Consent, ExitError> {
        let mut changes = ForeignChanges::default();
        let stop = self.base.invocation.shutdown.signal();
        for variant in self
            .variants
            .iter()
            .filter(|variant| variant.before.is_empty())
        {
            let mut request = self.request(variant)?;
            if request.consent() != Consent::Pending || stop.is_stopped() {
                continue;
            }
            request.mode = Mode::Preview;
            // The validation has printed the warnings.
            let RunPlan { job, workload, .. } = kperf_plan::resolve(&request, &mut drop)?;
            let target = job.resolve_target()?;
            let writes = match &workload {
                Workload::Load(load) => load.writes(&job, &target)?,
                Workload::Benchmark(plan) => benchmark::writes(&job, plan, &target, live)?,
            };
            changes.add(&writes, &job.setup, &target, stop)?;
        }
        let mut variants = self.variants.iter();
        let has_commands = variants.any(|variant| variant.commands().next().is_some());
        Ok(
            match changes.confirm(stop, &self.base.invocation.warnings)? {
                Consent::Unneeded if has_commands => Consent::Pending,
                consent => consent,
            },
        )
    }
}
