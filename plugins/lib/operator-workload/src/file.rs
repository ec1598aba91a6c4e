//! The operator file, as written.

use std::fmt;

use kperf_formats::go_duration;
use kperf_sdk::benchmark::prelude::*;
use kperf_variables::equal_values;
use serde_json::Map;

/// The plugin keeps a few hundred bytes per object.
const MAX_COUNT: u64 = 100_000;

/// Objects that an operator reconciles, and the rate at which they are created, updated and deleted.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(extend("x-written-scalars" = true, "x-file-types" = [
    {
        "name": "operator benchmark", "keys": ["operator"], "variables": "variables",
        "typical_keys": ["manifest", "file", "ready", "update"],
    },
], "x-common-keys" = {"manifest_files": {"file": "manifest"}, "templates": ["manifest", "update"]}, "x-setup" = {
    "namespace_prefix": "operator", "deferred": true, "unlimited": true,
}, "x-results" = [
    "create_to_ready", "update_to_reconciled", "delete_to_gone", "reconcile_throughput",
    "controller_cpu", "controller_cpu_per_object", "controller_peak_memory", "controller_peak_queue_depth",
    "controller_queue_wait", "controller_queue_retries", "controller_reconciles",
    "controller_reconcile_errors", "controller_requests_per_object", "component:controller",
    "idle_changes", "idle_reconciles", "idle_writes", "idle_cpu",
]))]
#[schemars(extend("x-metrics" = crate::metric_descriptors()))]
#[schemars(extend("x-result-keys" = {"update_to_reconciled": "update", "controller_*": "metrics", "idle_*": "idle"}))]
#[schemars(extend("x-live-results" = ["create_to_ready", "update_to_reconciled", "delete_to_gone"]))]
pub struct OperatorFile {
    /// A short description of the benchmark.
    pub operator: String,
    /// The variables whose values differ between objects. The host has substituted all others.
    #[serde(default)]
    pub(crate) variables: Map<String, Value>,
    /// The manifest of the objects to measure. Its `metadata.name` must contain `$index`. Set either `manifest` or
    /// `file`.
    pub(crate) manifest: Option<Map<String, Value>>,
    /// A file with the manifest, relative to the operator file.
    pub(crate) file: Option<String>,
    /// Number of objects.
    #[serde(default = "default_count")]
    #[schemars(range(min = 1, max = MAX_COUNT))]
    pub count: u64,
    /// Creates, updates or deletes per second. With 0, there is no rate limit.
    #[serde(default = "default_rate")]
    #[schemars(range(min = 0))]
    pub rate: f64,
    /// When an object is ready.
    pub(crate) ready: Ready,
    /// How long to change nothing after all objects are ready. The `idle_*` metrics show what the controller does in that time.
    #[schemars(extend("x-yields-to-variable" = true))]
    pub(crate) idle: Option<String>,
    /// A JSON merge patch that changes the spec of each object. Without it, updates are not measured.
    pub(crate) update: Option<Map<String, Value>>,
    /// When an update is reconciled, for a controller that writes no `observedGeneration`, or if the update changes the field
    /// of `ready`. It must not hold before the update.
    updated: Option<Ready>,
    /// JSON pointer to the generation that the controller has reconciled. Defaults to `/status/observedGeneration` or,
    /// if the objects lack that field, to `observedGeneration` of the `ready` condition.
    observed_generation: Option<String>,
    /// How long to wait for the controller after the last create, the last update and the last delete.
    #[serde(default = "default_timeout")]
    pub(crate) timeout: String,
    /// The controller's Prometheus metrics endpoint.
    pub(crate) metrics: Option<Metrics>,
}

fn default_count() -> u64 {
    100
}

fn default_rate() -> f64 {
    10.0
}

fn default_timeout() -> String {
    "2m".to_owned()
}

fn default_interval() -> String {
    "1s".to_owned()
}

/// Set either `condition` or `field`.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Ready {
    /// The type of a status condition that must be `True`, such as `Ready`.
    condition: Option<String>,
    /// JSON pointer to a field, such as `/status/phase`. `[key=value]` selects an element of a list.
    field: Option<String>,
    /// The value that `field` must have. Without it, the field must exist.
    #[schemars(extend("x-keeps-text" = true))]
    equals: Option<Value>,
    /// Evaluates `condition` or `field` on an object that the measured object owns.
    child: Option<Child>,
}

/// Objects with an owner reference to a measured object. The first child that meets the condition counts.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Child {
    /// The API version of the child, such as `apps/v1`.
    pub(crate) api_version: String,
    /// The kind of the child, such as `Deployment`.
    pub(crate) kind: String,
    /// A label selector, for an object with several children of this kind.
    pub(crate) selector: Option<String>,
}

/// An entry of `observe`, without `name` and `pprof`. Set one of `url`, `service`, `pod` and `pods`.
#[derive(Clone, Debug, Deserialize, serde::Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Metrics {
    /// The URL of the endpoint.
    pub(crate) url: Option<String>,
    /// A Service, as `NAMESPACE/[https:]NAME:PORT`. Each of its pods is scraped.
    pub(crate) service: Option<String>,
    /// A pod, as `NAMESPACE/[https:]NAME:PORT`.
    pub(crate) pod: Option<String>,
    /// The `namespace` and `selector` of pods whose CPU and memory are read from their kubelets.
    pub(crate) pods: Option<Map<String, Value>>,
    /// With `pods`: the number or name of a port at which each pod is scraped too.
    pub(crate) port: Option<Value>,
    /// `http` or `https`. Defaults to `https` with `tls` or `serviceAccount`.
    scheme: Option<String>,
    /// Verification of the certificate: `caFile`, `serverName` or `insecureSkipVerify`.
    tls: Option<Map<String, Value>>,
    /// Sends a short-lived token of this service account, given as `NAMESPACE/NAME`. With `url`, requires `--allow-token`.
    service_account: Option<String>,
    /// Further counters, gauges and histograms to record, as `NAME` or `NAME{LABEL="VALUE"}`.
    #[serde(rename = "metrics")]
    pub(crate) selectors: Option<Vec<String>>,
    /// The path at the Service or pod. Defaults to `/metrics`.
    pub(crate) path: Option<String>,
    /// Counts only the work queue and the reconciles of the controller with this name. By default, all are summed.
    #[serde(skip_serializing)]
    #[schemars(!skip_serializing)]
    pub(crate) controller: Option<String>,
    /// Time between scrapes; at least 100ms.
    #[serde(default = "default_interval")]
    pub(crate) interval: String,
}

/// The resolved form of [`Ready`].
#[derive(Clone, Debug)]
pub(crate) struct Goal {
    pub(crate) readiness: Readiness,
    pub(crate) child: Option<Child>,
}

#[derive(Clone, Debug)]
pub(crate) enum Readiness {
    Condition(String),
    Field { path: String, value: Option<Value> },
}

impl OperatorFile {
    pub(crate) fn update_goal(&self) -> Result<Option<Goal>, Failure> {
        if self.updated.is_some() && (self.update.is_none() || self.observed_generation.is_some()) {
            return Err(Failure::invalid_config(
                "updated",
                "requires `update`, and cannot be combined with `observedGeneration`",
            ));
        }
        self.updated
            .as_ref()
            .map(|updated| updated.resolve("updated"))
            .transpose()
    }

    pub(crate) fn observed_generation_path(&self) -> Result<Option<String>, Failure> {
        let Some(path) = &self.observed_generation else {
            return Ok(None);
        };
        if self.update.is_none() {
            return Err(Failure::invalid_config(
                "observedGeneration",
                "requires `update`",
            ));
        }
        check_pointer("observedGeneration", path)?;
        Ok(Some(path.clone()))
    }
}

impl Ready {
    pub(crate) fn resolve(&self, key: &str) -> Result<Goal, Failure> {
        Ok(Goal {
            readiness: self.readiness(key)?,
            child: self.child.clone(),
        })
    }

    fn readiness(&self, key: &str) -> Result<Readiness, Failure> {
        match (&self.condition, &self.field, &self.equals) {
            (Some(condition), None, None)
                if condition.is_empty() || condition.contains([']', '=']) =>
            {
                let message = "expected the type of a condition, such as Ready";
                Err(Failure::invalid_config(format!("{key}.condition"), message))
            }
            (Some(condition), None, None) => Ok(Readiness::Condition(condition.clone())),
            (None, Some(_), Some(Value::String(value)))
                if kperf_variables::used_in(value, &Map::new()).contains("index") =>
            {
                let message =
                    "the expected value is the same for all objects, so it cannot contain `$index`";
                Err(Failure::invalid_config(format!("{key}.equals"), message))
            }
            (None, Some(path), value) => {
                check_pointer(&format!("{key}.field"), path)?;
                Ok(Readiness::Field {
                    path: path.clone(),
                    value: value.clone(),
                })
            }
            _ => {
                let message =
                    "expected either {condition: Ready} or {field: /status/phase, equals: Running}";
                Err(Failure::invalid_config(key, message))
            }
        }
    }
}

impl Readiness {
    pub(crate) fn check(&self) -> Check {
        match self {
            Self::Condition(condition) => Check::condition(condition),
            Self::Field { path, value: None } => Check::exists(path),
            Self::Field {
                path,
                value: Some(value),
            } => Check::one_of(path, equal_values(value)),
        }
    }

    /// Returns the path of a field of the condition, or `None` if readiness is not a condition.
    pub(crate) fn condition_field(&self, field: &str) -> Option<String> {
        match self {
            Self::Condition(condition) => {
                Some(format!("/status/conditions/[type={condition}]/{field}"))
            }
            Self::Field { path, .. } => {
                let condition = path
                    .strip_suffix("]/status")
                    .filter(|path| path.contains("/conditions/["))?;
                Some(format!("{condition}]/{field}"))
            }
        }
    }
}

impl fmt::Display for Goal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.readiness {
            Readiness::Condition(condition) => write!(f, "the condition {condition} is True"),
            Readiness::Field { path, value: None } => write!(f, "{path} exists"),
            Readiness::Field {
                path,
                value: Some(value),
            } => write!(f, "{path} is {value}"),
        }?;
        self.child
            .as_ref()
            .map_or(Ok(()), |child| write!(f, " in its {}", child.kind))
    }
}

/// The host parses a path only when a tracker starts, which is after the setup.
fn check_pointer(key: &str, path: &str) -> Result<(), Failure> {
    if kperf_formats::json_pointer::parse(path).is_ok_and(|segments| !segments.is_empty()) {
        return Ok(());
    }
    let message =
        "expected a JSON pointer, such as /status/phase or /status/conditions/[type=Synced]/status";
    Err(Failure::invalid_config(key, message))
}

/// Parses a positive duration into nanoseconds.
pub(crate) fn parse_duration(key: &str, text: &str) -> Result<u64, Failure> {
    let ns = go_duration::parse(text)
        .ok()
        .and_then(|ns| u64::try_from(ns).ok());
    ns.filter(|ns| *ns > 0)
        .ok_or_else(|| Failure::invalid_config(key, "expected a positive duration, such as 30s"))
}
