//! Keeps the text of unquoted scalars such as `1.30` in the `query`, `headers`, `variables` and `check` of a request,
//! and in the `equals` of a state.

use kperf_variables::{is_typed_parameter, null_with_text, with_text, written_text};
use yaml::{Content, Entry, Node, ScalarValue};

use crate::plugins::shorthands;

/// Visits the entries of each `requests` at or below `node`.
pub(super) fn keep_text(node: &mut Node) {
    match &mut node.content {
        Content::Scalar(_) => {}
        Content::List(items) => items.iter_mut().for_each(keep_text),
        Content::Map(entries) => {
            for Entry { key, value, .. } in entries {
                match key.as_str() {
                    "requests" => keep_text_in_request(value),
                    "ready" | "updated" | "failed" | "milestones" => keep_text_in_state(value),
                    "manifest" | "update" => {}
                    _ => keep_text(value),
                }
            }
        }
    }
}

pub(super) fn keep_text_in_request(node: &mut Node) {
    let names_request = node.entry("plugin").is_some_and(
        |entry| matches!(&entry.value.content, Content::Scalar(name) if name.text == shorthands::REQUEST),
    );
    match &mut node.content {
        Content::Scalar(_) => {}
        Content::List(items) => items.iter_mut().for_each(keep_text_in_request),
        Content::Map(entries) => {
            for Entry { key, value, .. } in entries {
                match (key.as_str(), &mut value.content) {
                    ("request" | "steps", _) => keep_text_in_request(value),
                    ("config", _) if names_request => keep_text_in_request(value),
                    ("query" | "headers" | "variables", Content::Map(scalars)) => {
                        for scalar in scalars {
                            if key != "query" || !is_typed_parameter(&scalar.key) {
                                let keep = match key.as_str() {
                                    "variables" => Keep::TextAndValue,
                                    _ => Keep::Text,
                                };
                                keep_scalar(&mut scalar.value, keep);
                            }
                        }
                    }
                    ("check", Content::Map(checks)) => {
                        checks.iter_mut().for_each(keep_text_in_check);
                    }
                    _ => {}
                }
            }
        }
    }
}

fn keep_text_in_state(state: &mut Node) {
    match &mut state.content {
        Content::Scalar(_) => {}
        Content::List(states) => states.iter_mut().for_each(keep_text_in_state),
        Content::Map(entries) => {
            for Entry { key, value, .. } in entries {
                match key.as_str() {
                    "equals" => keep_scalar(value, Keep::Text),
                    "allOf" | "anyOf" => keep_text_in_state(value),
                    _ => {}
                }
            }
        }
    }
}

fn keep_text_in_check(check: &mut Entry) {
    if let Content::Map(conditions) = &mut check.value.content {
        for operand in conditions.iter_mut().filter(|entry| entry.key != "exists") {
            keep_scalar(&mut operand.value, Keep::TextAndValue);
        }
    }
}

/// What remains of a scalar whose text differs from its parsed value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Keep {
    /// `1.30` becomes the string `"1.30"`.
    Text,
    /// `1.30` becomes a pair of the text `"1.30"` and the number 1.3.
    TextAndValue,
}

fn keep_scalar(node: &mut Node, keep: Keep) {
    let keeps_type = keep == Keep::TextAndValue;
    let parsed = node.to_json().unwrap_or_default();
    let Content::Scalar(scalar) = &mut node.content else {
        return;
    };
    // A runner receives the varied value `null` as `!!null null`.
    let value = if keeps_type && scalar.has_tag && parsed.is_null() {
        null_with_text()
    } else {
        with_text(parsed, &scalar.text)
    };
    match written_text(&value) {
        None => {}
        Some(_) if keeps_type => node.content = Node::from(&value).content,
        Some(_) => scalar.resolved = ScalarValue::String,
    }
}
