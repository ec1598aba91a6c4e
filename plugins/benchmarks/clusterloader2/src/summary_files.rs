//! ClusterLoader2's summary files.

use std::collections::BTreeMap;

use kperf_formats::go_duration;
use serde::Serialize;

use crate::measurements::api_responsiveness::histograms::ApiCallStats;

/// The format of most summary files, which perfdash reads.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PerfData {
    pub version: String,
    /// Each item is a line of a chart in perfdash.
    pub data_items: Vec<DataItem>,
}

#[derive(Debug, Default, PartialEq, Serialize)]
pub struct DataItem {
    pub data: BTreeMap<String, f64>,
    pub unit: String,
    /// Labels that distinguish the items.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
}

/// Builds the `APIResponsivenessPrometheus` summary of API call latencies.
pub fn api_calls_summary(all_stats: &[ApiCallStats]) -> PerfData {
    let item = |stats: &ApiCallStats| {
        let data = ["Perc50", "Perc90", "Perc99"]
            .into_iter()
            .zip(stats.percentiles_ns)
            .map(|(name, ns)| (name.to_owned(), ns as f64 / 1e6));
        let labels = [
            ("Verb", stats.call.verb.clone()),
            ("Resource", stats.call.resource.clone()),
            ("Subresource", stats.call.subresource.clone()),
            ("Scope", stats.call.scope.clone()),
            ("Count", stats.count.to_string()),
            ("SlowCount", stats.slow.to_string()),
        ];
        DataItem {
            data: data.collect(),
            unit: "ms".to_owned(),
            labels: labels
                .into_iter()
                .map(|(key, value)| (key.to_owned(), value))
                .collect(),
        }
    };
    PerfData {
        version: "v1".to_owned(),
        data_items: all_stats.iter().map(item).collect(),
    }
}

/// The `SchedulingThroughput` summary, in pods per second.
#[derive(Debug, Serialize)]
pub struct SchedulingThroughput {
    pub perc50: f64,
    pub perc90: f64,
    pub perc99: f64,
    pub max: f64,
}

/// The `APIAvailability` summary. Control plane hosts are not probed individually, so `hostMetrics` is null.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ApiAvailability {
    /// Availability of the server address that the run uses.
    pub cluster_metrics: Availability,
    pub host_metrics: Option<Vec<Availability>>,
}

/// How often an API server was ready.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Availability {
    pub availability_percentage: f64,
    /// A Go duration string.
    pub longest_unavailable_period: String,
}

/// Latency percentiles, in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct LatencyMetric {
    /// 0 if nothing was measured.
    pub perc50: u64,
    pub perc90: u64,
    pub perc99: u64,
}

impl LatencyMetric {
    /// Sets a percentile. Quantiles other than 0.5, 0.9 and 0.99 are ignored.
    pub fn set(&mut self, quantile: f64, seconds: f64) {
        let ns = (seconds * 1e9) as u64;
        match quantile {
            0.5 => self.perc50 = ns,
            0.9 => self.perc90 = ns,
            0.99 => self.perc99 = ns,
            _ => {}
        }
    }

    /// Returns a message about the first percentile that exceeds the threshold, if any.
    pub fn violation(&self, threshold_ns: u64) -> Option<String> {
        let percentiles = [
            ("50", self.perc50),
            ("90", self.perc90),
            ("99", self.perc99),
        ];
        let (percent, ns) = percentiles.into_iter().find(|(_, ns)| *ns > threshold_ns)?;
        let [ns, threshold] = [ns, threshold_ns].map(go_duration::format);
        Some(format!(
            "p{percent} is {ns}, which exceeds the threshold of {threshold}"
        ))
    }
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SchedulingMetrics {
    pub framework_extension_point_duration: BTreeMap<String, LatencyMetric>,
    pub preemption_evaluation_latency: LatencyMetric,
    /// Time from entering the scheduling queue to binding.
    pub e2e_scheduling_latency: LatencyMetric,
    /// Duration of the scheduling algorithm, excluding binding.
    pub scheduling_latency: LatencyMetric,
}

/// An entry of `ContainerRestarts`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ContainerRestarts {
    pub container: String,
    pub pod: String,
    pub namespace: String,
    pub restart_count: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct SystemPodMetrics {
    /// Pods of the namespace `kube-system`.
    pub pods: Vec<SystemPod>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SystemPod {
    pub name: String,
    /// Containers that have a status.
    pub containers: Vec<SystemContainer>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SystemContainer {
    pub name: String,
    /// Name of the image without registry and tag.
    pub image: String,
    pub restart_count: u64,
    /// The container's last termination state, if any.
    pub last_restart_reason: String,
}

#[cfg(test)]
mod tests;
