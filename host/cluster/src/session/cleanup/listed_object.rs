//! An object that the cleanup has listed, and the reason why it still exists.

use std::collections::{HashMap, HashSet};

use serde_json::Value;

use crate::{
    access::{run_id::RunId, run_start::creation_second},
    api::json_accessors::{array_items, full_name, string_or_empty},
};

#[derive(Clone, Debug)]
pub(crate) struct ListedObject {
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) uid: String,
    pub(super) owner_uids: Vec<String>,
    pub(super) creation_second: Option<i64>,
    /// When the session requested the object; `None` if the session did not create it.
    pub(super) creation_ns: Option<u64>,
    resource_version: u64,
    /// Whether the object has the run label, so that a deletion by selector includes it.
    pub(super) is_selectable: bool,
    /// Whether a controller that is not part of Kubernetes must finalize the object.
    pub(super) has_finalizer: bool,
    /// Whether the object has a deletion timestamp.
    pub(super) terminating: bool,
    pub(super) reason: String,
    /// A more precise reason than the metadata shows. Only namespaces have one.
    pub(super) inspected_reason: Option<String>,
}

/// Sorts objects by their creation. Within a second, the session's objects precede those of loads, and the resource
/// version approximates the remaining order.
pub(super) type CreationOrder = (Option<i64>, u64, u64);

impl ListedObject {
    pub(crate) fn new(run: &RunId, metadata: &Value) -> Self {
        let text = |key: &str| string_or_empty(&metadata[key]);
        Self {
            namespace: text("namespace"),
            name: text("name"),
            uid: text("uid"),
            owner_uids: array_items(&metadata["ownerReferences"])
                .map(|owner| string_or_empty(&owner["uid"]))
                .collect(),
            creation_second: creation_second(metadata),
            creation_ns: None,
            resource_version: text("resourceVersion").parse().unwrap_or_default(),
            is_selectable: run.is_label_of(metadata),
            has_finalizer: has_custom_finalizer(metadata),
            terminating: !metadata["deletionTimestamp"].is_null(),
            reason: deletion_status(metadata),
            inspected_reason: None,
        }
    }

    pub(super) fn full_name(&self) -> String {
        full_name(&self.namespace, &self.name)
    }

    /// Returns whether the garbage collector deletes the object once the objects with these UIDs are gone.
    pub(super) fn is_owned_only_by(&self, uids: &HashSet<String>) -> bool {
        !self.owner_uids.is_empty() && self.owner_uids.iter().all(|uid| uids.contains(uid))
    }

    /// Returns whether the namespace controller has reported objects with custom finalizers in this namespace. Only the
    /// message of its condition names the finalizers.
    pub(super) fn contains_custom_finalizers(&self) -> bool {
        let reason = self.inspected_reason.as_deref().unwrap_or_default();
        let Some((_, rest)) = reason.split_once("has finalizers remaining: ") else {
            return false;
        };
        let entries = rest.split(';').next().unwrap_or_default();
        entries.split(',').any(|entry| {
            let finalizer = entry.trim_start().split(' ').next().unwrap_or_default();
            !is_builtin_finalizer(finalizer)
        })
    }

    pub(super) fn creation_order(&self) -> CreationOrder {
        (
            self.creation_second,
            self.creation_ns.unwrap_or(u64::MAX),
            self.resource_version,
        )
    }
}

/// Adds the objects that the garbage collector deletes after those in `uids`, directly or indirectly.
pub(super) fn add_dependents(uids: &mut HashSet<String>, objects: &[&ListedObject]) {
    loop {
        let count = uids.len();
        for object in objects {
            if object.is_owned_only_by(uids) {
                uids.insert(object.uid.clone());
            }
        }
        if uids.len() == count {
            return;
        }
    }
}

/// Returns the UIDs of the direct and indirect owners of the objects with finalizers. A controller would recreate an
/// object whose owner still exists.
pub(super) fn owners_of_finalizer_objects(objects: &[&ListedObject]) -> HashSet<String> {
    let by_uid: HashMap<&String, &ListedObject> = objects
        .iter()
        .map(|&object| (&object.uid, object))
        .collect();
    let mut pending: Vec<&ListedObject> = by_uid
        .values()
        .copied()
        .filter(|object| object.has_finalizer)
        .collect();
    let mut owners = HashSet::new();
    while let Some(object) = pending.pop() {
        for uid in &object.owner_uids {
            if owners.insert(uid.clone()) {
                pending.extend(by_uid.get(uid));
            }
        }
    }
    owners
}

/// Kubernetes' own finalizers need no object of the run. Some, such as that of a PersistentVolumeClaim, even wait for
/// the deletion of older objects.
fn is_builtin_finalizer(finalizer: &str) -> bool {
    let domain = finalizer.split('/').next().unwrap_or_default();
    let mut parts = domain.rsplit('.');
    matches!(
        (parts.next(), parts.next()),
        (Some("io"), Some("k8s" | "kubernetes")) | (Some("orphan" | "foregroundDeletion"), None)
    )
}

fn has_custom_finalizer(metadata: &Value) -> bool {
    !array_items(&metadata["finalizers"])
        .filter_map(Value::as_str)
        .all(is_builtin_finalizer)
}

fn deletion_status(metadata: &Value) -> String {
    let finalizers: Vec<&str> = array_items(&metadata["finalizers"])
        .filter_map(Value::as_str)
        .collect();
    describe_deletion(metadata, &finalizers)
}

fn describe_deletion(metadata: &Value, finalizers: &[&str]) -> String {
    match (metadata["deletionTimestamp"].is_null(), finalizers) {
        (true, _) => "not deleted yet".to_owned(),
        (false, []) => "terminating".to_owned(),
        (false, [finalizer]) => format!("waiting for finalizer {finalizer}"),
        (false, several) => format!("waiting for finalizers {}", several.join(", ")),
    }
}

/// Describes why a namespace still exists: the messages of its conditions, and its own finalizers.
pub(crate) fn namespace_deletion_status(namespace: &Value) -> String {
    let metadata = &namespace["metadata"];
    // The finalizer `kubernetes` only stands for the deletion of the contents.
    let finalizers: Vec<&str> = array_items(&metadata["finalizers"])
        .chain(array_items(&namespace["spec"]["finalizers"]))
        .filter_map(Value::as_str)
        .filter(|finalizer| *finalizer != "kubernetes")
        .collect();
    let mut reasons = namespace_conditions(namespace);
    if reasons.is_empty() || !finalizers.is_empty() {
        reasons.push(describe_deletion(metadata, &finalizers));
    }
    reasons.join("; ")
}

/// Returns the messages about remaining content, finalizers of that content, and failures of discovery or deletion.
pub(super) fn namespace_conditions(namespace: &Value) -> Vec<String> {
    array_items(&namespace["status"]["conditions"])
        .filter(|condition| condition["status"] == "True")
        .filter_map(|condition| Some(condition["message"].as_str()?.to_owned()))
        .collect()
}

#[cfg(test)]
mod tests;
