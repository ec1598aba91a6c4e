//! Finds the variables that the manifest files of an input file put into Secrets.

use kperf_variables::Variables;
use serde_json::{Map, Value};

use super::report_facts::{Sensitivity, variable_uses};
use crate::{input::request_config, plugins::file_access::FileAccess};

/// Returns `file` with those variables under the additional key `stringData`, as if the Secrets were inline.
pub fn inline_into(file: &Value, values: &Map<String, Value>, files: &FileAccess) -> Value {
    let mut file = file.clone();
    if values.is_empty() || !file.is_object() {
        return file;
    }
    let variables = Variables::declared(values.clone());
    // The code that needs a file reports why it is unreadable.
    let manifests: Vec<Value> = manifest_paths(&file)
        .into_iter()
        .map(|path| variables.substitute_declared_text(path))
        .flat_map(|path| files.manifest_paths(&path).unwrap_or_default())
        .filter_map(|path| files.read(&path).ok())
        .flat_map(|text| yaml::documents(&text).unwrap_or_else(|_| parse_json_stream(&text)))
        .collect();
    let manifests = Value::from_iter([("manifests", manifests)]);
    file["stringData"] = variable_uses(&manifests, values)
        .into_iter()
        .filter(|(_, sensitivity)| *sensitivity == Sensitivity::Secret)
        .map(|(name, _)| format!("${{{name}}}"))
        .collect();
    file
}

fn parse_json_stream(text: &str) -> Vec<Value> {
    let stream = serde_json::Deserializer::from_str(text).into_iter();
    stream.map_while(Result::ok).collect()
}

/// Returns the value of each key `file`, except in objects and in the configurations of other generators.
fn manifest_paths(value: &Value) -> Vec<&str> {
    match value {
        Value::Array(items) => items.iter().flat_map(manifest_paths).collect(),
        Value::Object(entries) => entries
            .iter()
            .flat_map(|(key, child)| match key.as_str() {
                "file" => Vec::from_iter(child.as_str()),
                "manifest" | "body" | "variables" => Vec::new(),
                "config" if !request_config::names_generator(value) => Vec::new(),
                _ => manifest_paths(child),
            })
            .collect(),
        _ => Vec::new(),
    }
}
