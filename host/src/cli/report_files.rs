//! Expands file and directory arguments into report paths.

use std::{
    io,
    path::{Path, PathBuf},
};

use anyhow::Context as _;

use crate::process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};

/// Returns the report paths in argument order. The files of a directory are sorted by name.
pub fn expand_paths(arguments: &[PathBuf]) -> Result<Vec<PathBuf>, ExitError> {
    let mut paths = Vec::with_capacity(arguments.len());
    for path in arguments {
        if !path.is_dir() {
            paths.push(path.clone());
            continue;
        }
        let mut files = list_reports(path)
            .with_context(|| format!("cannot read directory {}", path.display()))
            .or_exit(Exit::Usage)?;
        if files.is_empty() {
            bail_usage!("no .json or .json.gz files in directory {}", path.display());
        }
        files.sort();
        paths.append(&mut files);
    }
    Ok(paths)
}

fn list_reports(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_hidden = name.starts_with('.');
        if !is_hidden && (name.ends_with(".json") || name.ends_with(".json.gz")) && path.is_file() {
            paths.push(path);
        }
    }
    Ok(paths)
}
