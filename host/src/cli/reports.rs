//! Expands file and directory arguments into report paths.

use std::{
    io,
    path::{Path, PathBuf},
};

use anyhow::Context as _;

use crate::process::exit::{Exit, Failed, OrExit as _, bail_usage};

/// Returns the report paths in argument order. The files of a directory are sorted by name.
pub fn documents(given: &[PathBuf]) -> Result<Vec<PathBuf>, Failed> {
    let mut documents = Vec::with_capacity(given.len());
    for path in given {
        if !path.is_dir() {
            documents.push(path.clone());
            continue;
        }
        let mut inside = of_folder(path)
            .with_context(|| format!("cannot read directory {}", path.display()))
            .or_exit(Exit::Usage)?;
        if inside.is_empty() {
            bail_usage!("no .json or .json.gz files in directory {}", path.display());
        }
        inside.sort();
        documents.append(&mut inside);
    }
    Ok(documents)
}

fn of_folder(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut documents = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_hidden = name.starts_with('.');
        if !is_hidden && (name.ends_with(".json") || name.ends_with(".json.gz")) && path.is_file() {
            documents.push(path);
        }
    }
    Ok(documents)
}
