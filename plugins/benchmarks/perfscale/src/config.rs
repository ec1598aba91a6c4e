//! The configuration: a perfscale-load-generator file in either of its two formats, plus a few kperf-host keys.

use std::{collections::BTreeMap, fmt};

use kperf_sdk::Failure;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use workload::readiness::CheckConfig;
use workload::{GoDuration, invalid};

use crate::validated_workload::Workload;

/// Set either `workloads` (with `globalConfig`) or a single workload (`type`, `count` and `object`), but not both.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(extend("x-file-types" = [
    {
        "name": "perfscale-load-generator workload", "keys": ["workloads"], "yes_is_true": true,
        "environment": {"names": ["DOCKER_PREFIX", "DOCKER_TAG"], "into": "environment"},
    },
    {
        "name": "perfscale-load-generator workload", "keys": ["count", "object"], "yes_is_true": true,
        "environment": {"names": ["DOCKER_PREFIX", "DOCKER_TAG"], "into": "environment"},
    },
]))]
#[schemars(extend("x-results" = [
    "creation_rate", "churn_cycles", "sent_to_*", "created_to_*", "deletion", "watch_events", "watch_reconnects",
], "x-metrics" = {
    "sent_to_*ready": {"role": "main-latency"},
    "created_to_*ready": {"role": "main-latency", "part_of": "sent_to_*ready"},
    "created_to_*": {"part_of": "sent_to_*"},
    "watch_events": {"summary": "verbose"},
    "watch_reconnects": {"summary": "nonzero"},
}))]
pub struct Config {
    /// Rate limit shared by all requests.
    #[serde(default)]
    pub global_config: Option<GlobalConfig>,
    /// The workloads, which run in order.
    #[serde(default)]
    pub workloads: Option<Vec<WorkloadConfig>>,

    /// Replaces an empty `containerPrefix` in `inputVars`. A trailing slash is removed if the template adds one.
    #[serde(default = "default_container_prefix")]
    pub container_prefix: String,
    /// Replaces an empty `containerTag` in `inputVars`.
    #[serde(default = "default_container_tag")]
    pub container_tag: String,
    /// Environment variables, which the host sets when it runs a workload file. `DOCKER_PREFIX` and `DOCKER_TAG`
    /// override the defaults of `containerPrefix` and `containerTag`.
    #[serde(default)]
    pub environment: BTreeMap<String, String>,

    /// Single workload: its name.
    #[serde(default)]
    #[schemars(with = "Option<String>", extend("type" = ["string", "null", "number", "boolean"]))]
    pub name: Option<Name>,
    /// Single workload: `burst` (the default) or `steady-state`.
    #[serde(default, rename = "type")]
    pub load_type: Option<LoadType>,
    /// Single workload: how long to wait for objects, and how long to hold a steady state. Default: 5m.
    #[serde(default)]
    pub timeout: Option<GoDuration>,
    /// Single workload: the number of objects.
    #[serde(default)]
    pub count: Option<i64>,
    /// Single workload: objects created per second; 0 = unlimited. Default: 5 with a burst of 10, as in
    /// perfscale-load-generator's client.
    #[serde(default)]
    pub qps: Option<f64>,
    /// Steady state: the number of objects replaced in each cycle.
    #[serde(default)]
    pub churn: Option<i64>,
    /// Steady state: how long to wait before each cycle. Default: 20s.
    #[serde(default)]
    pub min_churn_sleep: Option<GoDuration>,
    /// Single workload: the object to create.
    #[serde(default)]
    pub object: Option<SingleObjectConfig>,
}

pub(crate) fn default_container_prefix() -> String {
    "registry:5000/kubevirt".to_owned()
}

pub(crate) fn default_container_tag() -> String {
    "devel".to_owned()
}

/// perfscale-load-generator converts any YAML scalar in a name to a string, so `on` becomes `true`.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(untagged)]
pub enum Name {
    Text(String),
    Number(f64),
    Bool(bool),
}

impl Default for Name {
    fn default() -> Self {
        Self::Text(String::new())
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => f.write_str(text),
            Self::Number(number) => number.fmt(f),
            Self::Bool(value) => value.fmt(f),
        }
    }
}

/// The type of load that a single workload generates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum LoadType {
    /// Create all objects, wait until they are running, and delete them.
    #[default]
    Burst,
    /// Keep the objects running and replace some of them in cycles until the timeout.
    SteadyState,
}

/// Client-side rate limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct GlobalConfig {
    /// Requests per second; 0 = unlimited (perfscale-load-generator falls back to 5 instead).
    #[serde(default)]
    pub qps: f64,
    /// Maximum burst of requests; 0 = unlimited (perfscale-load-generator falls back to 10 instead). Default: the
    /// number of requests that `qps` allows in one second.
    #[serde(default)]
    pub burst: Option<i64>,
}

/// One workload.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct WorkloadConfig {
    /// Accepted but ignored, as in perfscale-load-generator. The run has its own ID.
    #[serde(default)]
    pub uuid: Option<String>,
    /// Name of the workload in reports.
    #[serde(default)]
    #[schemars(with = "String", extend("type" = ["string", "number", "boolean"]))]
    pub name: Name,
    /// Number of times to run the workload.
    #[serde(default = "default_count")]
    pub iteration_count: i64,
    /// How long to wait after each iteration.
    #[serde(default)]
    pub iteration_interval: GoDuration,
    /// Wait until all objects of an iteration are running.
    #[serde(default)]
    pub iteration_creation_wait: bool,
    /// Delete objects and namespaces at the end of each iteration.
    #[serde(default)]
    pub iteration_cleanup: bool,
    /// With `iterationCleanup`: wait until the deleted objects are gone. Otherwise, the workload waits only for
    /// namespaces that it is about to reuse.
    #[serde(default)]
    pub iteration_deletion_wait: bool,
    /// Use a separate namespace for each iteration, `<prefix>-<iteration>`, instead of `<prefix>-1` for all.
    #[serde(default)]
    pub namespaced_iterations: bool,
    /// Timeout of each wait, for all its objects together.
    #[serde(default = "default_max_wait_timeout")]
    pub max_wait_timeout: GoDuration,
    /// Objects created per second; 0 = unlimited.
    #[serde(default)]
    pub qps: f64,
    /// Maximum burst of creations; 0 = unlimited. Default: the number of objects that `qps` allows in one second.
    #[serde(default)]
    pub burst: Option<i64>,
    /// How long to wait after the last iteration.
    #[serde(default)]
    pub wait_when_finished: GoDuration,
    /// The objects in creation order. All replicas of an object are created before the next object.
    pub objects: Vec<ObjectConfig>,
}

fn default_count() -> i64 {
    1
}

fn default_max_wait_timeout() -> GoDuration {
    GoDuration::from_secs(1_800)
}

/// Objects to create.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ObjectConfig {
    /// Path of a Go template for one YAML object, relative to the directory of the workload file.
    #[serde(default)]
    pub template_file: Option<String>,
    /// An inline template, as an alternative to `templateFile`.
    #[serde(default)]
    pub object_template: Option<String>,
    /// Number of objects to create in each iteration. They are numbered from 1.
    #[serde(default = "default_count")]
    pub replicas: i64,
    /// Template variables. `namespace` is the namespace prefix. An empty `containerPrefix` or `containerTag` is
    /// replaced by the top-level value of the configuration.
    #[serde(default)]
    pub input_vars: Map<String, Value>,
    /// Conditions that must all hold for an object to count as running. Default: the built-in conditions for its kind.
    #[serde(default)]
    pub readiness: Option<Vec<CheckConfig>>,
}

/// The objects that a single workload creates.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SingleObjectConfig {
    /// Path of a Go template for one YAML object, relative to the directory of the workload file.
    #[serde(default)]
    pub template_file: Option<String>,
    /// An inline template, as an alternative to `templateFile`.
    #[serde(default)]
    pub object_template: Option<String>,
    /// Template variables. `namespace` is the full name of the namespace.
    #[serde(default)]
    pub input_vars: Map<String, Value>,
    /// Conditions that must all hold for an object to count as running. Default: the built-in conditions for its kind.
    #[serde(default)]
    pub readiness: Option<Vec<CheckConfig>>,
}

impl Config {
    /// Returns the workloads from either file format.
    pub fn workloads(&self) -> Result<Vec<Workload>, Failure> {
        let single = self.single_workload_keys();
        match (&self.workloads, single.first()) {
            (Some(_), Some(key)) => Err(invalid(
                *key,
                format!(
                    "belongs to the single-workload format and cannot be combined with `workloads`; remove `{key}` or `workloads`"
                ),
            )),
            (None, Some(key)) if self.global_config.is_some() => Err(invalid(
                "globalConfig",
                format!(
                    "applies only to `workloads` and cannot be combined with `{key}`, which belongs to the single-workload format"
                ),
            )),
            (None, None) => Err(invalid(
                "workloads",
                "at least one workload is required (or `object` and `count` for a single workload)",
            )),
            (Some(workloads), None) if workloads.is_empty() => {
                Err(invalid("workloads", "at least one workload is required"))
            }
            (Some(workloads), None) => {
                self.global_limit()?;
                workloads
                    .iter()
                    .enumerate()
                    .map(|(index, workload)| {
                        Workload::from_list_item(self, workload, &format!("workloads[{index}]"))
                    })
                    .collect()
            }
            (None, Some(_)) => Ok(vec![Workload::from_single(self)?]),
        }
    }

    fn single_workload_keys(&self) -> Vec<&'static str> {
        let keys = [
            ("name", self.name.is_some()),
            ("type", self.load_type.is_some()),
            ("timeout", self.timeout.is_some()),
            ("count", self.count.is_some()),
            ("qps", self.qps.is_some()),
            ("churn", self.churn.is_some()),
            ("minChurnSleep", self.min_churn_sleep.is_some()),
            ("object", self.object.is_some()),
        ];
        keys.into_iter()
            .filter(|(_, is_set)| *is_set)
            .map(|(key, _)| key)
            .collect()
    }
}
