//! Passes environment variables, and the values of an experiment, to the templates of another tool with that tool's types.
//!
//! A file type declares either a prefix, whose variables get an inferred type, or no prefix, in which case all variables are
//! strings. A *varied* value is one that an experiment sets.

use std::path::Path;

use kperf_input::{
    file_types::{Environment, FileType},
    overrides::Override,
    settings::Origin,
};
use serde_json::{Map, Value};
use yaml::Rules;

use crate::{Warning, template_env_vars};

/// Returns an override for each environment variable that the workload's templates may use.
pub(super) fn read(environment: &Environment, workload: &Path) -> Vec<Override> {
    let variables: Map<String, Value> = if let Some(prefix) = &environment.prefix {
        std::env::vars()
            .filter(|(name, _)| name.starts_with(prefix))
            .map(|(name, text)| (name, infer_type(text)))
            .collect()
    } else if environment.names.is_empty() {
        template_env_vars::referenced_variables(workload)
            .into_iter()
            .map(|(name, text)| (name, text.into()))
            .collect()
    } else {
        let lookup = |name: String| std::env::var(&name).ok().map(|text| (name, text.into()));
        environment
            .names
            .iter()
            .cloned()
            .filter_map(lookup)
            .collect()
    };
    let origin = match environment.prefix {
        Some(_) => Origin::Environment,
        None => Origin::Default,
    };
    let to_override = |(name, value)| {
        let mut item = Override::new(&environment.into, value, origin.clone());
        // The name may contain dots.
        item.path.push(name);
        item
    };
    variables.into_iter().map(to_override).collect()
}

/// Gives an unquoted value of an experiment the type that it would have as an environment variable.
pub(super) fn type_varied(
    item: Override,
    file_type: &FileType,
    warn: &mut dyn FnMut(Warning),
) -> Vec<Override> {
    let (Some(environment), Some(text), [key, name]) = (
        &file_type.environment,
        item.unquoted_text(),
        item.path.as_slice(),
    ) else {
        return vec![item];
    };
    if !item.origin.is_varied() || file_type.variables.as_ref() != Some(key) {
        return vec![item];
    }
    let varied = |key: &str, value: Value| item.with_value(&format!("{key}.{name}"), value);
    if environment.prefix.is_none() {
        // This environment has only strings, but `{{if .NAME}}` and `{{gt .NAME 1}}` need the type of a varied value.
        let variable = varied(key, parse_without_loss(text));
        return vec![varied(&environment.into, text.into()), variable];
    }
    let value = match text.to_ascii_lowercase().as_str() {
        // A template would treat these words as true, whereas they are booleans in the tool's variable files.
        word @ ("on" | "yes" | "off" | "no") if file_type.yaml_rules() == Rules::Kubernetes => {
            matches!(word, "on" | "yes").into()
        }
        _ => infer_type(text.to_owned()),
    };
    // Unlike JSON, templates print the float 1.0 as 1.
    let digits = value.as_number().map(ToString::to_string);
    if digits.is_some_and(|digits| digits.trim_end_matches(".0") != text) {
        warn(Warning::General(format!(
            "{}: a value of {name} becomes a number with other digits, as in an environment variable; \
             to keep its text, quote it in a JSON list: --vary '{name}=[\"1.29\", \"1.30\"]'",
            item.location
        )));
    }
    vec![varied(key, value)]
}

/// Returns a boolean or a number if a template prints it as `text`, and otherwise a string.
pub(super) fn parse_without_loss(text: &str) -> Value {
    // Go prints other floats with an exponent, or without their fraction.
    let is_plain = |float: f64| (1e-4..1e6).contains(&float.abs()) && float.fract() != 0.0;
    let parsed = serde_json::from_str::<Value>(text).ok().filter(|value| {
        let is_scalar =
            value.is_boolean() || value.is_i64() || value.as_f64().is_some_and(is_plain);
        is_scalar && serde_json::to_string(value).is_ok_and(|printed| printed == text)
    });
    parsed.unwrap_or_else(|| text.into())
}

/// Infers the type of a value: integer, float, Go boolean, or else string.
fn infer_type(text: String) -> Value {
    if let Ok(number) = text.parse::<i64>() {
        return number.into();
    }
    let float = text.parse::<f64>().ok();
    if let Some(float) = float.filter(|float| float.is_finite()) {
        return float.into();
    }
    match &*text {
        "t" | "T" | "true" | "True" | "TRUE" => true.into(),
        "f" | "F" | "false" | "False" | "FALSE" => false.into(),
        _ => text.into(),
    }
}
