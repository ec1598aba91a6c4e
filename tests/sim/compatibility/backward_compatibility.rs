//! The compatibility promise: the stored data of every release opens, and the programs of the latest release keep working.
//! `tests/data/released` has a directory for each release, and its README describes the contents.

mod cluster_objects;
mod common_keys;
mod experiments;
mod plugin_binaries;
mod public_interface;
mod reports;
mod sdk;
mod stored_formats;

use std::path::{Path, PathBuf};

use kperf_tests::repo_root;
use serde_json::Value;

/// The only release whose programs are kept.
const LATEST_RELEASE: &str = "2027-01-05";

fn latest_release_path(name: &str) -> PathBuf {
    let releases = repo_root().join("tests/data/released");
    releases.join(LATEST_RELEASE).join(name)
}

/// Returns the path of `name` in each release that has it. Panics if no release has it.
#[track_caller]
fn release_paths(name: &str) -> Vec<PathBuf> {
    let releases = sorted_entries(&repo_root().join("tests/data/released"));
    let paths = releases.iter().map(|release| release.join(name));
    let paths: Vec<PathBuf> = paths.filter(|path| path.exists()).collect();
    assert!(!paths.is_empty(), "no release has {name}");
    paths
}

/// Returns the files in this directory of every release.
#[track_caller]
fn release_files(directory: &str) -> Vec<PathBuf> {
    let files = release_paths(directory)
        .into_iter()
        .flat_map(|path| sorted_entries(&path));
    files.collect()
}

#[track_caller]
fn sorted_entries(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).unwrap();
    let mut entries: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    entries.sort();
    entries
}

#[track_caller]
fn read_text(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap()
}

#[track_caller]
fn read_json(path: &Path) -> Value {
    serde_json::from_str(&read_text(path)).unwrap()
}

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
