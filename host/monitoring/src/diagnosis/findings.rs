//! Selects the findings that accompany a diagnosis. Each reports something that the latency breakdown cannot show.

use kperf_report::Finding;

use super::{breakdown::Ambiguity, cause::Diagnosis, load_shares::LoadShares};

impl Diagnosis<'_> {
    pub fn findings(&self) -> Vec<Finding> {
        let shares = LoadShares::new(self.measured.load, &self.measured.window.servers);
        let findings = [
            self.restart_finding(),
            self.rejection_finding(),
            self.instance_finding(),
            shares.and_then(|shares| shares.imbalance_finding()),
            self.unattributed_time_finding()
                .or_else(|| self.missing_storage_finding()),
        ];
        findings.into_iter().flatten().collect()
    }

    /// Returns only the findings that the `server/…` findings of a plain load do not cover.
    pub(crate) fn instance_findings(&self) -> impl Iterator<Item = Finding> + use<> {
        let ambiguity = self.measured.main_ambiguity();
        let is_miscounted = matches!(
            ambiguity,
            Some(Ambiguity::UncountedRequests | Ambiguity::ForeignRequests)
        );
        // The pause of a single server is visible as a stall of the whole load.
        let was_paused = ambiguity == Some(&Ambiguity::IntermittentDelay)
            && self.measured.window.servers.instances.len() > 1;
        let missing = self
            .unattributed_time_finding()
            .filter(|_| is_miscounted || was_paused);
        self.instance_finding().into_iter().chain(missing)
    }
}
