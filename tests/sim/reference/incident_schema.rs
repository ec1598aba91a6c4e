//! The JSON Schema of incident files. It combines the schema of the `incident` plugin with a load profile's spec.

use serde_json::{Map, Value, json};

use super::{builtin_plugins::PLUGINS, key_schema::reference, profile_schema};

/// Returns the top-level keys, including those that the host reads from any benchmark's configuration.
pub(super) fn top_level() -> Value {
    let plugin = &PLUGINS["incident"].schema;
    let mut properties = plugin["properties"].clone();
    for (key, definition) in [
        ("objects", "objects"),
        ("quiet", "load"),
        ("happens", "disruption"),
    ] {
        properties[key]["items"] = reference(definition);
    }
    properties["times"]["anyOf"] = json!([reference("times")]);
    properties["disposable"]["type"] = json!("boolean");
    profile_schema::with_common_keys(json!({
        "description": plugin["description"],
        "type": "object",
        "additionalProperties": false,
        "required": plugin["required"],
        "properties": properties,
    }))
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
    spec_keys.retain(|key, _| !["duration", "total", "stages"].contains(&key.as_str()));

    let mut load = with_name(spec.clone());
    load["properties"]["limits"] = strings(
        "Thresholds that this load must pass during the incident, such as `response p99 < 1s`.",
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
        "description": "Name in the results. Must be unique among `quiet` and `happens`.",
    });
    schema["required"]
        .as_array_mut()
        .unwrap()
        .insert(0, json!("name"));
    schema
}

/// Makes every value below `schema` also accept a string that refers to a variable.
pub(super) fn allow_variables(schema: &mut Value) {
    for (keyword, child) in schema.as_object_mut().into_iter().flatten() {
        match (keyword.as_str(), child) {
            ("properties", Value::Object(properties)) => {
                properties.values_mut().for_each(or_variable)
            }
            ("items", items) => or_variable(items),
            ("anyOf", Value::Array(alternatives)) => {
                alternatives.iter_mut().for_each(allow_variables)
            }
            _ => {}
        }
    }
}

pub(super) fn or_variable(schema: &mut Value) {
    allow_variables(schema);
    let is_restricted = ["enum", "const", "pattern"]
        .iter()
        .any(|keyword| schema.get(keyword).is_some());
    let accepts_any_string = schema["type"] == "string" && !is_restricted;
    let Some(keywords) = schema.as_object_mut().filter(|_| !accepts_any_string) else {
        return;
    };
    // Editors show the annotations of the outer schema.
    let mut outer: Value = ["description", "default", "deprecated"]
        .into_iter()
        .filter_map(|keyword| keywords.remove_entry(keyword))
        .collect();
    outer["anyOf"] = json!([schema.take(), {"type": "string", "pattern": "[$]"}]);
    *schema = outer;
}
