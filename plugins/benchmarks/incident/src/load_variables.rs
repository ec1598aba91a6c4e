//! Substitutes `$namespace` and `$run` in an entry that may be a load.

use kperf_sdk::benchmark::prelude::*;
use kperf_variables::Variables;

/// Substitutes variables in an entry of `loads` or `disruptions`.
pub(crate) fn substitute_entry(variables: &Variables, entry: &Value) -> Result<Value, String> {
    let Some(requests) = entry.get("requests").and_then(Value::as_array) else {
        return variables.substitute(entry, None);
    };
    let requests = requests
        .iter()
        .map(|request| substitute_request(variables, request));
    let requests = requests.collect::<Result<Value, _>>()?;
    substitute_except(variables, entry, "requests", requests)
}

/// The generator of `request` and `steps` substitutes variables again, for each iteration.
fn substitute_request(variables: &Variables, entry: &Value) -> Result<Value, String> {
    if entry.get("steps").is_some() {
        return Ok(variables.substitute_for_generator(entry));
    }
    let is_plugin = entry.get("plugin").is_some_and(|name| name == "request");
    let key = if is_plugin { "config" } else { "request" };
    match entry.get(key) {
        Some(config) => substitute_except(
            variables,
            entry,
            key,
            variables.substitute_for_generator(config),
        ),
        None => variables.substitute(entry, None),
    }
}

/// Substitutes variables in `map`, but replaces the value of `key` with `value`.
fn substitute_except(
    variables: &Variables,
    map: &Value,
    key: &str,
    value: Value,
) -> Result<Value, String> {
    let mut rest = map.as_object().cloned().unwrap_or_default();
    rest.remove(key);
    let mut substituted = variables.substitute(&rest.into(), None)?;
    if let Some(map) = substituted.as_object_mut() {
        map.insert(key.to_owned(), value);
    }
    Ok(substituted)
}
