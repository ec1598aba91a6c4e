//! Accessors for objects held as JSON values. As in Go, a missing field is treated as empty.

use serde_json::Value;

/// Returns an empty string if the value is not a string.
pub fn string_or_empty(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// Returns an empty iterator if the value is not an array.
pub fn array_items(value: &Value) -> std::slice::Iter<'_, Value> {
    value.as_array().map_or(&[][..], Vec::as_slice).iter()
}

pub fn is_node_ready(node: &Value) -> bool {
    array_items(&node["status"]["conditions"])
        .any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

/// Returns `NAMESPACE/NAME`, or `NAME` for cluster-scoped objects.
pub fn full_name(namespace: &str, name: &str) -> String {
    match namespace {
        "" => name.to_owned(),
        _ => format!("{namespace}/{name}"),
    }
}
