//! The compatibility promise: the stored data of every release opens, and the programs of the latest release keep working.
//! `tests/data/released` has a directory for each release, and its README describes the contents.

mod cluster_objects;
mod common_keys;
mod experiments;
mod plugin_binaries;
mod reports;
mod sdk;
mod stored_formats;

use kperf_tests::released_data::{
    latest_release_path, read_json, read_text, release_files, release_paths, sorted_entries,
};
use serde_json::Value;

/// Asserts that `current` has all fields and elements of `released`, with the same values.
#[track_caller]
fn assert_superset(current: &Value, released: &Value) {
    if let Some(mismatch) = first_mismatch(released, current) {
        panic!("differs from the released value at {mismatch}\nin {current:#}");
    }
}

/// Returns the path and the released value of the first item that is missing or different in `current`.
fn first_mismatch(released: &Value, current: &Value) -> Option<String> {
    let child_mismatch = |key: &str, released, current| {
        first_mismatch(released, current).map(|path| format!("/{key}{path}"))
    };
    match (released, current) {
        (Value::Object(released), Value::Object(current)) => {
            released.iter().find_map(|(key, value)| {
                child_mismatch(key, value, current.get(key).unwrap_or(&Value::Null))
            })
        }
        (Value::Array(released), Value::Array(current)) if released.len() == current.len() => {
            let pairs = released.iter().zip(current).enumerate();
            pairs.into_iter().find_map(|(index, (released, current))| {
                child_mismatch(&index.to_string(), released, current)
            })
        }
        _ => (released != current).then(|| format!(": {released}")),
    }
}
