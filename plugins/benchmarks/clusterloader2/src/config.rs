//! The benchmark's configuration.

use std::collections::BTreeMap;

use kperf_formats::go_duration;
use kperf_sdk::Failure;
use kperf_sdk::schemars::{self, JsonSchema};
use kperf_sdk::serde::Deserialize;
use serde_json::{Map, Value};

use crate::measurements::pod_startup::moments::Definition;

/// Measures how long pods take to start, as ClusterLoader2's PodStartupLatency does.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(
    crate = "kperf_sdk::serde",
    rename_all = "camelCase",
    deny_unknown_fields
)]
#[schemars(extend("recognises" = [{
    "name": "ClusterLoader2 test config", "keys": ["steps"], "file": "testConfig",
    "environment": {"prefix": "CL2_", "into": "overrides"},
    "variables": "overrides", "yes_is_true": true,
}]))]
pub struct Config {
    /// A ClusterLoader2 test config, relative to the configuration file's directory. Its templates lie beside it.
    /// Without one, `workload` says what to create.
    #[serde(default)]
    pub test_config: Option<String>,
    /// Variables for the templates of the test config, like those of ClusterLoader2's override files:
    /// `CL2_REPLICAS: 20`.
    #[serde(default)]
    pub overrides: Map<String, Value>,
    /// Names of steps to leave out, like ClusterLoader2's `--skip-steps`.
    #[serde(default)]
    pub skip_steps: Vec<String>,
    /// Value of `.Nodes` in the templates. If absent, the nodes are counted, which needs the grant `list:nodes`.
    #[serde(default)]
    pub nodes: Option<u32>,
    /// Requests a second at most while objects are created, patched and deleted; 0 = no limit. If absent, as many as
    /// ClusterLoader2's clients send: 100 for each 100 nodes.
    #[serde(default)]
    #[schemars(range(min = 0))]
    pub client_qps: Option<f64>,
    /// How the moments create, schedule, run and watch are defined, and those of jobs. Numbers of different definitions
    /// cannot be compared. If absent, as in ClusterLoader2 today: `watch-2026` for pods, `api-2024` for jobs.
    #[serde(default)]
    pub definition: Option<Definition>,
    /// Limit of the 50th, 90th and 99th percentile of `pod_startup`, as a Go duration, for measurements without their
    /// own. If absent, ClusterLoader2's 5s.
    #[serde(default)]
    pub threshold: Option<String>,
    /// How many bundles of objects a paced phase may be creating, patching or deleting at once. With more than the API
    /// server's limit of mutating requests, 200 by default, the server only refuses some.
    #[serde(default = "default_in_flight")]
    #[schemars(range(min = 1))]
    pub in_flight: u32,
    /// Add every pod with its time stamps to the report.
    #[serde(default)]
    pub report_pods: bool,
    /// What to create if there is no test config.
    #[serde(default)]
    pub workload: Option<Workload>,
}

/// Pods to create at a rate and wait for.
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
    /// Run the pods on KWOK's virtual nodes only. They then tolerate KWOK's taint.
    pub kwok: bool,
    /// More tolerations of the pods, written as in a pod.
    pub tolerations: Vec<Map<String, Value>>,
    /// Labels that a node must have to run the pods.
    pub node_selector: BTreeMap<String, String>,
    /// How long to wait until all pods run and are ready, as a Go duration.
    pub timeout: String,
}

impl Default for Workload {
    fn default() -> Self {
        Self {
            pods: 10,
            namespaces: 1,
            rate_per_second: 10.0,
            image: "registry.k8s.io/pause:3.10".to_owned(),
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
    /// Checks what the schema cannot express.
    pub fn check(&self) -> Result<(), Failure> {
        if self.test_config.is_some() && self.workload.is_some() {
            return Err(Failure::invalid_config(
                "workload",
                "workload and testConfig exclude each other: the test config says what to create",
            ));
        }
        if self.in_flight == 0 {
            return Err(Failure::invalid_config(
                "inFlight",
                "inFlight must be above 0",
            ));
        }
        if self
            .client_qps
            .is_some_and(|qps| !(qps >= 0.0 && qps.is_finite()))
        {
            return Err(Failure::invalid_config(
                "clientQps",
                "clientQps must be 0 or above",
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
                    format!("{key} must be above 0"),
                ));
            }
        }
        if workload.namespaces > workload.pods {
            return Err(Failure::invalid_config(
                "workload.namespaces",
                format!(
                    "{} pods cannot be spread over {} namespaces",
                    workload.pods, workload.namespaces
                ),
            ));
        }
        if !workload.rate_per_second.is_finite() || workload.rate_per_second <= 0.0 {
            return Err(Failure::invalid_config(
                "workload.ratePerSecond",
                "workload.ratePerSecond must be above 0",
            ));
        }
        duration_ns("workload.timeout", &workload.timeout).map(drop)
    }

    /// How the moments of pods are defined.
    pub fn definition(&self) -> Definition {
        self.definition.unwrap_or_default()
    }

    /// Limit of `pod_startup` for measurements that have none of their own.
    pub fn threshold_ns(&self) -> Result<u64, Failure> {
        match &self.threshold {
            Some(text) => duration_ns("threshold", text),
            None => Ok(DEFAULT_THRESHOLD_NS),
        }
    }
}

fn duration_ns(key: &str, text: &str) -> Result<u64, Failure> {
    let ns = go_duration::parse(text)
        .and_then(|ns| u64::try_from(ns).map_err(|_| format!("`{text}` is negative")));
    ns.map_err(|message| Failure::invalid_config(key, format!("{key}: {message}")))
}

#[cfg(test)]
mod tests;
