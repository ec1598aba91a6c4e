//! Finds the kinds that the `request` and `steps` entries of a load name.

use kperf_sdk::benchmark::prelude::*;
use serde_json::Map;

/// Returns the config key of each manifest of the load at `key`, and its kind.
pub(crate) fn find(key: &str, spec: &Map<String, Value>) -> Vec<(String, Kind)> {
    let mut requests = Vec::new();
    let entries = spec.get("requests").and_then(Value::as_array);
    for (index, entry) in entries.into_iter().flatten().enumerate() {
        let (field, config) = match entry.get("request") {
            Some(config) => (".request", config),
            None if entry["plugin"] == "request" => (".config", &entry["config"]),
            None => ("", entry),
        };
        let key = format!("{key}.requests[{index}]{field}");
        let steps = config["steps"].as_array().into_iter().flatten().enumerate();
        requests.extend(steps.map(|(index, step)| (format!("{key}.steps[{index}]"), step)));
        requests.push((key, config));
    }
    requests
        .into_iter()
        .filter(|(_, request)| request["verb"].is_string())
        .filter_map(|(key, request)| {
            let (field, manifest) = match request["file"].as_str() {
                Some(name) => ("file", read_manifest(name)?),
                None => ("manifest.kind", request["manifest"].clone()),
            };
            // The generator substitutes its own variables.
            let constant = |key: &str| manifest[key].as_str().filter(|text| !text.contains('$'));
            let kind = Kind::new(constant("apiVersion")?, constant("kind")?);
            Some((format!("{key}.{field}"), kind))
        })
        .collect()
}

/// The validation of the load has already reported a file that is unreadable or invalid.
fn read_manifest(name: &str) -> Option<Value> {
    let text = run::read_file(name).ok()?;
    yaml::documents(&text).ok()?.into_iter().next()
}
