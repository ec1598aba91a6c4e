//! Data sets that populate a cluster: ConfigMaps, Secrets, DaemonSets, Pods and Events with kperf's names and labels.
//!
//! ```text
//! DataSpec → DataKind (names, labels) → object → add, delete (rate-limited)      list: finds sets by object name
//! ```
//!
//! The members of a set are identified by name, because a PUT may have replaced their labels.

mod create_and_delete;
mod list;
mod manifests;

use std::collections::BTreeMap;

pub use create_and_delete::{DataError, add, delete};
pub use list::{DataSet, list};

pub use crate::access::test_data::DataKind;
use crate::api::{is_namespace_name, typed_objects::string_map};

/// Maximum payload size of an object, in bytes. The API server rejects objects that are much larger.
const MAX_SIZE: u64 = 1 << 20;
/// Maximum length of a set's name, which is used as a label value and in object names.
const MAX_NAME_LEN: usize = 50;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataSpec {
    pub kind: DataKind,
    /// Created if it does not exist.
    pub namespace: String,
    pub name: String,
    pub total: u64,
    /// The payload size of each object, in bytes. DaemonSets have no payload.
    pub size: u64,
    /// The number of objects with the same `ownerID`. At most this many objects are created concurrently.
    pub group_size: u64,
    /// Pods only: no scheduler handles the pods.
    pub is_unscheduled: bool,
    /// Events only: `reason`.
    pub reason: String,
    /// Events only: `type`.
    pub event_type: String,
    /// Events only: the kind and name of the involved object, which is in the same namespace.
    pub involved_object: (String, String),
}

impl DataSpec {
    /// Creates a spec with kperf's defaults.
    pub fn new(kind: DataKind, name: impl Into<String>) -> Self {
        Self {
            kind,
            namespace: "default".to_owned(),
            name: name.into(),
            total: match kind {
                DataKind::DaemonSet => 1,
                _ => 10,
            },
            size: match kind {
                DataKind::DaemonSet => 0,
                DataKind::Event => 5000,
                _ => 100,
            },
            group_size: 30,
            is_unscheduled: false,
            reason: "KperfGenerated".to_owned(),
            event_type: "Normal".to_owned(),
            involved_object: ("Pod".to_owned(), "fake-pod".to_owned()),
        }
    }

    pub fn validate(&self) -> Result<(), DataError> {
        check_name(&self.name)?;
        check_namespace(&self.namespace)?;
        let reason = if self.total == 0 {
            "total must be greater than 0".to_owned()
        } else if self.group_size == 0 {
            "group-size must be greater than 0".to_owned()
        } else if self.size == 0 && self.kind != DataKind::DaemonSet {
            "size must be greater than 0".to_owned()
        } else if self.size > MAX_SIZE {
            format!(
                "an object size of {} bytes is too large: the limit is {} MiB",
                self.size,
                MAX_SIZE >> 20
            )
        } else if !matches!(self.event_type.as_str(), "Normal" | "Warning") {
            format!(
                "invalid event type {:?}: expected Normal or Warning",
                self.event_type
            )
        } else if self.involved_object.0.is_empty() || self.involved_object.1.is_empty() {
            "the involved object must have a kind and a name".to_owned()
        } else {
            return Ok(());
        };
        Err(DataError::Invalid(reason))
    }

    fn labels(&self, index: u64) -> BTreeMap<String, String> {
        let (position_label, position) = match self.kind {
            DataKind::DaemonSet => ("idx", index),
            _ => ("ownerID", index - index % self.group_size.max(1)),
        };
        string_map(&[
            ("app", self.kind.app_label()),
            (self.kind.set_label(), &self.name),
            (position_label, &position.to_string()),
        ])
    }
}

fn check_name(name: &str) -> Result<(), DataError> {
    if name.is_empty() {
        Err(DataError::Invalid("required non-empty name".to_owned()))
    } else if name.len() > MAX_NAME_LEN || !is_namespace_name(name) {
        Err(DataError::Invalid(format!(
            "invalid data set name {name:?}: use at most {MAX_NAME_LEN} lower-case letters, digits and '-', and start and end with a letter or digit"
        )))
    } else {
        Ok(())
    }
}

fn check_namespace(namespace: &str) -> Result<(), DataError> {
    if is_namespace_name(namespace) {
        Ok(())
    } else {
        Err(DataError::Invalid(format!(
            "invalid namespace name {namespace:?}: use 1 to 63 lower-case letters, digits and '-', starting and ending with a letter or digit"
        )))
    }
}

#[cfg(test)]
mod tests;
