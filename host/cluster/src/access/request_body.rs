//! Edits the metadata in the JSON bodies of load requests.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash as _, Hasher as _},
};

use memchr::memmem::Finder;
use serde::Deserialize;
use serde_json::{Map, Value, value::RawValue};

use super::{
    field_managers::MANAGER_ANNOTATION,
    run_id::{CREATED_BY_LABEL, RUN_LABEL, RunId},
};
use crate::api::Resource;

/// The value of [`CREATED_BY_LABEL`].
pub(crate) const CREATED_BY_LOAD: &str = "load";

#[derive(Deserialize)]
struct Object<'a> {
    #[serde(borrow)]
    metadata: &'a RawValue,
}

/// Adds the labels of a run to new objects.
#[derive(Debug)]
pub struct Labeller {
    run: RunId,
    /// The labels as members of a JSON object.
    labels: String,
    run_label: Finder<'static>,
    /// The run label as an entry of a protobuf map.
    protobuf_run_label: Finder<'static>,
}

impl Labeller {
    pub fn new(run: &RunId) -> Self {
        let run_label = format!(r#""{RUN_LABEL}":"{run}""#);
        // A label's key and value are shorter than 128 bytes, so each length takes one byte.
        let field = |tag: u8, text: &str| [&[tag, text.len() as u8], text.as_bytes()].concat();
        // A map entry has the key as field 1 (tag 0x0a) and the value as field 2 (tag 0x12).
        let entry = [field(0x0a, RUN_LABEL), field(0x12, run.as_str())].concat();
        Self {
            protobuf_run_label: Finder::new(&entry).into_owned(),
            run: run.clone(),
            labels: format!(r#"{run_label},"{CREATED_BY_LABEL}":"{CREATED_BY_LOAD}""#),
            run_label: Finder::new(&run_label).into_owned(),
        }
    }

    /// Returns whether the generator has written the run label itself.
    pub fn is_labelled(&self, body: &[u8]) -> bool {
        // Kubernetes' protobuf encoding starts with this magic number.
        let label = if body.starts_with(b"k8s\0") {
            &self.protobuf_run_label
        } else {
            &self.run_label
        };
        label.find(body).is_some()
    }

    /// Returns the body with the labels, or `None` if it is not a JSON object with metadata. All bytes outside
    /// `metadata.labels` stay as they are.
    pub fn label(&self, body: &[u8], resource: &Resource) -> Option<Vec<u8>> {
        replace_map(body, "labels", |labels| {
            let labels = labels.filter(|labels| !labels.is_empty());
            match labels.or_else(|| default_labels(body, resource)) {
                None => format!("{{{}}}", self.labels),
                Some(mut labels) => {
                    labels.insert(RUN_LABEL.to_owned(), self.run.as_str().into());
                    labels.insert(CREATED_BY_LABEL.to_owned(), CREATED_BY_LOAD.into());
                    Value::Object(labels).to_string()
                }
            }
        })
    }
}

/// Returns the body with an annotation that names its field manager, or `None` if it is not a JSON object with metadata.
/// Each manager has its own key, so that the annotation causes no conflict in a server-side apply.
pub fn with_field_manager(body: &[u8], manager: &str) -> Option<Vec<u8>> {
    let mut hasher = DefaultHasher::new();
    manager.hash(&mut hasher);
    let key = format!("{MANAGER_ANNOTATION}{:08x}", hasher.finish() >> 32);
    replace_map(body, "annotations", |annotations| {
        let mut annotations = annotations.unwrap_or_default();
        annotations.insert(key, manager.into());
        Value::Object(annotations).to_string()
    })
}

/// Replaces a map in `metadata` with the JSON text that `edit` returns. All other bytes stay as they are.
fn replace_map(
    body: &[u8],
    key: &str,
    edit: impl FnOnce(Option<Map<String, Value>>) -> String,
) -> Option<Vec<u8>> {
    let metadata = serde_json::from_slice::<Object<'_>>(body).ok()?.metadata;
    let fields: BTreeMap<String, &RawValue> = serde_json::from_str(metadata.get()).ok()?;
    // Each `RawValue` borrows from `body`, so its address gives its position in `body`.
    let offset = |part: &RawValue| part.get().as_ptr().addr() - body.as_ptr().addr();
    let old = fields.get(key);
    let map = edit(serde_json::from_str(old.map_or("null", |old| old.get())).ok()?);
    let (start, length, text) = match old {
        Some(old) => (offset(old), old.get().len(), map),
        None => {
            // Insert the map as the first member, right after the `{` of `metadata`.
            let separator = if fields.is_empty() { "" } else { "," };
            (
                offset(metadata) + 1,
                0,
                format!(r#""{key}":{map}{separator}"#),
            )
        }
    };
    let (before, after) = (body.get(..start)?, body.get(start + length..)?);
    Some([before, text.as_bytes(), after].concat())
}

/// Returns the labels that the API server gives to an object that has none, because the run's labels suppress this
/// default. A Job or a ReplicationController inherits the labels of its pod template (`SetDefaults_Job`,
/// `SetDefaults_ReplicationController`), to which the server adds the Job's name. The result lacks `controller-uid`, and
/// with `generateName` also `job-name`, because only the server knows these values.
fn default_labels(body: &[u8], resource: &Resource) -> Option<Map<String, Value>> {
    let is_job = resource.is("batch", "jobs");
    if !is_job && !resource.is("", "replicationcontrollers") {
        return None;
    }
    let object: Value = serde_json::from_slice(body).ok()?;
    let labels = object
        .pointer("/spec/template/metadata/labels")
        .and_then(Value::as_object);
    let mut labels = labels.cloned().unwrap_or_default();
    let name = object["metadata"]["name"].as_str().unwrap_or_default();
    if is_job && !name.is_empty() && object["spec"]["manualSelector"] != true {
        for key in ["job-name", "batch.kubernetes.io/job-name"] {
            labels.entry(key).or_insert_with(|| name.into());
        }
    }
    Some(labels)
}

/// Re-serialises a JSON object if `is_own` accepts its UID. The API server treats the UID in an update as a
/// precondition, so the update cannot change another object.
pub fn with_own_uid(body: &[u8], is_own: impl Fn(&str) -> bool) -> Option<Vec<u8>> {
    let object: Value = serde_json::from_slice(body).ok()?;
    let uid = object["metadata"]["uid"].as_str()?;
    is_own(uid).then(|| object.to_string().into_bytes())
}

/// Re-serialises a JSON object, without the labels and annotations that the host adds for this run. An untrusted generator
/// may send back an object that it has read, but the labels must not go to another object.
pub fn without_run_labels(body: &[u8], run: &RunId) -> Option<Vec<u8>> {
    let mut object: Value = serde_json::from_slice(body).ok()?;
    let metadata = object.get_mut("metadata")?;
    if run.is_label_of(metadata) {
        remove_run_metadata(metadata, "");
        let managers = metadata.get_mut("managedFields");
        for manager in managers.and_then(Value::as_array_mut).into_iter().flatten() {
            if let Some(fields) = manager.pointer_mut("/fieldsV1/f:metadata") {
                remove_run_metadata(fields, "f:");
            }
        }
    }
    serde_json::to_vec(&object).ok()
}

/// In `managedFields`, each key has a `prefix`.
fn remove_run_metadata(metadata: &mut Value, prefix: &str) {
    if let Some(Value::Object(annotations)) = metadata.get_mut(format!("{prefix}annotations")) {
        let manager_key = format!("{prefix}{MANAGER_ANNOTATION}");
        annotations.retain(|key, _| !key.starts_with(&manager_key));
    }
    if let Some(Value::Object(labels)) = metadata.get_mut(format!("{prefix}labels")) {
        labels.remove(&format!("{prefix}{RUN_LABEL}"));
        labels.remove(&format!("{prefix}{CREATED_BY_LABEL}"));
    }
}

/// Returns the body without its owner references, if `is_own` accepts the UID of every owner.
pub fn without_own_owners(body: &[u8], is_own: impl Fn(&str) -> bool) -> Option<Vec<u8>> {
    let mut object: Value = serde_json::from_slice(body).ok()?;
    let metadata = object.get_mut("metadata")?.as_object_mut()?;
    let owners = metadata.remove("ownerReferences")?;
    let mut uids = owners.as_array()?.iter().map(|owner| owner["uid"].as_str());
    uids.all(|uid| uid.is_some_and(&is_own))
        .then(|| object.to_string().into_bytes())
}

#[cfg(test)]
mod tests;
