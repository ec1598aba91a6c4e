//! The product's own lists of flags and keys.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
};

use kperf_tests::repo_root;
use serde_json::Value;

/// The schemas in `docs/schemas`, each with the prefix of its top-level keys.
const FORMATS: [(&str, &str); 4] = [
    ("load-profile", "profile"),
    ("runner-group", "group"),
    ("incident", "incident"),
    ("operator", "operator"),
];

/// Returns the flags of a command such as `rg run`. Further words are arguments.
pub(super) fn flags(command_line: &str) -> BTreeSet<String> {
    let path = repo_root().join("tests/data/flags.json");
    let by_command: BTreeMap<String, BTreeSet<String>> =
        serde_json::from_slice(&fs::read(path).unwrap()).unwrap();
    let (_, flags) = by_command
        .into_iter()
        .find(|(command, _)| command_line.starts_with(command))
        .unwrap_or_else(|| panic!("add the command of `{command_line}` to `reference::flag_list`"));
    flags
}

/// Returns all keys, with names such as `spec.stages.rate`. The first part is a definition of the schemas, a format, or
/// `common` for the top-level keys that all formats have.
pub(super) fn keys() -> BTreeSet<String> {
    let schemas = FORMATS.map(|(name, prefix)| {
        let path = repo_root().join(format!("docs/schemas/{name}.schema.json"));
        let schema: Value = serde_json::from_slice(&fs::read(path).unwrap()).unwrap();
        (prefix, schema)
    });
    let mut keys = BTreeSet::new();
    for (prefix, schema) in &schemas {
        add_keys(schema, prefix, &mut keys);
        for (name, definition) in schema["definitions"].as_object().unwrap() {
            // The host passes `config` to a generator unread. Its keys belong to the plugin, not to the file format.
            if !name.starts_with("plugin.") {
                add_keys(definition, name, &mut keys);
            }
        }
    }
    let has_key = |prefix: &str, path: &str| keys.contains(&format!("{prefix}.{path}"));
    let is_common = |path: &str| FORMATS.iter().all(|(_, prefix)| has_key(prefix, path));
    let standard_name = |key: &String| match key.split_once('.').unwrap() {
        // The loads and disruptions of an incident are specs.
        ("load" | "disruption" | "objects", path) if has_key("spec", path) => {
            format!("spec.{path}")
        }
        ("objects", path) => format!("disruption.{path}"),
        ("profile" | "group" | "incident" | "operator", path) if is_common(path) => {
            format!("common.{path}")
        }
        _ => key.clone(),
    };
    keys.iter().map(standard_name).collect()
}

fn add_keys(schema: &Value, prefix: &str, keys: &mut BTreeSet<String>) {
    for (key, property) in schema["properties"].as_object().into_iter().flatten() {
        let path = format!("{prefix}.{key}");
        add_keys(property, &path, keys);
        keys.insert(path);
    }
    let lists = ["anyOf", "oneOf", "allOf"].map(|keyword| schema[keyword].as_array());
    let nested = ["items", "additionalProperties", "then", "else"].map(|key| schema.get(key));
    let alternatives = lists.into_iter().flatten().flatten();
    for part in alternatives.chain(nested.into_iter().flatten()) {
        add_keys(part, prefix, keys);
    }
}
