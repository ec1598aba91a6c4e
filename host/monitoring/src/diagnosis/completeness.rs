//! Reports that a latency breakdown is incomplete, and why.

use kperf_formats::latency_component::Component;
use kperf_report::Finding;
use kperf_results::names::code;

use super::cause::{Diagnosis, MIN_CONTRIBUTOR_SHARE};

impl Diagnosis<'_> {
    pub(super) fn unattributed_time_finding(&self) -> Option<Finding> {
        let share = self.added.get(Component::Unattributed) / self.added.positive_total();
        let is_relevant = self.has_grown() && share >= MIN_CONTRIBUTOR_SHARE;
        (is_relevant || self.measured.window.servers.instances.is_empty()).then(|| {
            let message = format!(
                "the latency breakdown is incomplete, because {}",
                self.describe_ambiguity()
            );
            Finding::info(code::DIAGNOSIS_INCOMPLETE, message)
        })
    }

    pub(super) fn missing_storage_finding(&self) -> Option<Finding> {
        let message = "`/metrics` has no `etcd_request_duration_seconds`, so the API server's time includes its storage";
        let is_missing = self.measured.counters.etcd.is_empty();
        is_missing.then(|| Finding::info(code::DIAGNOSIS_INCOMPLETE, message))
    }
}
