//! A state that an object or its child should reach: `ready`, `updated`, a milestone, or an entry of `failed`.

use std::fmt;

use kperf_sdk::benchmark::prelude::*;
use kperf_variables::{condition_status, equal_values};
use serde_json::Map;

use crate::file::{Child, Condition};

#[derive(Clone, Debug)]
pub(crate) struct Goal {
    /// The key in the operator file, for messages.
    pub(crate) key: String,
    pub(crate) test: Test,
    pub(crate) child: Option<Child>,
}

#[derive(Clone, Debug)]
pub(crate) enum Test {
    Condition { name: String, status: &'static str },
    Field { path: String, value: Option<Value> },
}

impl Goal {
    pub(crate) fn new(key: String, written: &Condition) -> Result<Self, Failure> {
        let invalid =
            |suffix: &str, message| Err(Failure::invalid_config(format!("{key}{suffix}"), message));
        let test = match (&written.condition, &written.field, &written.equals) {
            (Some(name), None, _) if name.is_empty() || name.contains([']', '=']) => {
                return invalid(
                    ".condition",
                    "expected the type of a condition, such as Ready",
                );
            }
            (Some(name), None, equals) => {
                match equals.as_ref().map_or(Some("True"), condition_status) {
                    Some(status) => Test::Condition {
                        name: name.clone(),
                        status,
                    },
                    None => {
                        return invalid(
                            ".equals",
                            "the status of a condition is True, False or Unknown",
                        );
                    }
                }
            }
            (None, Some(_), Some(Value::String(value)))
                if kperf_variables::used_in(value, &Map::new()).contains("index") =>
            {
                return invalid(
                    ".equals",
                    "the expected value is the same for all objects, so it cannot contain `$index`",
                );
            }
            (None, Some(path), value) => {
                check_pointer(&format!("{key}.field"), path)?;
                Test::Field {
                    path: path.clone(),
                    value: value.clone(),
                }
            }
            _ => {
                return invalid(
                    "",
                    "expected either {condition: Ready} or {field: /status/phase, equals: Running}",
                );
            }
        };
        Ok(Self {
            key,
            test,
            child: written.child.clone(),
        })
    }

    pub(crate) fn check(&self) -> Check {
        match &self.test {
            Test::Condition { name, status } => {
                Check::equals(format!("/status/conditions/[type={name}]/status"), *status)
            }
            Test::Field { path, value: None } => Check::exists(path),
            Test::Field {
                path,
                value: Some(value),
            } => Check::one_of(path, equal_values(value)),
        }
    }

    /// Returns the path of a further field of the condition, or `None` if the goal is not the status of a condition.
    pub(crate) fn condition_field(&self, field: &str) -> Option<String> {
        let path = self.check().path;
        let condition = path
            .strip_suffix("]/status")
            .filter(|path| path.contains("/conditions/["))?;
        Some(format!("{condition}]/{field}"))
    }
}

impl fmt::Display for Goal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.test {
            Test::Condition { name, status } => write!(f, "the condition {name} is {status}"),
            Test::Field { path, value: None } => write!(f, "{path} exists"),
            Test::Field {
                path,
                value: Some(value),
            } => write!(f, "{path} is {value}"),
        }?;
        self.child
            .as_ref()
            .map_or(Ok(()), |child| write!(f, " in its {}", child.kind))
    }
}

/// The host parses a path only when a tracker starts, which is after the setup.
pub(crate) fn check_pointer(key: &str, path: &str) -> Result<(), Failure> {
    if kperf_formats::json_pointer::parse(path).is_ok_and(|segments| !segments.is_empty()) {
        return Ok(());
    }
    let message =
        "expected a JSON pointer, such as /status/phase or /status/conditions/[type=Synced]/status";
    Err(Failure::invalid_config(key, message))
}
