//! Helpers for untyped JSON. Readers treat missing values as empty, like Go's zero values. Writers replace values of
//! the wrong type.

use serde_json::{Map, Value, json};

pub(crate) fn str_or_empty(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(crate) fn array_items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

pub(crate) fn object_entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

pub(crate) fn has_items(value: &Value) -> bool {
    array_items(value).next().is_some()
}

/// The object under `key`; created if it is missing.
pub(crate) fn object_field_mut<'a>(value: &'a mut Value, key: &str) -> &'a mut Map<String, Value> {
    let parent = ensure_object(value);
    ensure_object(parent.entry(key).or_insert(Value::Null))
}

pub(crate) fn ensure_object(value: &mut Value) -> &mut Map<String, Value> {
    if !value.is_object() {
        *value = json!({});
    }
    match value {
        Value::Object(map) => map,
        _ => unreachable!("the value was replaced by an object above"),
    }
}

/// The array under `key`; created if it is missing.
pub(crate) fn array_field_mut<'a>(
    map: &'a mut Map<String, Value>,
    key: &str,
) -> &'a mut Vec<Value> {
    let list = map.entry(key).or_insert(Value::Null);
    if !list.is_array() {
        *list = json!([]);
    }
    match list {
        Value::Array(list) => list,
        _ => unreachable!("the value was replaced by an array above"),
    }
}

/// Sets fields of an object.
pub(crate) fn assign(value: &mut Value, fields: Value) {
    if let Value::Object(fields) = fields {
        ensure_object(value).extend(fields);
    }
}
