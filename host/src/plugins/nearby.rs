//! Suggests a similarly named component when a plugin file is missing.

use std::{
    fs,
    path::{Path, PathBuf},
};

use crate::terminal::closest::closest;

/// Build output directories, relative to a project.
const BUILT_IN: [&str; 3] = [
    "",
    "target/wasm32-wasip2/release",
    "target/wasm32-wasip2/debug",
];

/// Finds a component with a similar name next to `missing`, in a project of that name, or in the working directory.
pub(super) fn built(missing: &Path) -> Option<PathBuf> {
    let beside = missing.parent().unwrap_or(Path::new(""));
    let projects = [beside, &missing.with_extension(""), Path::new("")];
    let folders = projects.map(|project| BUILT_IN.map(|built| project.join(built)));
    let files = folders
        .iter()
        .flatten()
        .flat_map(|folder| components(folder));
    let files: Vec<(String, PathBuf)> = files.map(|file| (name(&file), file)).collect();
    let meant = closest(&name(missing), files.iter().map(|(name, _)| &**name))?;
    let (_, file) = files.iter().find(|(name, _)| name == meant)?;
    Some(file.clone())
}

fn components(folder: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(Path::new(".").join(folder)).into_iter();
    let files = entries.flatten().flatten();
    let files = files.map(|entry| folder.join(entry.file_name()));
    files.filter(|file| file.extension().is_some_and(|ending| ending == "wasm") && file.is_file())
}

/// Cargo replaces each `-` in a package name with `_`.
fn name(file: &Path) -> String {
    let stem = file.file_stem().unwrap_or_default();
    stem.to_string_lossy().replace('-', "_")
}
