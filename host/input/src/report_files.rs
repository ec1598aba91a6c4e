//! Finds and reads saved reports.

use std::{
    io::{self, Read},
    path::{Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_results::stored_report::{self, SavedResults};
use kperf_text::file::{self, FileErrorKind, Kind};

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

/// The name that `gzip` gives a file.
pub fn compressed_path(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".gz");
    name.into()
}

/// Returns the compressed file, if `gzip` has replaced the file at `path`.
pub fn stored_path(path: PathBuf) -> PathBuf {
    let compressed = compressed_path(&path);
    match !path.exists() && compressed.is_file() {
        true => compressed,
        false => path,
    }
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

/// Loads a file, or standard input if the path is `-`. The caller adds the path to errors.
pub fn read_saved_results(path: &Path) -> anyhow::Result<SavedResults> {
    let source: Box<dyn Read> = match path == Path::new("-") {
        true => Box::new(io::stdin()),
        false => Box::new(file::open(path, Kind::REPORT)?),
    };
    let (mut bytes, max_bytes) = (Vec::new(), Kind::REPORT.max_bytes());
    (source.take(max_bytes + 1))
        .read_to_end(&mut bytes)
        .map_err(FileErrorKind::from)?;
    ensure!(
        bytes.len() as u64 <= max_bytes,
        FileErrorKind::TooLarge(Kind::REPORT)
    );
    stored_report::load(&bytes)
}
