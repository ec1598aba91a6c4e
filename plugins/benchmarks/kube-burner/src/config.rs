//! The benchmark's configuration.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value};

/// Runs a kube-burner configuration file.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(extend("x-file-types" = [
    {
        "name": "kube-burner configuration", "keys": ["jobs"], "file": "config", "single_document": true,
        "environment": {"into": "environment"}, "variables": "variables", "paths": "set",
        "explicit_variables": "explicitVariables",
        "text_keys": [
            "inputVars", "labelSelector", "name", "namespace", "namespaceAnnotations", "namespaceLabels",
            "nodeAffinity", "preLoadNodeLabels",
        ],
        "working_directory": "workingDirectory",
    },
    {
        "name": "kube-burner configuration without jobs", "keys": ["global"], "file": "config", "single_document": true,
        "environment": {"into": "environment"}, "variables": "variables", "paths": "set",
        "explicit_variables": "explicitVariables",
        "working_directory": "workingDirectory",
    },
]))]
#[schemars(extend("x-setup" = {"marked": true}))]
#[schemars(extend("x-results" = [
    "pod_latency", "job_latency", "node_latency", "svc_latency", "pvc_latency", "vs_latency", "dv_latency",
    "vmi_latency", "vmim_latency", "cudn_latency", "netpol_latency", "job_start", "job_elapsed", "job_problems",
    "creation_rate", "operations", "step_start", "step_elapsed", "churn_cycles", "churn_start", "churn_end",
    "sent_to_*", "created_to_*", "deletion", "watch_events", "watch_reconnects",
], "x-metrics" = {
    "job_start": {"role": "work-start", "summary": "verbose", "ungated": true},
    "job_elapsed": {"role": "work-duration"},
    "job_problems": {"summary": "verbose"},
    "step_start": {"summary": "verbose", "ungated": true},
    "churn_start": {"summary": "verbose", "ungated": true},
    "churn_end": {"summary": "verbose", "ungated": true},
    "sent_to_*ready": {"role": "main-latency"},
    "created_to_*ready": {"role": "main-latency", "part_of": "sent_to_*ready"},
    "created_to_*": {"part_of": "sent_to_*"},
    "watch_events": {"summary": "verbose"},
    "watch_reconnects": {"summary": "nonzero"},
}))]
pub struct Config {
    /// Path of the kube-burner configuration file. Template paths are relative to its directory or to
    /// `workingDirectory`.
    pub config: String,
    /// The directory from which kube-burner would be started. `run FILE` sets it to the current directory.
    #[serde(default)]
    pub working_directory: Option<String>,
    /// A YAML or JSON file with template variables, like kube-burner's `--user-data`.
    #[serde(default)]
    pub user_data: Option<String>,
    /// Additional template variables. They take precedence over `userData`.
    #[serde(default)]
    pub variables: Map<String, Value>,
    /// The names in `variables` that the file must use. `run FILE` sets the names from `--set`.
    #[serde(default)]
    pub explicit_variables: Vec<String>,
    /// Environment variables for the configuration file and the `env` template function. All other variables take
    /// precedence over them.
    #[serde(default)]
    pub environment: BTreeMap<String, String>,
    /// Overrides values in the file by path, like kube-burner's `--set`. Example: `jobs.0.jobIterations: 10`.
    #[serde(default)]
    pub set: Map<String, Value>,
    /// Render undefined variables as `<no value>` instead of failing, like kube-burner's `--allow-missing`.
    #[serde(default)]
    pub allow_missing: bool,
    /// Names of measurements to skip, with their thresholds. Example: `[raLatency]`.
    #[serde(default)]
    pub skip_measurements: Vec<String>,
    /// Skip the alert profiles in `metricsEndpoints`.
    #[serde(default)]
    pub skip_alerts: bool,
    /// Add every measured object and its latencies to the report, for documents such as `podLatencyMeasurement`.
    #[serde(default)]
    pub report_objects: bool,
}
