//! Writes YAML in which each variable and each operand of a check has its written text, such as `1.30`. Earlier releases read the parsed value.

use kperf_cluster::api::chunked_payload::sha256;
use kperf_variables::{into_parsed, written_text};
use serde_yaml::{Error, Value as Yaml};

pub(super) fn to_string(mut document: Yaml) -> Result<String, Error> {
    // `serde_yaml` cannot write a number with a given text, so the text is written as a string between markers. No
    // document contains its own hash.
    let marker = format!("x{}x", sha256(emit(&document)?.as_bytes()));
    mark_written_texts(&mut document, &marker);
    Ok(emit(&document)?
        .replace(&format!("\"{marker}"), "")
        .replace(&format!("{marker}\""), "")
        .replace(&marker, ""))
}

fn emit(document: &Yaml) -> Result<String, Error> {
    let text = serde_yaml::to_string(document)?;
    // The emitter indents the text after these characters, but they are line breaks only in YAML 1.1.
    if text.contains(['\u{85}', '\u{2028}', '\u{2029}']) {
        return serde_json::to_string_pretty(document).map_err(serde::ser::Error::custom);
    }
    Ok(text)
}

fn mark_written_texts(node: &mut Yaml, marker: &str) {
    match node {
        Yaml::Sequence(items) => {
            for item in items {
                mark_written_texts(item, marker);
            }
        }
        Yaml::Mapping(entries) => {
            for (key, child) in entries {
                match (key.as_str(), child) {
                    (Some("variables"), Yaml::Mapping(variables)) => {
                        for value in variables.values_mut() {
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
        None => return,
        // The tag distinguishes the word from a missing value.
        Some("null") => format!("{marker}!!null null{marker}").into(),
        Some(text) if text.chars().all(is_plain) => format!("{marker}{text}{marker}").into(),
        Some(_) => serde_yaml::to_value(into_parsed(value.clone())).unwrap_or_default(),
    };
}
