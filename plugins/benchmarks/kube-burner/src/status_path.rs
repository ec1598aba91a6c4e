//! `customStatusPaths`: jq filters on an object's status, translated to conditions on its fields.
//!
//! A filter may use fields, `[]` with `select(.field == "text")`, `tostring`, `ascii_downcase` and parentheses. Any
//! other filter is rejected before the run.

use serde_json::Value;
use workload::readiness::{Check, Op};

use crate::file::StatusPath;

#[derive(Debug, PartialEq)]
enum Step {
    Field(String),
    Index(String),
    /// Every element of a list.
    Each,
    /// The elements whose field has this value.
    Select(String, String),
    ToString,
    Downcase,
}

/// Converts a filter and its expected output to a check. The error names the unsupported part of the filter.
pub(crate) fn check(status: &StatusPath) -> Result<Check, String> {
    let mut rest = &*status.key;
    let mut steps = Vec::new();
    filter(&mut rest, &mut steps)?;
    if !rest.is_empty() {
        return Err(not_understood(rest));
    }
    let mut path = "/status".to_owned();
    let (mut is_printed, mut is_lower) = (false, false);
    let mut steps = steps.into_iter().peekable();
    while let Some(step) = steps.next() {
        match step {
            Step::Field(name) => path.push_str(&format!("/{}", escaped(&name))),
            Step::Index(number) => path.push_str(&format!("/{number}")),
            Step::ToString => is_printed = true,
            Step::Downcase => is_lower = true,
            Step::Select(..) => return Err("`select` is supported only after `[]`".to_owned()),
            Step::Each => match (steps.next(), steps.peek()) {
                (Some(Step::Select(field, value)), _) => {
                    path.push_str(&format!("/[{field}={value}]"));
                }
                // Any element may match: look for an element with the expected value.
                (Some(Step::Field(name)), None) => {
                    path.push_str(&format!("/[{name}={}]", status.value));
                    return Ok(Check {
                        path,
                        op: Op::Exists,
                        value: None,
                    });
                }
                _ => {
                    return Err(
                        "`[]` is supported only before `select` or the last field".to_owned()
                    );
                }
            },
        }
    }
    Ok(Check::new(
        &path,
        Op::OneOf,
        accepted(&status.value, is_printed, is_lower).into(),
    ))
}

/// Returns the field values for which the filter prints `text`.
fn accepted(text: &str, is_printed: bool, is_lower: bool) -> Vec<Value> {
    let mut texts = vec![text.to_owned()];
    if is_lower {
        let mut letters = text.chars();
        let first = letters.next().map(|letter| letter.to_ascii_uppercase());
        texts.push(first.into_iter().chain(letters).collect());
        texts.push(text.to_ascii_uppercase());
    }
    let mut values: Vec<Value> = texts.into_iter().map(Value::from).collect();
    if is_printed && let Ok(value @ (Value::Bool(_) | Value::Number(_))) = text.parse() {
        values.push(value);
    }
    values
}

/// Escapes a name as in a JSON pointer.
fn escaped(name: &str) -> String {
    name.replace('~', "~0").replace('/', "~1")
}

fn not_understood(rest: &str) -> String {
    format!("unsupported jq syntax at `{rest}`")
}

/// Parses steps up to the end or an unmatched closing parenthesis.
fn filter(rest: &mut &str, steps: &mut Vec<Step>) -> Result<(), String> {
    loop {
        *rest = rest.trim_start();
        if rest.is_empty() || rest.starts_with(')') {
            return Ok(());
        }
        if take(rest, "(") {
            filter(rest, steps)?;
            expect(rest, ")")?;
        } else if take(rest, "|") || take(rest, "// []") || take(rest, "//[]") {
            // These tokens have no effect here: a missing list has no elements either way.
        } else if take(rest, "select(") {
            steps.push(selection(rest)?);
        } else if take(rest, "tostring") {
            steps.push(Step::ToString);
        } else if take(rest, "ascii_downcase") {
            steps.push(Step::Downcase);
        } else if take(rest, "[]") {
            steps.push(Step::Each);
        } else if take(rest, "[") {
            steps.push(if rest.starts_with('"') {
                Step::Field(quoted(rest)?)
            } else {
                Step::Index(word(rest, |letter| letter.is_ascii_digit())?)
            });
            expect(rest, "]")?;
        } else if take(rest, ".") {
            if rest.starts_with('"') {
                steps.push(Step::Field(quoted(rest)?));
            } else if rest.starts_with(is_of_name) {
                steps.push(Step::Field(word(rest, is_of_name)?));
            }
        } else {
            return Err(not_understood(rest));
        }
    }
}

/// Parses the remainder of a `select(`, such as `.type == "Ready")`.
fn selection(rest: &mut &str) -> Result<Step, String> {
    expect(rest, ".")?;
    let field = word(rest, is_of_name)?;
    expect(rest, "==")?;
    *rest = rest.trim_start();
    let value = quoted(rest)?;
    expect(rest, ")")?;
    Ok(Step::Select(field, value))
}

fn is_of_name(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

fn take(rest: &mut &str, token: &str) -> bool {
    let after = rest.strip_prefix(token);
    *rest = after.unwrap_or(rest);
    after.is_some()
}

fn expect(rest: &mut &str, token: &str) -> Result<(), String> {
    *rest = rest.trim_start();
    if take(rest, token) {
        Ok(())
    } else {
        Err(format!("expected `{token}` before `{rest}`"))
    }
}

fn word(rest: &mut &str, is_of_word: impl Fn(char) -> bool) -> Result<String, String> {
    let end = rest.find(|letter| !is_of_word(letter));
    let (word, after) = rest.split_at(end.unwrap_or(rest.len()));
    if word.is_empty() {
        return Err(not_understood(rest));
    }
    *rest = after;
    Ok(word.to_owned())
}

fn quoted(rest: &mut &str) -> Result<String, String> {
    let inside = rest.strip_prefix('"').and_then(|text| text.split_once('"'));
    match inside {
        // A `]` in the text would end the path segment too early.
        Some((text, after)) if !text.contains(['\\', ']']) => {
            *rest = after;
            Ok(text.to_owned())
        }
        _ => Err(not_understood(rest)),
    }
}

#[cfg(test)]
mod tests;
