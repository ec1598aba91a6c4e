//! Keeps the text of unquoted scalars such as `1.30` in the `query`, `headers` and `variables` of a request.

use kperf_variables::{with_text, written_text};
use yaml::{Content, Entry, Node, ScalarValue};

/// Visits the entries of each `requests` at or below `node`.
pub(super) fn keep_text(node: &mut Node) {
    match &mut node.content {
        Content::Scalar(_) => {}
        Content::List(items) => items.iter_mut().for_each(keep_text),
        Content::Map(entries) => {
            for Entry { key, value, .. } in entries {
                match key.as_str() {
                    "requests" => keep_text_in_request(value),
                    "manifest" => {}
                    _ => keep_text(value),
                }
            }
        }
    }
}

fn keep_text_in_request(node: &mut Node) {
    match &mut node.content {
        Content::Scalar(_) => {}
        Content::List(items) => items.iter_mut().for_each(keep_text_in_request),
        Content::Map(entries) => {
            for Entry { key, value, .. } in entries {
                match (key.as_str(), &mut value.content) {
                    ("request" | "steps", _) => keep_text_in_request(value),
                    ("query" | "headers" | "variables", Content::Map(scalars)) => {
                        for scalar in scalars {
                            keep_scalar(&mut scalar.value, key == "variables");
                        }
                    }
                    _ => {}
                }
            }
        }
    }
}

fn keep_scalar(node: &mut Node, is_variable: bool) {
    let parsed = node.to_json().unwrap_or_default();
    let Content::Scalar(scalar) = &mut node.content else {
        return;
    };
    let value = with_text(parsed, &scalar.text);
    match written_text(&value) {
        None => {}
        Some(_) if is_variable => node.content = Node::from(&value).content,
        Some(_) => scalar.resolved = ScalarValue::String,
    }
}
