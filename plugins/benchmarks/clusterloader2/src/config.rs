//! The benchmark's configuration.

use std::collections::BTreeMap;

use kperf_formats::go_duration;
use kperf_sdk::Failure;
use kperf_sdk::schemars::{self, JsonSchema};
use kperf_sdk::serde::Deserialize;
use serde_json::{Map, Value};

use crate::measurements::pod_startup::transition_latencies::Definition;

/// Measures pod startup latency, like ClusterLoader2's PodStartupLatency.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(
    crate = "kperf_sdk::serde",
    rename_all = "camelCase",
    deny_unknown_fields
)]
#[schemars(extend("x-file-types" = [
    {
        "name": "ClusterLoader2 test config", "keys": ["steps"], "file": "testConfig", "single_document": true,
        "environment": {"prefix": "CL2_", "into": "overrides"},
        "variables": "overrides", "explicit_variables": "explicitOverrides", "yes_is_true": true,
    },
    {
        "name": "ClusterLoader2 test suite",
        "suite": {"name": "identifier", "file": "configPath", "variables": "overridePaths"},
    },
]))]
#[schemars(extend("x-setup" = {"marked": true}))]
#[schemars(extend("x-results" = [
    "pod_startup", "create_to_schedule", "schedule_to_run", "run_to_watch", "schedule_to_watch", "create_to_run",
    "pods", "pods_without_times", "untimed_upper_bound",
    "pods_never_ran", "threshold", "create_to_start", "start_to_complete",
    "create_to_complete", "create_to_available_*", "create_to_assigned_*", "assigned_to_available_*", "delete_*",
    "nodesync_start_to_complete", "claim_allocation", "pod_create_to_claim_create", "api_availability",
    "api_unavailable", "api_calls", "api_calls_slow", "api_call_latency", "scheduling_throughput", "scheduling_e2e",
    "scheduling_algorithm", "prometheus_latency", "prometheus_query", "system_pod_cpu", "system_pod_memory",
    "network_performance", "timer", "case",
], "x-metrics" = {
    "pod_startup": {"role": "main-latency"},
    "untimed_upper_bound": {"role": "untimed-bound"},
    "timer": {"better": "lower", "measure": "value", "min_change": 0.025, "min_factor": 2},
    "threshold": {"summary": "verbose", "ungated": true},
    "case": {"summary": "verbose"},
}))]
pub struct Config {
    /// Path to a ClusterLoader2 test config, relative to the configuration file's directory. Template paths are
    /// relative to the test config. If omitted, `workload` defines the pods to create.
    #[serde(default)]
    pub test_config: Option<String>,
    /// Template variables for the test config, as in ClusterLoader2's override files. Example: `CL2_REPLICAS: 20`.
    #[serde(default)]
    pub overrides: Map<String, Value>,
    /// The names in `overrides` that a template must use. `run FILE` sets the names from `--set`.
    #[serde(default)]
    pub explicit_overrides: Vec<String>,
    /// Names of steps to skip, like ClusterLoader2's `--skip-steps`.
    #[serde(default)]
    pub skip_steps: Vec<String>,
    /// Methods or identifiers of measurements to skip, with their thresholds. `ChaosMonkey` also skips the key
    /// `chaosMonkey`.
    #[serde(default)]
    pub skip_measurements: Vec<String>,
    /// Value of `.Nodes` in the templates. If omitted, the nodes are counted, which requires the grant `list:nodes`.
    #[serde(default)]
    pub nodes: Option<u32>,
    /// Rate limit in requests per second for creating, patching and deleting objects; 0 means unlimited. Defaults to
    /// ClusterLoader2's client limit of 100 per 100 nodes.
    #[serde(default)]
    #[schemars(range(min = 0))]
    pub client_qps: Option<f64>,
    /// How the create, schedule, run and watch timestamps of pods, and the timestamps of jobs, are defined. Latencies
    /// measured with different definitions are not comparable. The defaults match current ClusterLoader2: `watch-2026`
    /// for pods and `api-2024` for jobs.
    #[serde(default)]
    pub definition: Option<Definition>,
    /// Threshold for the p50, p90 and p99 of `pod_startup`, as a Go duration. Applies to measurements that set no
    /// threshold of their own. Defaults to 5s, as in ClusterLoader2.
    #[serde(default)]
    pub threshold: Option<String>,
    /// Maximum number of object bundles that a paced phase creates, patches or deletes concurrently. Values above the
    /// API server's limit on mutating requests in flight (200 by default) only cause rejected requests.
    #[serde(default = "default_in_flight")]
    #[schemars(range(min = 1))]
    pub in_flight: u32,
    /// Include every pod and its timestamps in the report.
    #[serde(default)]
    pub report_pods: bool,
    /// The pods to create if there is no test config.
    #[serde(default)]
    pub workload: Option<Workload>,
}

/// Creates pods at a fixed rate and waits until they run.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(
    crate = "kperf_sdk::serde",
    rename_all = "camelCase",
    deny_unknown_fields,
    default
)]
pub struct Workload {
    /// Total number of pods.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub pods: u32,
    /// Number of namespaces for the pods.
    #[schemars(range(min = 1, max = 10_000))]
    pub namespaces: u32,
    /// Pods created per second.
    pub rate_per_second: f64,
    /// Container image of the pods.
    pub image: String,
    /// Run the container as a non-root user without capabilities, as the Pod Security level `restricted` requires.
    /// Defaults to true for the default image, and to false for other images.
    pub restricted: Option<bool>,
    /// Run the pods only on KWOK's virtual nodes, and tolerate KWOK's taint.
    pub kwok: bool,
    /// Additional tolerations, in the format of a pod spec.
    pub tolerations: Vec<Map<String, Value>>,
    /// Labels that a node must have to run the pods.
    pub node_selector: BTreeMap<String, String>,
    /// Timeout for all pods to be running and ready, as a Go duration.
    pub timeout: String,
}

impl Default for Workload {
    fn default() -> Self {
        Self {
            pods: 10,
            namespaces: 1,
            rate_per_second: 10.0,
            image: "registry.k8s.io/pause:3.10".to_owned(),
            restricted: None,
            kwok: false,
            tolerations: Vec::new(),
            node_selector: BTreeMap::new(),
            timeout: "10m".to_owned(),
        }
    }
}

fn default_in_flight() -> u32 {
    200
}

/// ClusterLoader2's default.
const DEFAULT_THRESHOLD_NS: u64 = 5_000_000_000;

impl Config {
    /// Validates the constraints that the schema cannot express.
    pub fn validate(&self) -> Result<(), Failure> {
        if self.test_config.is_some() && self.workload.is_some() {
            return Err(Failure::invalid_config(
                "workload",
                "workload and testConfig are mutually exclusive; the test config defines the objects to create",
            ));
        }
        if self.in_flight == 0 {
            return Err(Failure::invalid_config(
                "inFlight",
                "inFlight must be greater than 0",
            ));
        }
        if self
            .client_qps
            .is_some_and(|qps| !(qps >= 0.0 && qps.is_finite()))
        {
            return Err(Failure::invalid_config(
                "clientQps",
                "clientQps must be 0 or greater",
            ));
        }
        self.threshold_ns()?;
        let Some(workload) = &self.workload else {
            return Ok(());
        };
        for (key, number) in [
            ("workload.pods", workload.pods),
            ("workload.namespaces", workload.namespaces),
        ] {
            if number == 0 {
                return Err(Failure::invalid_config(
                    key,
                    format!("{key} must be greater than 0"),
                ));
            }
        }
        if workload.namespaces > workload.pods {
            return Err(Failure::invalid_config(
                "workload.namespaces",
                format!(
                    "workload.namespaces ({}) must not exceed workload.pods ({})",
                    workload.namespaces, workload.pods
                ),
            ));
        }
        if !workload.rate_per_second.is_finite() || workload.rate_per_second <= 0.0 {
            return Err(Failure::invalid_config(
                "workload.ratePerSecond",
                "workload.ratePerSecond must be greater than 0",
            ));
        }
        parse_duration_ns("workload.timeout", &workload.timeout).map(drop)
    }

    /// Returns the definition of pod timestamps.
    pub fn definition(&self) -> Definition {
        self.definition.unwrap_or_default()
    }

    /// Returns the `pod_startup` threshold for measurements that set none.
    pub fn threshold_ns(&self) -> Result<u64, Failure> {
        match &self.threshold {
            Some(text) => parse_duration_ns("threshold", text),
            None => Ok(DEFAULT_THRESHOLD_NS),
        }
    }
}

fn parse_duration_ns(key: &str, text: &str) -> Result<u64, Failure> {
    let ns = go_duration::parse(text)
        .and_then(|ns| u64::try_from(ns).map_err(|_| format!("`{text}` is negative")));
    ns.map_err(|message| Failure::invalid_config(key, format!("{key}: {message}")))
}

#[cfg(test)]
mod tests;
