//! Polls the readiness of an API server in the background.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use kperf_runtime::{
    Failure,
    benchmark::{ProbeHandle, Readiness},
    failure,
};
use parking_lot::Mutex;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    task::JoinSet,
    time::MissedTickBehavior,
};

use super::acquire_handle_permit;

/// Maximum number of concurrent probes.
const MAX_PROBES: usize = 16;
const MIN_INTERVAL: Duration = Duration::from_millis(10);
/// A server that does not respond within this time counts as not ready.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// A server that is shutting down still serves requests, so it counts as ready.
const PATH: &str = "/readyz?exclude=shutdown";

pub(in crate::benchmark) struct Probes {
    client: kube::Client,
    permits: Arc<Semaphore>,
}

struct Probe {
    state: Arc<Mutex<State>>,
    /// Aborts the task when dropped.
    _task: JoinSet<()>,
    _permit: OwnedSemaphorePermit,
}

struct State {
    is_paused: bool,
    /// Number of pauses so far.
    pauses: u64,
    readiness: Readiness,
    /// The send time of the first probe in the current sequence of failures.
    not_ready_since: Option<Instant>,
}

impl Probes {
    pub(in crate::benchmark) fn new(client: kube::Client) -> Self {
        Self {
            client,
            permits: Arc::new(Semaphore::new(MAX_PROBES)),
        }
    }

    /// Must be called within a tokio runtime.
    pub(super) fn start(&self, every_ms: u64) -> Result<Box<dyn ProbeHandle>, Failure> {
        let interval = Duration::from_millis(every_ms);
        if interval < MIN_INTERVAL {
            let message = format!(
                "the probe interval must be at least {} ms, but is {every_ms} ms",
                MIN_INTERVAL.as_millis()
            );
            return Err(failure("invalid", message));
        }
        let permit = acquire_handle_permit(&self.permits, MAX_PROBES, "probes")?;
        let state = Arc::new(Mutex::new(State::new()));
        Ok(Box::new(Probe {
            _task: JoinSet::from_iter([poll_readiness(
                self.client.clone(),
                interval,
                Arc::clone(&state),
            )]),
            state,
            _permit: permit,
        }))
    }
}

async fn poll_readiness(client: kube::Client, interval: Duration, state: Arc<Mutex<State>>) {
    let mut ticks = tokio::time::interval(interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let pauses = {
            let state = state.lock();
            if state.is_paused {
                continue;
            }
            state.pauses
        };
        let sent_at = Instant::now();
        let is_ready = is_ready(&client).await;
        let mut state = state.lock();
        // Ignore the result if the probe was paused while the request was in flight.
        if state.pauses == pauses {
            state.record(sent_at, is_ready);
        }
    }
}

async fn is_ready(client: &kube::Client) -> bool {
    let Ok(request) = http::Request::get(PATH).body(Vec::new()) else {
        return false;
    };
    let response = tokio::time::timeout(REQUEST_TIMEOUT, client.request_text(request)).await;
    matches!(response, Ok(Ok(_)))
}

impl State {
    fn new() -> Self {
        Self {
            is_paused: false,
            pauses: 0,
            readiness: Readiness {
                ready: 0,
                not_ready: 0,
                longest_not_ready_ns: 0,
            },
            not_ready_since: None,
        }
    }

    fn record(&mut self, sent_at: Instant, is_ready: bool) {
        if is_ready {
            self.readiness.ready += 1;
            if let Some(since) = self.not_ready_since.take() {
                self.record_outage(sent_at - since);
            }
        } else {
            self.readiness.not_ready += 1;
            self.not_ready_since.get_or_insert(sent_at);
        }
    }

    fn record_outage(&mut self, outage: Duration) {
        let ns = u64::try_from(outage.as_nanos()).unwrap_or(u64::MAX);
        self.readiness.longest_not_ready_ns = self.readiness.longest_not_ready_ns.max(ns);
    }
}

impl ProbeHandle for Probe {
    fn pause(&self, paused: bool) {
        let mut state = self.state.lock();
        state.is_paused = paused;
        state.pauses += u64::from(paused);
        // The server is not probed during a pause, so the current outage ends here.
        if let Some(since) = state.not_ready_since.take() {
            state.record_outage(since.elapsed());
        }
    }

    fn found(&self) -> Readiness {
        let mut state = self.state.lock();
        if let Some(since) = state.not_ready_since {
            state.record_outage(since.elapsed());
        }
        state.readiness
    }
}

#[cfg(test)]
mod tests;
