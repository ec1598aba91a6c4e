//! Conditions on captured variables.

use kperf_sdk::generator::prelude::*;
use kperf_variables::{into_parsed, written_text};

use crate::{
    body::compile_json,
    config::{CheckConfig, invalid, nest},
    json_slices::{children, to_text},
    pattern::{Iteration, Pattern},
    scope::Scope,
};

pub(crate) struct Check {
    slot: usize,
    name: String,
    /// Where the variable is captured from.
    selector: String,
    condition: Condition,
}

enum Condition {
    Exists(bool),
    Equals(Operand),
    NotEquals(Operand),
    Contains(Operand),
}

struct Operand {
    pattern: Pattern,
    /// The text of a scalar such as `1.30`. Strings are compared with this text, and other values with the pattern.
    written_text: Option<String>,
}

impl Operand {
    fn compile(value: &Value, scope: &Scope) -> Result<Self, Failure> {
        Ok(Self {
            pattern: compile_json(&into_parsed(value.clone()), scope)?,
            written_text: written_text(value)
                .or_else(|| scope.written_text(value))
                .map(str::to_owned),
        })
    }
}

impl Check {
    /// Compiles the conditions on the variable `name`. The key of a failure is relative to `config`.
    pub(crate) fn compile(
        name: &str,
        config: &CheckConfig,
        scope: &Scope,
    ) -> Result<Vec<Self>, Failure> {
        let slot = scope.slot(name).ok_or_else(|| {
            invalid(
                "",
                format!(
                    "`{name}` is not in the `capture` of this step or of an earlier step{}",
                    scope.list_defined()
                ),
            )
        })?;
        let selector = scope
            .captured
            .get(slot)
            .map_or("", |variable| variable.selector.as_str());
        let operand = |key: &str, value: &Option<Value>| {
            let compiled = value.as_ref().map(|value| Operand::compile(value, scope));
            compiled.transpose().map_err(|failure| nest(key, &failure))
        };
        let conditions = [
            config.exists.map(Condition::Exists),
            operand("equals", &config.equals)?.map(Condition::Equals),
            operand("notEquals", &config.not_equals)?.map(Condition::NotEquals),
            operand("contains", &config.contains)?.map(Condition::Contains),
        ];
        let checks: Vec<Self> = conditions
            .into_iter()
            .flatten()
            .map(|condition| Self {
                slot,
                name: name.to_owned(),
                selector: selector.to_owned(),
                condition,
            })
            .collect();
        if checks.is_empty() {
            return Err(invalid(
                "",
                "expected `equals`, `notEquals`, `contains` or `exists` with a value",
            ));
        }
        Ok(checks)
    }

    /// The reason for a failed check. It contains no values from the response.
    pub(crate) fn failure_reason(&self, iteration: &Iteration<'_>) -> String {
        let reason = format!("check of ${} failed", self.name);
        match (iteration.get(self.slot), self.selector.as_str()) {
            (Ok(_), _) => reason,
            (Err(_), "") => format!("{reason}: the response was not captured"),
            (Err(_), selector) => format!("{reason}: no value at {selector}"),
        }
    }

    /// A condition does not hold if its operand uses a missing variable.
    pub(crate) fn holds(&self, iteration: &Iteration<'_>, buffer: &mut Vec<u8>) -> bool {
        let actual = iteration.get(self.slot).ok();
        let operand = match &self.condition {
            Condition::Exists(expected) => return actual.is_some() == *expected,
            Condition::Equals(operand)
            | Condition::NotEquals(operand)
            | Condition::Contains(operand) => operand,
        };
        buffer.clear();
        if operand.pattern.render(iteration, buffer).is_err() {
            return false;
        }
        let rendered = to_text(buffer);
        let expected_for = |json: &[u8]| match (&operand.written_text, json) {
            (Some(text), [b'"', ..]) => text.as_bytes(),
            _ => &*rendered,
        };
        let equals = |json: &[u8]| *to_text(json) == *expected_for(json);
        match (&self.condition, actual) {
            (Condition::NotEquals(_), actual) => !actual.is_some_and(equals),
            (Condition::Contains(_), Some(list @ [b'[', ..])) => children(list).any(equals),
            (Condition::Contains(_), Some(json)) => {
                let expected = expected_for(json);
                expected.is_empty()
                    || to_text(json)
                        .windows(expected.len())
                        .any(|window| *window == *expected)
            }
            (_, actual) => actual.is_some_and(equals),
        }
    }
}
