//! A test of one condition or one field.

use std::fmt;

use kperf_formats::json_pointer;
use serde_json::{Value, json};

pub const CONDITIONS: &str = "/status/conditions";

#[derive(Clone, Debug, PartialEq)]
pub struct Test {
    pub subject: Subject,
    pub expected: Expected,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// Has the type of the condition.
    Condition(String),
    /// Has a JSON pointer.
    Field(String),
}

#[derive(Clone, Debug, PartialEq)]
pub enum Expected {
    /// See [`is_truthy`].
    Truthy,
    Present,
    /// Null counts as absent, as everywhere in the Kubernetes API.
    Absent,
    /// The status of a condition.
    Status(&'static str),
    Value {
        value: Value,
        /// The value in each type that the field may have.
        equivalents: Vec<Value>,
    },
}

impl Subject {
    /// Returns true if both are the same field, or the status of the same condition.
    pub fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Field(path), Self::Field(other)) => path == other,
            _ => self.pointer().eq_ignore_ascii_case(&other.pointer()),
        }
    }

    /// A pointer to the field or to the condition's status. Unlike a test of a condition, a pointer is case-sensitive.
    pub fn pointer(&self) -> String {
        match self {
            Self::Condition(name) => format!("{CONDITIONS}/[type={name}]/status"),
            Self::Field(path) => path.clone(),
        }
    }
}

impl Test {
    /// The pointer to the part of an object that the test reads.
    pub fn input_path(&self) -> &str {
        match &self.subject {
            Subject::Condition(_) => CONDITIONS,
            Subject::Field(path) => path,
        }
    }

    /// Returns the value at [`Self::input_path`], or null.
    pub fn input<'a>(&self, object: &'a Value) -> &'a Value {
        let segments = json_pointer::parse(self.input_path()).ok();
        let input = segments.and_then(|segments| json_pointer::lookup(object, &segments));
        input.unwrap_or(&Value::Null)
    }

    /// Evaluates the test on the value at [`Self::input_path`], which is null if the object has none.
    pub fn is_met(&self, input: &Value) -> bool {
        let found = match &self.subject {
            Subject::Condition(name) => find_condition(input, name),
            Subject::Field(_) => input,
        };
        match &self.expected {
            Expected::Truthy => is_truthy(found),
            Expected::Present => !found.is_null(),
            Expected::Absent => found.is_null(),
            Expected::Status(status) => found["status"] == *status,
            Expected::Value { equivalents, .. } => {
                equivalents.iter().any(|value| is_equal(value, found))
            }
        }
    }

    pub(crate) fn to_json(&self) -> Value {
        let mut entry = match &self.subject {
            Subject::Condition(name) => json!({"condition": name}),
            Subject::Field(path) => json!({"field": path}),
        };
        match &self.expected {
            Expected::Truthy | Expected::Status("True") => {}
            Expected::Present => entry["absent"] = false.into(),
            Expected::Absent => entry["absent"] = true.into(),
            Expected::Status(status) => entry["equals"] = (*status).into(),
            Expected::Value { value, .. } => entry["equals"] = value.clone(),
        }
        entry
    }
}

impl fmt::Display for Test {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.subject {
            Subject::Condition(name) => write!(f, "the condition {name} "),
            Subject::Field(path) => write!(f, "{path} "),
        }?;
        match &self.expected {
            Expected::Truthy => f.write_str("is set"),
            Expected::Present => f.write_str("exists"),
            Expected::Absent => f.write_str("is absent"),
            Expected::Status(status) => write!(f, "is {status}"),
            Expected::Value { value, .. } => write!(f, "is {value}"),
        }
    }
}

/// Returns the condition of a type in a list of conditions, or null. As in `kubectl wait`, the type ignores case.
pub fn find_condition<'a>(conditions: &'a Value, name: &str) -> &'a Value {
    let has_type = |condition: &&Value| {
        let found = condition["type"].as_str();
        found.is_some_and(|found| found.eq_ignore_ascii_case(name))
    };
    let mut conditions = conditions.as_array().into_iter().flatten();
    conditions.find(has_type).unwrap_or(&Value::Null)
}

/// Returns false for null, for an empty value, and for `false`. Labels, annotations and conditions store `false` as a string.
pub fn is_truthy(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(flag) => *flag,
        Value::Number(_) => true,
        Value::String(text) => !text.is_empty() && !text.eq_ignore_ascii_case("false"),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
    }
}

/// Numbers are compared by value, so 1 equals 1.0. Two large integers may differ although their `f64` values do not.
fn is_equal(expected: &Value, found: &Value) -> bool {
    match (expected, found) {
        (Value::Number(left), Value::Number(right)) if left.is_f64() || right.is_f64() => {
            left.as_f64() == right.as_f64()
        }
        _ => expected == found,
    }
}
