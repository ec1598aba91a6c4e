//! Combines the key definitions of load profiles and runner groups with the schemas of the built-in generators.

use kperf_input::{
    plugins::shorthands,
    profile::{
        GROUP_KEYS, PLUGIN_KEYS, PROFILE_KEYS, REQUEST_KINDS, RequestKind, SPEC_KEYS,
        WORKFLOW_KEYS, request_keys,
    },
};
use serde_json::{Map, Value, json};

use super::{
    builtin_plugins::{self, PLUGINS},
    key_schema::{DURATION, RATE, mapping, reference},
};

const PERCENTAGE: &str = "^[0-9.]+%$";

/// Returns whether the load profile's page has a heading for the definition.
pub(super) fn defines(name: &str) -> bool {
    ["profile", "spec", "request", "single-request", "step"].contains(&name)
        || REQUEST_KINDS.iter().any(|kind| kind.key == name)
}

pub(super) fn profile() -> Value {
    let mut schema = mapping(PROFILE_KEYS);
    schema["description"] = json!("A load test: rates, durations and request mixes.");
    schema
}

pub(super) fn spec() -> Value {
    mapping(SPEC_KEYS)
}

pub(super) fn request() -> Value {
    let generators: Vec<&str> = builtin_plugins::of_kind("generator")
        .map(|plugin| plugin.name)
        .collect();
    let mut schema = mapping(&request_keys());
    schema["properties"]["plugin"]["examples"] = json!(generators);
    for kind in REQUEST_KINDS {
        schema["properties"][kind.key]["description"] = json!(PLUGINS[kind.plugin].summary);
    }
    for key in WORKFLOW_KEYS {
        schema["properties"][key] = PLUGINS[shorthands::REQUEST].schema["properties"][key].clone();
        schema["dependencies"][key] = json!(["steps"]);
    }
    for key in PLUGIN_KEYS {
        schema["dependencies"][key] = json!(["plugin"]);
    }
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
    let mut schema = mapping(GROUP_KEYS);
    schema["description"] =
        json!("Pods or local processes that send the same load profile and start together.");
    schema
}
