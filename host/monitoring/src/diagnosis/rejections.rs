//! Names what rejected the requests of a load: a priority level of API Priority and Fairness (APF), or an admission webhook.

use std::collections::BTreeSet;

use kperf_report::Finding;
use kperf_results::names::code;
use kperf_text::{count, line};

use super::cause::Diagnosis;

const REJECTED: &str = "http/429";
/// In the API server's messages, these precede the name of a webhook. A `Status` has no field for the name.
const WEBHOOK_PREFIXES: [&str; 2] = ["admission webhook \"", "failed calling webhook \""];
/// The server counts the rejections of all clients. A priority level whose count is below this share of the load's rejections
/// belongs to other clients.
const MIN_LEVEL_SHARE: f64 = 0.5;
const MAX_LISTED_LEVELS: usize = 3;

impl Diagnosis<'_> {
    pub(super) fn has_more_rejections(&self) -> bool {
        self.has_more_errors(|key| key == REJECTED)
    }

    pub(super) fn rejection_finding(&self) -> Option<Finding> {
        if !self.has_more_rejections() {
            return None;
        }
        let rejected = self.measured.load.errors(|key| key == REJECTED);
        let mut message = format!("{} rejected with HTTP 429", count(rejected, "request"));
        let levels = self.rejecting_priority_levels(rejected as f64 * MIN_LEVEL_SHARE);
        if !levels.is_empty() {
            message = format!("{message} by APF in priority level {}", levels.join(" or "));
        }
        Some(Finding::warning(code::DIAGNOSIS_REJECTIONS, message))
    }

    /// Describes the priority levels that rejected at least `min_count` requests for one reason.
    fn rejecting_priority_levels(&self, min_count: f64) -> Vec<String> {
        let levels: BTreeSet<String> = (self.measured.counters.rejected.iter())
            .filter(|(_, count)| **count >= min_count)
            .map(|(key, _)| line(&format!("`{}` ({})", key.priority_level, key.reason)))
            .collect();
        levels.into_iter().take(MAX_LISTED_LEVELS).collect()
    }

    /// Returns the webhooks that rejected requests, if they account for more than half of the failed requests. The explanation
    /// names these webhooks as the cause, which would be wrong if most requests failed for another reason.
    pub(super) fn rejecting_webhooks(&self) -> Option<String> {
        let load = self.measured.load;
        let (mut names, mut rejected) = (BTreeSet::new(), 0);
        for (&status, messages) in &load.error_messages {
            let is_status = |key: &str| key == status;
            // The messages are only samples, so a status counts only if all of its messages name a webhook.
            let webhooks: Option<Vec<_>> = messages.iter().copied().map(webhook_name).collect();
            if let Some(webhooks) = webhooks
                && self.has_more_errors(is_status)
            {
                names.extend(webhooks);
                rejected += load.errors(is_status);
            }
        }
        let is_majority = rejected * 2 > load.errors(|_| true);
        let names = Vec::from_iter(names.iter().map(|name| format!("`{}`", line(name))));
        is_majority.then(|| names.join(" or "))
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
