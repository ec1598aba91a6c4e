//! Suggests a similarly named component when a plugin file is missing.

use std::{
    fs,
    path::{Path, PathBuf},
};

use kperf_process::terminal::did_you_mean::closest_match;

/// Build output directories, relative to a project.
const BUILD_DIRS: [&str; 3] = [
    "",
    "target/wasm32-wasip2/release",
    "target/wasm32-wasip2/debug",
];

/// Finds a component with a similar name next to `missing`, in a project of that name, or in the working directory.
pub(super) fn similar_component(missing: &Path) -> Option<PathBuf> {
    let parent = missing.parent().unwrap_or(Path::new(""));
    let projects = [parent, &missing.with_extension(""), Path::new("")];
    let directories = projects.map(|project| BUILD_DIRS.map(|build_dir| project.join(build_dir)));
    let files: Vec<(String, PathBuf)> = directories
        .iter()
        .flatten()
        .flat_map(|directory| components(directory))
        .map(|file| (normalised_stem(&file), file))
        .collect();
    let suggestion = closest_match(
        &normalised_stem(missing),
        files.iter().map(|(name, _)| &**name),
    )?;
    let (_, file) = files.iter().find(|(name, _)| name == suggestion)?;
    Some(file.clone())
}

fn components(directory: &Path) -> impl Iterator<Item = PathBuf> {
    let files = fs::read_dir(Path::new(".").join(directory))
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| directory.join(entry.file_name()));
    files.filter(|file| {
        file.extension()
            .is_some_and(|extension| extension == "wasm")
            && file.is_file()
    })
}

/// Cargo replaces each `-` in a package name with `_`.
fn normalised_stem(file: &Path) -> String {
    let stem = file.file_stem().unwrap_or_default();
    stem.to_string_lossy().replace('-', "_")
}
