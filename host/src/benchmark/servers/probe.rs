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
    task::JoinHandle,
    time::MissedTickBehavior,
};

use super::room;

/// Maximum number of concurrent probes.
const MAX_PROBES: usize = 16;
const LEAST_PAUSE: Duration = Duration::from_millis(10);
/// A server that does not respond within this time counts as not ready.
const DEADLINE: Duration = Duration::from_secs(5);
/// A server that is shutting down still serves requests, so it counts as ready.
const PATH: &str = "/readyz?exclude=shutdown";

pub(in crate::benchmark) struct Probes {
    client: kube::Client,
    free: Arc<Semaphore>,
}

struct Probe {
    state: Arc<Mutex<State>>,
    asking: JoinHandle<()>,
    _room: OwnedSemaphorePermit,
}

struct State {
    is_paused: bool,
    /// Number of pauses so far.
    pauses: u64,
    found: Readiness,
    /// The send time of the first probe in the current sequence of failures.
    not_ready_since: Option<Instant>,
}

impl Probes {
    pub(in crate::benchmark) fn new(client: kube::Client) -> Self {
        Self {
            client,
            free: Arc::new(Semaphore::new(MAX_PROBES)),
        }
    }

    /// Must be called within a tokio runtime.
    pub(super) fn start(&self, every_ms: u64) -> Result<Box<dyn ProbeHandle>, Failure> {
        let every = Duration::from_millis(every_ms);
        if every < LEAST_PAUSE {
            let message = format!(
                "the probe interval must be at least {} ms, but is {every_ms} ms",
                LEAST_PAUSE.as_millis()
            );
            return Err(failure("invalid", message));
        }
        let room = room(&self.free, MAX_PROBES, "probes")?;
        let state = Arc::new(Mutex::new(State::new()));
        Ok(Box::new(Probe {
            asking: tokio::spawn(ask(self.client.clone(), every, Arc::clone(&state))),
            state,
            _room: room,
        }))
    }
}

async fn ask(client: kube::Client, every: Duration, state: Arc<Mutex<State>>) {
    let mut ticks = tokio::time::interval(every);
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
        let asked = Instant::now();
        let is_ready = is_ready(&client).await;
        let mut state = state.lock();
        // Ignore the result if the probe was paused while the request was in flight.
        if state.pauses == pauses {
            state.note(asked, is_ready);
        }
    }
}

async fn is_ready(client: &kube::Client) -> bool {
    let Ok(request) = http::Request::get(PATH).body(Vec::new()) else {
        return false;
    };
    let answer = tokio::time::timeout(DEADLINE, client.request_text(request)).await;
    matches!(answer, Ok(Ok(_)))
}

impl State {
    fn new() -> Self {
        Self {
            is_paused: false,
            pauses: 0,
            found: Readiness {
                ready: 0,
                not_ready: 0,
                longest_not_ready_ns: 0,
            },
            not_ready_since: None,
        }
    }

    fn note(&mut self, asked: Instant, is_ready: bool) {
        if is_ready {
            self.found.ready += 1;
            if let Some(since) = self.not_ready_since.take() {
                self.lengthen(asked - since);
            }
        } else {
            self.found.not_ready += 1;
            self.not_ready_since.get_or_insert(asked);
        }
    }

    fn lengthen(&mut self, not_ready: Duration) {
        let ns = u64::try_from(not_ready.as_nanos()).unwrap_or(u64::MAX);
        self.found.longest_not_ready_ns = self.found.longest_not_ready_ns.max(ns);
    }
}

impl ProbeHandle for Probe {
    fn pause(&self, paused: bool) {
        let mut state = self.state.lock();
        state.is_paused = paused;
        state.pauses += u64::from(paused);
        // The server is not probed during a pause, so the current outage ends here.
        if let Some(since) = state.not_ready_since.take() {
            state.lengthen(since.elapsed());
        }
    }

    fn found(&self) -> Readiness {
        let mut state = self.state.lock();
        if let Some(since) = state.not_ready_since {
            state.lengthen(since.elapsed());
        }
        state.found
    }
}

impl Drop for Probe {
    fn drop(&mut self) {
        self.asking.abort();
    }
}

#[cfg(test)]
mod tests;
