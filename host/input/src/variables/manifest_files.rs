//! Reads the manifest files that an input file names, to find out how they use its variables.

use kperf_variables::Variables;
use serde_json::{Map, Value};

use crate::{plugins::file_access::FileAccess, request_config};

/// Returns each manifest with the path of its file. The code that needs a file reports why it is unreadable.
pub(super) fn read(
    file: &Value,
    values: &Map<String, Value>,
    files: &FileAccess,
) -> Vec<(String, Value)> {
    let variables = Variables::declared(values.clone());
    let paths = manifest_paths(file)
        .into_iter()
        .map(|path| variables.substitute_declared_text(path))
        .flat_map(|path| files.manifest_paths(&path).unwrap_or_default());
    let mut manifests = Vec::new();
    for path in paths {
        let text = files.read(&path).unwrap_or_default();
        let documents = yaml::documents(&text).unwrap_or_else(|_| parse_json_stream(&text));
        manifests.extend(
            documents
                .into_iter()
                .map(|manifest| (path.clone(), manifest)),
        );
    }
    manifests
}

fn parse_json_stream(text: &str) -> Vec<Value> {
    let stream = serde_json::Deserializer::from_str(text).into_iter();
    stream.map_while(Result::ok).collect()
}

/// Returns the value of each key `file`, except in objects, in literal entries and in the configurations of other generators.
fn manifest_paths(value: &Value) -> Vec<&str> {
    match value {
        Value::Array(items) => items.iter().flat_map(manifest_paths).collect(),
        Value::Object(entries) if value["literal"] != true => entries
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
