//! Keeps the text of a scalar that parsing would change, such as `1.30`, `1e3` or `False`.
//!
//! The value of such a variable is the mapping `{asWritten: "1.30", parsed: 1.3}`, so that both forms reach the
//! generator `request` and benchmarks with `x-written-scalars`. Files have the plain scalar, and other plugins get the parsed value.

use serde_json::{Value, json};

const TEXT: &str = "asWritten";
const PARSED: &str = "parsed";

/// Returns the value of a variable whose `text` was parsed as `parsed`.
pub fn with_text(parsed: Value, text: &str) -> Value {
    let is_changed = (parsed.is_number() || parsed.is_boolean()) && to_text(parsed.clone()) != text;
    if is_changed {
        pair(parsed, text)
    } else {
        parsed
    }
}

/// Returns a value that is null, except in a string field of a manifest, where it is the word `null`.
pub fn null_with_text() -> Value {
    pair(Value::Null, "null")
}

fn pair(parsed: Value, text: &str) -> Value {
    Value::from_iter([(TEXT, json!(text)), (PARSED, parsed)])
}

/// Returns the source text that [`with_text`] has stored, if any.
pub fn written_text(value: &Value) -> Option<&str> {
    let entries = value.as_object()?;
    let is_pair = entries.len() == 2 && entries.contains_key(PARSED);
    value[TEXT].as_str().filter(|_| is_pair)
}

/// Returns the value for a field of unknown type.
pub fn into_parsed(mut value: Value) -> Value {
    if written_text(&value).is_some() {
        value[PARSED].take()
    } else {
        value
    }
}

/// Applies [`into_parsed`] at every depth.
pub fn remove_written_texts(value: &mut Value) {
    *value = into_parsed(value.take());
    match value {
        Value::Array(items) => items.iter_mut().for_each(remove_written_texts),
        Value::Object(entries) => entries.values_mut().for_each(remove_written_texts),
        _ => {}
    }
}

/// Formats a scalar as it was written, without quotes, and any other value as JSON.
pub fn to_text(value: Value) -> String {
    match value {
        Value::String(text) => text,
        other => written_text(&other).map_or_else(|| other.to_string(), str::to_owned),
    }
}
