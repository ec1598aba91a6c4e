//! Selects the kind of substitution for each part of a file. A part that is rendered again keeps its escapes.
//!
//! The host first substitutes the variables in the whole value of each top-level key. It then redoes or restores the parts
//! that are rendered later: the levels of an experiment, the manifests of `setup`, and requests. `result` is always the
//! substituted counterpart of a value as written.

use std::collections::BTreeMap;

use kperf_variables::{Variables, referenced_value};
use serde_json::{Map, Value};

use super::Format;
use crate::{common_keys::experiment, request_config::ConfigLocation};

/// How much larger a file may become by substitution.
const MAX_GROWTH_BYTES: usize = 32 << 20;

/// Rejects a file that substitution would make too large. Every `$NAME` counts, because the parts of a file have different escapes.
pub(crate) fn check_growth(file: &Value, values: &Map<String, Value>) -> Result<(), String> {
    let sizes: BTreeMap<&str, usize> = values
        .iter()
        .map(|(name, value)| (name.as_str(), memory_bytes(value)))
        .collect();
    let text = file.to_string();
    // Each request with a `file` gets a copy of all variables.
    let copied_bytes = text
        .matches(r#""file":"#)
        .count()
        .saturating_mul(memory_bytes(&file["variables"]));
    let growth_bytes = text
        .split('$')
        .filter_map(|rest| {
            rest.trim_start_matches('{')
                .split(|c: char| !c.is_ascii_alphanumeric() && c != '_')
                .next()
        })
        .filter_map(|name| sizes.get(name).copied())
        .fold(copied_bytes, usize::saturating_add);
    if growth_bytes > MAX_GROWTH_BYTES {
        return Err(format!(
            "substituting the variables adds more than {} MiB to the file",
            MAX_GROWTH_BYTES >> 20
        ));
    }
    Ok(())
}

fn memory_bytes(value: &Value) -> usize {
    let content_bytes = match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(memory_bytes).sum(),
        Value::Object(entries) => entries
            .iter()
            .map(|(key, value)| key.len() + memory_bytes(value))
            .sum(),
        _ => 0,
    };
    size_of::<Value>() + content_bytes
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
        // Each variant substitutes its own values in the named values of an experiment.
        if key == experiment::KEY && format.schema.is_null() {
            for (name, levels) in value["vary"].as_object().into_iter().flatten() {
                // The name of a factor may have been substituted.
                match result["vary"].get_mut(name) {
                    Some(Value::Array(results)) => keep_text_of_levels(levels, results, values),
                    Some(result) if levels.is_object() => result.clone_from(levels),
                    _ => {}
                }
            }
        }
        for (item, result) in zip_items(value, &mut result) {
            // The set-up renders its manifests itself, unless they are literal.
            if key == "setup"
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

/// A level that consists of a variable fills no field yet, so it keeps the variable's text.
fn keep_text_of_levels(levels: &Value, results: &mut [Value], values: &Map<String, Value>) {
    for (level, result) in levels.as_array().into_iter().flatten().zip(results) {
        if let Some(value) = level
            .as_str()
            .and_then(|text| referenced_value(text, values))
        {
            result.clone_from(value);
        }
    }
}

/// The generator of `request` and `steps` has variables of its own.
fn substitute_request(entry: &Value, result: &mut Value, variables: &Variables) {
    // The name of the plugin may have been a variable.
    let parts = match ConfigLocation::from_entry(result) {
        ConfigLocation::WholeEntry => Some((entry, result)),
        ConfigLocation::Key(key) => zip_key(entry, result, key),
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
