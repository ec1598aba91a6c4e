//! The run ID, and the labels that tie objects to a run.

use std::{fmt, str::FromStr};

use serde_json::{Map, Value};

use crate::api::{ApiFailure, Code, is_label_value};

/// The label on every object that a run creates. Its value is the run ID.
pub const RUN_LABEL: &str = "kperf-host.io/run";

/// The label on a runner group's Job and pods if another run started the group to generate its load. Its value is the
/// ID of that outer run. The group also has its own run ID, which is used to delete it.
pub const OUTER_RUN_LABEL: &str = "kperf-host.io/outer-run";

/// The label on the objects of a runner group. Its value is the name of the group.
pub const GROUP_LABEL: &str = "kperf-host.io/runner-group";

/// The label on objects of a load that the host has labelled. A run that keeps the objects of its loads skips them.
pub(crate) const CREATED_BY_LABEL: &str = "kperf-host.io/created-by";

/// The label on the objects of a set-up. Its value is the position of their step, from which a cleanup derives their order.
pub const SETUP_LABEL: &str = "kperf-host.io/setup";

/// The label on every object of a node pool. Its value is the pool's name.
pub const POOL_LABEL: &str = "alpha.kperf.io/nodepool";

/// A valid, non-empty label value, so that a selector built from it matches exactly this run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RunId(String);

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid run ID {0:?}: use 1 to 63 letters, digits, '-', '_' and '.', starting and ending with a letter or digit"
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
    /// A placeholder ID for work outside a run.
    pub(crate) fn none() -> Self {
        Self("none".to_owned())
    }

    /// Formats an ID that sorts by time. The lowest 24 bits of `noise` make it unique.
    pub fn new(start_second: i64, noise: u64) -> Self {
        Self(format!("r{start_second:08x}-{:06x}", noise & 0xff_ffff))
    }

    /// Returns the start in Unix seconds, if the ID has the format of [`Self::new`].
    pub fn start_second(&self) -> Option<i64> {
        let (second, _) = self.0.strip_prefix('r')?.split_once('-')?;
        i64::from_str_radix(second, 16)
            .ok()
            .filter(|_| second.len() == 8)
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the label selector for the objects that the run created.
    pub fn selector(&self) -> String {
        format!("{RUN_LABEL}={}", self.0)
    }

    /// Returns whether an object's `metadata` has this run's label.
    pub(crate) fn is_label_of(&self, metadata: &Value) -> bool {
        metadata["labels"][RUN_LABEL] == self.0.as_str()
    }

    /// Adds the run label to an object, preserving its other labels.
    pub(crate) fn add_label(&self, object: &mut Value) {
        add_label(object, RUN_LABEL, &self.0);
    }
}

/// Adds a label to an object. Leaves an object with malformed metadata for the server to reject.
pub fn add_label(object: &mut Value, key: &str, value: &str) {
    if let Some(labels) = labels_mut(object) {
        labels.insert(key.to_owned(), value.into());
    }
}

fn labels_mut(object: &mut Value) -> Option<&mut Map<String, Value>> {
    child_map_mut(
        child_map_mut(object.as_object_mut()?, "metadata")?,
        "labels",
    )
}

/// Returns the map under `key`, inserting an empty map if there is none.
fn child_map_mut<'a>(
    map: &'a mut Map<String, Value>,
    key: &str,
) -> Option<&'a mut Map<String, Value>> {
    let value = map.entry(key).or_insert(Value::Null);
    if value.is_null() {
        *value = Value::Object(Map::new());
    }
    value.as_object_mut()
}

/// Rejects a namespace that a run created as the location of the host's service accounts and runners, because that
/// run's plugin has full access to it.
pub fn check_not_owned_by_run(namespace: &Value) -> Result<(), ApiFailure> {
    let metadata = &namespace["metadata"];
    let Some(run) = metadata["labels"][RUN_LABEL].as_str() else {
        return Ok(());
    };
    if run
        .parse()
        .is_ok_and(|run: RunId| !run.may_have_created(metadata))
    {
        return Ok(());
    }
    Err(ApiFailure::new(
        Code::Denied,
        format!(
            "cannot use namespace {}: it was created by run {run}, whose benchmark has full access to it; delete it first: kperf-host \
             cleanup {}",
            metadata["name"].as_str().unwrap_or_default(),
            kperf_text::flag("--run", run)
        ),
    ))
}

/// The domains of the host's labels. Node pools use kperf's domain.
const HOST_DOMAINS: [&str; 2] = ["kperf-host.io", "kperf.io"];

/// Returns whether the host uses this label to find objects that it may delete.
fn is_host_label(key: &str) -> bool {
    let domain = key.split_once('/').map_or("", |(domain, _)| domain);
    HOST_DOMAINS.iter().any(|host_domain| {
        let prefix = domain.strip_suffix(host_domain);
        prefix.is_some_and(|prefix| prefix.is_empty() || prefix.ends_with('.'))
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

/// Returns the key of a host label that was added, removed or changed.
pub(crate) fn changed_host_label(before: &Value, after: &Value) -> Option<String> {
    let (before, after) = (host_labels(before), host_labels(after));
    let mut keys = before.keys().chain(after.keys());
    keys.find(|key| before.get(*key) != after.get(*key))
        .cloned()
}

/// Replaces the host labels of an outgoing object with those of the stored object.
pub(crate) fn copy_host_labels(stored: &Value, object: &mut Value) {
    let stored_labels = host_labels(stored);
    if stored_labels.is_empty() && host_labels(object).is_empty() {
        return;
    }
    if let Some(labels) = labels_mut(object) {
        labels.retain(|key, _| !is_host_label(key));
        labels.extend(stored_labels);
    }
}

#[cfg(test)]
mod tests;
