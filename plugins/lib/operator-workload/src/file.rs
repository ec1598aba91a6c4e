//! The operator file, as written.

use std::borrow::Cow;

use kperf_formats::go_duration;
use kperf_sdk::benchmark::prelude::*;
use serde_json::Map;

use crate::descriptors;

/// The plugin keeps up to a few kilobytes for each object that exists.
pub const MAX_OBJECTS: u64 = 100_000;
pub(crate) const DEFAULT_COUNT: u64 = 100;
pub(crate) const DEFAULT_RATE: f64 = 10.0;
/// The length of a list of states.
const MAX_CONDITIONS: usize = 8;
/// Each class has its own watch.
const MAX_CLASSES: usize = 16;
/// No API server comes close, and the number of planned objects cannot overflow.
pub(crate) const MAX_RATE: f64 = 1e6;
const MAX_SECONDS: f64 = 100.0 * 365.0 * 86_400.0;

/// Objects that an operator reconciles, and the rate at which they are created, updated and deleted.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(extend("x-written-scalars" = true, "x-file-types" = [
    {
        "name": "operator benchmark", "keys": ["operator"], "variables": "variables",
        "typical_keys": ["manifest", "file", "ready", "update"],
    },
], "x-common-keys" = {
    "manifest_files": {"file": "manifest"}, "templates": ["manifest", "update"],
    "variants": {"classes": [
        "manifest", "file", "milestones", "ready", "failed", "update", "updated", "observedGeneration",
        "readyAfterUpdate", "gone", "lifetime",
    ]},
}, "x-setup" = {"namespace_prefix": "operator", "deferred": true, "unlimited": true}))]
#[schemars(extend("x-strict-fields" = true))]
#[schemars(extend("x-results" = descriptors::RESULTS, "x-metrics" = descriptors::metric_descriptors()))]
#[schemars(extend("x-milestones" = descriptors::milestone_chain(), "x-result-labels" = {"class": "classes"}))]
#[schemars(extend("x-result-keys" = {
    "update_to_reconciled": "update", "controller_*": "metrics", "queue_*": "metrics", "component:controller": "metrics",
    "idle_*": "idle", "objects_existing": "lifetime", "component_growth*": "lifetime",
}))]
#[schemars(extend("x-live-results" = ["create_to_ready", "update_to_reconciled", "delete_to_gone"]))]
#[schemars(extend("if" = {"not": {"required": ["classes"]}}, "then" = {"required": ["ready"]}))]
pub struct OperatorFile {
    /// A short description of the benchmark.
    pub operator: String,
    /// The variables whose values differ between objects. The host has substituted all others.
    #[serde(default)]
    variables: Map<String, Value>,
    /// The manifest of the objects to measure. It needs `$index` in `metadata.name`, or `metadata.generateName`. Set either
    /// `manifest` or `file`.
    manifest: Option<Map<String, Value>>,
    /// A file with the manifest, relative to the operator file.
    file: Option<String>,
    /// Number of objects of all classes. Excludes `duration` and `stages`.
    #[schemars(range(min = 1, max = MAX_OBJECTS), extend("default" = DEFAULT_COUNT, "x-default-unless" = ["duration", "stages"]))]
    pub(crate) count: Option<u64>,
    /// New objects per second; without `lifetime`, also updates and deletes. With 0, there is no rate limit. With `stages` or
    /// `client`, the default is 0.
    #[schemars(range(min = 0), extend("default" = DEFAULT_RATE, "x-default-unless" = ["stages", "client"]))]
    pub(crate) rate: Option<f64>,
    /// How long to create objects, in seconds or with a unit (`90s`).
    pub(crate) duration: Option<Duration>,
    /// Linear ramps of the rate, each from the previous rate. The first starts at `rate`.
    #[schemars(length(min = 1, max = 1000))]
    pub(crate) stages: Option<Vec<Stage>>,
    /// How the creates are spaced: evenly (the default), or with random, exponentially distributed gaps.
    pub(crate) arrivals: Option<Arrivals>,
    /// The limit on concurrent creates. With `lifetime` and without a rate, the number of objects that exist at once. With
    /// `auto` or 0, it follows the rate, and is 50 without one.
    pub(crate) client: Option<Clients>,
    /// How long to create unmeasured objects before the measured ones.
    pub(crate) warm_up: Option<Duration>,
    /// Deletes each object this long after it is ready, or reconciled if there is an `update`. Objects then proceed
    /// independently, instead of in batches.
    lifetime: Option<Duration>,
    /// States before `ready`, in order. Each has the keys of `ready`, and a `name`.
    #[schemars(length(max = MAX_CONDITIONS))]
    milestones: Option<Vec<NamedCondition>>,
    /// When an object is ready: a state, or a list of states that must all hold. Required, unless each class has its own.
    ready: Option<OneOrMany<Condition>>,
    /// When an object has failed: a state with the keys of `ready`, or a list of states of which one suffices.
    failed: Option<OneOrMany<Condition>>,
    /// How long to change nothing after all objects are ready. The `idle_*` metrics show what the controller does in that
    /// time. Excludes `lifetime`.
    pub(crate) idle: Option<Duration>,
    /// A JSON merge patch that changes the spec of each object. Without it, updates are not measured.
    update: Option<Map<String, Value>>,
    /// When an update is reconciled, for a controller that writes no `observedGeneration`, or if the update changes the field
    /// of `ready`. It has the syntax of `ready`, and must not hold before the update.
    updated: Option<OneOrMany<Condition>>,
    /// JSON pointer to the generation that the controller has reconciled. Defaults to `/status/observedGeneration` or,
    /// if the objects lack that field, to `observedGeneration` of the conditions of `ready`.
    observed_generation: Option<String>,
    /// `false` if the update ends readiness, as a suspension does. By default, an update is reconciled only when `ready` holds too.
    ready_after_update: Option<bool>,
    /// One or more kinds of children that must be gone too, before a deleted object counts as gone.
    gone: Option<OneOrMany<GoneEntry>>,
    /// A mix of different objects. A class inherits the keys that it does not set.
    #[schemars(length(min = 1, max = MAX_CLASSES))]
    pub(crate) classes: Option<Vec<ClassEntry>>,
    /// How long to wait for the controller after the last create, the last update and the last delete. With `lifetime`, after
    /// each write of each object.
    #[serde(default = "default_timeout")]
    pub(crate) timeout: Duration,
    /// The controller's Prometheus metrics endpoint. Defaults to the `metrics` of the program that `setup` starts.
    pub(crate) metrics: Option<Metrics>,
}

fn default_timeout() -> Duration {
    Duration::Text("2m".to_owned())
}

fn default_interval() -> String {
    "1s".to_owned()
}

/// The host has added the inherited keys, and substituted the class's variables in them.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(description = "A class of objects.")]
pub(crate) struct ClassEntry {
    /// The value of the label `class` in the results.
    #[schemars(pattern(r"^[A-Za-z0-9][A-Za-z0-9_.-]{0,62}$"))]
    pub(crate) name: String,
    /// The class's weight in the mix. Defaults to 1.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub(crate) shares: Option<u32>,
    /// Variables for this class, which also apply to the keys that it inherits.
    #[serde(default)]
    pub(crate) variables: Map<String, Value>,
    /// Replaces `manifest` and `file`.
    pub(crate) manifest: Option<Map<String, Value>>,
    /// Replaces `manifest` and `file`.
    pub(crate) file: Option<String>,
    /// Replaces `lifetime`. Either all classes have one, or none.
    pub(crate) lifetime: Option<Duration>,
    /// Replaces `milestones`.
    #[schemars(length(max = MAX_CONDITIONS))]
    pub(crate) milestones: Option<Vec<NamedCondition>>,
    /// Replaces `ready`.
    pub(crate) ready: Option<OneOrMany<Condition>>,
    /// Replaces `failed`.
    pub(crate) failed: Option<OneOrMany<Condition>>,
    /// Replaces `update`. With `null`, the class has no update.
    pub(crate) update: Option<Map<String, Value>>,
    /// Replaces `updated`.
    pub(crate) updated: Option<OneOrMany<Condition>>,
    /// Replaces `observedGeneration`.
    pub(crate) observed_generation: Option<String>,
    /// Replaces `readyAfterUpdate`.
    pub(crate) ready_after_update: Option<bool>,
    /// Replaces `gone`.
    pub(crate) gone: Option<OneOrMany<GoneEntry>>,
}

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Stage {
    /// Length of the stage, in seconds or with a unit (`30s`). 0 jumps to the rate.
    pub(crate) duration: Duration,
    /// The rate at the end of the stage.
    #[schemars(range(min = 0))]
    pub(crate) rate: f64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub(crate) enum Arrivals {
    Uniform,
    Poisson,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(untagged)]
pub(crate) enum Clients {
    Count(u32),
    Auto(#[expect(dead_code, reason = "the schema allows only `auto`")] String),
}

impl JsonSchema for Clients {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Clients".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({"type": ["integer", "string"], "minimum": 0, "maximum": 10_000, "pattern": "^auto$"})
    }
}

#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(untagged)]
pub(crate) enum Duration {
    Seconds(f64),
    Text(String),
}

impl JsonSchema for Duration {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Duration".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({"type": ["number", "string"]})
    }
}

impl Duration {
    pub(crate) fn to_ns(&self, key: &str) -> Result<u64, Failure> {
        let seconds = match self {
            Self::Seconds(seconds) => Some(*seconds),
            Self::Text(text) => text
                .parse()
                .ok()
                .or_else(|| Some(go_duration::parse(text).ok()? as f64 / 1e9)),
        };
        let seconds = seconds.filter(|seconds| (0.0..=MAX_SECONDS).contains(seconds));
        let seconds = seconds.ok_or_else(|| {
            Failure::invalid_config(key, "expected a duration of at most 100 years, such as 30s")
        })?;
        Ok((seconds * 1e9).round() as u64)
    }

    pub(crate) fn to_positive_ns(&self, key: &str) -> Result<u64, Failure> {
        let ns = self.to_ns(key).ok().filter(|ns| *ns > 0);
        ns.ok_or_else(|| {
            Failure::invalid_config(
                key,
                "expected a positive duration of at most 100 years, such as 30s",
            )
        })
    }
}

/// Set one of `condition`, `field`, `allOf` and `anyOf`.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(rename = "states")]
pub(crate) struct Condition {
    /// The type of a status condition, such as `Ready`. Case is ignored.
    pub(crate) condition: Option<String>,
    /// JSON pointer to a field, such as `/status/phase`. `[key=value]` selects an element of a list.
    pub(crate) field: Option<String>,
    /// The value of `field`, or the status of `condition`. Without it, the field must exist and be neither `false` nor empty, and
    /// the condition must be `True`.
    #[schemars(extend("x-keeps-text" = true))]
    pub(crate) equals: Option<Value>,
    /// Instead of `equals`: with `true`, the field or condition must not exist. With `false`, any value suffices.
    pub(crate) absent: Option<bool>,
    /// States that must all hold at the same time.
    #[schemars(length(min = 1, max = MAX_CONDITIONS))]
    pub(crate) all_of: Option<Vec<Condition>>,
    /// States of which one must hold.
    #[schemars(length(min = 1, max = MAX_CONDITIONS))]
    pub(crate) any_of: Option<Vec<Condition>>,
    /// Evaluates the state on an object that the measured object owns.
    pub(crate) child: Option<Child>,
}

/// Set one of `condition`, `field`, `allOf` and `anyOf`.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct NamedCondition {
    /// Names the latencies `create_to_NAME` and `PREVIOUS_to_NAME`.
    #[schemars(pattern(r"^[A-Za-z][A-Za-z0-9_-]{0,62}$"))]
    pub(crate) name: String,
    /// As in `ready`.
    condition: Option<String>,
    /// As in `ready`.
    field: Option<String>,
    /// As in `ready`.
    #[schemars(extend("x-keeps-text" = true))]
    equals: Option<Value>,
    /// As in `ready`.
    absent: Option<bool>,
    /// As in `ready`.
    #[schemars(with = "Option<Vec<ConditionReference>>", length(min = 1, max = MAX_CONDITIONS))]
    all_of: Option<Vec<Condition>>,
    /// As in `ready`.
    #[schemars(with = "Option<Vec<ConditionReference>>", length(min = 1, max = MAX_CONDITIONS))]
    any_of: Option<Vec<Condition>>,
    /// As in `ready`.
    child: Option<Child>,
}

impl NamedCondition {
    pub(crate) fn to_condition(&self) -> Condition {
        Condition {
            condition: self.condition.clone(),
            field: self.field.clone(),
            equals: self.equals.clone(),
            absent: self.absent,
            all_of: self.all_of.clone(),
            any_of: self.any_of.clone(),
            child: self.child.clone(),
        }
    }
}

/// Refers to the schema of [`Condition`] instead of repeating it. That schema is in `$defs` because it is recursive.
enum ConditionReference {}

impl JsonSchema for ConditionReference {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "ConditionReference".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({"$ref": format!("#/$defs/{}", Condition::schema_name())})
    }
}

#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
pub(crate) enum OneOrMany<T> {
    Many(#[schemars(length(max = MAX_CONDITIONS))] Vec<T>),
    One(T),
}

impl<T> OneOrMany<T> {
    /// Returns each entry with its place in the file. `key` is the place of the whole value.
    pub(crate) fn entries(&self, key: &str) -> Vec<(String, &T)> {
        match self {
            Self::One(entry) => vec![(key.to_owned(), entry)],
            Self::Many(entries) => (entries.iter().enumerate())
                .map(|(index, entry)| (format!("{key}[{index}]"), entry))
                .collect(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct GoneEntry {
    /// As in `ready`. All of these children must be gone.
    pub(crate) child: Child,
}

/// Objects that a measured object owns, directly or through other objects.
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

/// An entry of `observe`, without `name` and `pprof`. Set one of `url`, `service`, `pod`, `pods` and `component`.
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
    /// A started program, or a component of the local control plane. Defaults to the started program that has `metrics`.
    pub(crate) component: Option<String>,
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

impl OperatorFile {
    /// Returns the keys that describe the objects of a file without `classes`.
    pub(crate) fn top_level_class(&self) -> ClassEntry {
        ClassEntry {
            name: String::new(),
            shares: None,
            variables: self.variables.clone(),
            manifest: self.manifest.clone(),
            file: self.file.clone(),
            lifetime: self.lifetime.clone(),
            milestones: self.milestones.clone(),
            ready: self.ready.clone(),
            failed: self.failed.clone(),
            update: self.update.clone(),
            updated: self.updated.clone(),
            observed_generation: self.observed_generation.clone(),
            ready_after_update: self.ready_after_update,
            gone: self.gone.clone(),
        }
    }

    /// False for a file that has only the three plain batches.
    pub(crate) fn has_flow_keys(&self) -> bool {
        let keys = [
            self.duration.is_some(),
            self.stages.is_some(),
            self.arrivals.is_some(),
            self.client.is_some(),
            self.warm_up.is_some(),
            self.lifetime.is_some(),
            self.milestones.is_some(),
            self.failed.is_some(),
            self.classes.is_some(),
        ];
        keys.contains(&true)
    }
}
