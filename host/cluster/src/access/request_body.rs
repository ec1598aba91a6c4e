//! Edits the metadata in the JSON bodies of load requests.

use std::collections::BTreeMap;

use memchr::memmem::Finder;
use serde::Deserialize;
use serde_json::{Map, Value, value::RawValue};

use super::run_id::{CREATED_BY_LABEL, RUN_LABEL, RunId};

/// The value of [`CREATED_BY_LABEL`].
const CREATED_BY_LOAD: &str = "load";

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
}

impl Labeller {
    pub fn new(run: &RunId) -> Self {
        let run_label = format!(r#""{RUN_LABEL}":"{run}""#);
        Self {
            run: run.clone(),
            labels: format!(r#"{run_label},"{CREATED_BY_LABEL}":"{CREATED_BY_LOAD}""#),
            run_label: Finder::new(&run_label).into_owned(),
        }
    }

    /// Returns whether the generator has written the run label itself.
    pub fn is_labelled(&self, body: &[u8]) -> bool {
        self.run_label.find(body).is_some()
    }

    /// Returns the body with the labels, or `None` if it is not a JSON object with metadata. All bytes outside
    /// `metadata.labels` stay as they are.
    pub fn label(&self, body: &[u8]) -> Option<Vec<u8>> {
        let metadata = serde_json::from_slice::<Object<'_>>(body).ok()?.metadata;
        let fields: BTreeMap<String, &RawValue> = serde_json::from_str(metadata.get()).ok()?;
        let offset = |part: &RawValue| part.get().as_ptr().addr() - body.as_ptr().addr();
        let (start, length, text) = match fields.get("labels") {
            None => {
                let separator = if fields.is_empty() { "" } else { "," };
                let text = format!(r#""labels":{{{}}}{separator}"#, self.labels);
                (offset(metadata) + 1, 0, text)
            }
            Some(old) => {
                let labels: Option<Map<String, Value>> = serde_json::from_str(old.get()).ok()?;
                let mut labels = labels.unwrap_or_default();
                labels.insert(RUN_LABEL.to_owned(), self.run.as_str().into());
                labels.insert(CREATED_BY_LABEL.to_owned(), CREATED_BY_LOAD.into());
                let text = Value::Object(labels).to_string();
                (offset(old), old.get().len(), text)
            }
        };
        let (before, after) = (body.get(..start)?, body.get(start + length..)?);
        Some([before, text.as_bytes(), after].concat())
    }
}

/// Re-serialises a JSON object, without the labels that [`Labeller`] adds for this run. An untrusted generator may send
/// back an object that it has read, but the host cannot verify that the labels go to the same object.
pub fn without_run_labels(body: &[u8], run: &RunId) -> Option<Vec<u8>> {
    let mut object: Value = serde_json::from_slice(body).ok()?;
    let metadata = object.get_mut("metadata")?;
    if run.owns(metadata) {
        remove_labels(metadata.get_mut("labels"), "");
        let managers = metadata.get_mut("managedFields");
        for manager in managers.and_then(Value::as_array_mut).into_iter().flatten() {
            remove_labels(manager.pointer_mut("/fieldsV1/f:metadata/f:labels"), "f:");
        }
    }
    serde_json::to_vec(&object).ok()
}

fn remove_labels(labels: Option<&mut Value>, prefix: &str) {
    if let Some(Value::Object(labels)) = labels {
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
