//! The label that ties objects to a run.

use std::{fmt, str::FromStr};

use serde_json::{Map, Value};

use crate::api::{ApiFailure, Code, is_label_value};

/// Label of everything a run creates; its value is the run's id.
pub const RUN_LABEL: &str = "kperf-host.io/run";

/// Label of a runner group's Job and pods if another run started the group for its load: that run's id. The group has
/// an id of its own, by which it is deleted.
pub const OUTER_RUN_LABEL: &str = "kperf-host.io/outer-run";

/// A valid, non-empty label value, so that a selector made of it selects this run and nothing else.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RunId(String);

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} cannot be the id of a run: 1 to 63 letters, digits, '-', '_' and '.', with a letter or digit at both ends"
)]
pub struct RunIdError(String);

impl FromStr for RunId {
    type Err = RunIdError;

    fn from_str(text: &str) -> Result<Self, RunIdError> {
        if is_label_value(text) {
            Ok(Self(text.to_owned()))
        } else {
            Err(RunIdError(text.chars().take(80).collect()))
        }
    }
}

impl fmt::Display for RunId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl RunId {
    /// Stands for the id where there is no run.
    pub(crate) fn none() -> Self {
        Self("none".to_owned())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Selects what the run created.
    pub fn selector(&self) -> String {
        format!("{RUN_LABEL}={}", self.0)
    }

    /// True if an object's `metadata` carries the run's label.
    pub(crate) fn owns(&self, metadata: &Value) -> bool {
        metadata["labels"][RUN_LABEL] == self.0.as_str()
    }

    /// Adds the run's label to an object; its other labels stay.
    pub(crate) fn label(&self, object: &mut Value) {
        if let Some(labels) = labels_mut(object) {
            labels.insert(RUN_LABEL.to_owned(), self.0.clone().into());
        }
    }
}

fn labels_mut(object: &mut Value) -> Option<&mut Map<String, Value>> {
    child_of(child_of(object.as_object_mut()?, "metadata")?, "labels")
}

/// The map under a key, made if there is none.
fn child_of<'a>(map: &'a mut Map<String, Value>, key: &str) -> Option<&'a mut Map<String, Value>> {
    let value = map.entry(key).or_insert(Value::Null);
    if value.is_null() {
        *value = Value::Object(Map::new());
    }
    value.as_object_mut()
}

/// Refuses a namespace that a run created as a place for accounts and runners of the host: the run's plugin may do
/// anything in it.
pub fn check_no_run_owns(namespace: &Value) -> Result<(), ApiFailure> {
    let metadata = &namespace["metadata"];
    let Some(run) = metadata["labels"][RUN_LABEL].as_str() else {
        return Ok(());
    };
    Err(ApiFailure::own(
        Code::Denied,
        format!(
            "namespace {} was created by run {run}, whose benchmark may do anything in it; delete it first: kperf-host \
             cleanup {}",
            metadata["name"].as_str().unwrap_or_default(),
            kperf_text::flag("--run", run)
        ),
    ))
}

/// Domains of the host's labels; node pools have kperf's.
const HOST_DOMAINS: [&str; 2] = ["kperf-host.io", "kperf.io"];

/// True for a label by which the host finds objects that it may delete.
fn is_host_label(key: &str) -> bool {
    let domain = key.split_once('/').map_or("", |(domain, _)| domain);
    HOST_DOMAINS.iter().any(|own| {
        let rest = domain.strip_suffix(own);
        rest.is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
    })
}

fn host_labels(object: &Value) -> Map<String, Value> {
    let labels = object["metadata"]["labels"].as_object();
    let labels = labels.into_iter().flatten();
    labels
        .filter(|(key, _)| is_host_label(key))
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect()
}

/// A label of the host that was added, removed or changed.
pub(crate) fn changed_host_label(before: &Value, after: &Value) -> Option<String> {
    let (before, after) = (host_labels(before), host_labels(after));
    let mut keys = before.keys().chain(after.keys());
    keys.find(|key| before.get(*key) != after.get(*key))
        .cloned()
}

/// Gives an object that is to be sent the host's labels of the stored one, and no others of the host.
pub(crate) fn carry_host_labels(stored: &Value, object: &mut Value) {
    let kept = host_labels(stored);
    if kept.is_empty() && host_labels(object).is_empty() {
        return;
    }
    if let Some(labels) = labels_mut(object) {
        labels.retain(|key, _| !is_host_label(key));
        labels.extend(kept);
    }
}

#[cfg(test)]
mod tests;
