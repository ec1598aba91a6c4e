//! Scrapes the instances behind one address. A load balancer chooses the instance for each connection, so the request is
//! repeated on new connections until every expected instance has responded.

use std::{sync::Arc, time::Duration};

use tokio::{task::JoinSet, time::Instant};

use super::{
    error::ScrapeError, instance_discovery::Endpoint, instance_registry::Instance,
    metrics_request::MetricsClient, snapshot::InstanceSample,
};
use crate::api::default_retry;

/// Random balancing over three instances misses a given instance in fewer than 1 of 10,000 scrapes.
const MAX_ATTEMPTS: usize = 24;
/// Limits the requests that pile up at a slow instance.
const MAX_PENDING: usize = 8;
/// If no attempt ends for this long, all of them may be waiting for the same slow instance, so another one starts.
const HEDGE_DELAY: Duration = Duration::from_millis(500);
/// The search for unknown instances ends after this many consecutive attempts without a new instance. Random balancing
/// then hides the second of two instances with a probability of 0.4 %, and the third of three with 4 %.
const SEARCH_PROBES: usize = 8;
/// Replaces [`SEARCH_PROBES`] if each attempt costs a whole `/metrics` response.
const SEARCH_SCRAPES: usize = 4;

pub(super) struct AddressScrape {
    pub(super) endpoint: Endpoint,
    /// The instances that earlier scrapes have found at the address.
    pub(super) expected: Vec<Instance>,
    /// One sample per process.
    pub(super) samples: Vec<InstanceSample>,
    /// The error of the last failed attempt.
    pub(super) error: Option<ScrapeError>,
    /// Whether the search for unknown instances is in progress.
    is_searching: bool,
    /// Whether a probe has identified a process, so that further attempts are cheap.
    has_probed: bool,
    attempts: usize,
    /// Consecutive attempts that yielded no new sample.
    fruitless_attempts: usize,
}

impl AddressScrape {
    pub(super) fn new(endpoint: Endpoint, expected: Vec<Instance>, find_unknown: bool) -> Self {
        Self {
            endpoint,
            expected,
            samples: Vec::new(),
            error: None,
            is_searching: find_unknown,
            has_probed: false,
            attempts: 0,
            fruitless_attempts: 0,
        }
    }

    /// Makes attempts until the timeout. The samples that have arrived by then are kept.
    pub(super) async fn run(mut self, client: Arc<MetricsClient>, timeout: Duration) -> Self {
        // Leave time for a slow response to the last retry.
        let retry_deadline = Instant::now() + timeout / 3;
        let attempts = tokio::time::timeout(timeout, self.make_attempts(&client, retry_deadline));
        if attempts.await.is_err() {
            self.error = Some(ScrapeError::Timeout(timeout));
        }
        self
    }

    async fn make_attempts(&mut self, client: &Arc<MetricsClient>, retry_deadline: Instant) {
        let find_unknown = self.is_searching;
        let mut pending = JoinSet::new();
        let mut concurrency = self.expected.len().max(1);
        loop {
            while pending.len() < concurrency.min(MAX_PENDING) && self.attempts < MAX_ATTEMPTS {
                self.attempts += 1;
                let (client, endpoint) = (Arc::clone(client), self.endpoint.clone());
                let start_times = self.samples.iter().filter_map(|sample| sample.start_time);
                let skip: Vec<f64> = start_times.collect();
                let attempt = async move { client.scrape(&endpoint, &skip).await };
                pending.spawn(default_retry::until(retry_deadline, attempt));
            }
            let sample_count = self.samples.len();
            match tokio::time::timeout(HEDGE_DELAY, pending.join_next()).await {
                Ok(Some(Ok(result))) => self.record(result, client.can_probe()),
                // No attempts are left, or a panic has been reported.
                Ok(None | Some(Err(_))) => return,
                Err(_) => {}
            }
            let missing = self.missing_count();
            // In a search, a pending attempt may be waiting for an unknown instance.
            if self.is_futile() || (missing == 0 && !find_unknown && !self.samples.is_empty()) {
                return;
            }
            let should_hedge = self.samples.len() == sample_count && self.may_hedge();
            concurrency = if should_hedge {
                missing.max(pending.len() + 1)
            } else if find_unknown || self.is_load_balanced() {
                missing.max(usize::from(self.is_searching))
            } else {
                0
            };
        }
    }

    fn record(&mut self, mut result: Result<Option<InstanceSample>, ScrapeError>, can_probe: bool) {
        self.fruitless_attempts += 1;
        if let Ok(Some(sample)) = &mut result {
            let seen = self.samples.iter();
            let seen = seen.filter_map(|seen| Some((seen.start_time?, &seen.counters)));
            sample.restore_start_time(self.expected.iter().map(Instance::process).chain(seen));
        }
        match result {
            Ok(Some(sample))
                if !self
                    .samples
                    .iter()
                    .any(|seen| seen.is_same_process(&sample)) =>
            {
                self.samples.push(sample);
                self.fruitless_attempts = 0;
            }
            Ok(Some(_)) => {}
            Ok(None) => self.has_probed = true,
            Err(error) => self.error = Some(error),
        }
        let limit = if can_probe && !self.samples.is_empty() {
            SEARCH_PROBES
        } else {
            SEARCH_SCRAPES
        };
        self.is_searching &= self.fruitless_attempts < limit;
        self.has_probed &= can_probe;
    }

    /// Returns whether another attempt may start while one is pending. Concurrent requests for `/metrics` would add
    /// load to a single slow server, so a search hedges only with probes, or once several processes are known.
    fn may_hedge(&self) -> bool {
        let has_several_processes = self.samples.len() > 1 || self.is_load_balanced();
        // The last missing instance needs no hedging, because no other instance can be waiting behind it.
        self.missing_count() > 1
            || (self.is_searching && (self.has_probed || has_several_processes))
    }

    fn missing_count(&self) -> usize {
        let is_missing =
            |instance: &&Instance| !self.samples.iter().any(|sample| instance.produced(sample));
        self.expected.iter().filter(is_missing).count()
    }

    /// Returns whether the address is known to lead to more than one instance.
    fn is_load_balanced(&self) -> bool {
        match self.expected.as_slice() {
            [] => false,
            [only] => self
                .samples
                .iter()
                .any(|sample| !only.produced(sample) && !only.may_have_restarted_as(sample)),
            _ => true,
        }
    }

    /// Returns whether further attempts cannot help: instances cannot be told apart, or all of them deny access.
    fn is_futile(&self) -> bool {
        self.samples
            .iter()
            .any(|sample| sample.start_time.is_none())
            || (self.samples.is_empty()
                && matches!(self.error, Some(ScrapeError::Forbidden { .. })))
    }
}
