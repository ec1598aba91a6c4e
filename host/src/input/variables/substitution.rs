//! Selects the kind of substitution for each part of a file. A part that is rendered again keeps its escapes.

use kperf_variables::Variables;
use serde_json::{Map, Value};

use super::Format;
use crate::plugins::shorthands;

/// Estimates how much larger [`substitute_file`] makes a file.
pub(super) fn growth_bytes(file: &Value, values: &Map<String, Value>) -> u64 {
    let size = |values| Variables::declared(values).rendered_size(file, 0);
    // Each request with a `file` gets a copy of all variables.
    let copies = file.to_string().matches(r#""file":"#).count();
    let copied_bytes = copies.saturating_mul(file["variables"].to_string().len());
    size(values.clone())
        .saturating_sub(size(Map::new()))
        .saturating_add(copied_bytes as u64)
}

pub(super) fn substitute_file(
    file: &Value,
    values: &Map<String, Value>,
    format: &Format<'_>,
) -> Value {
    let Some(keys) = file.as_object() else {
        return file.clone();
    };
    let variables = Variables::declared(values.clone());
    let substitute = |key: &String, value: &Value| {
        let mut result = match key.as_str() {
            "variables" => return value.clone(),
            "loadProfile" => return substitute_file(value, values, format),
            _ if format.templates.contains(key) => variables.substitute_in_template(value),
            _ => variables.substitute_declared(value),
        };
        for (item, result) in zip_items(value, &mut result) {
            // The set-up renders its manifests itself, unless they are literal.
            if key == format.setup_key
                && let Some((manifest, result)) = zip_key(item, result, "manifest")
            {
                result.clone_from(manifest);
            }
            if let Some((requests, results)) = zip_key(item, result, "requests") {
                for (entry, result) in zip_items(requests, results) {
                    substitute_request(entry, result, &variables);
                }
            }
        }
        result
    };
    keys.iter()
        .map(|(key, value)| (key.clone(), substitute(key, value)))
        .collect()
}

/// The generator of `request` and `steps` has variables of its own.
fn substitute_request(entry: &Value, result: &mut Value, variables: &Variables) {
    let parts = if entry.get("steps").is_some() {
        Some((entry, result))
    } else if result["plugin"] == shorthands::REQUEST {
        zip_key(entry, result, "config")
    } else {
        zip_key(entry, result, "request")
    };
    if let Some((config, result)) = parts.filter(|(config, _)| config.is_object()) {
        *result = variables.substitute_for_generator(config);
    }
}

/// Pairs the items of a list with their results. Any other value counts as a single item.
fn zip_items<'a, 'b>(written: &'a Value, result: &'b mut Value) -> Vec<(&'a Value, &'b mut Value)> {
    match (written, result) {
        (Value::Array(items), Value::Array(results)) => items.iter().zip(results).collect(),
        (item, result) => vec![(item, result)],
    }
}

fn zip_key<'a, 'b>(
    written: &'a Value,
    result: &'b mut Value,
    key: &str,
) -> Option<(&'a Value, &'b mut Value)> {
    written.get(key).zip(result.get_mut(key))
}
