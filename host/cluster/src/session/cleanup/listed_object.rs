//! An object that the cleanup has listed, and the reason why it still exists.

use serde_json::Value;

use crate::api::json_accessors::{array_items, string_or_empty};

#[derive(Clone, Debug)]
pub(super) struct ListedObject {
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) uid: String,
    /// Whether the object has a deletion timestamp.
    pub(super) terminating: bool,
    pub(super) reason: String,
}

impl ListedObject {
    pub(super) fn new(metadata: &Value) -> Self {
        let text = |key: &str| string_or_empty(&metadata[key]);
        Self {
            namespace: text("namespace"),
            name: text("name"),
            uid: text("uid"),
            terminating: !metadata["deletionTimestamp"].is_null(),
            reason: deletion_status(metadata),
        }
    }
}

fn deletion_status(metadata: &Value) -> String {
    let finalizers: Vec<&str> = array_items(&metadata["finalizers"])
        .filter_map(Value::as_str)
        .collect();
    match (
        metadata["deletionTimestamp"].is_null(),
        finalizers.as_slice(),
    ) {
        (true, _) => "not deleted yet".to_owned(),
        (false, []) => "terminating".to_owned(),
        (false, [finalizer]) => format!("waiting for finalizer {finalizer}"),
        (false, several) => format!("waiting for finalizers {}", several.join(", ")),
    }
}

/// Describes why a namespace still exists: the messages of its conditions or, if there are none, its own finalizers.
pub(crate) fn namespace_deletion_status(namespace: &Value) -> String {
    let messages: Vec<&str> = array_items(&namespace["status"]["conditions"])
        .filter(|condition| condition["status"] == "True")
        .filter_map(|condition| condition["message"].as_str())
        .collect();
    if messages.is_empty() {
        deletion_status(&namespace["metadata"])
    } else {
        messages.join("; ")
    }
}

#[cfg(test)]
mod tests;
