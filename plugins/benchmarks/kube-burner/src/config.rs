//! The benchmark's configuration.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value};

/// Runs a configuration file of kube-burner.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(extend("recognises" = [
    {
        "name": "kube-burner configuration", "keys": ["jobs"], "file": "config",
        "environment": {"into": "environment"}, "variables": "variables", "paths": "set",
        "working_directory": "workingDirectory",
    },
    {
        "name": "kube-burner configuration without jobs", "keys": ["global"], "file": "config",
        "environment": {"into": "environment"}, "variables": "variables", "paths": "set",
        "working_directory": "workingDirectory",
    },
]))]
pub struct Config {
    /// kube-burner's configuration file; templates are relative to its directory or to `workingDirectory`.
    pub config: String,
    /// The directory in which kube-burner would be started. `run FILE` sets it to the working directory.
    #[serde(default)]
    pub working_directory: Option<String>,
    /// A file with variables for the templates, YAML or JSON, like kube-burner's `--user-data`.
    #[serde(default)]
    pub user_data: Option<String>,
    /// More variables, which take precedence over those of `userData`.
    #[serde(default)]
    pub variables: Map<String, Value>,
    /// Environment variables, for the file and for the function `env`. All other variables take precedence over them.
    #[serde(default)]
    pub environment: BTreeMap<String, String>,
    /// Values to replace in the file, by path, like kube-burner's `--set`: `jobs.0.jobIterations: 10`.
    #[serde(default)]
    pub set: Map<String, Value>,
    /// Render variables without a value as `<no value>` instead of failing, like `--allow-missing`.
    #[serde(default)]
    pub allow_missing: bool,
    /// Add every measured object with its times to the report, for documents such as `podLatencyMeasurement`.
    #[serde(default)]
    pub report_objects: bool,
}
