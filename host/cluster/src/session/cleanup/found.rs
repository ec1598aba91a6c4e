//! An object that the cleanup has listed, and the reason why it still exists.

use serde_json::Value;

use crate::api::json::{items_of, text_of};

#[derive(Clone, Debug)]
pub(super) struct Found {
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) uid: String,
    /// Whether the object has a deletion timestamp.
    pub(super) leaving: bool,
    pub(super) holding: String,
}

impl Found {
    pub(super) fn new(metadata: &Value) -> Self {
        let text = |key: &str| text_of(&metadata[key]);
        Self {
            namespace: text("namespace"),
            name: text("name"),
            uid: text("uid"),
            leaving: !metadata["deletionTimestamp"].is_null(),
            holding: holding(metadata),
        }
    }
}

fn holding(metadata: &Value) -> String {
    let finalizers: Vec<&str> = items_of(&metadata["finalizers"])
        .filter_map(Value::as_str)
        .collect();
    match (
        metadata["deletionTimestamp"].is_null(),
        finalizers.as_slice(),
    ) {
        (true, _) => "not deleted yet".to_owned(),
        (false, []) => "terminating".to_owned(),
        (false, [one]) => format!("waiting for finalizer {one}"),
        (false, several) => format!("waiting for finalizers {}", several.join(", ")),
    }
}

/// Describes why a namespace still exists: the messages of its conditions or, if there are none, its own finalizers.
pub(crate) fn what_holds(namespace: &Value) -> String {
    let said: Vec<&str> = items_of(&namespace["status"]["conditions"])
        .filter(|condition| condition["status"] == "True")
        .filter_map(|condition| condition["message"].as_str())
        .collect();
    if said.is_empty() {
        holding(&namespace["metadata"])
    } else {
        said.join("; ")
    }
}

#[cfg(test)]
mod tests;
