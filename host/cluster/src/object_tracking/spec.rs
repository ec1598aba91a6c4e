//! The specification of the objects and milestones that a benchmark tracks.

use std::{fmt, str::FromStr};

use kube::core::ApiResource;
use serde_json::Value;

#[derive(Clone, Debug)]
pub struct TrackSpec {
    /// The name that prefixes every error message.
    pub name: String,
    pub resource: ApiResource,
    pub namespaced: bool,
    /// `None` selects all namespaces.
    pub namespace: Option<String>,
    /// Same syntax as kubectl's `--selector`. An empty selector matches all objects.
    pub label_selector: String,
    /// Same syntax as kubectl's `--field-selector`. An empty selector matches all objects.
    pub field_selector: String,
    /// At most 64.
    pub milestones: Vec<Milestone>,
    /// Paths whose latest value is stored with each object, as JSON text.
    pub capture: Vec<String>,
}

impl TrackSpec {
    /// Creates a spec for all objects of a resource, without milestones.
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

/// An object state for which a timestamp is recorded.
#[derive(Clone, Debug, Default)]
pub struct Milestone {
    pub name: String,
    /// All checks must pass. Without checks, the milestone is reached when the object is first observed.
    pub checks: Vec<Check>,
    /// The milestone is reached when the object is deleted, and must have no checks. As in API server watches, an
    /// object that no longer matches the selectors counts as deleted.
    pub deleted: bool,
    /// The path of the field in which the API records the time of this milestone (RFC 3339).
    pub api_time: Option<String>,
}

#[derive(Clone, Debug)]
pub struct Check {
    /// See [`kperf_formats::json_pointer`]. A null field counts as absent.
    pub path: String,
    pub op: Op,
    /// Null for operators that take no value.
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
    /// Numbers are compared by value, and everything else as JSON.
    Equals,
    /// Also passes if the field is absent, as in Kubernetes selectors.
    NotEquals,
    /// The field equals an element of `value`, which is an array.
    OneOf,
    AtLeast,
    AtMost,
    /// The field equals the field at the path in `value`, which must exist. An absent left side counts as 0, because
    /// `status.readyReplicas` is omitted while it is 0.
    EqualsField,
    /// The field is at least the number at the path in `value`. An absent left side counts as 0.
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

    pub fn as_str(self) -> &'static str {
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
        f.write_str(self.as_str())
    }
}

impl FromStr for Op {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::ALL
            .into_iter()
            .find(|op| op.as_str() == text)
            .ok_or_else(|| {
                let names: Vec<_> = Self::ALL.iter().map(|op| op.as_str()).collect();
                format!(
                    "unknown operator {text:?}; expected one of {}",
                    names.join(", ")
                )
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operator_names_round_trip() {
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
