//! Backward compatibility of the current binary with released versions. `tests/data/released` has a directory for each
//! release, and its README describes the contents. Additions are allowed; removals are not.

mod before;
mod cluster;
mod commands;
mod components;
mod files;
mod reports;
mod sdk;

use std::path::{Path, PathBuf};

use kperf_tests::repository;
use serde_json::Value;

/// Returns the path of `name` in each release that has it. Panics if no release has it.
#[track_caller]
fn kept(name: &str) -> Vec<PathBuf> {
    let releases = entries(&repository().join("tests/data/released"));
    let kept = releases.iter().map(|release| release.join(name));
    let kept: Vec<PathBuf> = kept.filter(|path| path.exists()).collect();
    assert!(!kept.is_empty(), "no release has {name}");
    kept
}

/// Returns the files in this directory of every release.
#[track_caller]
fn kept_files(folder: &str) -> Vec<PathBuf> {
    let files = kept(folder).into_iter().flat_map(|folder| entries(&folder));
    files.collect()
}

#[track_caller]
fn entries(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).unwrap();
    let mut entries: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    entries.sort();
    entries
}

#[track_caller]
fn text(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap()
}

#[track_caller]
fn json(path: &Path) -> Value {
    serde_json::from_str(&text(path)).unwrap()
}

/// Asserts that `current` has all fields and elements of `released`, with the same values.
#[track_caller]
fn assert_has(today: &Value, before: &Value) {
    if let Some(lost) = lost(before, today) {
        panic!("differs from the released value at {lost}\nin {today:#}");
    }
}

/// Returns the path and the released value of the first item that is missing or different in `current`.
fn lost(before: &Value, today: &Value) -> Option<String> {
    let below = |key: &str, before, today| lost(before, today).map(|path| format!("/{key}{path}"));
    match (before, today) {
        (Value::Object(before), Value::Object(today)) => before
            .iter()
            .find_map(|(key, value)| below(key, value, today.get(key).unwrap_or(&Value::Null))),
        (Value::Array(before), Value::Array(today)) if before.len() == today.len() => {
            let pairs = before.iter().zip(today).enumerate();
            pairs
                .into_iter()
                .find_map(|(index, (before, today))| below(&index.to_string(), before, today))
        }
        _ => (before != today).then(|| format!(": {before}")),
    }
}
