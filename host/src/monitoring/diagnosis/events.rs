//! Findings for what a breakdown cannot show: restarts, rejections, a single slow instance, and missing metrics.

use std::collections::BTreeSet;

use kperf_cluster::server_metrics::{Buckets, InstanceDelta, Origin, ScrapeError};
use kperf_formats::latency_component::Component;
use kperf_report::Finding;
use kperf_results::names::code;
use kperf_text::{count, line, seconds};

use super::{
    breakdown::Ambiguity,
    cause::{Diagnosis, MIN_CONTRIBUTOR_SHARE},
};

/// An instance is affected if its mean request duration is this multiple of the fastest instance's, and the difference
/// is at least `MIN_INSTANCE_SHARE` of the added latency.
const MIN_INSTANCE_RATIO: f64 = 3.0;
const MIN_INSTANCE_SHARE: f64 = 0.05;
const REJECTED: &str = "http/429";

impl Diagnosis<'_> {
    pub(crate) fn findings(&self) -> Vec<Finding> {
        let instances = self.measured.window.servers.instances.iter();
        let restarts = instances.filter(|instance| instance.restarted).map(|instance| {
            let message = format!(
                "the API server at {} restarted: check its log, and its host's kernel log for an out-of-memory kill",
                instance.instance
            );
            Finding::warning(code::DIAGNOSIS_RESTART, message)
        });
        let others = [
            self.rejections(),
            self.instance_finding(),
            self.unattributed_time()
                .or_else(|| self.missing_storage_metrics()),
        ];
        restarts.chain(others.into_iter().flatten()).collect()
    }

    /// Returns only the findings that the `server/…` findings of a plain load do not cover.
    pub(crate) fn instance_findings(&self) -> impl Iterator<Item = Finding> + use<> {
        let ambiguity = self.measured.ambiguities.first();
        let is_miscounted = matches!(
            ambiguity,
            Some(Ambiguity::UncountedRequests | Ambiguity::ForeignRequests)
        );
        let missing = self.unattributed_time().filter(|_| is_miscounted);
        self.instance_finding().into_iter().chain(missing)
    }

    pub(super) fn has_more_rejections(&self) -> bool {
        self.has_more_errors(|key| key == REJECTED)
    }

    fn rejections(&self) -> Option<Finding> {
        let rejected = self.measured.load.errors(|key| key == REJECTED);
        let mut message = format!("{} rejected with HTTP 429", count(rejected, "request"));
        // The server counts the rejections of all clients, so a level with fewer cannot be the load's.
        let rows = self.measured.counters.rejected.iter();
        let rows = rows.filter(|(_, count)| **count >= rejected as f64 / 2.0);
        let reasons =
            rows.map(|(key, _)| line(&format!("`{}` ({})", key.priority_level, key.reason)));
        let reasons: Vec<_> = reasons
            .collect::<BTreeSet<_>>()
            .into_iter()
            .take(3)
            .collect();
        if !reasons.is_empty() {
            message = format!(
                "{message} by APF in priority level {}",
                reasons.join(" or ")
            );
        }
        self.has_more_rejections()
            .then(|| Finding::warning(code::DIAGNOSIS_REJECTIONS, message))
    }

    fn instance_finding(&self) -> Option<Finding> {
        let affected = self.affected_instances().into_iter();
        let affected = affected.map(|(name, symptom)| format!("{name} {symptom}"));
        let message = format!(
            "not all API servers were affected: {}",
            affected.reduce(|a, b| format!("{a}; {b}"))?
        );
        Some(Finding::warning(code::DIAGNOSIS_INSTANCE, message))
    }

    /// Returns the name and the symptom of each instance that was slow or starved while another instance was healthy.
    pub(super) fn affected_instances(&self) -> Vec<(&str, String)> {
        let servers = &self.measured.window.servers;
        let keys: BTreeSet<_> = self.measured.load.keys().collect();
        let mean_duration = |instance: &InstanceDelta| {
            let mut durations = Buckets::default();
            for stats in keys
                .iter()
                .filter_map(|key| instance.counters.requests.get(key))
            {
                durations.add(&stats.merged_latency());
            }
            durations.mean()
        };
        let instances = servers.instances.iter();
        let serving: Vec<_> = instances
            .filter_map(|instance| Some((instance, mean_duration(instance)?)))
            .collect();
        let fastest = serving
            .iter()
            .map(|(_, mean)| *mean)
            .fold(f64::INFINITY, f64::min);
        let min_slow =
            (fastest * MIN_INSTANCE_RATIO).max(fastest + self.added.total() * MIN_INSTANCE_SHARE);
        let is_slow = |instance, mean: f64| {
            let before = self.measured.baseline_of(instance).and_then(mean_duration);
            let growth = mean - before.unwrap_or(0.0);
            mean >= min_slow && growth >= self.added.total() * MIN_INSTANCE_SHARE
        };
        let is_saturated = |instance| {
            self.measured
                .added_pressure(instance)
                .filter(|pressure| pressure.is_saturation())
        };
        let is_saturation_shared = serving
            .iter()
            .all(|(instance, _)| is_saturated(instance).is_some());
        let mut affected = Vec::new();
        for (instance, mean) in &serving {
            let duration = format!(
                "took {} per request (fastest server: {})",
                seconds(*mean),
                seconds(fastest)
            );
            let symptom = match is_saturated(instance) {
                Some(pressure) if is_slow(instance, *mean) || !is_saturation_shared => {
                    format!("{}, and {duration}", pressure.describe())
                }
                None if is_slow(instance, *mean) => duration,
                _ => continue,
            };
            affected.push((&*instance.instance, symptom));
        }
        // Saturation does not matter if the time went to the network, a webhook or etcd.
        let own_components = [
            Component::ApiServer,
            Component::ApfQueue,
            Component::Unattributed,
        ];
        let own_seconds: f64 = own_components
            .map(|component| self.added.get(component))
            .iter()
            .sum();
        let is_any_slow = serving
            .iter()
            .any(|(instance, mean)| is_slow(instance, *mean));
        let is_relevant =
            is_any_slow || own_seconds >= self.added.positive_total() * MIN_CONTRIBUTOR_SHARE;
        let failures = self.measured.window.failures.iter();
        let timeouts = failures.filter(|failure| matches!(failure.error, ScrapeError::Timeout(_)));
        let silent = timeouts
            .filter(|failure| failure.origin == Origin::Url)
            .map(|failure| &*failure.instance);
        let silent: BTreeSet<_> = silent
            .chain(servers.disappeared.iter().map(String::as_str))
            .collect();
        affected.extend(
            silent
                .into_iter()
                .map(|name| (name, "did not serve its metrics".to_owned())),
        );
        let is_affected = |name: &str| affected.iter().any(|(other, _)| *other == name);
        let has_healthy = (serving.iter()).any(|(instance, _)| !is_affected(&instance.instance));
        if !has_healthy || !self.has_grown() || !is_relevant {
            return Vec::new();
        }
        affected
    }

    fn unattributed_time(&self) -> Option<Finding> {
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

    fn missing_storage_metrics(&self) -> Option<Finding> {
        let message = "`/metrics` has no `etcd_request_duration_seconds`, so the API server's time includes its storage";
        let is_missing = self.measured.counters.etcd.is_empty();
        is_missing.then(|| Finding::info(code::DIAGNOSIS_INCOMPLETE, message))
    }
}
