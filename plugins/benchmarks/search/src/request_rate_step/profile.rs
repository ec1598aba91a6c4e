//! Derives the load profile of each step from the user's profile.

use kperf_sdk::benchmark::prelude::*;
use serde_json::Map;

use super::timing::StepPlan;
use crate::{Config, workflow_timing::WorkflowTiming};

/// Warm-up before each step, for connections and caches. The `warmUp` of the profile replaces it in the first step.
pub(super) const WARM_UP_SECONDS: u64 = 1;
/// A step has enough clients for this many seconds of requests, so that clients are not the bottleneck. If the
/// thresholds allow higher latencies, it has more.
const CLIENT_HEADROOM_SECONDS: f64 = 2.0;
const MIN_CLIENTS: u64 = 10;
const MAX_CLIENTS: u64 = 5000;
/// The number of streams per connection that API servers handle without queueing.
const CLIENTS_PER_CONNECTION: u64 = 100;

/// The user's profile, which has exactly one spec.
pub(super) struct ProfileTemplate {
    profile: Value,
    runners: u32,
    /// The time for which one iteration may occupy a client.
    busy_seconds: f64,
    fixed_clients: Option<u64>,
    fixed_connections: Option<u64>,
}

/// The profile of one runner in one step.
pub(super) struct StepProfile {
    pub(super) json: Value,
    runners: u32,
}

impl ProfileTemplate {
    /// `max_latency_seconds` is the highest latency that the thresholds allow.
    pub(super) fn new(
        profile: &Value,
        config: &Config,
        iteration: WorkflowTiming,
        max_latency_seconds: f64,
    ) -> Self {
        let request_seconds = CLIENT_HEADROOM_SECONDS * max_latency_seconds.max(1.0);
        Self {
            profile: profile.clone(),
            runners: config.runners.max(1),
            busy_seconds: iteration.iteration_seconds(request_seconds),
            fixed_clients: config.clients,
            fixed_connections: config.connections,
        }
    }

    fn spec(&self) -> &Value {
        &self.profile["specs"][0]
    }

    /// Returns the rate in the profile, or 0 if it has none.
    pub(super) fn rate(&self) -> f64 {
        self.spec()["rate"].as_f64().unwrap_or(0.0)
    }

    /// Returns true if a step with more requests addresses more objects.
    pub(super) fn uses_index(&self) -> bool {
        let spec = self.spec().to_string();
        spec.contains("$index") || spec.contains("${index")
    }

    pub(super) fn render(&self, step: StepPlan, is_first_step: bool) -> StepProfile {
        let rate = step.rate / f64::from(self.runners);
        let clients = self.clients(rate);
        let mut profile = StepProfile {
            json: self.profile.clone(),
            runners: self.runners,
        };
        if let Some(keys) = profile.json.as_object_mut() {
            // These keys belong to the run, not to a load.
            keys.remove("thresholds");
            keys.remove("grants");
            if !is_first_step || !keys.contains_key("warmUp") {
                keys.insert("warmUp".to_owned(), json!(WARM_UP_SECONDS));
            }
        }
        if let Some(spec) = profile.spec_mut() {
            spec.remove("total");
            // The phase must have exactly the name of its step, because thresholds are evaluated by phase name.
            spec.remove("name");
            spec.insert("rate".to_owned(), json!(rate));
            spec.insert("duration".to_owned(), json!(step.seconds));
            spec.insert("client".to_owned(), json!(clients));
            spec.insert("conns".to_owned(), self.connections(clients));
        }
        profile
    }

    /// A runner gets more clients than the profile has if its rate needs them, unless the user has fixed their number.
    fn clients(&self, rate: f64) -> u64 {
        let needed = (rate * self.busy_seconds).ceil() as u64;
        let written = self.spec()["client"].as_u64().unwrap_or(0);
        self.fixed_clients
            .unwrap_or(needed.clamp(MIN_CLIENTS, MAX_CLIENTS).max(written))
    }

    /// Returns the value of `conns`.
    fn connections(&self, clients: u64) -> Value {
        let written = &self.spec()["conns"];
        match self.fixed_connections {
            Some(connections) => json!(connections),
            None if written == "auto" => written.clone(),
            None => {
                let needed = clients.div_ceil(CLIENTS_PER_CONNECTION);
                json!(needed.max(written.as_u64().unwrap_or(0)))
            }
        }
    }
}

impl StepProfile {
    fn spec_mut(&mut self) -> Option<&mut Map<String, Value>> {
        self.json.pointer_mut("/specs/0")?.as_object_mut()
    }

    pub(super) fn set_uniform_arrivals(&mut self) {
        if let Some(spec) = self.spec_mut() {
            spec.insert("arrivals".to_owned(), json!("uniform"));
        }
    }

    /// Replaces the duration with a number of requests, which the runners share.
    pub(super) fn set_total(&mut self, requests: f64) {
        let total = (requests / f64::from(self.runners)).ceil() as u64;
        if let Some(spec) = self.spec_mut() {
            spec.remove("duration");
            spec.insert("total".to_owned(), json!(total));
        }
    }

    /// Returns the number of connections of all runners. Returns `None` for `conns: auto`, and for HTTP/1.1, where each client has
    /// a connection of its own.
    pub(super) fn total_connections(&self) -> Option<u64> {
        let spec = &self.json["specs"][0];
        if spec["disableHTTP2"].as_bool() == Some(true) {
            return None;
        }
        Some(spec["conns"].as_u64()? * u64::from(self.runners))
    }

    pub(super) fn validate(&self, name: &str) -> Result<(), Failure> {
        load::validate(name, &self.json.to_string(), self.runners)
    }

    pub(super) fn start(&self, name: &str) -> Result<load::Phase, Failure> {
        load::Phase::start(name, &self.json.to_string(), self.runners)
    }
}
