//! Retry statistics of a session: the number of retries, and the series whose requests fail despite them.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;

use crate::api::RetryPolicy;

/// Error classes beyond this number are counted as `unknown/other`.
const MAX_CLASSES: usize = 64;

#[derive(Debug, Default)]
pub struct RetryStats {
    by_class: Mutex<BTreeMap<String, u64>>,
    /// Series whose most recent request failed after retries.
    exhausted: Mutex<BTreeSet<String>>,
}

impl RetryStats {
    /// `class` is the error class of the attempts that were retried, such as `http/500`.
    pub fn add(&self, class: &str, count: u64) {
        let mut by_class = self.by_class.lock();
        let fits = by_class.len() < MAX_CLASSES || by_class.contains_key(class);
        let class = if fits { class } else { "unknown/other" };
        if count > 0 {
            *by_class.entry(class.to_owned()).or_default() += count;
        }
    }

    pub fn by_class(&self) -> BTreeMap<String, u64> {
        self.by_class.lock().clone()
    }

    /// Discards the counts so far.
    pub fn clear(&self) {
        self.by_class.lock().clear();
    }

    /// A circuit breaker: reduces the retries of `policy` for an exhausted series until one of its requests succeeds
    /// again.
    pub(super) fn policy_for(&self, series: &str, policy: RetryPolicy) -> RetryPolicy {
        if self.exhausted.lock().contains(series) {
            policy.after_exhaustion()
        } else {
            policy
        }
    }

    pub(super) fn on_success(&self, series: &str) {
        self.exhausted.lock().remove(series);
    }

    pub(super) fn on_exhaustion(&self, series: &str) {
        self.exhausted.lock().insert(series.to_owned());
    }
}
