//! Finds the keys of a request that have no effect: variables and a `payload` to which nothing refers.

use std::collections::BTreeSet;

use kperf_variables::{Token, tokens, used_in};
use serde_json::Value;

use super::for_each;
use crate::{common_keys::CommonKeys, plugins::file_access::FileAccess, warning::Warning};

/// Returns the text of a request's `file`. The generator reports an unreadable file.
type ReadFile<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Returns the text of a configuration and of its files.
fn template_text(config: &Value, read: ReadFile<'_>) -> Option<String> {
    let steps = config["steps"].as_array().into_iter().flatten();
    let texts: Option<Vec<String>> = steps
        .chain([config])
        .filter_map(|request| request["file"].as_str())
        .map(read)
        .chain([Some(config.to_string())])
        .collect();
    Some(texts?.join("\n"))
}

/// Returns the names in `variables` to which `text` does not refer.
fn unused_variables(config: &Value, text: &str) -> BTreeSet<String> {
    let Some(variables) = config["variables"].as_object() else {
        return BTreeSet::new();
    };
    let used = used_in(text, variables);
    // The generator rejects the names of the run's scope, which `used_in` never returns.
    let is_unused = |name: &str| !used.contains(name) && !matches!(name, "namespace" | "run");
    let names = variables.keys().filter(|name| is_unused(name));
    names.cloned().collect()
}

/// A request with a `file` receives all variables of the profile, but only those that it uses take effect.
pub fn remove_unused_variables(config: &mut Value, read: ReadFile<'_>) {
    let Some(text) = template_text(config, read) else {
        return;
    };
    let unused = unused_variables(config, &text);
    if let Some(Value::Object(variables)) = config.get_mut("variables") {
        variables.retain(|name, _| !unused.contains(name));
    }
}

/// Returns whether a template refers to the variable `payload`.
pub fn uses_payload(template: &str) -> bool {
    let is_payload = |token: &Token<'_>| matches!(token, Token::Variable(variable) if variable.name == "payload");
    tokens(template, |_| false).iter().any(is_payload)
}

/// The key `payload` and the built-in variable `$payload` need each other.
pub fn payload_warning(bytes: Option<u64>, is_used: bool) -> Option<Warning> {
    match (bytes, is_used) {
        (Some(1..), false) => Some(Warning::Ignored(
            "`payload` has no effect, because nothing refers to `$payload`; write `$payload` into a value, or remove the key".to_owned(),
        )),
        (None, true) => Some(Warning::General(
            "`$payload` is empty; set its length in bytes with the key `payload`".to_owned(),
        )),
        _ => None,
    }
}

/// Returns a warning for each key without an effect. `is_inherited` identifies the variables of the profile.
pub fn unused_key_warnings(
    config: &Value,
    files: &FileAccess,
    is_inherited: impl Fn(&str) -> bool,
) -> Vec<Warning> {
    let Some(text) = template_text(config, &|path| files.read(path).ok()) else {
        return Vec::new();
    };
    let payload = payload_warning(config["payload"].as_u64(), uses_payload(&text));
    let variables = unused_variables(config, &text)
        .into_iter()
        .filter(|name| !is_inherited(name))
        .map(|name| {
            format!(
                "`variables.{name}` has no effect, because nothing refers to `${name}`; write `${name}` into a value, or remove the variable"
            )
        });
    payload
        .into_iter()
        .chain(variables.map(Warning::Ignored))
        .collect()
}

impl CommonKeys {
    /// Checks all requests of the file.
    pub fn unused_request_key_warnings(&self, files: &FileAccess) -> Vec<Warning> {
        let Some(mut file) = self.document.as_ref().and_then(|file| file.to_json().ok()) else {
            return Vec::new();
        };
        let mut warnings = Vec::new();
        for_each("", &mut file, &mut |path, config| {
            let is_inherited = |name: &str| self.variables.contains_key(name);
            for warning in unused_key_warnings(config, files, is_inherited) {
                warnings.push(warning.with_problem(self.problem(path, warning.to_string())));
            }
        });
        warnings
    }
}
