//! Finds the type of the field that a variable or an override fills: in a manifest, in a plugin's schema, or in the
//! host's key tables.

use kperf_variables::{Field, FieldType, manifest_fields};
use serde_json::Value;

use super::{
    common_keys::COMMON_KEYS,
    keys::{Key, Type},
    profile::{GROUP_KEYS, PROFILE_KEYS, REQUEST_KINDS, SPEC_KEYS, request_keys},
};

/// The number of `$ref`s that one lookup follows, because a schema may refer to itself.
const MAX_SCHEMA_REFERENCES: usize = 32;

/// Returns the field at `path` in `file`, if its type is known. `schema` is null for a file without a plugin.
pub(super) fn find(schema: &Value, file: &Value, path: &[String]) -> Option<Field> {
    manifest_fields::find(file, path).or_else(|| {
        let field_type = match declared_types(schema, path).as_slice() {
            [] => host_type(schema, file, path),
            types => plugin_type(types),
        };
        Some(Field {
            field_type: field_type?,
            is_in_manifest: false,
        })
    })
}

/// If a plugin accepts several scalar types, they may have different meanings.
fn plugin_type(json_types: &[&str]) -> Option<FieldType> {
    let mut types = json_types.iter().filter_map(|name| match *name {
        "integer" | "number" => Some(FieldType::Number),
        "boolean" => Some(FieldType::Boolean),
        "string" => Some(FieldType::String),
        _ => None,
    });
    let first = types.next()?;
    types.all(|other| other == first).then_some(first)
}

fn host_type(schema: &Value, file: &Value, path: &[String]) -> Option<FieldType> {
    // The entries of a plugin's list are loads if they have requests.
    if let [key, index, rest @ ..] = path
        && let Ok(index) = index.parse::<usize>()
        && file[key][index]["requests"].is_array()
    {
        return key_type(SPEC_KEYS, rest);
    }
    if schema.is_null() {
        key_type(&[COMMON_KEYS, PROFILE_KEYS, GROUP_KEYS].concat(), path)
    } else {
        key_type(COMMON_KEYS, path)
    }
}

fn key_type(keys: &[Key], path: &[String]) -> Option<FieldType> {
    let (name, rest) = path.split_first()?;
    let key = keys.iter().find(|key| key.name == name)?;
    value_type(&key.value_type, rest)
}

fn value_type(declared: &Type, path: &[String]) -> Option<FieldType> {
    let scalar = match declared {
        Type::Any => return None,
        Type::AnyOf(types) => return types.iter().filter_map(|item| value_type(item, path)).min(),
        Type::List(item) | Type::NonEmptyList(item) | Type::Map(item) => {
            return value_type(item, path.get(1..)?);
        }
        Type::Mapping(keys) => return key_type(keys, path),
        Type::Named(name) => return section_type(name, path),
        Type::String | Type::Enum(_) => FieldType::String,
        Type::Boolean => FieldType::Boolean,
        Type::Integer
        | Type::Version(_)
        | Type::Range(..)
        | Type::Count(_)
        | Type::Duration
        | Type::Rate
        | Type::Status => FieldType::Number,
    };
    path.is_empty().then_some(scalar)
}

fn section_type(section: &str, path: &[String]) -> Option<FieldType> {
    let key = path.first()?.as_str();
    match section {
        "profile" => key_type(PROFILE_KEYS, path),
        "spec" => key_type(SPEC_KEYS, path),
        "request" => key_type(&request_keys(), path),
        "single-request" | "step" => {
            matches!(key, "name" | "query" | "headers").then_some(FieldType::String)
        }
        _ => {
            let kind = REQUEST_KINDS.iter().find(|kind| kind.key == section)?;
            if kind.string_keys.contains(&key) {
                Some(FieldType::String).filter(|_| path.len() == 1)
            } else {
                kind.other_keys.contains(&key).then_some(FieldType::Number)
            }
        }
    }
}

/// Returns the JSON types that a plugin's schema allows at `path`.
pub(super) fn declared_types<'a>(schema: &'a Value, path: &[String]) -> Vec<&'a str> {
    types_at(schema, schema, path, &mut 0)
}

fn types_at<'a>(
    root: &'a Value,
    schema: &'a Value,
    path: &[String],
    references: &mut usize,
) -> Vec<&'a str> {
    let items = |key: &str| schema[key].as_array().into_iter().flatten();
    let mut types: Vec<&str> = match path.split_first() {
        None => items("type")
            .chain([&schema["type"]])
            .filter_map(Value::as_str)
            .collect(),
        Some((key, rest)) => schema["properties"]
            .get(key)
            .or_else(|| schema.get("additionalProperties"))
            .or_else(|| schema.get("items"))
            .map_or_else(Vec::new, |child| types_at(root, child, rest, references)),
    };
    for variant in items("anyOf").chain(items("oneOf")) {
        types.extend(types_at(root, variant, path, references));
    }
    let target = schema["$ref"]
        .as_str()
        .and_then(|reference| root.pointer(reference.strip_prefix('#')?));
    if let Some(target) = target.filter(|_| *references < MAX_SCHEMA_REFERENCES) {
        *references += 1;
        types.extend(types_at(root, target, path, references));
    }
    types
}
