//! Findings for what a breakdown cannot show: restarts, rejections, an uneven load, and missing metrics.

use std::collections::BTreeSet;

use kperf_formats::latency_component::Component;
use kperf_report::Finding;
use kperf_results::names::code;
use kperf_text::{count, line};

use super::{
    breakdown::Ambiguity,
    cause::{Diagnosis, MIN_CONTRIBUTOR_SHARE},
    load_shares::LoadShares,
};

const REJECTED: &str = "http/429";
/// In the API server's messages, these precede the name of a webhook. A `Status` has no field for the name.
const WEBHOOK_PREFIXES: [&str; 2] = ["admission webhook \"", "failed calling webhook \""];

impl Diagnosis<'_> {
    pub fn findings(&self) -> Vec<Finding> {
        let findings = [
            self.restarts(),
            self.rejections(),
            self.instance_finding(),
            LoadShares::new(self.measured.load, &self.measured.window.servers)
                .and_then(|shares| shares.imbalance_finding()),
            self.unattributed_time()
                .or_else(|| self.missing_storage_metrics()),
        ];
        findings.into_iter().flatten().collect()
    }

    fn restarts(&self) -> Option<Finding> {
        let (servers, logs) = match self.measured.window.servers.restarted().as_slice() {
            [] => return None,
            [name] => (
                format!("the API server at {name}"),
                "its log, and its host's kernel log",
            ),
            names => (
                count(names.len(), "API server"),
                "their logs, and their hosts' kernel logs",
            ),
        };
        let message = format!(
            "{servers} restarted: if that was not planned, check {logs} for an out-of-memory kill"
        );
        Some(Finding::warning(code::DIAGNOSIS_RESTART, message))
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
            .unattributed_time()
            .filter(|_| is_miscounted || was_paused);
        self.instance_finding().into_iter().chain(missing)
    }

    pub(super) fn has_more_rejections(&self) -> bool {
        self.has_more_errors(|key| key == REJECTED)
    }

    /// Returns the webhooks that the responses to most of the failed requests name. The messages are samples, so a status
    /// counts only if all of its messages name a webhook.
    pub(super) fn rejecting_webhooks(&self) -> Option<String> {
        let load = self.measured.load;
        let (mut names, mut rejected) = (BTreeSet::new(), 0);
        for (&key, messages) in &load.error_messages {
            let webhooks: Option<Vec<_>> = messages.iter().copied().map(webhook_name).collect();
            if let Some(webhooks) = webhooks.filter(|_| self.has_more_errors(|other| other == key))
            {
                names.extend(webhooks);
                rejected += load.errors(|other| other == key);
            }
        }
        let names = Vec::from_iter(names.iter().map(|name| format!("`{}`", line(name))));
        (rejected * 2 > load.errors(|_| true)).then(|| names.join(" or "))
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

fn webhook_name(message: &str) -> Option<&str> {
    // The webhook's own text follows its name, and may quote another error.
    let matches = WEBHOOK_PREFIXES
        .iter()
        .filter_map(|prefix| message.split_once(prefix));
    let (_, rest) = matches.min_by_key(|(before, _)| before.len())?;
    Some(rest.split_once('"')?.0)
}
