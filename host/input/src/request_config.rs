//! The profile keys `request` and `steps`. They are short for a built-in generator, whose configuration has variables
//! and files of its own.

mod unused_keys;

use serde_json::Value;

pub use self::unused_keys::{
    payload_warning, remove_unused_variables, unused_key_warnings, uses_payload,
};
use crate::{
    document::source_map::{item_path, key_path},
    plugins::shorthands,
};

/// Returns whether `name` is that of the generator.
pub fn is_generator(name: &str) -> bool {
    name == shorthands::REQUEST
}

/// Returns whether an entry of `requests` has the long form, with `plugin` and `config`.
pub(super) fn names_generator(entry: &Value) -> bool {
    entry["plugin"].as_str().is_some_and(is_generator)
}

/// Where an entry of `requests` has the generator's configuration.
pub(super) enum ConfigLocation {
    /// An entry with `steps` is the configuration itself.
    WholeEntry,
    Key(&'static str),
}

impl ConfigLocation {
    pub(super) fn from_entry(entry: &Value) -> Self {
        if entry.get("steps").is_some() {
            Self::WholeEntry
        } else if names_generator(entry) {
            Self::Key("config")
        } else {
            Self::Key("request")
        }
    }
}

/// Visits each configuration in a file or in the configuration of a benchmark, with its path.
pub fn for_each(path: &str, value: &mut Value, visit: &mut dyn FnMut(&str, &mut Value)) {
    match value {
        Value::Array(items) => {
            for (index, item) in items.iter_mut().enumerate() {
                for_each(&item_path(path, index), item, visit);
            }
        }
        Value::Object(entries) => {
            for (key, child) in entries {
                match key.as_str() {
                    "requests" => for_each_entry(&key_path(path, key), child, visit),
                    "manifest" | "variables" => {}
                    _ => for_each(&key_path(path, key), child, visit),
                }
            }
        }
        _ => {}
    }
}

fn for_each_entry(path: &str, requests: &mut Value, visit: &mut dyn FnMut(&str, &mut Value)) {
    for (index, entry) in requests.as_array_mut().into_iter().flatten().enumerate() {
        let path = item_path(path, index);
        match ConfigLocation::from_entry(entry) {
            ConfigLocation::WholeEntry => visit(&path, entry),
            ConfigLocation::Key(key) => {
                if let Some(config) = entry.get_mut(key) {
                    visit(&key_path(&path, key), config);
                }
            }
        }
    }
}
