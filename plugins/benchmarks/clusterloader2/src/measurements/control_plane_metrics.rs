//! `MetricsForE2E` and `SchedulingMetrics`, the parts of `TestMetrics` that scrape the control plane through the API
//! server.

use std::collections::{BTreeMap, BTreeSet};

use kperf_formats::go_json;
use kperf_sdk::benchmark::prelude::*;
use workload::{
    exposition_parser::{self, Metrics, Sample},
    label,
};

use super::Selector;
use super::api_responsiveness::histograms::quantile_ns;
use super::prometheus::scheduler_latency::{self, ALGORITHM, E2E, EXTENSION_POINT, PREEMPTION};
use crate::summary_files::{LatencyMetric, SchedulingMetrics};
use crate::test_config::resolved::Test;
use crate::{
    execute::{DefaultNamespaces, Execution, StepError, TrackerSet},
    names::code,
};

const CONTROL_PLANE_ROLE: &str = "node-role.kubernetes.io/control-plane";

/// The only kubelet metrics that ClusterLoader2 reports.
const KUBELET_METRICS: [&str; 8] = [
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
pub(super) fn list_nodes() -> Result<Vec<Node>, Failure> {
    let cluster_scope = DefaultNamespaces::only(vec![String::new()]);
    let trackers = TrackerSet::start(&Selector::default(), &cluster_scope, |scope| {
        TrackerSet::options_with_deletion("nodes", Kind::new("v1", "Node"), scope)
            .capture(format!(
                "/metadata/labels/{}",
                CONTROL_PLANE_ROLE.replace('/', "~1")
            ))
            .capture("/spec/taints")
            .capture("/status/addresses/[type=ExternalIP]/address")
    })?;
    let mut nodes = Vec::new();
    trackers.for_each_present(|node| {
        if let [role, taints, address] = &node.captures[..] {
            nodes.push(Node {
                name: node.name.clone(),
                is_control_plane: !role.is_empty()
                    || taints.contains(&format!("\"{CONTROL_PLANE_ROLE}\"")),
                has_external_address: !address.is_empty(),
            });
        }
    });
    nodes.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(nodes)
}

/// Warns before the test about measurements that require SSH. ClusterLoader2 connects to the external addresses of the
/// control plane nodes, and skips these measurements if there are no such addresses.
pub(crate) fn warn_about_ssh_measurements(test: &Test) {
    let is_ssh_target = |node: &Node| node.is_control_plane && node.has_external_address;
    if test.calls().any(|call| call.method == "TestMetrics")
        && list_nodes().is_ok_and(|nodes| nodes.iter().any(is_ssh_target))
    {
        let message = "TestMetrics skips CPUProfile, MemoryProfile, BlockProfile and EtcdMetrics, which ClusterLoader2 collects \
                       from the control plane over SSH if the provider supports it; the report contains the API servers' \
                       own metrics, including their etcd metrics";
        workload::warn_not_measured("TestMetrics", message);
    }
}

/// Reports why `subject` is not measured. Returns an error only if the run was interrupted.
pub(super) fn warn_not_measured(subject: &str, failure: Failure) -> Result<(), Failure> {
    if failure.code == "interrupted" {
        return Err(failure);
    }
    let message = format!("{subject} is not measured: {}", failure.message);
    workload::warn_not_measured(subject, &message);
    Ok(())
}

fn fetch(path: &str) -> Result<String, Failure> {
    let body = workload::fetch(path)?.body;
    Ok(String::from_utf8_lossy(&body).into_owned())
}

fn metrics_path(component: &str, port: u16, node: &str) -> String {
    format!("/api/v1/namespaces/kube-system/pods/https:{component}-{node}:{port}/proxy/metrics")
}

/// Reports all API server metrics. Scheduler and controller manager metrics are included if a node is named like a
/// master.
pub(super) fn report_metrics(
    include_kubelets: bool,
    identifier: &str,
    execution: &Execution<'_>,
) -> Result<(), StepError> {
    #[derive(Serialize)]
    #[serde(rename_all = "PascalCase")]
    struct MetricsForE2E<'a> {
        #[serde(rename = "APIServerMetrics")]
        api_server_metrics: Option<Metrics<'a>>,
        controller_manager_metrics: Option<Metrics<'a>>,
        kubelet_metrics: BTreeMap<&'a str, BTreeMap<&'a str, Value>>,
        scheduler_metrics: Option<Metrics<'a>>,
        cluster_autoscaler_metrics: (),
    }
    let subject = format!("{identifier}: a part of MetricsForE2E");
    let scrape = |path: &str| match fetch(path) {
        Ok(text) => Ok(Some(text)),
        Err(failure) => warn_not_measured(&subject, failure).map(|()| None),
    };
    let nodes = list_nodes()
        .or_else(|failure| warn_not_measured(&subject, failure).map(|()| Vec::new()))?;
    let scrape_master = |component, port| match nodes.iter().find(|node| is_master(&node.name)) {
        Some(node) => scrape(&metrics_path(component, port, &node.name)),
        None => Ok(None),
    };
    let server = scrape("/metrics")?;
    let scheduler = scrape_master("kube-scheduler", 10259)?;
    let controllers = scrape_master("kube-controller-manager", 10257)?;
    let mut kubelet_metrics = BTreeMap::new();
    for node in nodes.iter().filter(|_| include_kubelets) {
        let text = scrape(&format!("/api/v1/nodes/{}/proxy/metrics", node.name))?;
        let metrics = exposition_parser::group_by_name(text.as_deref().unwrap_or_default());
        let selected = KUBELET_METRICS.map(|name| (name, json!(metrics.get(name))));
        kubelet_metrics.insert(&*node.name, selected.into());
    }
    let summary = MetricsForE2E {
        api_server_metrics: server.as_deref().map(exposition_parser::group_by_name),
        controller_manager_metrics: controllers.as_deref().map(exposition_parser::group_by_name),
        kubelet_metrics,
        scheduler_metrics: scheduler.as_deref().map(exposition_parser::group_by_name),
        cluster_autoscaler_metrics: (),
    };
    let test = label("test", &execution.shared.test.name);
    workload::report_packed("MetricsForE2E", test, |writer| {
        go_json::write(writer, &summary)
    });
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
pub(crate) struct SchedulerHistograms(BTreeMap<(&'static str, String), BTreeMap<u64, u64>>);

impl SchedulerHistograms {
    /// Scrapes all schedulers. Returns `None` if there is no control plane node; ClusterLoader2 then skips the
    /// measurement.
    pub(super) fn scrape() -> Result<Option<Self>, Failure> {
        let mut merged: Option<Self> = None;
        for node in list_nodes()?.iter().filter(|node| node.is_control_plane) {
            let text = fetch(&metrics_path("kube-scheduler", 10259, &node.name))?;
            merged.get_or_insert_default().add(&text);
        }
        Ok(merged)
    }

    fn add(&mut self, text: &str) {
        let metrics = exposition_parser::group_by_name(text);
        for name in [E2E, ALGORITHM, PREEMPTION, EXTENSION_POINT] {
            let buckets = metrics
                .get(&*format!("{name}_bucket"))
                .into_iter()
                .flatten();
            // Prometheus keeps only the first sample of a duplicate series.
            let mut seen = BTreeSet::new();
            let samples = buckets
                .filter_map(|line| line.sample())
                .filter(|sample| seen.insert(sample.metric.clone()));
            for Sample { metric, value } in samples {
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

    fn latency_since(&self, before: &Self, name: &'static str, point: &str) -> LatencyMetric {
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
pub(crate) struct SchedulingState {
    start_ns: u64,
    baseline: Result<Option<SchedulerHistograms>, Failure>,
}

impl SchedulingState {
    pub(super) fn start() -> Self {
        Self {
            start_ns: run::now_ns(),
            baseline: SchedulerHistograms::scrape(),
        }
    }

    /// Returns false if no metrics are available.
    pub(super) fn gather(
        &self,
        identifier: &str,
        execution: &Execution<'_>,
    ) -> Result<bool, StepError> {
        const METHOD: &str = "SchedulingMetrics";
        let snapshots = match &self.baseline {
            Ok(Some(before)) => {
                SchedulerHistograms::scrape().map(|now| now.map(|now| (before, now)))
            }
            Ok(None) => Ok(None),
            Err(failure) => Err(failure.clone()),
        };
        match snapshots {
            Ok(Some((before, now))) => {
                let points = scheduler_latency::EXTENSION_POINTS
                    .into_iter()
                    .map(|point| {
                        (
                            point.to_owned(),
                            now.latency_since(before, EXTENSION_POINT, point),
                        )
                    });
                let summary = SchedulingMetrics {
                    framework_extension_point_duration: points.collect(),
                    preemption_evaluation_latency: now.latency_since(before, PREEMPTION, ""),
                    e2e_scheduling_latency: now.latency_since(before, E2E, ""),
                    scheduling_latency: now.latency_since(before, ALGORITHM, ""),
                };
                scheduler_latency::report(METHOD, &summary, identifier, execution);
                Ok(true)
            }
            _ if execution.has_prometheus()? => {
                let window = super::prometheus::window_since(self.start_ns);
                scheduler_latency::gather_latencies(METHOD, identifier, &window, execution)
            }
            Ok(None) => {
                let message = format!(
                    "{identifier}: {METHOD} is skipped because the cluster has no control plane node (ClusterLoader2 \
                     without SSH skips it too); use --prometheus URL to measure it"
                );
                findings::info(code::NO_SCHEDULERS, &message);
                Ok(false)
            }
            Err(failure) => {
                warn_not_measured(&format!("{identifier}: {METHOD}"), failure)?;
                Ok(false)
            }
        }
    }
}
