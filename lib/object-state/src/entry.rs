//! Validates a state as it is written in a file.

use kperf_formats::json_pointer;
use kperf_variables::{condition_status, equal_values};
use serde_json::Value;

use crate::{Expected, State, Subject, Test};

/// The keys of one mapping. The caller has already converted the entries of its lists.
#[derive(Debug)]
pub struct Entry<T> {
    pub condition: Option<String>,
    pub field: Option<String>,
    pub equals: Option<Value>,
    pub absent: Option<bool>,
    pub all_of: Option<Vec<State<T>>>,
    pub any_of: Option<Vec<State<T>>>,
}

#[derive(Debug, PartialEq, Eq)]
pub struct InvalidEntry {
    /// The invalid key, such as `.equals`. Empty if the mapping as a whole is invalid.
    pub key_suffix: &'static str,
    pub message: String,
}

fn invalid(key_suffix: &'static str, message: impl Into<String>) -> InvalidEntry {
    InvalidEntry {
        key_suffix,
        message: message.into(),
    }
}

impl<T> Entry<T> {
    /// An entry that is written as a list, all of whose states must hold.
    pub fn from_list(states: Vec<State<T>>) -> Self {
        Self {
            condition: None,
            field: None,
            equals: None,
            absent: None,
            all_of: Some(states),
            any_of: None,
        }
    }

    /// Validates the entry. If the entry is a test, `wrap` adds the caller's data to it.
    pub fn into_state(self, wrap: impl FnOnce(Test) -> T) -> Result<State<T>, InvalidEntry> {
        let has_expectation = self.equals.is_some() || self.absent.is_some();
        let subject = match (self.condition, self.field, self.all_of, self.any_of) {
            (Some(name), None, None, None) => condition_subject(name)?,
            (None, Some(path), None, None) => {
                check_pointer(&path).map_err(|message| invalid(".field", message))?;
                Subject::Field(path)
            }
            (None, None, Some(states), None) | (None, None, None, Some(states))
                if states.is_empty() =>
            {
                return Err(invalid("", "a list of states needs at least one entry"));
            }
            (None, None, Some(states), None) if !has_expectation => {
                return Ok(State::AllOf(states));
            }
            (None, None, None, Some(states)) if !has_expectation => {
                return Ok(State::AnyOf(states));
            }
            _ => {
                return Err(invalid(
                    "",
                    "expected one of {condition: Ready}, {field: /status/phase, equals: Running}, {allOf: […]} and {anyOf: […]}",
                ));
            }
        };
        let expected = expectation(&subject, self.equals, self.absent)?;
        Ok(State::Test(wrap(Test { subject, expected })))
    }
}

fn condition_subject(name: String) -> Result<Subject, InvalidEntry> {
    if name.is_empty() || name.contains([']', '=']) {
        let message = "expected the type of a condition, such as Ready";
        return Err(invalid(".condition", message));
    }
    Ok(Subject::Condition(name))
}

fn expectation(
    subject: &Subject,
    equals: Option<Value>,
    absent: Option<bool>,
) -> Result<Expected, InvalidEntry> {
    match (subject, equals, absent) {
        (_, Some(_), Some(_)) => Err(invalid(".absent", "cannot be combined with `equals`")),
        (_, None, Some(true)) => Ok(Expected::Absent),
        (_, None, Some(false)) => Ok(Expected::Present),
        (Subject::Field(_), None, None) => Ok(Expected::Truthy),
        (Subject::Field(_), Some(value), None) => Ok(Expected::Value {
            equivalents: equal_values(&value),
            value,
        }),
        (Subject::Condition(_), equals, None) => {
            let status = equals.as_ref().map_or(Some("True"), condition_status);
            let message = "the status of a condition is True, False or Unknown";
            status
                .map(Expected::Status)
                .ok_or_else(|| invalid(".equals", message))
        }
    }
}

/// Checks that `path` is a JSON pointer to a field.
pub fn check_pointer(path: &str) -> Result<(), &'static str> {
    // As a pointer, a filter would be a key that no object has.
    if path.contains("[?(") {
        return Err(
            "JSONPath filters are not supported; select an element as in /status/conditions/[type=Ready]/status",
        );
    }
    match json_pointer::parse(path) {
        Ok(segments) if !segments.is_empty() => Ok(()),
        _ => Err(
            "expected a JSON pointer, such as /status/phase or /status/conditions/[type=Synced]/status",
        ),
    }
}
