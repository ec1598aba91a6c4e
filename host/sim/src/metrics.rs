//! The content of `/metrics`: the request metrics of kube-apiserver that load tests use, and metrics of the process.

mod process;

use std::{
    collections::{BTreeMap, HashMap},
    fmt::Write as _,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use http::{HeaderMap, header::CONTENT_TYPE};
use parking_lot::Mutex;

use self::process::Process;
use crate::{
    resource_registry::Resource, store::Store, url_parsing::ResourcePath, verbs::kubevirt,
};

/// Upper bounds of the duration histogram in seconds, as in kube-apiserver.
const BUCKETS: [f64; 23] = [
    0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1.0, 1.25, 1.5, 2.0, 3.0, 4.0, 5.0, 6.0, 8.0,
    10.0, 15.0, 20.0, 30.0, 45.0, 60.0,
];

/// The labels under which a request is counted.
#[derive(Clone, Debug, Default)]
pub(crate) struct RequestLabels {
    verb: &'static str,
    resource: Option<Arc<Resource>>,
    subresource: &'static str,
    scope: &'static str,
}

impl RequestLabels {
    pub(crate) fn new(
        verb: &'static str,
        resource: &Arc<Resource>,
        resource_path: &ResourcePath<'_>,
        headers: &HeaderMap,
    ) -> Self {
        let subresource = ["binding", "eviction", "finalize", "log", "scale", "status"]
            .into_iter()
            .find(|s| Some(*s) == resource_path.subresource.as_deref())
            .unwrap_or_default();
        let is_apply = headers
            .get(CONTENT_TYPE)
            .is_some_and(|value| value == "application/apply-patch+yaml");
        let scope = match (
            resource_path.name.is_some() || verb == "create",
            resource_path.namespace.is_some(),
        ) {
            (true, _) => "resource",
            (false, true) => "namespace",
            (false, false) => "cluster",
        };
        Self {
            verb: match verb {
                // The real server counts reading a log as a connection.
                "get" if subresource == "log" => "CONNECT",
                "get" => "GET",
                "list" => "LIST",
                "watch" => "WATCH",
                "create" => "POST",
                "update" => "PUT",
                "patch" if is_apply => "APPLY",
                "patch" => "PATCH",
                // `deletecollection` has no verb label of its own: the real server uses the HTTP method.
                _ => "DELETE",
            },
            resource: Some(Arc::clone(resource)),
            subresource,
            scope,
        }
    }
}

/// Address of the resource, verb, subresource and scope. This is cheap to hash; the label strings are only built when
/// the metrics are scraped.
type SeriesKey = (usize, &'static str, &'static str, &'static str);

fn resource_labels(resource: &Resource) -> (&str, &str, &str) {
    (&resource.group, &resource.version, &resource.plural)
}

#[derive(Debug, Default)]
struct Series {
    resource: Option<Arc<Resource>>,
    count: u64,
    by_code: BTreeMap<u16, u64>,
    seconds: f64,
    buckets: [u64; BUCKETS.len()],
}

#[derive(Debug)]
pub(crate) struct Metrics {
    requests: Mutex<HashMap<SeriesKey, Series>>,
    /// Number of requests rejected with 429 by fault injection.
    rejected: AtomicU64,
    process: Process,
}

impl Metrics {
    pub(crate) fn new() -> Self {
        Self {
            requests: Mutex::default(),
            rejected: AtomicU64::new(0),
            process: Process::new(),
        }
    }

    /// Registers the calling thread as one of the server's, so that its CPU time is counted.
    pub(crate) fn register_thread(&self) {
        self.process.register_thread();
    }

    pub(crate) fn render_process(&self) -> String {
        let mut text = String::new();
        self.process.render(&mut text);
        text
    }

    /// Counts a request that was rejected with 429 by fault injection.
    pub(crate) fn record_rejection(&self) {
        self.rejected.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn record_request(&self, labels: RequestLabels, code: u16, elapsed: Duration) {
        // The real server only proxies the requests of an aggregated API, and does not count them.
        if labels
            .resource
            .as_ref()
            .is_some_and(|resource| resource.group == kubevirt::GROUP)
        {
            return;
        }
        let address = labels
            .resource
            .as_ref()
            .map_or(0, |r| Arc::as_ptr(r).addr());
        let key = (address, labels.verb, labels.subresource, labels.scope);
        let mut requests = self.requests.lock();
        if !requests.contains_key(&key) {
            // A CRD that is created again has a new address, and continues its series.
            let name = labels.resource.as_deref().map(resource_labels);
            let is_predecessor = |other: &SeriesKey, series: &mut Series| {
                let (_, verb, subresource, scope) = *other;
                (address, verb, subresource, scope) == key
                    && series.resource.as_deref().map(resource_labels) == name
            };
            let predecessor = requests.extract_if(is_predecessor).next();
            let mut series = predecessor.map(|(_, series)| series).unwrap_or_default();
            series.resource = labels.resource;
            requests.insert(key, series);
        }
        let series = requests.entry(key).or_default();
        series.count += 1;
        *series.by_code.entry(code).or_default() += 1;
        let seconds = elapsed.as_secs_f64();
        series.seconds += seconds;
        if let Some(bucket) = BUCKETS
            .iter()
            .position(|b| seconds <= *b)
            .and_then(|i| series.buckets.get_mut(i))
        {
            *bucket += 1;
        }
    }

    pub(crate) fn render(&self, store: &Store, threads: usize) -> String {
        let mut requests = String::new();
        let mut durations = String::new();
        for ((_, verb, subresource, scope), series) in self.requests.lock().iter() {
            let (group, version, resource) = series
                .resource
                .as_deref()
                .map(resource_labels)
                .unwrap_or_default();
            let verb = if verb.is_empty() { "other" } else { verb };
            let labels = format!(
                "component=\"apiserver\",dry_run=\"\",group=\"{group}\",resource=\"{resource}\",scope=\"{scope}\",subresource=\"{subresource}\",verb=\"{verb}\",version=\"{version}\""
            );
            // Writing to a String cannot fail.
            for (code, count) in &series.by_code {
                let _ = writeln!(
                    requests,
                    "apiserver_request_total{{code=\"{code}\",{labels}}} {count}"
                );
            }
            let mut total = 0;
            for (bound, count) in BUCKETS.iter().zip(series.buckets) {
                total += count;
                let _ = writeln!(
                    durations,
                    "apiserver_request_duration_seconds_bucket{{{labels},le=\"{bound}\"}} {total}"
                );
            }
            let _ = writeln!(
                durations,
                "apiserver_request_duration_seconds_bucket{{{labels},le=\"+Inf\"}} {}\napiserver_request_duration_seconds_sum{{{labels}}} {}\napiserver_request_duration_seconds_count{{{labels}}} {}",
                series.count, series.seconds, series.count
            );
        }
        let mut objects = String::new();
        for resource in store.registry().resources() {
            if resource.group == kubevirt::GROUP {
                continue;
            }
            let _ = writeln!(
                objects,
                "apiserver_storage_objects{{resource=\"{}\"}} {}",
                resource.qualified_name(),
                resource.collection.len()
            );
        }
        let rejected = self.rejected.load(Ordering::Relaxed);
        let (version, watch_list) = (store.version, u8::from(store.version.has_watch_list()));
        let mut text = format!(
            "# HELP apiserver_request_total [STABLE] Counter of apiserver requests broken out for each verb, dry run value, group, version, resource, scope, component, and HTTP response code.\n\
             # TYPE apiserver_request_total counter\n{requests}\
             # HELP apiserver_request_duration_seconds [STABLE] Response latency distribution in seconds for each verb, dry run value, group, version, resource, subresource, scope and component.\n\
             # TYPE apiserver_request_duration_seconds histogram\n{durations}\
             # HELP apiserver_storage_objects [STABLE] Number of stored objects at the time of last check split by kind.\n\
             # TYPE apiserver_storage_objects gauge\n{objects}\
             # HELP kubernetes_build_info [ALPHA] The version of Kubernetes.\n\
             # TYPE kubernetes_build_info gauge\nkubernetes_build_info{{git_version=\"{version}\"}} 1\n\
             # HELP kubernetes_feature_enabled [BETA] Whether a feature gate is enabled.\n\
             # TYPE kubernetes_feature_enabled gauge\nkubernetes_feature_enabled{{name=\"WatchList\"}} {watch_list}\n\
             # HELP go_sched_gomaxprocs_threads The current runtime.GOMAXPROCS setting, or the number of operating system threads that can execute user-level Go code simultaneously.\n\
             # TYPE go_sched_gomaxprocs_threads gauge\ngo_sched_gomaxprocs_threads {threads}\n\
             # HELP apiserver_flowcontrol_rejected_requests_total [BETA] Number of requests rejected by API Priority and Fairness subsystem\n\
             # TYPE apiserver_flowcontrol_rejected_requests_total counter\n"
        );
        // As on the real server, a metric appears only with its first request.
        if rejected > 0 {
            let _ = writeln!(
                text,
                "apiserver_flowcontrol_rejected_requests_total{{flow_schema=\"simulator-faults\",priority_level=\"simulator-faults\",reason=\"injected\"}} {rejected}"
            );
        }
        self.process.render(&mut text);
        text
    }
}
