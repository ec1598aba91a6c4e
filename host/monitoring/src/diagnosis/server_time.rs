//! Splits the server's own duration of each request type into queue wait, webhooks, etcd and the remainder.
//!
//! Only the request duration and the SLI duration have the labels of a request type. Their difference is the time in APF
//! queues and admission webhooks. Storage and conversion times have only a resource, so they are divided among the
//! request types of that resource.
//!
//! The etcd time of a streamed list (Kubernetes 1.37 and later) includes decoding. Before 1.30, the wait for the watch
//! cache has no metric, and counts as `apiserver`.
//!
//! The SLI duration is `apiserver_request_sli_duration_seconds`. All time starts as `apiserver`, the *remainder*, from which
//! each step moves a part to another component. The *users* of an operation are the request types that may have caused it.

use std::collections::BTreeMap;

use kperf_cluster::server_metrics::{Buckets, Counters, RequestKey, RequestStats};
use kperf_formats::latency_component::Component;

use super::{
    component_times::ComponentTimes,
    stage::{Stage, StageTimes},
};

/// The etcd operations, each with the verbs that use it, starting with the verb that most certainly does. A consistent
/// read gets the current revision, a write gets the object after a conflict, and an eviction deletes a pod.
const STORAGE_OPERATIONS: [(&str, &[&str]); 11] = [
    ("create", &["POST", "APPLY", "PUT"]),
    ("update", &["PUT", "PATCH", "APPLY", "POST", "DELETE"]),
    ("delete", &["DELETE", "POST"]),
    ("list", &["LIST", "DELETE"]),
    ("updateGet", &["PUT", "PATCH", "APPLY", "POST", "DELETE"]),
    ("deleteGet", &["DELETE", "POST"]),
    ("listStream", &["LIST", "DELETE"]),
    ("getCurrentResourceVersion", &["LIST", "GET", "DELETE"]),
    ("get", ALL_VERBS),
    // The server counts its objects in the background.
    ("listWithCount", &[]),
    ("listOnlyKeys", &[]),
];
const ALL_VERBS: &[&str] = &["GET", "DELETE", "LIST", "PUT", "PATCH", "APPLY", "POST"];
/// The admission operations, each with the verbs that cause it.
const ADMISSION_OPERATIONS: [(&str, &[&str]); 3] = [
    ("CREATE", &["POST", "APPLY"]),
    ("UPDATE", &["PUT", "PATCH", "APPLY"]),
    ("DELETE", &["DELETE"]),
];
/// The SLI duration is used if it covers at least this fraction of the requests. It excludes dry runs.
const MIN_SLI_COVERAGE: f64 = 0.8;

/// The requests of one type that the servers completed, for all clients.
#[derive(Debug, Default)]
pub(super) struct ServerTime {
    pub(super) requests: f64,
    /// Sums over the requests.
    pub(super) times: ComponentTimes,
    /// Parts of the `apiserver` time.
    pub(super) stages: StageTimes,
}

pub(super) type ServerTimes = BTreeMap<RequestKey, ServerTime>;

/// The result of [`delay_seconds`] for each request type.
type Delays<'a> = BTreeMap<&'a RequestKey, Option<f64>>;

/// Returns true if the server's duration of the request type is comparable to its latency.
pub(super) fn is_timed(key: &RequestKey) -> bool {
    !matches!(&*key.verb, "WATCH" | "CONNECT") && !key.resource.is_empty()
}

pub(super) fn split(counters: &Counters) -> ServerTimes {
    let waits = counters.waits.iter().filter(|(key, _)| key.executed);
    let queue_seconds: f64 = waits.map(|(_, waits)| waits.sum()).sum();
    let mut by_type = ServerTimes::new();
    let mut delays = BTreeMap::new();
    for (key, stats) in counters.requests.iter().filter(|(key, _)| is_timed(key)) {
        let duration = stats.merged_latency();
        let mut times = ComponentTimes::default();
        times.add(Component::ApiServer, duration.sum());
        // An entry of 0 marks a component as measured. The metrics of these components appear only with their first use, so
        // the storage metrics stand for all three.
        if !counters.etcd.is_empty() {
            for component in [Component::ApfQueue, Component::Webhook, Component::Etcd] {
                times.add(component, 0.0);
            }
        }
        let time = by_type.entry(key.clone()).or_default();
        (time.requests, time.times) = (duration.count(), times);
        delays.insert(key, delay_seconds(stats, &duration));
    }
    let all_seconds: f64 = by_type.values().map(|time| time.times.total()).sum();
    attribute_admission(&mut by_type, counters, &delays);
    for (key, time) in &mut by_type {
        let seconds = match delays.get(key).copied().flatten() {
            Some(delay) => (delay - time.times.get(Component::Webhook)).min(queue_seconds),
            None => queue_seconds * time.times.total() / all_seconds,
        };
        time.attribute(Component::ApfQueue, seconds);
    }
    attribute_storage(&mut by_type, counters);
    let webhooks = counters.webhooks.iter();
    for (conversion, calls) in webhooks.filter(|(key, _)| key.kind == "conversion") {
        let is_user = |key: &RequestKey| stored_resource(key) == conversion.webhook;
        let remainder = |_: &RequestKey, time: &ServerTime| time.times.get(Component::ApiServer);
        share_by_weight(&mut by_type, calls.sum(), is_user, remainder);
    }
    // This comes last, because a watch cache may also be waiting for a conversion.
    for (resource, waits) in &counters.cache_waits {
        share_calls(&mut by_type, resource, &["LIST", "GET"], waits);
    }
    for (stage, calls) in Stage::timers(counters) {
        share_stage(&mut by_type, stage, calls);
    }
    by_type
}

/// Divides the time in admission webhooks among the request types, in proportion to their delays.
fn attribute_admission(by_type: &mut ServerTimes, counters: &Counters, delays: &Delays<'_>) {
    // Without the SLI duration, any request type may have waited, in proportion to its duration.
    let weight = |key: &RequestKey, time: &ServerTime| {
        let delay = delays.get(key).copied().flatten();
        delay.unwrap_or_else(|| time.times.total())
    };
    let admissions = counters
        .webhooks
        .iter()
        .filter(|(key, _)| key.kind != "conversion");
    let slowest = admissions
        .map(|(_, calls)| calls)
        .max_by(|a, b| a.sum().total_cmp(&b.sum()));
    if let Some(call_seconds) = slowest.and_then(Buckets::mean) {
        // A request type whose whole delay is much shorter than one call did not call the webhook.
        let may_have_called = |key: &RequestKey, time: &ServerTime| {
            weight(key, time) >= time.requests * call_seconds / 2.0
        };
        for (operation, verbs) in ADMISSION_OPERATIONS {
            let seconds = counters.admission.get(operation).map_or(0.0, Buckets::sum);
            let users = by_type
                .iter()
                .filter(|(key, time)| verbs.contains(&&*key.verb) && time.requests > 0.0);
            let (callers, others): (Vec<_>, Vec<_>) =
                users.partition(|(key, time)| may_have_called(key, time));
            let explained: f64 = callers.iter().map(|(key, time)| weight(key, time)).sum();
            // The fast types get a share too if the likely callers explain less than half of the time.
            let others = others.into_iter().filter(|_| explained < seconds / 2.0);
            let users: Vec<_> = callers
                .into_iter()
                .chain(others)
                .map(|(key, _)| key.clone())
                .collect();
            let weight = |key: &RequestKey, time: &ServerTime| {
                weight(key, time) * operation_share(counters, key, operation)
            };
            share_by_weight(by_type, seconds, |key| users.contains(key), weight);
        }
    }
}

/// Returns the share of a request type that may have caused an admission operation. The status of an apply shows whether it
/// was a create or an update.
fn operation_share(counters: &Counters, key: &RequestKey, operation: &str) -> f64 {
    let other_status = if operation == "CREATE" { "200" } else { "201" };
    let applies = counters.requests.get(key).filter(|_| key.verb == "APPLY");
    let others =
        applies.and_then(|stats| Some(stats.by_code.get(other_status)? / stats.count().max(1.0)));
    1.0 - others.unwrap_or(0.0)
}

/// Divides the time of a stage equally among the requests that pass it. The share of a request type that is too fast for
/// it goes to the slower types.
fn share_stage(by_type: &mut ServerTimes, stage: Stage, calls: &Buckets) {
    let is_admission = stage == Stage::AdmissionPolicies;
    let users = by_type.iter_mut();
    let users = users.filter(|(key, _)| !is_admission || !matches!(&*key.verb, "GET" | "LIST"));
    let users = users.map(|(_, time)| time);
    let mut users: Vec<_> = users.filter(|time| time.requests > 0.0).collect();
    let mut requests: f64 = users.iter().map(|time| time.requests).sum();
    // Watches and rejected requests pass the filters too, whereas one write may pass admission several times.
    let mut remaining = match is_admission {
        true => calls.sum(),
        false => calls.sum() * (requests / calls.count()).min(1.0),
    };
    let unexplained = |time: &ServerTime| {
        (time.times.get(Component::ApiServer) - time.stages.total()).max(0.0) / time.requests
    };
    users.sort_by(|a, b| unexplained(a).total_cmp(&unexplained(b)));
    for time in users {
        let seconds = unexplained(time).min(remaining / requests) * time.requests;
        time.stages.add(stage, seconds);
        remaining -= seconds;
        requests -= time.requests;
    }
}

/// Returns the total time of a request type in APF queues and admission webhooks.
fn delay_seconds(stats: &RequestStats, duration: &Buckets) -> Option<f64> {
    let sli = &stats.sli_latency;
    let delay = (duration.mean()? - sli.mean()?).max(0.0) * duration.count();
    (sli.count() >= duration.count() * MIN_SLI_COVERAGE).then_some(delay)
}

/// Returns the resource as the storage metrics name it, such as `deployments.apps`.
pub(super) fn stored_resource(key: &RequestKey) -> String {
    match &*key.group {
        // Both groups of events share their storage.
        "" | "events.k8s.io" => key.resource.clone(),
        group => format!("{}.{group}", key.resource),
    }
}

/// Divides webhook time among the request types that may have spent it.
fn share_by_weight(
    by_type: &mut ServerTimes,
    seconds: f64,
    is_user: impl Fn(&RequestKey) -> bool,
    weight: impl Fn(&RequestKey, &ServerTime) -> f64,
) {
    let users = by_type.iter().filter(|(key, _)| is_user(key));
    let total_weight: f64 = users.map(|(key, time)| weight(key, time)).sum();
    for (key, time) in by_type.iter_mut().filter(|(key, _)| is_user(key)) {
        let share = weight(key, time) / total_weight;
        time.attribute(Component::Webhook, seconds * share);
    }
}

fn attribute_storage(by_type: &mut ServerTimes, counters: &Counters) {
    for (operation, verbs) in STORAGE_OPERATIONS {
        let rows = counters.etcd.iter();
        for (key, calls) in rows.filter(|(key, _)| key.operation == operation) {
            share_calls(by_type, &key.kind, verbs, calls);
        }
    }
    // Kubernetes releases add operations.
    let known = STORAGE_OPERATIONS.map(|(operation, _)| operation);
    let rows = counters.etcd.iter();
    for (key, calls) in rows.filter(|(key, _)| !known.contains(&&*key.operation)) {
        share_calls(by_type, &key.kind, ALL_VERBS, calls);
    }
}

/// Divides storage calls among the request types of a resource: first one call per request, then the retries. A request
/// type that is served from the cache is too fast to absorb the calls of a slow etcd.
fn share_calls(by_type: &mut ServerTimes, resource: &str, verbs: &[&str], calls: &Buckets) {
    let Some(call_seconds) = calls.mean() else {
        return;
    };
    let mut remaining = calls.sum();
    for calls_per_request in [1.0, f64::MAX] {
        for verb in verbs {
            let of_verb = by_type.iter_mut().filter(|(key, _)| key.verb == *verb);
            for (_, time) in of_verb.filter(|(key, _)| stored_resource(key) == resource) {
                let seconds = time.requests * call_seconds * calls_per_request;
                remaining -= time.attribute(Component::Etcd, seconds.min(remaining));
            }
        }
    }
}

impl ServerTime {
    /// Moves up to `seconds` from the remainder to a component, and returns the time moved.
    fn attribute(&mut self, component: Component, seconds: f64) -> f64 {
        // Also rejects the NaN of a share of nothing.
        if seconds > 0.0 {
            let moved = self.times.take(Component::ApiServer, seconds);
            self.times.add(component, moved);
            return moved;
        }
        0.0
    }
}
