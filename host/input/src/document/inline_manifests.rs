//! Reads the boolean and numeric fields of inline Kubernetes manifests as kubectl does.
//!
//! Input files are YAML 1.2, in which `yes` and `0400` are strings. kubectl reads them as `true` and 256. Only fields of
//! built-in kinds that cannot be strings are converted. An unknown field stays a string, which the API server rejects.

use kperf_variables::{
    FieldType,
    manifest_fields::{builtin_field_type, is_builtin},
};
use yaml::{Content, Entry, Node, Rules, ScalarValue};

/// Converts the fields of all manifests at or below `node`.
pub(super) fn resolve_typed_fields(node: &mut Node) {
    if let Some(api_version) = text_field(node, "apiVersion")
        && let Some(kind) = text_field(node, "kind").map(str::to_owned)
        && node.entry("metadata").or(node.entry("spec")).is_some()
        && !kind.ends_with("List")
    {
        if is_builtin(api_version) {
            resolve_field(node, &[kind.as_str()]);
        }
        return;
    }
    match &mut node.content {
        Content::Scalar(_) => {}
        Content::List(items) => items.iter_mut().for_each(resolve_typed_fields),
        Content::Map(entries) => {
            for entry in entries {
                resolve_typed_fields(&mut entry.value);
            }
        }
    }
}

/// `names` has the kind and the keys that lead to `node`.
fn resolve_field(node: &mut Node, names: &[&str]) {
    match &mut node.content {
        Content::Scalar(scalar) => {
            let (value, field_type) = match scalar.resolve_with(Rules::Kubernetes) {
                Some(value) if value == scalar.resolved => return,
                Some(value @ ScalarValue::Bool(_)) => (value, FieldType::Boolean),
                Some(value @ ScalarValue::Number(_)) => (value, FieldType::Number),
                _ => return,
            };
            if builtin_field_type(names) == Some(field_type) {
                scalar.resolved = value;
            }
        }
        Content::List(items) => {
            for item in items {
                resolve_field(item, names);
            }
        }
        Content::Map(entries) => {
            for Entry { key, value, .. } in entries {
                resolve_field(value, &[names, &[key.as_str()]].concat());
            }
        }
    }
}

fn text_field<'a>(node: &'a Node, key: &str) -> Option<&'a str> {
    match &node.entry(key)?.value.content {
        Content::Scalar(scalar) => Some(&scalar.text),
        _ => None,
    }
}
