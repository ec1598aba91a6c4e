//! Scrapes the instances behind one address. A load balancer chooses the instance for each connection or request, so the request
//! is repeated on new connections until every expected instance has responded. All connections stay open until then, so that
//! a balancer that counts connections selects each instance eventually.
//!
//! An *attempt* is one such connection. It may start with a *probe*: a small request that returns only the start time of the
//! process, which identifies the instance. If that instance already has a sample, the attempt skips `/metrics`. A *search* makes
//! further attempts to find instances that are not expected. To *hedge* is to start another attempt while one is slow.

use std::{sync::Arc, time::Duration};

use tokio::{task::JoinSet, time::Instant};

use super::{
    error::ScrapeError,
    http_get::HeldConnection,
    instance_discovery::Endpoint,
    instance_registry::Instance,
    is_same_start_time,
    metrics_request::{Attempt, MetricsClient},
    snapshot::InstanceSample,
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
/// After this many, an unknown instance is unlikely. The remaining probes then run concurrently, so that they delay the run by
/// only one round trip.
const SEQUENTIAL_PROBES: usize = 2;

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
    /// The start times of the processes that have responded to a probe.
    probed: Vec<f64>,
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
            probed: Vec::new(),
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
        let mut connections = Vec::new();
        let mut concurrency = self.expected.len().max(1);
        loop {
            while pending.len() < concurrency.min(MAX_PENDING) && self.attempts < MAX_ATTEMPTS {
                self.attempts += 1;
                let (client, endpoint) = (Arc::clone(client), self.endpoint.clone());
                let skip = self.processes_to_skip(&client);
                let attempt = async move { client.scrape(&endpoint, &skip).await };
                pending.spawn(default_retry::until(retry_deadline, attempt));
            }
            let ended = tokio::time::timeout(HEDGE_DELAY, pending.join_next()).await;
            let is_stalled = ended.is_err();
            match ended {
                Ok(Some(Ok(result))) => connections.extend(self.record(result, client.can_probe())),
                // No attempts are left, or a panic has been reported.
                Ok(None | Some(Err(_))) => return,
                Err(_) => {}
            }
            let missing = self.missing_count();
            // In a search, a pending attempt may be waiting for an unknown instance.
            if self.is_futile() || (missing == 0 && !find_unknown && !self.samples.is_empty()) {
                return;
            }
            // With a concurrency of 0, the loop only awaits the pending attempts.
            concurrency = if is_stalled && self.may_hedge(client.can_probe()) {
                missing.max(pending.len() + 1)
            } else if find_unknown || self.is_load_balanced() {
                missing.max(self.search_concurrency(client.can_probe()))
            } else {
                0
            };
        }
    }

    /// Returns the start times for which a probe can save a scrape. Without any, an attempt does not probe.
    fn processes_to_skip(&self, client: &MetricsClient) -> Vec<f64> {
        // If consecutive requests may reach different processes, a probe does not predict which process a scrape would reach.
        if !client.is_sticky() && self.missing_count() > 0 {
            return Vec::new();
        }
        let samples = self.samples.iter();
        samples.filter_map(|sample| sample.start_time).collect()
    }

    fn search_concurrency(&self, can_probe: bool) -> usize {
        if !self.is_searching {
            0
        } else if can_probe
            && !self.probed.is_empty()
            && self.fruitless_attempts >= SEQUENTIAL_PROBES
        {
            SEARCH_PROBES - self.fruitless_attempts
        } else {
            1
        }
    }

    /// Records the result of an attempt, and ends the search after too many fruitless attempts. Returns the connection to hold.
    fn record(
        &mut self,
        result: Result<Attempt, ScrapeError>,
        can_probe: bool,
    ) -> Option<HeldConnection> {
        self.fruitless_attempts += 1;
        let connection = match result {
            Ok(attempt) => {
                let probed = attempt.probed;
                let new = probed.filter(|start_time| !self.probed.contains(start_time));
                self.probed.extend(new);
                if let Some(sample) = attempt.sample {
                    self.add_sample(sample);
                }
                Some(attempt.connection)
            }
            Err(error) => {
                self.error = Some(error);
                None
            }
        };
        let limit = if can_probe && !self.samples.is_empty() {
            SEARCH_PROBES
        } else {
            SEARCH_SCRAPES
        };
        self.is_searching &= self.fruitless_attempts < limit;
        connection
    }

    fn add_sample(&mut self, mut sample: InstanceSample) {
        let seen = self.samples.iter();
        let seen = seen.filter_map(|seen| Some((seen.start_time?, &seen.counters)));
        sample.restore_start_time(self.expected.iter().map(Instance::process).chain(seen));
        let mut samples = self.samples.iter_mut();
        match samples.find(|seen| seen.is_same_process(&sample)) {
            // A search precedes the measurement, whose CPU time must not include the repeated scrapes.
            Some(seen) if self.is_searching && seen.scraped_at < sample.scraped_at => {
                *seen = sample
            }
            Some(_) => {}
            None => {
                self.samples.push(sample);
                self.fruitless_attempts = 0;
            }
        }
    }

    /// Returns whether another attempt may start while one is pending. Concurrent requests for `/metrics` would add
    /// load to a single slow server, so a search hedges only with probes, or once several processes are known.
    fn may_hedge(&self, can_probe: bool) -> bool {
        let has_several_processes = self.samples.len() > 1 || self.is_load_balanced();
        let has_probed = can_probe && !self.probed.is_empty();
        // The last missing instance needs no hedging, because no other instance can be waiting behind it.
        self.missing_count() > 1 || (self.is_searching && (has_probed || has_several_processes))
    }

    /// Counts the expected instances, and the other processes that have responded to a probe, that have no sample yet.
    fn missing_count(&self) -> usize {
        let is_missing =
            |instance: &&Instance| !self.samples.iter().any(|sample| instance.produced(sample));
        let sampled = self.samples.iter().filter_map(|sample| sample.start_time);
        let known = sampled.chain(self.expected.iter().map(|instance| instance.process().0));
        let is_unknown = |probed: &&f64| {
            !known
                .clone()
                .any(|known| is_same_start_time(known, **probed))
        };
        self.expected.iter().filter(is_missing).count()
            + self.probed.iter().filter(is_unknown).count()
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
