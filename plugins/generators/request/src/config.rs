//! The configuration as the user writes it.

use std::collections::BTreeMap;

use kperf_sdk::generator::prelude::*;
use kperf_variables::MAX_PADDING_BYTES;
use serde_json::Map;

/// A request, given by `path` or by `verb`, or a workflow, given by `steps`.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("x-predictable" = true, "x-text-files" = true))]
pub(crate) struct Config {
    #[serde(flatten)]
    pub(crate) request: RequestConfig,
    /// Dependent requests, which one client sends in order. The rate and `total` count whole workflows.
    pub(crate) steps: Option<Vec<StepConfig>>,
    /// Variables, such as `{id: w-$random(100)}`. Each has one value per iteration, which all steps share.
    #[serde(default)]
    pub(crate) variables: Map<String, Value>,
    /// Length in bytes of the text that replaces `$payload`.
    #[serde(default)]
    #[schemars(range(max = MAX_PADDING_BYTES))]
    pub(crate) payload: u64,
}

#[derive(Default, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RequestConfig {
    /// Name in reports and thresholds. Defaults to the method and the path. Required for a workflow.
    pub(crate) name: Option<String>,
    /// HTTP method for `path`. Defaults to `GET`.
    pub(crate) method: Option<String>,
    /// Path on the API server, such as `/api/v1/namespaces/$namespace/pods`. It may include a query.
    pub(crate) path: Option<String>,
    /// Kubernetes verb to perform on the object in `manifest` or `file`. Discovery determines the path.
    pub(crate) verb: Option<Verb>,
    /// Object for `verb`, of any kind. `get`, `list` and the deletions use only `apiVersion`, `kind` and `metadata`. In a
    /// step, it may be an object that an earlier step has captured, such as `$object`.
    #[serde(default)]
    #[schemars(extend("type" = ["object", "string"]))]
    pub(crate) manifest: Option<Value>,
    /// YAML or JSON file with the manifest for `verb`, or the body for `path`. Relative to the profile or to `--files`.
    pub(crate) file: Option<String>,
    /// Request body: a YAML value, which is sent as JSON, or text. With `verb`, it is sent instead of the manifest.
    #[serde(default)]
    pub(crate) body: Option<Value>,
    /// Subresource for `verb`, such as `status` or `scale`.
    pub(crate) subresource: Option<String>,
    /// Query parameters, such as `{labelSelector: app=web, limit: 500}`.
    #[serde(default)]
    pub(crate) query: BTreeMap<String, Value>,
    /// Request headers. `Content-Type` defaults to JSON if there is a body.
    #[serde(default)]
    pub(crate) headers: BTreeMap<String, Value>,
    /// Format of a patch. Defaults to `merge`.
    pub(crate) patch_type: Option<PatchType>,
    /// Field manager of a write. Defaults to `kperf-host` for `apply`.
    pub(crate) field_manager: Option<String>,
    /// With `apply`: take over fields that another manager owns.
    #[serde(default)]
    pub(crate) force: bool,
    /// Send a write with `dryRun=All`: admission runs, but nothing is stored.
    #[serde(default)]
    pub(crate) dry_run: bool,
    /// Statuses that count as successes, such as `404` or `[2xx, 409]`. Defaults to `2xx`.
    #[serde(default)]
    #[schemars(extend("type" = ["integer", "string", "array"]))]
    pub(crate) expect: Option<Value>,
}

/// A request of a workflow, or a pause.
#[derive(Default, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct StepConfig {
    #[serde(flatten)]
    pub(crate) request: RequestConfig,
    /// Variables to set from the response. A value is a JSON pointer such as `/metadata/name`, `""` for the whole body,
    /// or `header:NAME`. In a pointer, `[key=value]` selects an element of a list.
    #[serde(default)]
    pub(crate) capture: BTreeMap<String, String>,
    /// Conditions on captured variables, such as `{phase: {equals: Running}}`. The workflow fails unless all hold.
    #[serde(default)]
    pub(crate) check: BTreeMap<String, CheckConfig>,
    /// Repeats this step, or the workflow from an earlier step.
    pub(crate) retry: Option<RetryConfig>,
    /// Fields to change in the captured object that is sent as `manifest` or `body`, by JSON pointer, such as
    /// `{/spec/replicas: 3}`.
    #[serde(default)]
    pub(crate) set: BTreeMap<String, Value>,
    /// Pause between two requests, such as `100ms`. A step with `think` has no other keys.
    #[schemars(title = "a duration", extend("examples" = ["50ms"]))]
    pub(crate) think: Option<String>,
}

/// Conditions on one variable. Values are compared as text, so `5` equals `"5"`.
#[derive(PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct CheckConfig {
    /// The variable has this value.
    #[serde(default)]
    pub(crate) equals: Option<Value>,
    /// The variable is missing or has another value.
    #[serde(default)]
    pub(crate) not_equals: Option<Value>,
    /// The variable is a list with this element, or text with this substring.
    #[serde(default)]
    pub(crate) contains: Option<Value>,
    /// Whether the response has the value. A null counts as missing.
    pub(crate) exists: Option<bool>,
}

#[derive(PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RetryConfig {
    /// When to retry: a status such as `409`, a class such as `5xx`, `check` for a failed check, or a list of these.
    #[schemars(extend("type" = ["integer", "string", "array"]))]
    pub(crate) on: Value,
    /// Name of the step at which to resume. Defaults to this step.
    pub(crate) from: Option<String>,
    /// Maximum number of retries in one iteration.
    #[serde(default = "default_max_retries")]
    #[schemars(range(min = 1))]
    pub(crate) max: u32,
    /// Pause before each retry, such as `100ms`. By default there is none. A longer `Retry-After` takes precedence.
    #[schemars(title = "a duration", extend("examples" = ["50ms"]))]
    pub(crate) delay: Option<String>,
}

fn default_max_retries() -> u32 {
    3
}

#[derive(Clone, Copy, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Verb {
    Get,
    List,
    Create,
    Update,
    Patch,
    Apply,
    Delete,
    DeleteCollection,
}

#[derive(Clone, Copy, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum PatchType {
    Merge,
    Json,
    #[serde(rename = "strategic-merge")]
    StrategicMerge,
}

pub(crate) fn invalid(key: &str, message: impl Into<String>) -> Failure {
    Failure::invalid_config(key, message)
}

/// The key of an `invalid-config` failure.
pub(crate) fn key_of(failure: &Failure) -> &str {
    failure.find_hint("key").unwrap_or_default()
}

/// Makes the key of a failure relative to the parent of `parent`.
pub(crate) fn nest(parent: &str, failure: &Failure) -> Failure {
    let key = match key_of(failure) {
        key if key.is_empty() || key.starts_with('[') => format!("{parent}{key}"),
        key => format!("{parent}.{key}"),
    };
    invalid(&key, failure.message.as_str())
}

/// Replaces the message of an error in a value that may be secret, because the name of an undefined variable is a part
/// of that value.
pub(crate) fn conceal(failure: &Failure) -> Failure {
    let message = "a variable is undefined or invalid; write `$$` for a dollar sign";
    invalid(key_of(failure), message)
}

/// Validates the name of a request, step or workflow.
pub(crate) fn validate_name(name: &str) -> Result<(), Failure> {
    if name.trim().is_empty() || name.len() > 200 || name.chars().any(char::is_control) {
        return Err(invalid(
            "name",
            "must be 1 to 200 bytes of text on one line",
        ));
    }
    Ok(())
}
