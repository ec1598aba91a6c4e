//! Snapshot of the built-in plugins: their names, configuration keys and `bench` flags.

use std::collections::BTreeSet;

use kperf_host::cli::bench::{self, SCENARIOS};
use serde_json::Value;

use super::{ANY_TEXT, MUST_BE_GIVEN, Promises, choice, commands};
use crate::Kperf;

/// Returns a snapshot of the named plugins, based on the output of `plugin inspect`.
#[must_use]
#[track_caller]
pub fn promises<'a>(kperf: &Kperf, names: impl IntoIterator<Item = &'a str>) -> Promises {
    let mut promises = Promises::default();
    for name in names {
        let words = ["plugin", "inspect", name, "--output", "json"];
        let inspected = kperf.run(&words).expect(0).stdout;
        let inspected: Value =
            serde_json::from_str(&inspected).expect("`plugin inspect` should print valid JSON");
        let world = inspected["world"].as_str().unwrap_or_default();
        promises.add(name, [format!("world {world}")]);
        let schema = &inspected["config_schema"];
        Keys {
            schema,
            promises: &mut promises,
        }
        .below(schema, name, &mut Vec::new());
        if SCENARIOS.contains(&name) {
            let command = bench::command(name, "", schema);
            commands::add_scenario(&mut promises, name, command);
        }
    }
    promises
}

/// Returns the names of the plugins in a snapshot.
pub fn names(promises: &Promises) -> impl Iterator<Item = &str> {
    let is_plugin = |facts: &BTreeSet<String>| facts.iter().any(|fact| fact.starts_with("world "));
    let plugins = promises.0.iter().filter(move |(_, facts)| is_plugin(facts));
    plugins.map(|(name, _)| name.as_str())
}

struct Keys<'a> {
    schema: &'a Value,
    promises: &'a mut Promises,
}

impl<'a> Keys<'a> {
    /// Adds the keys that a subschema describes. `ref_stack` holds the references being expanded, because schemas can
    /// be recursive.
    fn below(&mut self, part: &'a Value, path: &str, within: &mut Vec<&'a str>) {
        if !part.is_object() {
            return;
        }
        if let Some(reference) = part["$ref"].as_str() {
            if within.contains(&reference) {
                return;
            }
            within.push(reference);
            let target = self.schema.pointer(reference.trim_start_matches('#'));
            self.below(target.unwrap_or(&Value::Null), path, within);
            within.pop();
        }
        let required = part["required"].as_array();
        let is_required = |key: &str| required.is_some_and(|all| all.iter().any(|one| one == key));
        for (key, property) in part["properties"].as_object().into_iter().flatten() {
            let name = format!("{path}.{key}");
            let required = is_required(key).then(|| MUST_BE_GIVEN.to_owned());
            self.promises.add(
                &name,
                facts(self.schema, property).into_iter().chain(required),
            );
            self.below(property, &name, within);
        }
        self.below(&part["items"], &format!("{path}[]"), within);
        self.below(&part["additionalProperties"], &format!("{path}.*"), within);
        for of in ["anyOf", "oneOf", "allOf"] {
            for part in part[of].as_array().into_iter().flatten() {
                self.below(part, path, within);
            }
        }
    }
}

fn facts(schema: &Value, property: &Value) -> Vec<String> {
    let choices = kperf_runtime::choices(schema, property);
    let mut facts: Vec<String> = choices.iter().map(|value| choice(value)).collect();
    let types: Vec<&str> = match &property["type"] {
        Value::Array(types) => types.iter().filter_map(Value::as_str).collect(),
        one => one.as_str().into_iter().collect(),
    };
    for one in types {
        match one {
            "string" if !choices.is_empty() => {}
            "string" => facts.push(ANY_TEXT.to_owned()),
            "number" => facts.extend(["integer".to_owned(), "number".to_owned()]),
            one => facts.push(one.to_owned()),
        }
    }
    let default = property.get("default").into_iter();
    facts.extend(default.map(|default| format!("default {default}")));
    facts
}
