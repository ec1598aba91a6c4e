//! The JSON Schemas of load profiles and runner groups. The keys come from the parser's tables, and the keys of request
//! types from the plugins' schemas.

use std::collections::BTreeSet;

use kperf_host::input::profile::{
    ContentType, GROUP_KEYS, MAX_AUTO_CLIENTS, MAX_CLIENTS, MAX_CONNS, MAX_REPORT_PARTS,
    MAX_RUNNERS, MAX_SETUP_COUNT, MAX_SETUP_PAYLOAD_BYTES, MAX_STAGES, PROFILE_KEYS, REQUEST_KINDS,
    RequestKind, SETUP_KEYS, SPEC_KEYS, STAGE_KEYS, THRESHOLD_KEYS, WORKFLOW_KEYS, request_keys,
};
use kperf_host::plugins::shorthands;
use serde_json::{Map, Value, json};

use super::builtin_plugins::{self, PLUGINS};

const DURATION: &str = "^([0-9.]+(ns|us|µs|μs|ms|s|m|h)?)+$";
const RATE: &str = "^[0-9.e]+ *(rps|qps|req)?(/([0-9.]*(ns|us|µs|μs|ms|s|m|h)|sec|min)+)?$";
const PERCENTAGE: &str = "^[0-9.]+%$";

pub(super) fn reference(definition: &str) -> Value {
    json!({"$ref": format!("#/definitions/{definition}")})
}

/// Returns whether the load profile's page has a heading for the definition.
pub(super) fn defines(name: &str) -> bool {
    ["profile", "spec", "request", "single-request", "step"].contains(&name)
        || REQUEST_KINDS.iter().any(|kind| kind.key == name)
}

/// Builds the schema of a mapping. `properties` must describe exactly the keys that the parser accepts.
#[track_caller]
fn mapping(parser_keys: &[&str], required: &[&str], properties: Value) -> Value {
    let described: BTreeSet<&str> = properties
        .as_object()
        .unwrap()
        .keys()
        .map(String::as_str)
        .collect();
    let accepted: BTreeSet<&str> = parser_keys.iter().copied().collect();
    assert_eq!(
        described, accepted,
        "the schema (left) and the parser (right) have different keys"
    );
    json!({"type": "object", "additionalProperties": false, "required": required, "properties": properties})
}

pub(super) fn strings(description: &str) -> Value {
    json!({"type": "array", "items": {"type": "string"}, "description": description})
}

pub(super) fn grants() -> Value {
    strings(
        "API requests that third-party plugins may send, as `VERBS:RESOURCE[.GROUP][@NAMESPACE]`, such as `list:pods`.",
    )
}

pub(super) fn profile() -> Value {
    let properties = json!({
        "version": {"const": 1, "description": "The version of the format."},
        "description": {"type": "string", "description": "Free text, which is copied to the report."},
        "thresholds": {
            "type": "array", "items": threshold(),
            "description": "Pass/fail thresholds: expressions such as `response p99 < 1s`, or mappings with options.",
        },
        "grants": grants(),
        "warmUp": {
            "type": ["number", "string"], "pattern": DURATION, "minimum": 0, "default": 0,
            "description": "How long to send the first spec before the measurement starts, in seconds or with a unit (`30s`).",
        },
        "setup": {
            "type": "array", "items": setup_entry(),
            "description": "Objects that are created in order before the load, and deleted after it.",
        },
        "cleanup": {
            "type": "boolean", "default": false,
            "description": "Deletes the objects that the load created, also outside the run's namespace, at the end of the run.",
        },
        "specs": {
            "type": "array", "items": reference("spec"), "minItems": 1,
            "description": "The phases, which run in order. Required, unless the profile has `spec`.",
        },
        "spec": {
            "$ref": "#/definitions/spec", "deprecated": true,
            "description": "Legacy form of `specs`, with a single spec.",
        },
    });
    let mut schema = mapping(PROFILE_KEYS, &["version"], properties);
    schema["description"] = json!("A load test: rates, durations and request mixes.");
    schema["oneOf"] = json!([{"required": ["specs"]}, {"required": ["spec"]}]);
    schema
}

fn threshold() -> Value {
    let properties = json!({
        "expression": {"type": "string", "description": "The threshold, such as `errors ratio < 1%`. Required, unless the item has `preset`."},
        "preset": {
            "enum": [kperf_results::threshold::API_SLOS_PRESET],
            "description": "The Kubernetes API call latency SLOs: one threshold for each kind of call that the load makes.",
        },
        "window": {
            "type": ["number", "string"], "pattern": DURATION, "exclusiveMinimum": 0,
            "description": "The threshold must hold in every sliding window of this length, in seconds or with a unit (`30s`).",
        },
        "abortOnFail": {"type": "boolean", "default": false, "description": "Ends the run when the threshold fails, with its report and exit code 3."},
        "delayAbortEval": {
            "type": ["number", "string"], "pattern": DURATION, "minimum": 0, "default": 0,
            "description": "With `abortOnFail`, how long the load runs before it can be aborted.",
        },
    });
    let mut schema = mapping(THRESHOLD_KEYS, &[], properties);
    schema["type"] = json!(["string", "object"]);
    schema
}

fn stage() -> Value {
    let properties = json!({
        "duration": {
            "type": ["number", "string"], "pattern": DURATION, "minimum": 0,
            "description": "Length of the stage, in seconds or with a unit (`30s`). 0 jumps to the rate.",
        },
        "rate": {
            "type": ["number", "string"], "pattern": RATE, "minimum": 0,
            "description": "The rate at the end of the stage. Nothing is sent while the rate is 0.",
        },
    });
    mapping(STAGE_KEYS, STAGE_KEYS, properties)
}

fn setup_entry() -> Value {
    let properties = json!({
        "file": {"type": "string", "description": "A YAML or JSON file with one or more manifests, relative to the profile."},
        "manifest": {"type": "object", "description": "A manifest. Without `metadata.namespace`, a namespaced object is created in the run's namespace."},
        "count": {
            "type": "integer", "minimum": 0, "maximum": MAX_SETUP_COUNT, "default": 1,
            "description": "Number of copies of each manifest. Use `$index` to give each copy its own name.",
        },
        "payload": {
            "type": "integer", "minimum": 0, "maximum": MAX_SETUP_PAYLOAD_BYTES, "default": 0,
            "description": "Length in bytes of the text that replaces `$payload`.",
        },
        "rate": {
            "type": ["number", "string"], "pattern": RATE, "minimum": 0, "default": 0,
            "description": "Objects created per second. 0 means no rate limit.",
        },
        "wait": {
            "type": ["number", "string"], "pattern": DURATION, "minimum": 0,
            "description": "Instead of `file` or `manifest`: how long to wait, for example until an admission policy takes effect.",
        },
    });
    let mut schema = mapping(SETUP_KEYS, &[], properties);
    schema["oneOf"] =
        json!([{"required": ["file"]}, {"required": ["manifest"]}, {"required": ["wait"]}]);
    schema
}

pub(super) fn spec() -> Value {
    let properties = json!({
        "name": {
            "type": "string",
            "description": "Name of the phase. Must be unique. Defaults to `load`, or to `load-1`, `load-2`, … with several specs.",
        },
        "as": {"type": "string", "description": "User to impersonate, as with `kubectl --as`."},
        "rate": {
            "type": ["number", "string"], "pattern": RATE, "minimum": 0, "default": 0,
            "description": "Requests per second (QPS), from 1e-9 to 1e15, or a rate with a unit (`100/s`, `600/m`). 0 is a closed loop: each client sends as fast as it can. With `stages`, the rate at the start.",
        },
        "stages": {
            "type": "array", "items": stage(), "minItems": 1, "maxItems": MAX_STAGES,
            "description": "Linear ramps of an open loop, each from the previous rate. Excludes `total` and `duration`.",
        },
        "arrivals": {
            "enum": ["uniform", "poisson"], "default": "uniform",
            "description": "How an open loop spaces its requests: evenly, or with random, exponentially distributed gaps.",
        },
        "total": {
            "type": "integer", "minimum": 0,
            "description": "Number of requests. Defaults to 1000 if there is no `duration`.",
        },
        "duration": {
            "type": ["number", "string"], "pattern": DURATION, "minimum": 0,
            "description": "How long to send, in seconds or with a unit (`90s`, `1m30s`).",
        },
        "conns": {
            "type": "integer", "minimum": 0, "maximum": MAX_CONNS, "default": 1,
            "description": "Number of connections. 0 selects the default. If clients are added on demand, so are connections by default.",
        },
        "client": {
            "anyOf": [{"type": "integer", "minimum": 0, "maximum": MAX_CLIENTS}, {"const": "auto"}], "default": 1,
            "description": format!("Number of concurrent clients, each with one request in flight. 0 selects the default. `auto` adds up to {MAX_AUTO_CLIENTS} clients on demand in an open loop, and is the default of an open loop with `stages`, `arrivals`, `request` or `steps`."),
        },
        "contentType": {
            "enum": ContentType::ALL.map(ContentType::as_str), "default": "json",
            "description": "Response format. `table` is the format that `kubectl get` requests.",
        },
        "disableHTTP2": {
            "type": "boolean", "default": false,
            "description": "Use HTTP/1.1, with one socket per client.",
        },
        "maxRetries": {
            "type": "integer", "default": 0,
            "description": "Maximum number of retries after a 429 or 5xx response with `Retry-After`.",
        },
        "requests": {
            "type": "array", "items": reference("request"), "minItems": 1,
            "description": "The request mix.",
        },
    });
    mapping(SPEC_KEYS, &["requests"], properties)
}

pub(super) fn request() -> Value {
    let generators: Vec<&str> = builtin_plugins::of_kind("generator")
        .map(|plugin| plugin.name)
        .collect();
    let status = json!({
        "type": ["integer", "string"], "minimum": 200, "maximum": 599, "pattern": "^[2-5]([0-9]{2}|[xX]{2})$",
    });
    let mut properties = json!({
        "shares": {
            "type": "integer", "minimum": 0,
            "description": "Relative weight in the mix. Defaults to 1 with `request` or `steps`, and otherwise to 0. An entry with 0 shares is never sent.",
        },
        "name": {
            "type": "string", "minLength": 1,
            "description": "Name of the series, or of the workflow, in the report and in thresholds. A generator with several series reports them as `NAME/SERIES`.",
        },
        "expect": {
            "anyOf": [status, {"type": "array", "items": status, "minItems": 1}],
            "description": "The HTTP statuses that count as successes, such as `404` or `[2xx, 409]`. Defaults to `2xx`. With `steps`, it applies to the steps that have no `expect`.",
        },
        "request": {
            "$ref": "#/definitions/single-request",
            "description": "Any request: a method and a path, or a verb and a manifest.",
        },
        "steps": {
            "type": "array", "items": reference("step"), "minItems": 1,
            "description": "A workflow: requests that one client sends in order. Rate and `total` count whole workflows.",
        },
        "plugin": {
            "type": "string", "examples": generators,
            "description": "A generator: a built-in name, a path relative to the profile (`./mine.wasm`), or an `oci://` reference.",
        },
        "config": {
            "type": "object",
            "description": "Configuration of `plugin`. `kperf-host plugin inspect NAME` lists its keys.",
        },
        "sha256": {"type": "string", "description": "Expected digest of the file that `plugin` names."},
    });
    for kind in REQUEST_KINDS {
        properties[kind.key] = reference(kind.key);
        properties[kind.key]["description"] = json!(PLUGINS[kind.plugin].summary);
    }
    for key in WORKFLOW_KEYS {
        properties[key] = PLUGINS[shorthands::REQUEST].schema["properties"][key].clone();
    }
    let mut schema = mapping(&request_keys(), &[], properties);
    let selectors = REQUEST_KINDS
        .iter()
        .map(|kind| kind.key)
        .chain(["request", "steps", "plugin"]);
    schema["oneOf"] = selectors.map(|key| json!({"required": [key]})).collect();
    schema["dependencies"] = json!({"config": ["plugin"], "sha256": ["plugin"], "variables": ["steps"], "payload": ["steps"]});
    let config_rule = |name: &&str| {
        json!({
            "if": {"required": ["plugin"], "properties": {"plugin": {"const": name}}},
            "then": {"properties": {"config": reference(&format!("plugin.{name}"))}},
        })
    };
    schema["allOf"] = generators.iter().map(config_rule).collect();
    schema
}

/// The schema of a built-in plugin's configuration, for use inside another schema.
fn plugin_config(name: &str) -> Value {
    let mut schema = PLUGINS[name].schema.clone();
    let keywords = ["type", "additionalProperties", "required", "properties"];
    schema
        .as_object_mut()
        .unwrap()
        .retain(|keyword, _| keywords.contains(&keyword.as_str()));
    for (key, property) in schema["properties"].as_object_mut().unwrap() {
        if let Some(pattern) = unit_pattern(key) {
            property["type"] = json!([property["type"].take(), "string"]);
            property["pattern"] = json!(pattern);
        }
    }
    schema
}

/// The host converts a value with a unit to the number that the plugin takes. The key's name determines the unit.
fn unit_pattern(key: &str) -> Option<&'static str> {
    let suffixes = [
        ("Seconds", DURATION),
        ("PerSecond", RATE),
        ("Ratio", PERCENTAGE),
    ];
    suffixes
        .into_iter()
        .find(|(suffix, _)| key.ends_with(suffix))
        .map(|(_, pattern)| pattern)
}

/// A request type accepts only some keys of its plugin.
pub(super) fn request_kind(kind: &RequestKind) -> Value {
    let mut schema = plugin_config(kind.plugin);
    let keys = kind.keys();
    let properties = schema["properties"].as_object_mut().unwrap();
    properties.retain(|key, _| keys.contains(&key.as_str()));
    assert_eq!(
        properties.len(),
        keys.len(),
        "{} lacks some of {keys:?}",
        kind.plugin
    );
    schema
}

/// The value of an entry's `request`.
pub(super) fn single_request() -> Value {
    let mut schema = plugin_config(shorthands::REQUEST);
    schema["properties"]
        .as_object_mut()
        .unwrap()
        .remove("steps");
    schema
}

/// An item of an entry's `steps`.
pub(super) fn step() -> Value {
    PLUGINS[shorthands::REQUEST].schema["properties"]["steps"]["items"].clone()
}

/// The definitions to which a spec refers, directly or indirectly.
pub(super) fn request_definitions() -> Map<String, Value> {
    let kinds = REQUEST_KINDS
        .iter()
        .map(|kind| (kind.key.to_owned(), request_kind(kind)));
    let generators = builtin_plugins::of_kind("generator").map(|plugin| {
        (
            format!("plugin.{}", plugin.name),
            plugin_config(plugin.name),
        )
    });
    kinds
        .chain(generators)
        .chain([
            ("request".to_owned(), request()),
            ("single-request".to_owned(), single_request()),
            ("step".to_owned(), step()),
        ])
        .collect()
}

pub(super) fn runner_group() -> Value {
    let string = |description: &str| json!({"type": "string", "description": description});
    let quantities = |description: &str| json!({"type": "object", "additionalProperties": {"type": ["string", "number"]}, "description": description});
    let properties = json!({
        "count": {"type": "integer", "minimum": 1, "maximum": MAX_RUNNERS, "description": "Number of runners."},
        "loadProfile": {
            "$ref": "#/definitions/profile",
            "description": "The load profile. Each runner sends its full rate.",
        },
        "nodeAffinity": {
            "type": "object",
            "additionalProperties": {"type": "array", "items": {"type": "string"}, "minItems": 1},
            "description": "Labels that a node must have to run a runner, each with its allowed values.",
        },
        "serviceAccount": string("An existing service account for the runners. By default, the group gets its own."),
        "ownerReference": string("Owner of the group's objects, as `apiVersion:kind:name:uid`."),
        "name": string("Name of the group. By default, it is derived from the file name."),
        "image": string("The runners' image, which must contain kperf-host. `--runner-image` overrides it."),
        "imagePullPolicy": {"enum": ["Always", "IfNotPresent", "Never"], "description": "Pull policy of the image."},
        "tolerations": {
            "type": "array", "items": {"type": "object"},
            "description": "Tolerations of the runners, as in a pod spec.",
        },
        "resources": {
            "type": "object",
            "properties": {
                "requests": quantities("Resource requests. A resource with neither a request nor a limit gets its default: `{cpu: 100m, memory: 128Mi}`."),
                "limits": quantities("Resource limits."),
            },
            "description": "Resources of each runner, as in a pod spec. `--runner-requests` and `--runner-limits` override them.",
        },
        "labels": {
            "type": "object", "additionalProperties": {"type": "string"},
            "description": "Labels of the Job and its pods.",
        },
        "grants": grants(),
        "readyTimeout": {
            "type": ["number", "string"], "pattern": DURATION, "minimum": 0, "default": 60,
            "description": "How long ready runners wait for the others, in seconds or with a unit. `--ready-timeout` overrides it.",
        },
        "reportParts": {
            "type": "integer", "minimum": 1, "maximum": MAX_REPORT_PARTS,
            "description": "Maximum number of 700 KiB parts per report. Defaults to 1, or to 16 with `--raw-data`.",
        },
    });
    let mut schema = mapping(GROUP_KEYS, &["count", "loadProfile"], properties);
    schema["description"] =
        json!("Pods or local processes that send the same load profile and start together.");
    schema
}
