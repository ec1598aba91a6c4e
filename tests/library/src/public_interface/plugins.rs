//! Snapshot of the built-in plugins: their names, configuration keys and `bench` flags.

use std::collections::BTreeSet;

use kperf_host::cli::bench;
use kperf_tests::Kperf;
use serde_json::Value;

use super::{ANY_TEXT, InterfaceSnapshot, REQUIRED, choice, commands};

/// Returns a snapshot of the named plugins, based on the output of `plugin inspect`.
#[must_use]
#[track_caller]
pub fn snapshot<'a>(kperf: &Kperf, names: impl IntoIterator<Item = &'a str>) -> InterfaceSnapshot {
    let mut snapshot = InterfaceSnapshot::default();
    for name in names {
        let args = ["plugin", "inspect", name, "--output", "json"];
        let inspected = kperf.run(&args).assert_exit_code(0).stdout;
        let inspected: Value =
            serde_json::from_str(&inspected).expect("`plugin inspect` should print valid JSON");
        let world = inspected["world"].as_str().unwrap_or_default();
        snapshot.add(name, [format!("world {world}")]);
        let schema = &inspected["config_schema"];
        SchemaWalker {
            schema,
            snapshot: &mut snapshot,
        }
        .add_keys(schema, name, &mut Vec::new());
        if inspected["role"] == "scenario" {
            let command = bench::command(name, "", schema);
            commands::add_scenario(&mut snapshot, name, command);
        }
    }
    snapshot
}

/// Returns the names of the plugins in a snapshot.
pub fn plugin_names(snapshot: &InterfaceSnapshot) -> impl Iterator<Item = &str> {
    let is_plugin = |attributes: &BTreeSet<String>| {
        attributes
            .iter()
            .any(|attribute| attribute.starts_with("world "))
    };
    let plugins = snapshot
        .0
        .iter()
        .filter(move |(_, attributes)| is_plugin(attributes));
    plugins.map(|(name, _)| name.as_str())
}

struct SchemaWalker<'a> {
    schema: &'a Value,
    snapshot: &'a mut InterfaceSnapshot,
}

impl<'a> SchemaWalker<'a> {
    /// Adds the keys that a subschema describes. `ref_stack` holds the references being expanded, because schemas can
    /// be recursive.
    fn add_keys(&mut self, subschema: &'a Value, path: &str, ref_stack: &mut Vec<&'a str>) {
        if !subschema.is_object() {
            return;
        }
        if let Some(reference) = subschema["$ref"].as_str() {
            if ref_stack.contains(&reference) {
                return;
            }
            ref_stack.push(reference);
            let target = self.schema.pointer(reference.trim_start_matches('#'));
            self.add_keys(target.unwrap_or(&Value::Null), path, ref_stack);
            ref_stack.pop();
        }
        let required = subschema["required"].as_array();
        let is_required = |key: &str| {
            required.is_some_and(|keys| keys.iter().any(|required_key| required_key == key))
        };
        for (key, property) in subschema["properties"].as_object().into_iter().flatten() {
            let name = format!("{path}.{key}");
            let required = is_required(key).then(|| REQUIRED.to_owned());
            self.snapshot.add(
                &name,
                attributes(self.schema, property)
                    .into_iter()
                    .chain(required),
            );
            self.add_keys(property, &name, ref_stack);
        }
        self.add_keys(&subschema["items"], &format!("{path}[]"), ref_stack);
        self.add_keys(
            &subschema["additionalProperties"],
            &format!("{path}.*"),
            ref_stack,
        );
        for keyword in ["anyOf", "oneOf", "allOf"] {
            for subschema in subschema[keyword].as_array().into_iter().flatten() {
                self.add_keys(subschema, path, ref_stack);
            }
        }
    }
}

fn attributes(schema: &Value, property: &Value) -> Vec<String> {
    let choices = kperf_runtime::choices(schema, property);
    let mut attributes: Vec<String> = choices.iter().map(|value| choice(value)).collect();
    for type_name in json_types(property) {
        match type_name {
            "string" if !choices.is_empty() => {}
            "string" => attributes.push(ANY_TEXT.to_owned()),
            "number" => attributes.extend(["integer".to_owned(), "number".to_owned()]),
            type_name => attributes.push(type_name.to_owned()),
        }
    }
    let default = property.get("default").into_iter();
    attributes.extend(default.map(|default| format!("default {default}")));
    attributes
}

/// Returns the types of a schema and of its alternatives.
fn json_types(schema: &Value) -> Vec<&str> {
    let list = |keyword: &str| schema[keyword].as_array().into_iter().flatten();
    let own = list("type")
        .chain([&schema["type"]])
        .filter_map(Value::as_str);
    own.chain(list("anyOf").flat_map(json_types)).collect()
}
