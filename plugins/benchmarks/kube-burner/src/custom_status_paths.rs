//! `customStatusPaths`: jq filters on an object's status, translated to conditions on its fields.
//!
//! A filter may use fields, `[]` with `select(.field == "text")`, `tostring`, `ascii_downcase` and parentheses. Any
//! other filter is rejected before the run.

use serde_json::Value;
use workload::readiness::{Check, Op};

use crate::config_file::StatusPath;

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
pub(crate) fn to_check(status: &StatusPath) -> Result<Check, String> {
    let mut rest = &*status.key;
    let mut steps = Vec::new();
    parse_filter(&mut rest, &mut steps)?;
    if !rest.is_empty() {
        return Err(unsupported_syntax(rest));
    }
    let mut path = "/status".to_owned();
    let (mut is_stringified, mut is_lowercased) = (false, false);
    let mut steps = steps.into_iter().peekable();
    while let Some(step) = steps.next() {
        match step {
            Step::Field(name) => path.push_str(&format!("/{}", escape_pointer(&name))),
            Step::Index(number) => path.push_str(&format!("/{number}")),
            Step::ToString => is_stringified = true,
            Step::Downcase => is_lowercased = true,
            Step::Select(..) => {
                return Err(
                    "jq `select` is supported only after `[]`, as in `.conditions[] | select(...)`"
                        .to_owned(),
                );
            }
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
                        "jq `[]` is supported only before `select(...)`, or before a single field that ends the filter, as in `.conditions[].type`".to_owned(),
                    );
                }
            },
        }
    }
    Ok(Check::new(
        &path,
        Op::OneOf,
        accepted_values(&status.value, is_stringified, is_lowercased).into(),
    ))
}

/// Returns the field values for which the filter prints `text`.
fn accepted_values(text: &str, is_stringified: bool, is_lowercased: bool) -> Vec<Value> {
    let mut texts = vec![text.to_owned()];
    if is_lowercased {
        let mut letters = text.chars();
        let first = letters.next().map(|letter| letter.to_ascii_uppercase());
        texts.push(first.into_iter().chain(letters).collect());
        texts.push(text.to_ascii_uppercase());
    }
    let mut values: Vec<Value> = texts.into_iter().map(Value::from).collect();
    if is_stringified && let Ok(value @ (Value::Bool(_) | Value::Number(_))) = text.parse() {
        values.push(value);
    }
    values
}

/// Escapes a name as in a JSON pointer.
fn escape_pointer(name: &str) -> String {
    name.replace('~', "~0").replace('/', "~1")
}

fn unsupported_syntax(rest: &str) -> String {
    format!("unsupported jq syntax at `{rest}`")
}

/// Parses steps up to the end or an unmatched closing parenthesis.
fn parse_filter(rest: &mut &str, steps: &mut Vec<Step>) -> Result<(), String> {
    loop {
        *rest = rest.trim_start();
        if rest.is_empty() || rest.starts_with(')') {
            return Ok(());
        }
        if consume(rest, "(") {
            parse_filter(rest, steps)?;
            expect(rest, ")")?;
        } else if consume(rest, "|") || consume(rest, "// []") || consume(rest, "//[]") {
            // These tokens have no effect here: a missing list has no elements either way.
        } else if consume(rest, "select(") {
            steps.push(parse_select(rest)?);
        } else if consume(rest, "tostring") {
            steps.push(Step::ToString);
        } else if consume(rest, "ascii_downcase") {
            steps.push(Step::Downcase);
        } else if consume(rest, "[]") {
            steps.push(Step::Each);
        } else if consume(rest, "[") {
            steps.push(if rest.starts_with('"') {
                Step::Field(parse_quoted(rest)?)
            } else {
                Step::Index(parse_word(rest, |letter| letter.is_ascii_digit())?)
            });
            expect(rest, "]")?;
        } else if consume(rest, ".") {
            if rest.starts_with('"') {
                steps.push(Step::Field(parse_quoted(rest)?));
            } else if rest.starts_with(is_identifier_char) {
                steps.push(Step::Field(parse_word(rest, is_identifier_char)?));
            }
        } else {
            return Err(unsupported_syntax(rest));
        }
    }
}

/// Parses the remainder of a `select(`, such as `.type == "Ready")`.
fn parse_select(rest: &mut &str) -> Result<Step, String> {
    expect(rest, ".")?;
    let field = parse_word(rest, is_identifier_char)?;
    expect(rest, "==")?;
    *rest = rest.trim_start();
    let value = parse_quoted(rest)?;
    expect(rest, ")")?;
    Ok(Step::Select(field, value))
}

fn is_identifier_char(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

fn consume(rest: &mut &str, token: &str) -> bool {
    let after = rest.strip_prefix(token);
    *rest = after.unwrap_or(rest);
    after.is_some()
}

fn expect(rest: &mut &str, token: &str) -> Result<(), String> {
    *rest = rest.trim_start();
    if consume(rest, token) {
        Ok(())
    } else {
        Err(format!("expected `{token}` before `{rest}`"))
    }
}

fn parse_word(rest: &mut &str, is_word_char: impl Fn(char) -> bool) -> Result<String, String> {
    let end = rest.find(|letter| !is_word_char(letter));
    let (word, after) = rest.split_at(end.unwrap_or(rest.len()));
    if word.is_empty() {
        return Err(unsupported_syntax(rest));
    }
    *rest = after;
    Ok(word.to_owned())
}

fn parse_quoted(rest: &mut &str) -> Result<String, String> {
    let inside = rest.strip_prefix('"').and_then(|text| text.split_once('"'));
    match inside {
        // A `]` in the text would end the path segment too early.
        Some((text, after)) if !text.contains(['\\', ']']) => {
            *rest = after;
            Ok(text.to_owned())
        }
        _ => Err(unsupported_syntax(rest)),
    }
}

#[cfg(test)]
mod tests;
