//! Writes YAML in which each variable and each operand of a check has its written text, such as `1.30`.

use kperf_cluster::api::chunked_payload::sha256;
use kperf_variables::{into_parsed, written_text};

use crate::yaml_value::{self, Yaml};

pub(super) fn to_string(mut document: Yaml) -> anyhow::Result<String> {
    // A serialiser cannot write a number with a given text, so the text is written as a plain string between markers.
    // No document contains its own hash.
    let marker = format!("x{}x", sha256(yaml_value::to_string(&document)?.as_bytes()));
    mark_written_texts(&mut document, &marker);
    Ok(yaml_value::to_string(&document)?.replace(&marker, ""))
}

fn mark_written_texts(node: &mut Yaml, marker: &str) {
    match node {
        Yaml::Sequence(items) => {
            for item in items {
                mark_written_texts(item, marker);
            }
        }
        Yaml::Mapping(entries) => {
            for (key, child) in entries.iter_mut() {
                match (key.as_str(), child) {
                    (Some("variables"), Yaml::Mapping(variables)) => {
                        for (_, value) in variables.iter_mut() {
                            mark_scalar(value, marker);
                        }
                    }
                    (Some("equals" | "notEquals" | "contains"), operand) => {
                        mark_scalar(operand, marker);
                    }
                    (_, child) => mark_written_texts(child, marker),
                }
            }
        }
        _ => {}
    }
}

fn mark_scalar(scalar: &mut Yaml, marker: &str) {
    let value = serde_json::to_value(&*scalar).unwrap_or_default();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "+-.".contains(c);
    *scalar = match written_text(&value) {
        // The serialiser would write `1e-7` as `1.0e-7`.
        None if value.is_f64() => format!("{marker}{value}{marker}").into(),
        None => return,
        // The tag distinguishes the word from a missing value.
        Some("null") => format!("{marker}!!null null{marker}").into(),
        Some(text) if text.chars().all(is_plain) => format!("{marker}{text}{marker}").into(),
        Some(_) => Yaml::from(&into_parsed(value.clone())),
    };
}
