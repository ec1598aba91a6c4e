//! The metrics of one API server instance from a single scrape.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use super::{
    counters::{Counters, EtcdKey, RejectedKey, RequestKey, WaitKey, WebhookKey},
    is_same_start_time,
};

/// The metric names that are collected, sorted. `apiserver_watch_cache_read_wait_seconds` exists since 1.30.
/// `apiserver_resource_objects` replaces `apiserver_storage_objects` in 1.34, and `…_fail_open_total` replaces
/// `…_fail_open_count` in 1.38.
const COLLECTED_METRICS: [&str; 48] = [
    "apiserver_admission_controller_admission_duration_seconds_count",
    "apiserver_admission_controller_admission_duration_seconds_sum",
    "apiserver_admission_webhook_admission_duration_seconds_bucket",
    "apiserver_admission_webhook_admission_duration_seconds_sum",
    "apiserver_admission_webhook_fail_open_count",
    "apiserver_admission_webhook_fail_open_total",
    "apiserver_audit_event_total",
    "apiserver_crd_conversion_webhook_duration_seconds_bucket",
    "apiserver_crd_conversion_webhook_duration_seconds_sum",
    "apiserver_current_inflight_requests",
    "apiserver_flowcontrol_current_limit_seats",
    "apiserver_flowcontrol_priority_level_seat_utilization_bucket",
    "apiserver_flowcontrol_priority_level_seat_utilization_sum",
    "apiserver_flowcontrol_rejected_requests_total",
    "apiserver_flowcontrol_request_execution_seconds_count",
    "apiserver_flowcontrol_request_execution_seconds_sum",
    "apiserver_flowcontrol_request_wait_duration_seconds_bucket",
    "apiserver_flowcontrol_request_wait_duration_seconds_sum",
    "apiserver_request_duration_seconds_bucket",
    "apiserver_request_duration_seconds_sum",
    "apiserver_request_filter_duration_seconds_count",
    "apiserver_request_filter_duration_seconds_sum",
    "apiserver_request_sli_duration_seconds_count",
    "apiserver_request_sli_duration_seconds_sum",
    "apiserver_request_total",
    "apiserver_resource_objects",
    "apiserver_storage_objects",
    "apiserver_storage_size_bytes",
    "apiserver_terminated_watchers_total",
    "apiserver_watch_cache_initializations_total",
    "apiserver_watch_cache_read_wait_seconds_count",
    "apiserver_watch_cache_read_wait_seconds_sum",
    "etcd_request_duration_seconds_bucket",
    "etcd_request_duration_seconds_sum",
    "go_gc_limiter_last_enabled_gc_cycle",
    "go_sched_gomaxprocs_threads",
    "go_sched_latencies_seconds_bucket",
    "go_sched_latencies_seconds_sum",
    "kubelet_running_pods",
    "kubernetes_build_info",
    "kubernetes_feature_enabled",
    "process_cpu_seconds_total",
    "process_resident_memory_bytes",
    "process_start_time_seconds",
    "rest_client_request_duration_seconds_count",
    "rest_client_request_duration_seconds_sum",
    "scheduler_pending_pods",
    "workqueue_adds_total",
];

/// kube-aggregator refreshes the OpenAPI documents of its three local delegates every second, and does not catch up after a pause.
/// The additions to this work queue therefore count the time for which the process was running.
const HEARTBEAT_QUEUE: &str = "open_api_v3_aggregation_controller";
const HEARTBEATS_PER_SECOND: f64 = 3.0;

/// The admission controllers that call webhooks.
const WEBHOOK_CONTROLLERS: [&str; 2] = ["MutatingAdmissionWebhook", "ValidatingAdmissionWebhook"];

/// Maximum number of series per metric family. A real API server has fewer.
const MAX_SERIES: usize = 20_000;
/// The feature gates of a real API server take about a sixth of this.
const MAX_FEATURE_GATE_BYTES: usize = 64 << 10;

pub(crate) fn is_collected(name: &str) -> bool {
    COLLECTED_METRICS.binary_search(&name).is_ok()
}

/// Gauge values at the time of a scrape.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Gauges {
    /// The current APF seat limit by priority level. Levels lend seats to each other.
    pub seats: BTreeMap<String, f64>,
    /// Stored objects by resource, such as `deployments.apps`. The server updates these counts once a minute.
    pub objects: BTreeMap<String, f64>,
    /// Size of the server's largest etcd database.
    pub storage_bytes: Option<f64>,
    /// Such as `v1.34.1`; empty if unknown.
    pub version: String,
    /// `NAME=BOOLEAN,` for each feature gate.
    pub feature_gates: String,
}

#[derive(Clone, Debug)]
pub struct InstanceSample {
    /// Address and port.
    pub instance: String,
    /// When the response headers arrived.
    pub scraped_at: Instant,
    /// Time from sending the request to the end of the response.
    pub scrape_duration: Duration,
    /// The server's clock as a Unix timestamp in seconds; `None` if the response has no `Date` header.
    pub server_time: Option<f64>,
    /// The process start time as a Unix timestamp in seconds. It identifies the instance.
    pub start_time: Option<f64>,
    /// Number of threads that can run Go code simultaneously.
    pub gomaxprocs: Option<f64>,
    pub resident_bytes: Option<f64>,
    /// Requests in flight, by kind: `readOnly`, `mutating`.
    pub inflight: BTreeMap<String, f64>,
    /// Whether the process also runs other components, as in k3s. Its CPU time and memory then include theirs.
    pub is_shared_process: bool,
    pub gauges: Gauges,
    pub counters: Counters,
    /// Whether series were dropped because there were too many.
    pub truncated: bool,
}

impl InstanceSample {
    pub(crate) fn new(instance: String, scraped_at: Instant, server_time: Option<f64>) -> Self {
        Self {
            instance,
            scraped_at,
            scrape_duration: Duration::ZERO,
            server_time,
            start_time: None,
            gomaxprocs: None,
            resident_bytes: None,
            inflight: BTreeMap::new(),
            is_shared_process: false,
            gauges: Gauges::default(),
            counters: Counters::default(),
            truncated: false,
        }
    }

    /// Returns the number of cores that the instance can use, or `None` if it does not report GOMAXPROCS.
    pub fn cores(&self) -> Option<u32> {
        self.gomaxprocs.map(|threads| threads as u32)
    }

    pub fn is_same_process(&self, other: &Self) -> bool {
        match (self.start_time, other.start_time) {
            (Some(start), Some(other_start)) => start.total_cmp(&other_start).is_eq(),
            _ => self.instance == other.instance,
        }
    }

    /// A clock adjustment can shift the reported start time of a process by a second. This restores the original start time,
    /// given the start time and the last counters of each known process. A replica that started a second later stays distinct,
    /// because it does not continue all of the counters.
    pub(super) fn restore_start_time<'a>(
        &mut self,
        known: impl Iterator<Item = (f64, &'a Counters)>,
    ) {
        let Some(reported) = self.start_time else {
            return;
        };
        let continues = |counters| self.counters.checked_since(counters).is_some();
        // An exact match takes precedence over a shifted one.
        let original = known
            .filter(|(start, counters)| {
                *start == reported || is_same_start_time(*start, reported) && continues(*counters)
            })
            .map(|(start, _)| start)
            .min_by_key(|start| *start != reported);
        self.start_time = original.or(self.start_time);
    }

    /// Returns whether the response contained no API server metrics.
    pub(crate) fn is_empty(&self) -> bool {
        self.gomaxprocs.is_none()
            && self.start_time.is_none()
            && self.counters == Counters::default()
    }

    pub(crate) fn record(&mut self, sample: &prometheus_text::Sample<'_>) {
        let value = sample.value;
        if !value.is_finite() {
            return;
        }
        let (counters, truncated) = (&mut self.counters, &mut self.truncated);
        let label = |name: &str| sample.label(name).to_owned();
        match sample.name {
            "go_sched_gomaxprocs_threads" => self.gomaxprocs = Some(value),
            "go_gc_limiter_last_enabled_gc_cycle" => counters.limited_gc_cycle = value,
            "kubernetes_build_info" => self.gauges.version = label("git_version"),
            "kubernetes_feature_enabled"
                if self.gauges.feature_gates.len() < MAX_FEATURE_GATE_BYTES =>
            {
                let state = if value > 0.0 { "=true," } else { "=false," };
                self.gauges
                    .feature_gates
                    .extend([sample.label("name"), state]);
            }
            "process_cpu_seconds_total" => counters.cpu_seconds = Some(value),
            "process_resident_memory_bytes" => self.resident_bytes = Some(value),
            "process_start_time_seconds" => self.start_time = Some(value),
            "kubelet_running_pods" | "scheduler_pending_pods" => self.is_shared_process = true,
            "apiserver_audit_event_total" => counters.audit_events = value,
            // A server may expose both names.
            "apiserver_admission_webhook_fail_open_count"
            | "apiserver_admission_webhook_fail_open_total" => {
                let key = webhook_key(sample);
                if let Some(calls) = series_entry(&mut counters.failed_open, key, truncated) {
                    *calls = value;
                }
            }
            "workqueue_adds_total" if sample.label("name") == HEARTBEAT_QUEUE => {
                counters.running_seconds = Some(value / HEARTBEATS_PER_SECOND);
            }
            "apiserver_current_inflight_requests" => {
                *self.inflight.entry(label("request_kind")).or_default() += value;
            }
            "apiserver_flowcontrol_current_limit_seats" => {
                add_to_series(
                    &mut self.gauges.seats,
                    label("priority_level"),
                    value,
                    truncated,
                );
            }
            // -1 means that the server failed to count the objects.
            "apiserver_resource_objects" | "apiserver_storage_objects" if value >= 0.0 => {
                if let Some(objects) =
                    series_entry(&mut self.gauges.objects, resource_label(sample), truncated)
                {
                    *objects = value;
                }
            }
            "apiserver_storage_size_bytes" => {
                // Use the maximum, not the sum: an etcd has one series for each resource in `--etcd-servers-overrides`.
                let largest = self.gauges.storage_bytes.get_or_insert_default();
                *largest = largest.max(value);
            }
            "apiserver_request_total" => {
                if let Some(requests) =
                    series_entry(&mut counters.requests, request_key(sample), truncated)
                {
                    *requests.by_code.entry(label("code")).or_default() += value;
                }
            }
            "apiserver_flowcontrol_rejected_requests_total" => {
                let key = RejectedKey {
                    priority_level: label("priority_level"),
                    flow_schema: label("flow_schema"),
                    reason: label("reason"),
                };
                add_to_series(&mut counters.rejected, key, value, truncated);
            }
            "apiserver_terminated_watchers_total" => {
                add_to_series(
                    &mut counters.terminated_watchers,
                    resource_label(sample),
                    value,
                    truncated,
                );
            }
            "apiserver_watch_cache_initializations_total" => {
                let caches = &mut counters.cache_initializations;
                add_to_series(caches, resource_label(sample), value, truncated);
            }
            _ => self.record_histogram(sample),
        }
    }

    /// Records a histogram sample. Where only the mean is needed, the count is collected instead of the buckets.
    fn record_histogram(&mut self, sample: &prometheus_text::Sample<'_>) {
        let (counters, truncated) = (&mut self.counters, &mut self.truncated);
        let label = |name: &str| sample.label(name).to_owned();
        let (family, suffix) = sample.name.rsplit_once('_').unwrap_or_default();
        let buckets = match family {
            "go_sched_latencies_seconds" => Some(&mut counters.scheduler_latency),
            "apiserver_request_duration_seconds" => {
                let requests = series_entry(&mut counters.requests, request_key(sample), truncated);
                requests.map(|requests| requests.latencies.entry(label("scope")).or_default())
            }
            "apiserver_request_sli_duration_seconds" => {
                let requests = series_entry(&mut counters.requests, request_key(sample), truncated);
                requests.map(|requests| &mut requests.sli_latency)
            }
            "apiserver_admission_controller_admission_duration_seconds"
                if WEBHOOK_CONTROLLERS.contains(&sample.label("name")) =>
            {
                series_entry(&mut counters.admission, label("operation"), truncated)
            }
            "apiserver_admission_controller_admission_duration_seconds"
                if sample.label("name").ends_with("AdmissionPolicy") =>
            {
                series_entry(&mut counters.stages, label("name"), truncated)
            }
            "apiserver_request_filter_duration_seconds" => {
                series_entry(&mut counters.stages, label("filter"), truncated)
            }
            "rest_client_request_duration_seconds" if sample.label("verb") == "POST" => {
                series_entry(&mut counters.outgoing_posts, label("host"), truncated)
            }
            "apiserver_flowcontrol_request_execution_seconds" => {
                series_entry(&mut counters.executions, label("priority_level"), truncated)
            }
            "apiserver_watch_cache_read_wait_seconds" => {
                series_entry(&mut counters.cache_waits, resource_label(sample), truncated)
            }
            "apiserver_flowcontrol_request_wait_duration_seconds" => {
                let key = WaitKey {
                    priority_level: label("priority_level"),
                    executed: sample.label("execute") == "true",
                };
                series_entry(&mut counters.waits, key, truncated)
            }
            "apiserver_flowcontrol_priority_level_seat_utilization" => {
                series_entry(&mut counters.seats_used, label("priority_level"), truncated)
            }
            "apiserver_admission_webhook_admission_duration_seconds" => {
                series_entry(&mut counters.webhooks, webhook_key(sample), truncated)
            }
            "apiserver_crd_conversion_webhook_duration_seconds" => {
                let key = WebhookKey {
                    webhook: label("crd_name"),
                    kind: "conversion".to_owned(),
                };
                series_entry(&mut counters.webhooks, key, truncated)
            }
            "etcd_request_duration_seconds" => {
                let key = EtcdKey {
                    operation: label("operation"),
                    kind: resource_label(sample),
                };
                series_entry(&mut counters.etcd, key, truncated)
            }
            _ => None,
        };
        match buckets {
            Some(histogram) if suffix == "sum" => histogram.add_sum(sample.value),
            Some(histogram) if suffix == "count" => histogram.add_bucket("+Inf", sample.value),
            Some(histogram) => histogram.add_bucket(sample.label("le"), sample.value),
            None => {}
        }
    }
}

/// Returns the entry for `key`, or `None` if the limit on the number of series is reached.
fn series_entry<'a, K: Ord, V: Default>(
    series: &'a mut BTreeMap<K, V>,
    key: K,
    truncated: &mut bool,
) -> Option<&'a mut V> {
    if series.len() >= MAX_SERIES && !series.contains_key(&key) {
        *truncated = true;
        return None;
    }
    Some(series.entry(key).or_default())
}

fn add_to_series<K: Ord>(series: &mut BTreeMap<K, f64>, key: K, value: f64, truncated: &mut bool) {
    if let Some(sum) = series_entry(series, key, truncated) {
        *sum += value;
    }
}

fn webhook_key(sample: &prometheus_text::Sample<'_>) -> WebhookKey {
    WebhookKey {
        webhook: sample.label("name").to_owned(),
        kind: sample.label("type").to_owned(),
    }
}

fn request_key(sample: &prometheus_text::Sample<'_>) -> RequestKey {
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
fn resource_label(sample: &prometheus_text::Sample<'_>) -> String {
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
