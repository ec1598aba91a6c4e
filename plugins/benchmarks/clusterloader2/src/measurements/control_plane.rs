//! `MetricsForE2E` and `SchedulingMetrics`, the parts of `TestMetrics` that scrape the control plane through the API
//! server.

mod exposition;

use std::collections::BTreeMap;

use kperf_formats::go_json;
use kperf_sdk::benchmark::prelude::*;
use workload::label;

use self::exposition::{Metrics, Sample};
use super::Selector;
use super::api_calls::histograms::quantile_ns;
use super::prometheus::scheduler::{self, ALGORITHM, E2E, EXTENSION_POINT, PREEMPTION};
use crate::cl2::test::Test;
use crate::execute::{Execution, Followed, Namespaces, Trouble};
use crate::summaries::{LatencyMetric, SchedulingMetrics};

const ROLE: &str = "node-role.kubernetes.io/control-plane";

/// The only kubelet metrics that ClusterLoader2 reports.
const OF_KUBELETS: [&str; 8] = [
    "kubelet_container_manager_latency_microseconds",
    "kubelet_docker_errors",
    "kubelet_docker_operations_latency_microseconds",
    "kubelet_generate_pod_status_latency_microseconds",
    "kubelet_pod_start_latency_microseconds",
    "kubelet_pod_worker_latency_microseconds",
    "kubelet_pod_worker_start_latency_microseconds",
    "kubelet_sync_pods_latency_microseconds",
];

pub(super) struct Node {
    pub(super) name: String,
    pub(super) is_control_plane: bool,
    has_external_address: bool,
}

/// Returns all nodes, sorted by name. Uses a watch because, unlike a list, a watch has no size limit.
pub(super) fn nodes() -> Result<Vec<Node>, Failure> {
    let everywhere = Namespaces::only(vec![String::new()]);
    let followed = Followed::start(&Selector::default(), &everywhere, |scope| {
        Followed::present("nodes", Kind::new("v1", "Node"), scope)
            .capture(format!("/metadata/labels/{}", ROLE.replace('/', "~1")))
            .capture("/spec/taints")
            .capture("/status/addresses/[type=ExternalIP]/address")
    })?;
    let mut nodes = Vec::new();
    followed.for_each_present(|node| {
        if let [role, taints, address] = &node.captures[..] {
            nodes.push(Node {
                name: node.name.clone(),
                is_control_plane: !role.is_empty() || taints.contains(&format!("\"{ROLE}\"")),
                has_external_address: !address.is_empty(),
            });
        }
    });
    nodes.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(nodes)
}

/// Warns before the test about measurements that require SSH. ClusterLoader2 connects to the external addresses of the
/// control plane nodes, and skips these measurements if there are no such addresses.
pub(crate) fn note_login(test: &Test) {
    let can_log_in = |node: &Node| node.is_control_plane && node.has_external_address;
    if test.calls().any(|call| call.method == "TestMetrics")
        && nodes().is_ok_and(|nodes| nodes.iter().any(can_log_in))
    {
        let message = "TestMetrics skips CPUProfile, MemoryProfile, BlockProfile and EtcdMetrics, which ClusterLoader2 collects \
                       from the control plane over SSH if the provider supports it; the report contains the API servers' \
                       metrics about themselves and etcd";
        findings::warning("not-measured", message);
    }
}

/// Reports why `subject` is not measured. Returns an error only if the run was interrupted.
pub(super) fn not_measured(what: &str, failure: Failure) -> Result<(), Failure> {
    if failure.code == "interrupted" {
        return Err(failure);
    }
    let message = format!("{what} is not measured: {}", failure.message);
    findings::warning("not-measured", &message);
    Ok(())
}

fn fetch(path: &str) -> Result<String, Failure> {
    let body = workload::reply(&cluster::Call::fetch(path, workload::NOW)?)?.body;
    Ok(String::from_utf8_lossy(&body).into_owned())
}

fn path_of(component: &str, port: u16, node: &str) -> String {
    format!("/api/v1/namespaces/kube-system/pods/https:{component}-{node}:{port}/proxy/metrics")
}

/// Reports all API server metrics. Scheduler and controller manager metrics are included if a node is named like a
/// master.
pub(super) fn report_metrics(
    has_kubelets: bool,
    identifier: &str,
    execution: &Execution<'_>,
) -> Result<(), Trouble> {
    #[derive(Serialize)]
    #[serde(rename_all = "PascalCase")]
    struct All<'a> {
        #[serde(rename = "APIServerMetrics")]
        api_server_metrics: Option<Metrics<'a>>,
        controller_manager_metrics: Option<Metrics<'a>>,
        kubelet_metrics: BTreeMap<&'a str, BTreeMap<&'a str, Value>>,
        scheduler_metrics: Option<Metrics<'a>>,
        cluster_autoscaler_metrics: (),
    }
    let what = format!("{identifier}: a part of MetricsForE2E");
    let text_of = |path: &str| match fetch(path) {
        Ok(text) => Ok(Some(text)),
        Err(failure) => not_measured(&what, failure).map(|()| None),
    };
    let nodes = nodes().or_else(|why| not_measured(&what, why).map(|()| Vec::new()))?;
    let of_master = |component, port| match nodes.iter().find(|node| is_master(&node.name)) {
        Some(node) => text_of(&path_of(component, port, &node.name)),
        None => Ok(None),
    };
    let server = text_of("/metrics")?;
    let scheduler = of_master("kube-scheduler", 10259)?;
    let controllers = of_master("kube-controller-manager", 10257)?;
    let mut kubelet_metrics = BTreeMap::new();
    for node in nodes.iter().filter(|_| has_kubelets) {
        let text = text_of(&format!("/api/v1/nodes/{}/proxy/metrics", node.name))?;
        let all = exposition::by_name(text.as_deref().unwrap_or_default());
        let kept = OF_KUBELETS.map(|name| (name, json!(all.get(name))));
        kubelet_metrics.insert(&*node.name, kept.into());
    }
    let all = All {
        api_server_metrics: server.as_deref().map(exposition::by_name),
        controller_manager_metrics: controllers.as_deref().map(exposition::by_name),
        kubelet_metrics,
        scheduler_metrics: scheduler.as_deref().map(exposition::by_name),
        cluster_autoscaler_metrics: (),
    };
    let test = label("test", &execution.shared.test.name);
    workload::report_packed("MetricsForE2E", test, |to| go_json::write(to, &all));
    Ok(())
}

/// ClusterLoader2's rule: the name ends in `master`, or in `master-` and three characters.
fn is_master(name: &str) -> bool {
    let stem = name.get(..name.len().saturating_sub(3));
    name.ends_with("master") || stem.is_some_and(|stem| stem.ends_with("master-"))
}

/// The merged histograms of all schedulers. Maps metric name and extension point to cumulative counts by upper bound in
/// nanoseconds.
#[derive(Default)]
pub(crate) struct Schedulers(BTreeMap<(&'static str, String), BTreeMap<u64, u64>>);

impl Schedulers {
    /// Scrapes all schedulers. Returns `None` if there is no control plane node; ClusterLoader2 then skips the
    /// measurement.
    pub(super) fn now() -> Result<Option<Self>, Failure> {
        let mut all: Option<Self> = None;
        for node in nodes()?.iter().filter(|node| node.is_control_plane) {
            let text = fetch(&path_of("kube-scheduler", 10259, &node.name))?;
            all.get_or_insert_default().add(&text);
        }
        Ok(all)
    }

    fn add(&mut self, text: &str) {
        let all = exposition::by_name(text);
        for name in [E2E, ALGORITHM, PREEMPTION, EXTENSION_POINT] {
            let buckets = all.get(&*format!("{name}_bucket")).into_iter().flatten();
            for Sample { metric, value } in buckets.filter_map(|line| line.sample()) {
                let Some(Ok(bound)) = metric.get("le").map(|le| le.parse::<f64>()) else {
                    continue;
                };
                let point = metric.get("extension_point").cloned().unwrap_or_default();
                let buckets = self.0.entry((name, point)).or_default();
                let count = buckets.entry((bound * 1e9) as u64).or_default();
                *count = count.saturating_add(value as u64);
            }
        }
    }

    fn since(&self, before: &Self, name: &'static str, point: &str) -> LatencyMetric {
        let key = (name, point.to_owned());
        let mut buckets = self.0.get(&key).cloned().unwrap_or_default();
        for (bound, earlier) in before.0.get(&key).into_iter().flatten() {
            if let Some(count) = buckets.get_mut(bound) {
                *count = count.saturating_sub(*earlier);
            }
        }
        let is_empty = buckets.values().all(|count| *count == 0);
        let quantile = |q| {
            if is_empty {
                0
            } else {
                quantile_ns(&buckets, q)
            }
        };
        LatencyMetric {
            perc50: quantile(0.5),
            perc90: quantile(0.9),
            perc99: quantile(0.99),
        }
    }
}

/// State of a started `SchedulingMetrics` measurement. Falls back to Prometheus if the schedulers cannot be scraped.
pub(crate) struct Scheduling {
    start_ns: u64,
    before: Result<Option<Schedulers>, Failure>,
}

impl Scheduling {
    pub(super) fn start() -> Self {
        Self {
            start_ns: run::now_ns(),
            before: Schedulers::now(),
        }
    }

    /// Returns false if no metrics are available.
    pub(super) fn gather(
        &self,
        identifier: &str,
        execution: &Execution<'_>,
    ) -> Result<bool, Trouble> {
        const METHOD: &str = "SchedulingMetrics";
        let both = match &self.before {
            Ok(Some(before)) => Schedulers::now().map(|now| now.map(|now| (before, now))),
            Ok(None) => Ok(None),
            Err(failure) => Err(failure.clone()),
        };
        match both {
            Ok(Some((before, now))) => {
                let points = scheduler::EXTENSION_POINTS.into_iter();
                let points =
                    points.map(|one| (one.to_owned(), now.since(before, EXTENSION_POINT, one)));
                let summary = SchedulingMetrics {
                    framework_extension_point_duration: points.collect(),
                    preemption_evaluation_latency: now.since(before, PREEMPTION, ""),
                    e2e_scheduling_latency: now.since(before, E2E, ""),
                    scheduling_latency: now.since(before, ALGORITHM, ""),
                };
                scheduler::report(METHOD, &summary, identifier, execution);
                Ok(true)
            }
            _ if execution.has_prometheus()? => {
                let window = super::prometheus::window_since(self.start_ns);
                scheduler::ask_scheduler(METHOD, identifier, &window, execution)
            }
            Ok(None) => {
                let message = format!(
                    "{identifier}: {METHOD} is skipped because the cluster has no control plane node, as in ClusterLoader2 \
                     without SSH; use --prometheus URL to measure it"
                );
                findings::info("no-schedulers", &message);
                Ok(false)
            }
            Err(failure) => {
                not_measured(&format!("{identifier}: {METHOD}"), failure)?;
                Ok(false)
            }
        }
    }
}
