//! What to track, as a benchmark says it.

use std::{fmt, str::FromStr};

use kube::core::ApiResource;
use serde_json::Value;

#[derive(Clone, Debug)]
pub struct TrackSpec {
    /// Begins every message.
    pub name: String,
    pub resource: ApiResource,
    pub namespaced: bool,
    /// `None` = all namespaces.
    pub namespace: Option<String>,
    /// As kubectl's `--selector`; empty = all.
    pub label_selector: String,
    /// As kubectl's `--field-selector`; empty = all.
    pub field_selector: String,
    /// At most 64.
    pub milestones: Vec<Milestone>,
    /// Paths whose latest value is kept with each object, as JSON text.
    pub capture: Vec<String>,
}

impl TrackSpec {
    /// All objects of a resource, without milestones.
    pub fn new(name: impl Into<String>, resource: ApiResource, namespaced: bool) -> Self {
        Self {
            name: name.into(),
            resource,
            namespaced,
            namespace: None,
            label_selector: String::new(),
            field_selector: String::new(),
            milestones: Vec::new(),
            capture: Vec::new(),
        }
    }
}

/// A state of an object worth a stamp.
#[derive(Clone, Debug, Default)]
pub struct Milestone {
    pub name: String,
    /// All of them must hold. Without checks the milestone is reached when the object is first seen.
    pub checks: Vec<Check>,
    /// Reached when the object is gone; then there are no checks. An object that is no longer selected is gone, too, as
    /// in the API server's watches.
    pub deleted: bool,
    /// Path of the field in which the API writes the time of this milestone (RFC 3339).
    pub api_time: Option<String>,
}

#[derive(Clone, Debug)]
pub struct Check {
    /// See [`super::Path`]. A field that is null is absent.
    pub path: String,
    pub op: Op,
    /// Null for operators that need no value.
    pub value: Value,
}

impl Check {
    pub fn new(path: impl Into<String>, op: Op, value: impl Into<Value>) -> Self {
        Self {
            path: path.into(),
            op,
            value: value.into(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Op {
    Exists,
    Absent,
    /// Numbers compare by value, the rest as JSON.
    Equals,
    /// Holds if the field is absent, as in Kubernetes selectors.
    NotEquals,
    /// The value is an array.
    OneOf,
    AtLeast,
    AtMost,
    /// Equals the field at the path in `value`, which must exist. An absent left side counts as 0, as
    /// `status.readyReplicas` is left out while it is 0.
    EqualsField,
    /// Not below the number at the path in `value`; an absent left side counts as 0.
    AtLeastField,
}

impl Op {
    pub const ALL: [Self; 9] = [
        Self::Exists,
        Self::Absent,
        Self::Equals,
        Self::NotEquals,
        Self::OneOf,
        Self::AtLeast,
        Self::AtMost,
        Self::EqualsField,
        Self::AtLeastField,
    ];

    pub fn slug(self) -> &'static str {
        match self {
            Self::Exists => "exists",
            Self::Absent => "absent",
            Self::Equals => "equals",
            Self::NotEquals => "not-equals",
            Self::OneOf => "one-of",
            Self::AtLeast => "at-least",
            Self::AtMost => "at-most",
            Self::EqualsField => "equals-field",
            Self::AtLeastField => "at-least-field",
        }
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.slug())
    }
}

impl FromStr for Op {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::ALL
            .into_iter()
            .find(|op| op.slug() == text)
            .ok_or_else(|| {
                let known: Vec<_> = Self::ALL.iter().map(|op| op.slug()).collect();
                format!(
                    "operator {text:?} does not exist; there is {}",
                    known.join(", ")
                )
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operators_read_as_they_are_written() {
        for op in Op::ALL {
            assert_eq!(op.to_string().parse(), Ok(op));
        }
        let error = "eq".parse::<Op>().unwrap_err();
        assert!(
            error.contains("\"eq\"") && error.contains("at-least-field"),
            "{error}"
        );
    }
}
