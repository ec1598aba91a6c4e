//! The JSON Schema of incident files. It combines the schema of the `incident` plugin with a load profile's spec.

use serde_json::{Map, Value, json};

use super::{builtin_plugins::PLUGINS, key_schema::reference, profile_schema};

/// Returns the top-level keys, apart from the common keys.
pub(super) fn top_level() -> Value {
    let mut schema = PLUGINS["incident"].file_schema();
    let properties = &mut schema["properties"];
    properties["loads"]["items"] = reference("load");
    properties["disruptions"]["items"] = reference("disruption");
    properties["periods"]["anyOf"] = json!([reference("periods")]);
    properties["disposable"]["type"] = json!("boolean");
    schema["required"] = json!(["incident", "loads"]);
    schema
}

/// Returns the definitions that only incidents have.
pub(super) fn definitions() -> Map<String, Value> {
    let mut definitions = PLUGINS["incident"].schema["$defs"]
        .as_object()
        .unwrap()
        .clone();
    for definition in definitions.values_mut() {
        let keywords = definition.as_object_mut().unwrap();
        keywords.retain(|keyword, _| !["$schema", "title"].contains(&keyword.as_str()));
    }
    let mut spec = profile_schema::spec();
    let spec_keys = spec["properties"].as_object_mut().unwrap();
    spec_keys.retain(|key, _| !["duration", "total", "maxDuration"].contains(&key.as_str()));

    let mut load = with_name(spec.clone());
    load["properties"].as_object_mut().unwrap().remove("stages");
    load["properties"]["thresholds"]["description"] = json!(
        "Thresholds that this load must pass during the incident, such as `response p99 < 1s`."
    );
    let mut webhook = reference("webhook");
    webhook["description"] = json!("A webhook that becomes slow during the incident.");
    let command = strings(
        "A program on your machine, followed by its arguments. It runs only with `--allow PROGRAM`.",
    );
    let disruptions = [
        spec,
        definitions["objects"].clone(),
        single_key("webhook", webhook),
        single_key("command", command),
    ];
    definitions.insert("load".to_owned(), load);
    definitions.insert(
        "disruption".to_owned(),
        json!({"anyOf": disruptions.map(with_name)}),
    );
    definitions
}

fn strings(description: &str) -> Value {
    json!({"type": "array", "items": {"type": "string"}, "description": description})
}

fn single_key(key: &str, schema: Value) -> Value {
    json!({"type": "object", "additionalProperties": false, "required": [key], "properties": {key: schema}})
}

fn with_name(mut schema: Value) -> Value {
    schema["properties"]["name"] = json!({
        "type": "string", "minLength": 1,
        "description": "Name in the results. Must be unique among `loads` and `disruptions`.",
    });
    schema["required"]
        .as_array_mut()
        .unwrap()
        .insert(0, json!("name"));
    schema
}
