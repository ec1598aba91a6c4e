//! Finds the type of the field that a variable or an override fills: in a plugin's schema, in a manifest, or in the
//! host's key tables.

use kperf_variables::{Field, FieldType, is_typed_parameter, manifest_fields};
use serde_json::Value;

use super::{
    common_keys::COMMON_KEYS,
    keys::{Key, Type},
    profile::{GROUP_KEYS, PROFILE_KEYS, REQUEST_KINDS, SPEC_KEYS, request_keys},
    request_config,
};
use crate::plugins::catalog;

/// The number of `$ref`s that one lookup follows, because a schema may refer to itself.
const MAX_SCHEMA_REFERENCES: usize = 32;

/// Returns the field at `path` in `file`, if its type is known. `schema` is null for a file without a plugin.
pub(super) fn find(schema: &Value, file: &Value, path: &[String]) -> Option<Field> {
    let field_type = match declared_types(schema, path).as_slice() {
        [] => match manifest_field(file, path) {
            Some(field) => return Some(field),
            None => awaited_type(path)
                .or_else(|| host_type(schema, file, path))
                .or_else(|| generator_type(file, path)),
        },
        types => plugin_type(types),
    };
    Some(Field {
        field_type: field_type?,
        is_in_manifest: false,
    })
}

/// Returns whether a top-level key takes a single value, rather than only a list or a mapping.
pub(super) fn accepts_scalar(schema: &Value, file: &Value, key: &str) -> bool {
    let path = [key.to_owned()];
    let is_scalar = |name: &&str| !matches!(*name, "array" | "object" | "null");
    declared_types(schema, &path).iter().any(is_scalar) || host_type(schema, file, &path).is_some()
}

/// Finds the field in the outermost manifest or patch on `path`. In the `config` of a generator other than `request`,
/// the name of a key does not identify a patch.
fn manifest_field(file: &Value, mut path: &[String]) -> Option<Field> {
    let mut node = file;
    let mut is_in_other_generator = false;
    while let Some((key, rest)) = path.split_first() {
        is_in_other_generator |= key == "config" && !request_config::names_generator(node);
        let parent = node;
        node = child(parent, key)?;
        let is_patch =
            !is_in_other_generator && matches!(key.as_str(), "body" | "patch" | "update");
        let patches_manifest = key == "update" || key == "body" && parent["verb"] == "patch";
        if is_patch && let Some(field) = json_patch_field(&parent["manifest"], node, rest) {
            return Some(field);
        }
        if is_patch
            && patches_manifest
            && let Some(patch) = with_kind(node, &parent["manifest"])
            && let Some(field) = manifest_fields::find(&patch, rest)
        {
            return Some(field);
        }
        if is_patch || manifest_fields::is_manifest(node) {
            return manifest_fields::find(node, rest);
        }
        path = rest;
    }
    None
}

/// The `value` of a JSON Patch operation has the type of the field that its `path` selects.
fn json_patch_field(manifest: &Value, patch: &Value, path: &[String]) -> Option<Field> {
    let [index, key, rest @ ..] = path else {
        return None;
    };
    let operation = patch.as_array()?.get(index.parse::<usize>().ok()?)?;
    let pointer = operation["path"].as_str().filter(|_| key == "value")?;
    let tokens = Vec::from_iter(pointer.split('/').skip(1));
    manifest_fields::find_below_pointer(manifest, &tokens, &operation["value"], rest)
}

/// The states of a set-up entry may be nested. Their `equals` keeps its text, which is compared with a field of any type.
fn awaited_type(path: &[String]) -> Option<FieldType> {
    let is_state = path
        .windows(3)
        .any(|keys| keys[0] == "setup" && keys[2] == "ready");
    match path.last()?.as_str() {
        "equals" if is_state => Some(FieldType::String),
        "absent" if is_state => Some(FieldType::Boolean),
        _ => None,
    }
}

pub(super) fn value_at<'a>(file: &'a Value, path: &[String]) -> Option<&'a Value> {
    path.iter().try_fold(file, |node, key| child(node, key))
}

fn child<'a>(node: &'a Value, key: &str) -> Option<&'a Value> {
    node.get(key)
        .or_else(|| node.get(key.parse::<usize>().ok()?))
}

/// Completes a merge patch to a manifest of the patched kind.
fn with_kind(patch: &Value, manifest: &Value) -> Option<Value> {
    let mut patch = patch.as_object()?.clone();
    for key in ["apiVersion", "kind", "metadata"] {
        patch.entry(key).or_insert(manifest.get(key)?.clone());
    }
    Some(patch.into())
}

/// Finds a field of the `config` of a built-in generator. Other generators are loaded only after the substitution.
fn generator_type(file: &Value, path: &[String]) -> Option<FieldType> {
    // The path is `….requests.INDEX.config.…`. `entry_path` ends with the index, and `rest` starts with `config`.
    let is_entry = |keys: &[String]| keys[0] == "requests" && keys[2] == "config";
    let (entry_path, rest) = path.split_at(path.windows(3).position(is_entry)? + 2);
    let entry = value_at(file, entry_path)?;
    let is_request = request_config::names_generator(entry);
    match (entry["plugin"].as_str()?, rest.get(1..)?) {
        (_, [key, _, rest @ ..]) if is_request && key == "steps" => section_type("step", rest),
        (_, rest) if is_request => section_type("single-request", rest),
        // A local file takes precedence over the built-in plugin.
        (name, _) if name.ends_with(".wasm") => None,
        (name, rest) => {
            let manifest = catalog::builtin_manifest(name)?;
            plugin_type(&declared_types(&manifest.config_schema, rest))
        }
    }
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
        // A field that accepts several types has the first of them in the order of `FieldType`.
        Type::AnyOf(types) => return types.iter().filter_map(|item| value_type(item, path)).min(),
        Type::List(item) | Type::NonEmptyList(item) | Type::Map(item) => {
            // Skip the item's index or key.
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
        "single-request" | "step" => match path {
            [_, name] if key == "query" && is_typed_parameter(name) => None,
            [_] if matches!(key, "dryRun" | "force") => Some(FieldType::Boolean),
            _ => matches!(key, "name" | "query" | "headers").then_some(FieldType::String),
        },
        _ => {
            let kind = REQUEST_KINDS.iter().find(|kind| kind.key == section)?;
            [
                (kind.string_keys, FieldType::String),
                (kind.numeric_keys, FieldType::Number),
                (kind.boolean_keys, FieldType::Boolean),
            ]
            .into_iter()
            .find_map(|(keys, field_type)| keys.contains(&key).then_some(field_type))
            .filter(|_| path.len() == 1)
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
    // Next to `patternProperties` or `prefixItems`, `additionalProperties` or `items` describes only some entries.
    let unless =
        |exception: &str, key: &str| schema.get(key).filter(|_| schema[exception].is_null());
    let mut types: Vec<&str> = match path.split_first() {
        None if schema["x-keeps-text"] == true => vec!["string"],
        None => items("type")
            .chain([&schema["type"]])
            .filter_map(Value::as_str)
            .collect(),
        Some((key, rest)) => schema["properties"]
            .get(key)
            .or_else(|| unless("patternProperties", "additionalProperties"))
            .or_else(|| unless("prefixItems", "items"))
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
