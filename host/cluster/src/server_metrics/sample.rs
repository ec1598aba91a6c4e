//! The metrics of one API server instance from a single scrape.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use super::{
    counters::{Counters, EtcdKey, RejectedKey, RequestKey, WaitKey, WebhookKey},
    text,
};

/// The metric names that are collected, sorted. Servers since 1.29 expose all of them, except
/// `apiserver_resource_objects`, which replaces `apiserver_storage_objects` in 1.34.
const WANTED: [&str; 28] = [
    "apiserver_admission_webhook_admission_duration_seconds_bucket",
    "apiserver_admission_webhook_admission_duration_seconds_sum",
    "apiserver_crd_conversion_webhook_duration_seconds_bucket",
    "apiserver_crd_conversion_webhook_duration_seconds_sum",
    "apiserver_current_inflight_requests",
    "apiserver_flowcontrol_current_limit_seats",
    "apiserver_flowcontrol_priority_level_seat_utilization_bucket",
    "apiserver_flowcontrol_priority_level_seat_utilization_sum",
    "apiserver_flowcontrol_rejected_requests_total",
    "apiserver_flowcontrol_request_wait_duration_seconds_bucket",
    "apiserver_flowcontrol_request_wait_duration_seconds_sum",
    "apiserver_request_duration_seconds_bucket",
    "apiserver_request_duration_seconds_sum",
    "apiserver_request_total",
    "apiserver_resource_objects",
    "apiserver_storage_objects",
    "apiserver_storage_size_bytes",
    "apiserver_terminated_watchers_total",
    "apiserver_watch_cache_initializations_total",
    "etcd_request_duration_seconds_bucket",
    "etcd_request_duration_seconds_sum",
    "go_gc_limiter_last_enabled_gc_cycle",
    "go_sched_gomaxprocs_threads",
    "go_sched_latencies_seconds_bucket",
    "go_sched_latencies_seconds_sum",
    "process_cpu_seconds_total",
    "process_resident_memory_bytes",
    "process_start_time_seconds",
];

/// Maximum number of series per metric family. A real API server has fewer.
const MAX_ROWS: usize = 20_000;

pub(crate) fn wanted(name: &str) -> bool {
    WANTED.binary_search(&name).is_ok()
}

/// Gauge values at the time of a scrape.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Sizes {
    /// The current APF seat limit by priority level. Levels lend seats to each other.
    pub seats: BTreeMap<String, f64>,
    /// Stored objects by resource, such as `deployments.apps`. The server updates these counts once a minute.
    pub objects: BTreeMap<String, f64>,
    /// Size of the server's largest etcd database.
    pub storage_bytes: Option<f64>,
}

#[derive(Clone, Debug)]
pub struct InstanceSample {
    /// Address and port.
    pub instance: String,
    /// When the response headers arrived.
    pub taken: Instant,
    /// Time from sending the request to the end of the response.
    pub took: Duration,
    /// The server's clock as a Unix timestamp in seconds; `None` if the response has no `Date` header.
    pub server_time: Option<f64>,
    /// The process start time as a Unix timestamp in seconds. It identifies the instance.
    pub start_time: Option<f64>,
    /// Number of threads that can run Go code simultaneously.
    pub gomaxprocs: Option<f64>,
    pub resident_bytes: Option<f64>,
    /// Requests in flight, by kind: `readOnly`, `mutating`.
    pub inflight: BTreeMap<String, f64>,
    pub sizes: Sizes,
    pub counters: Counters,
    /// Whether series were dropped because there were too many.
    pub cut: bool,
}

impl InstanceSample {
    pub(crate) fn new(instance: String, taken: Instant, server_time: Option<f64>) -> Self {
        Self {
            instance,
            taken,
            took: Duration::ZERO,
            server_time,
            start_time: None,
            gomaxprocs: None,
            resident_bytes: None,
            inflight: BTreeMap::new(),
            sizes: Sizes::default(),
            counters: Counters::default(),
            cut: false,
        }
    }

    /// Returns the number of cores that the instance can use, or `None` if it does not report GOMAXPROCS.
    pub fn cores(&self) -> Option<u32> {
        self.gomaxprocs.map(|threads| threads as u32)
    }

    pub fn is_same_process(&self, other: &Self) -> bool {
        match (self.start_time, other.start_time) {
            (Some(ours), Some(theirs)) => ours.total_cmp(&theirs).is_eq(),
            _ => self.instance == other.instance,
        }
    }

    /// Returns whether the response contained no API server metrics.
    pub(crate) fn is_empty(&self) -> bool {
        self.gomaxprocs.is_none()
            && self.start_time.is_none()
            && self.counters == Counters::default()
    }

    pub(crate) fn take(&mut self, sample: &text::Sample<'_>) {
        let value = sample.value;
        if !value.is_finite() {
            return;
        }
        let (counters, cut) = (&mut self.counters, &mut self.cut);
        let label = |name: &str| sample.label(name).to_owned();
        match sample.name {
            "go_sched_gomaxprocs_threads" => self.gomaxprocs = Some(value),
            "go_gc_limiter_last_enabled_gc_cycle" => counters.limited_gc_cycle = value,
            "process_cpu_seconds_total" => counters.cpu_seconds = Some(value),
            "process_resident_memory_bytes" => self.resident_bytes = Some(value),
            "process_start_time_seconds" => self.start_time = Some(value),
            "apiserver_current_inflight_requests" => {
                *self.inflight.entry(label("request_kind")).or_default() += value;
            }
            "apiserver_flowcontrol_current_limit_seats" => {
                add(&mut self.sizes.seats, label("priority_level"), value, cut);
            }
            // -1 means that the server failed to count the objects.
            "apiserver_resource_objects" | "apiserver_storage_objects" if value >= 0.0 => {
                if let Some(objects) = row(&mut self.sizes.objects, kind(sample), cut) {
                    *objects = value;
                }
            }
            "apiserver_storage_size_bytes" => {
                // Use the maximum, not the sum: an etcd has one series for each resource in `--etcd-servers-overrides`.
                let largest = self.sizes.storage_bytes.get_or_insert_default();
                *largest = largest.max(value);
            }
            "apiserver_request_total" => {
                if let Some(requests) = row(&mut counters.requests, request_key(sample), cut) {
                    *requests.by_code.entry(label("code")).or_default() += value;
                }
            }
            "apiserver_flowcontrol_rejected_requests_total" => {
                let key = RejectedKey {
                    priority_level: label("priority_level"),
                    flow_schema: label("flow_schema"),
                    reason: label("reason"),
                };
                add(&mut counters.rejected, key, value, cut);
            }
            "apiserver_terminated_watchers_total" => {
                add(&mut counters.terminated_watchers, kind(sample), value, cut);
            }
            "apiserver_watch_cache_initializations_total" => {
                let caches = &mut counters.cache_initializations;
                add(caches, kind(sample), value, cut);
            }
            _ => self.take_times(sample),
        }
    }

    /// Records a histogram sample.
    fn take_times(&mut self, sample: &text::Sample<'_>) {
        let (counters, cut) = (&mut self.counters, &mut self.cut);
        let label = |name: &str| sample.label(name).to_owned();
        let (family, part) = sample.name.rsplit_once('_').unwrap_or_default();
        let buckets = match family {
            "go_sched_latencies_seconds" => Some(&mut counters.core_waits),
            "apiserver_request_duration_seconds" => {
                let requests = row(&mut counters.requests, request_key(sample), cut);
                requests.map(|requests| requests.times.entry(label("scope")).or_default())
            }
            "apiserver_flowcontrol_request_wait_duration_seconds" => {
                let key = WaitKey {
                    priority_level: label("priority_level"),
                    executed: sample.label("execute") == "true",
                };
                row(&mut counters.waits, key, cut)
            }
            "apiserver_flowcontrol_priority_level_seat_utilization" => {
                row(&mut counters.seats_used, label("priority_level"), cut)
            }
            "apiserver_admission_webhook_admission_duration_seconds" => {
                let key = WebhookKey {
                    webhook: label("name"),
                    kind: label("type"),
                };
                row(&mut counters.webhooks, key, cut)
            }
            "apiserver_crd_conversion_webhook_duration_seconds" => {
                let key = WebhookKey {
                    webhook: label("crd_name"),
                    kind: "conversion".to_owned(),
                };
                row(&mut counters.webhooks, key, cut)
            }
            "etcd_request_duration_seconds" => {
                let key = EtcdKey {
                    operation: label("operation"),
                    kind: kind(sample),
                };
                row(&mut counters.etcd, key, cut)
            }
            _ => None,
        };
        match buckets {
            Some(sums) if part == "sum" => sums.add_sum(sample.value),
            Some(counts) => counts.add_bucket(sample.label("le"), sample.value),
            None => {}
        }
    }
}

/// Returns the entry for `key`, or `None` if the limit on the number of series is reached.
fn row<'a, K: Ord, V: Default>(
    rows: &'a mut BTreeMap<K, V>,
    key: K,
    cut: &mut bool,
) -> Option<&'a mut V> {
    if rows.len() >= MAX_ROWS && !rows.contains_key(&key) {
        *cut = true;
        return None;
    }
    Some(rows.entry(key).or_default())
}

fn add<K: Ord>(rows: &mut BTreeMap<K, f64>, key: K, value: f64, cut: &mut bool) {
    if let Some(sum) = row(rows, key, cut) {
        *sum += value;
    }
}

fn request_key(sample: &text::Sample<'_>) -> RequestKey {
    let (verb, subresource) = (sample.label("verb"), sample.label("subresource"));
    // Some servers report log requests with the verb CONNECT.
    let verb = match (verb, subresource) {
        ("CONNECT", "log") => "GET",
        _ => verb,
    };
    RequestKey {
        verb: verb.to_owned(),
        group: sample.label("group").to_owned(),
        resource: sample.label("resource").to_owned(),
        subresource: subresource.to_owned(),
    }
}

/// Older servers use the label `type="*core.Pod"`; newer servers use `group` and `resource`.
fn kind(sample: &text::Sample<'_>) -> String {
    let kind = sample.label("type");
    if !kind.is_empty() {
        return kind.trim_start_matches('*').to_owned();
    }
    match (sample.label("resource"), sample.label("group")) {
        (resource, "") => resource.to_owned(),
        (resource, group) => format!("{resource}.{group}"),
    }
}

#[cfg(test)]
pub(crate) mod tests;
