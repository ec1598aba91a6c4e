//! Finds the keys of a built-in generator's configuration that have no effect.

use kperf_variables::used_in;
use serde_json::Value;

use crate::plugins::shorthands;

pub const UNUSED_PAYLOAD: &str = "`payload` has no effect, because nothing refers to `$payload`; write `$payload` into a value, or remove the key";

/// Returns whether a template refers to the built-in variable `payload`.
pub fn uses_payload(template: &Value) -> bool {
    let text = template.to_string();
    text.contains("$payload") || text.contains("${payload")
}

/// Returns whether a template sets `payload`, and neither the template nor the file's `variables` refer to it.
pub fn has_unused_payload(template: &Value, variables: &Value) -> bool {
    template["payload"].as_u64() > Some(0) && !uses_payload(template) && !uses_payload(variables)
}

/// Returns a warning for each unused key. `file_variables` are the top-level variables of the profile.
pub fn unused_key_warnings(plugin: &str, config: &Value, file_variables: &Value) -> Vec<String> {
    match plugin {
        shorthands::REQUEST => request_warnings(config, file_variables),
        shorthands::WATCH => Vec::from_iter(watch_warning(config)),
        _ => Vec::new(),
    }
}

fn request_warnings(config: &Value, file_variables: &Value) -> Vec<String> {
    let steps = config["steps"].as_array().into_iter().flatten();
    // Only the plugin reads the files of requests.
    if steps
        .chain([config])
        .any(|request| request["file"].is_string())
    {
        return Vec::new();
    }
    let mut warnings = Vec::new();
    if has_unused_payload(config, file_variables) {
        warnings.push(UNUSED_PAYLOAD.to_owned());
    }
    if let Some(variables) = config["variables"].as_object() {
        let text = config.to_string();
        let used = used_in(&text, variables);
        // `used_in` never returns the variables of the run's scope.
        let unused = variables
            .keys()
            .map(String::as_str)
            .filter(|name| !used.contains(name) && !matches!(*name, "namespace" | "run"));
        warnings.extend(unused.map(|name| {
            format!(
                "`variables.{name}` has no effect, because nothing refers to `${name}`; write `${name}` into a value, or remove the variable"
            )
        }));
    }
    warnings
}

fn watch_warning(config: &Value) -> Option<String> {
    let version = &config["resourceVersion"];
    let lacks_version = version.is_null() || version == "";
    (config["resumed"].as_u64() > Some(0) && lacks_version).then(|| {
        "`resumed` has no effect without `resourceVersion`; set `resourceVersion`, or remove the key".to_owned()
    })
}
