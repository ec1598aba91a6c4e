//! Substitutes the declared variables in the values of other variables.

use std::collections::BTreeMap;

use kperf_variables::{Variables, referenced_value, used_in};
use serde_json::{Map, Value};

use super::check_growth;

/// The maximum length of a chain of variables that refer to each other.
const MAX_DEPTH: usize = 16;
/// The built-in variables that a file may redefine. In its own value, such a name means the built-in variable.
const REDEFINABLE: [&str; 3] = ["unique", "random", "padding"];

/// Returns values that refer to no declared variable. Any other dollar sign remains.
pub fn expand(written: &Map<String, Value>) -> Result<Map<String, Value>, String> {
    let mut values = written.clone();
    let mut pending: BTreeMap<&str, String> = written
        .iter()
        .map(|(name, value)| (name.as_str(), value.to_string()))
        .filter(|(_, text)| text.contains('$'))
        .collect();
    for _ in 0..MAX_DEPTH {
        let is_ready = |own_name: &str, text: &str| {
            used_in(text, written).iter().all(|name| {
                !pending.contains_key(name) || *name == own_name && REDEFINABLE.contains(name)
            })
        };
        let ready: Map<String, Value> = pending
            .iter()
            .filter(|(name, text)| is_ready(name, text))
            .map(|(name, _)| ((*name).to_owned(), written[*name].clone()))
            .collect();
        if ready.is_empty() {
            break;
        }
        check_growth(&ready.values().cloned().collect(), &values)?;
        let variables = Variables::declared(values.clone());
        for (name, value) in ready {
            let value = if REDEFINABLE.contains(&name.as_str()) {
                values.remove(&name);
                substitute(&value, &values, &Variables::declared(values.clone()))
            } else {
                substitute(&value, &values, &variables)
            };
            pending.remove(name.as_str());
            values.insert(name, value);
        }
    }
    match pending.first_key_value() {
        None => Ok(values),
        Some((name, _)) => Err(format!(
            "`{name}` depends on a cycle of variables, or on a chain of more than {MAX_DEPTH}; \
             remove a reference, or write `$$NAME` for the text `$NAME`"
        )),
    }
}

fn substitute(value: &Value, values: &Map<String, Value>, variables: &Variables) -> Value {
    match value.as_str() {
        Some(text) => referenced_value(text, values).cloned().unwrap_or_else(|| {
            // Without braces, the next value would become a part of the name.
            variables.substitute_declared(&text.replace("$unique$", "${unique}$").into())
        }),
        None => variables.substitute_declared(value),
    }
}
