//! Renders the keys of a JSON Schema as a Markdown table.
//!
//! The keys of nested objects get rows of their own, such as `a.b` and `a[].b`. A `$ref` becomes a link to the heading
//! with the name of the definition.

use kperf_formats::go_duration;
use serde_json::Value;

use super::{
    markdown::{code, escape, heading_link, table},
    profile_schema,
    shared_rows::Tables,
};

const INPUT_HEADER: [&str; 4] = ["key", "type", "default", "description"];

/// Renders the tables of formats that have keys in common. The first table with a key describes that key.
pub(super) struct KeyTables(Tables<4>);

impl KeyTables {
    pub(super) fn new() -> Self {
        Self(Tables::new(INPUT_HEADER))
    }

    /// Like [`input_keys`]. Later tables refer to this table with `link`.
    pub(super) fn render(&mut self, link: String, schema: &Value, order: &[&str]) -> String {
        self.0.render(link, input_rows(schema, order))
    }
}

/// Renders the keys of a file or configuration that the user writes, starting with the top-level keys in `order`.
pub(super) fn input_keys(schema: &Value, order: &[&str]) -> String {
    table(INPUT_HEADER, &input_rows(schema, order))
}

fn input_rows(schema: &Value, order: &[&str]) -> Vec<[String; 4]> {
    let mut keys = keys(schema, "");
    keys.sort_by_key(|key| {
        let top_level = key.path.split(['.', '[']).next();
        order
            .iter()
            .position(|name| Some(*name) == top_level)
            .unwrap_or(usize::MAX)
    });
    keys.iter()
        .map(|key| {
            let default = match key.is_required {
                true => "required".to_owned(),
                false => default_value(key.schema),
            };
            [
                code(&key.path),
                type_name(key.schema),
                default,
                key.description(),
            ]
        })
        .collect()
}

/// Renders the fields of a document that kperf-host writes.
pub(super) fn output_fields(schema: &Value) -> String {
    let rows: Vec<_> = keys(schema, "")
        .iter()
        .map(|key| {
            let optional = if key.is_required { "" } else { ", optional" };
            [
                code(&key.path),
                type_name(key.schema) + optional,
                key.description(),
            ]
        })
        .collect();
    table(["field", "type", "description"], &rows)
}

/// The elements of an array, or none for any other value.
pub(super) fn elements(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

struct Key<'a> {
    path: String,
    schema: &'a Value,
    is_required: bool,
    /// The description of the alternative that has this key, if it is one of several.
    alternative_description: Option<&'a str>,
}

impl Key<'_> {
    /// The description of the key, followed by those of its allowed values.
    fn description(&self) -> String {
        let description = self.schema["description"]
            .as_str()
            .or(self.alternative_description);
        let Some(description) = description else {
            panic!(
                "the key `{}` needs a description: {}",
                self.path, self.schema
            );
        };
        let mut text = escape(description);
        for value in alternatives(self.schema.get("items").unwrap_or(self.schema)) {
            if let (Some(name), Some(meaning)) =
                (value["const"].as_str(), value["description"].as_str())
                && meaning != description
            {
                text += &format!("<br>{}: {}", code(name), escape(meaning));
            }
        }
        text
    }
}

/// Lists the keys of a schema, each followed by its nested keys. Required keys come first.
fn keys<'a>(schema: &'a Value, prefix: &str) -> Vec<Key<'a>> {
    let mut keys = Vec::new();
    let alternatives = alternatives(schema);
    let is_choice = alternatives.len() > 1;
    for object in alternatives {
        let mut properties: Vec<_> = object["properties"]
            .as_object()
            .into_iter()
            .flatten()
            .collect();
        let required_index = |name: &str| elements(&object["required"]).position(|key| key == name);
        properties.sort_by_key(|(name, _)| (required_index(name).unwrap_or(usize::MAX), *name));
        for (name, property) in properties {
            let path = format!("{prefix}{name}");
            let nested = [
                self::keys(property, &format!("{path}.")),
                property
                    .get("items")
                    .map_or_else(Vec::new, |items| self::keys(items, &format!("{path}[]."))),
            ];
            keys.push(Key {
                path,
                schema: property,
                is_required: !is_choice && required_index(name).is_some(),
                alternative_description: object["description"].as_str().filter(|_| is_choice),
            });
            keys.extend(nested.into_iter().flatten());
        }
    }
    keys
}

/// Flattens `anyOf` and `oneOf`, and omits null. A schema with a type of its own is its only alternative.
fn alternatives(schema: &Value) -> Vec<&Value> {
    match schema.get("anyOf").or(schema.get("oneOf")) {
        Some(list) if schema.get("type").is_none() => {
            elements(list).flat_map(alternatives).collect()
        }
        _ if schema["type"] == "null" => Vec::new(),
        _ => vec![schema],
    }
}

fn type_name(schema: &Value) -> String {
    let mut names: Vec<String> = alternatives(schema)
        .into_iter()
        .flat_map(type_names)
        .collect();
    names.dedup();
    match names.split_last() {
        Some((last, [])) => last.clone(),
        Some((last, others)) => format!("{} or {last}", others.join(", ")),
        None => "any".to_owned(),
    }
}

fn type_names(schema: &Value) -> Vec<String> {
    if let Some(reference) = schema["$ref"].as_str() {
        let name = reference.rsplit('/').next().unwrap();
        let page = if profile_schema::defines(name) {
            "load-profile.md"
        } else {
            ""
        };
        return vec![heading_link(name, page, name)];
    }
    let values: Vec<String> = elements(&schema["enum"])
        .chain(schema.get("const"))
        .filter(|value| !value.is_null())
        .map(|value| code(flow_yaml(value)))
        .collect();
    if !values.is_empty() {
        return values;
    }
    let types = elements(&schema["type"])
        .chain([&schema["type"]])
        .filter_map(Value::as_str);
    types
        .filter(|name| *name != "null")
        .map(|name| match name {
            "array" => container("list", &schema["items"]),
            "object" => container("map", &schema["additionalProperties"]),
            "integer" | "number" => format!("{name}{}", range(schema)),
            _ => name.to_owned(),
        })
        .collect()
}

fn container(name: &str, element: &Value) -> String {
    match type_name(element).as_str() {
        "any" => name.to_owned(),
        element @ ("string" | "number" | "integer" | "map") => format!("{name} of {element}s"),
        "string or map" => format!("{name} of strings or maps"),
        element => format!("{name} of {element}"),
    }
}

/// Describes the limits of a number, except for a mere minimum of 0.
fn range(schema: &Value) -> String {
    let limit = |keyword: &str| schema[keyword].as_f64();
    match (
        limit("minimum"),
        limit("exclusiveMinimum"),
        limit("maximum"),
    ) {
        (Some(min), _, Some(max)) => format!(" ({min} to {max})"),
        (_, Some(min), Some(max)) => format!(" (> {min}, ≤ {max})"),
        (_, Some(min), None) => format!(" (> {min})"),
        (Some(min), _, None) if min != 0.0 => format!(" (≥ {min})"),
        (_, _, Some(max)) => format!(" (≤ {max})"),
        _ => String::new(),
    }
}

fn default_value(schema: &Value) -> String {
    let default = &schema["default"];
    // The schemas of perfscale workloads give durations as `{"ns": N}`.
    if let Some(ns) = default["ns"].as_u64() {
        return code(go_duration::format(ns));
    }
    match flow_yaml(default).as_str() {
        "null" | "\"\"" | "[]" | "{}" => String::new(),
        text => code(text),
    }
}

/// Formats a value as a user would write it on one line of YAML.
pub(super) fn flow_yaml(value: &Value) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:".contains(c);
    match value {
        Value::String(text) if !text.is_empty() && text.chars().all(is_plain) => text.clone(),
        Value::Number(number) if number.is_f64() => number.as_f64().unwrap().to_string(),
        Value::Array(items) => format!(
            "[{}]",
            items.iter().map(flow_yaml).collect::<Vec<_>>().join(", ")
        ),
        Value::Object(map) => {
            let entries = map
                .iter()
                .map(|(key, value)| format!("{key}: {}", flow_yaml(value)));
            format!("{{{}}}", entries.collect::<Vec<_>>().join(", "))
        }
        other => other.to_string(),
    }
}
