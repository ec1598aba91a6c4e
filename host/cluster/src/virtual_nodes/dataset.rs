//! Sets of objects that fill a server: ConfigMaps, Secrets, DaemonSets, Pods and Events under kperf's names and labels.
//!
//! ```text
//! DataSpec → kind (names, labels) → object → add, delete: at a pace      list: sets by the names of their objects
//! ```
//!
//! Members of a set are known by their names: labels may be gone, since a PUT replaces them.

mod kind;
mod list;
mod object;
mod work;

use std::collections::BTreeMap;

pub use kind::DataKind;
pub use list::{DataSet, list};
pub use work::{DataError, add, delete};

use crate::api::is_namespace;

/// Largest payload of an object, bytes: the server takes no objects much larger than this.
const MAX_SIZE: u64 = 1 << 20;
/// Longest name of a set, which is the value of a label and a part of names.
const MAX_NAME: usize = 50;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataSpec {
    pub kind: DataKind,
    /// Created if there is none.
    pub namespace: String,
    pub name: String,
    pub total: u64,
    /// Payload of each object, bytes; DaemonSets have none.
    pub size: u64,
    /// Objects with the same `ownerID`; at most this many are created at the same time.
    pub group_size: u64,
    /// Pods only: no scheduler looks at them.
    pub is_unscheduled: bool,
    /// Events only: `reason`.
    pub reason: String,
    /// Events only: `type`.
    pub event_type: String,
    /// Events only: kind and name of the object they are about, in the same namespace.
    pub involved: (String, String),
}

impl DataSpec {
    /// With kperf's defaults.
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
            involved: ("Pod".to_owned(), "fake-pod".to_owned()),
        }
    }

    pub fn validate(&self) -> Result<(), DataError> {
        check_name(&self.name)?;
        check_namespace(&self.namespace)?;
        let why = if self.total == 0 {
            "total must be greater than 0".to_owned()
        } else if self.group_size == 0 {
            "group-size must be greater than 0".to_owned()
        } else if self.size == 0 && self.kind != DataKind::DaemonSet {
            "size must be greater than 0".to_owned()
        } else if self.size > MAX_SIZE {
            format!(
                "size {} is too large: servers take no objects beyond {MAX_SIZE} bytes or so",
                self.size
            )
        } else if !matches!(self.event_type.as_str(), "Normal" | "Warning") {
            format!(
                "{:?} is no type of events; there are Normal and Warning",
                self.event_type
            )
        } else if self.involved.0.is_empty() || self.involved.1.is_empty() {
            "the involved object needs a kind and a name".to_owned()
        } else {
            return Ok(());
        };
        Err(DataError::Invalid(why))
    }

    fn labels(&self, index: u64) -> BTreeMap<&'static str, String> {
        let mut labels = BTreeMap::from([
            ("app", self.kind.app().to_owned()),
            (self.kind.set_label(), self.name.clone()),
        ]);
        match self.kind {
            DataKind::DaemonSet => labels.insert("idx", index.to_string()),
            _ => labels.insert(
                "ownerID",
                (index - index % self.group_size.max(1)).to_string(),
            ),
        };
        labels
    }
}

fn check_name(name: &str) -> Result<(), DataError> {
    if name.is_empty() {
        Err(DataError::Invalid("required non-empty name".to_owned()))
    } else if name.len() > MAX_NAME || !is_namespace(name) {
        Err(DataError::Invalid(format!(
            "{name:?} cannot be the name of a set: at most {MAX_NAME} lower-case letters, digits and '-', with a letter or digit at both ends"
        )))
    } else {
        Ok(())
    }
}

fn check_namespace(namespace: &str) -> Result<(), DataError> {
    if is_namespace(namespace) {
        Ok(())
    } else {
        Err(DataError::Invalid(format!(
            "{namespace:?} cannot be a namespace"
        )))
    }
}

#[cfg(test)]
mod tests;
