//! Reads objects that are JSON values. As in Go, a missing field counts as an empty one.

use serde_json::Value;

/// Empty if the value is no string.
pub fn text_of(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// Empty if the value is no array.
pub fn items_of(value: &Value) -> std::slice::Iter<'_, Value> {
    value.as_array().map_or(&[][..], Vec::as_slice).iter()
}

pub fn is_node_ready(node: &Value) -> bool {
    items_of(&node["status"]["conditions"])
        .any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

/// `NAMESPACE/NAME`, or `NAME` for kinds without namespaces.
pub fn full_name(namespace: &str, name: &str) -> String {
    match namespace {
        "" => name.to_owned(),
        _ => format!("{namespace}/{name}"),
    }
}
