//! Finds the variables that the manifest files of an input file put into Secrets.

use serde_json::{Map, Value};

use super::{
    manifest_files,
    report_facts::{Sensitivity, variable_uses},
};
use crate::plugins::file_access::FileAccess;

/// Returns `file` with those variables under the additional key `stringData`, as if the Secrets were inline.
pub fn inline_into(file: &Value, values: &Map<String, Value>, files: &FileAccess) -> Value {
    let mut file = file.clone();
    if values.is_empty() || !file.is_object() {
        return file;
    }
    let manifests = Vec::from_iter(
        manifest_files::read(&file, values, files)
            .into_iter()
            .map(|(_, manifest)| manifest),
    );
    let manifests = Value::from_iter([("manifests", manifests)]);
    file["stringData"] = variable_uses(&manifests, values)
        .into_iter()
        .filter(|(_, sensitivity)| *sensitivity == Sensitivity::Secret)
        .map(|(name, _)| format!("${{{name}}}"))
        .collect();
    file
}
