//! Reads `tests/data/released`, which has a directory for each release.

use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::repo_root;

/// The only release whose programs are kept.
const LATEST_RELEASE: &str = "2027-01-05";

pub fn latest_release_path(name: &str) -> PathBuf {
    let releases = repo_root().join("tests/data/released");
    releases.join(LATEST_RELEASE).join(name)
}

/// Returns the path of `name` in each release that has it. Panics if no release has it.
#[track_caller]
pub fn release_paths(name: &str) -> Vec<PathBuf> {
    let releases = sorted_entries(&repo_root().join("tests/data/released"));
    let paths = releases.iter().map(|release| release.join(name));
    let paths: Vec<PathBuf> = paths.filter(|path| path.exists()).collect();
    assert!(!paths.is_empty(), "no release has {name}");
    paths
}

/// Returns the files in this directory of every release.
#[track_caller]
pub fn release_files(directory: &str) -> Vec<PathBuf> {
    let files = release_paths(directory)
        .into_iter()
        .flat_map(|path| sorted_entries(&path));
    files.collect()
}

#[track_caller]
pub fn sorted_entries(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).unwrap();
    let mut entries: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    entries.sort();
    entries
}

#[track_caller]
pub fn read_text(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap()
}

#[track_caller]
pub fn read_json(path: &Path) -> Value {
    serde_json::from_str(&read_text(path)).unwrap()
}
