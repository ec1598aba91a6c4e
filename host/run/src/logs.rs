//! Keeps the logs of local programs after a failed run that has no results directory of its own.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// The parent of the default results directories.
pub const RESULTS_PARENT: &str = "kperf-results";

/// Copies the `*.log` files of a temporary directory to a new results directory. Returns the sentence to print.
pub fn keep(source: &Path) -> String {
    match copy_logs(source) {
        Ok(directory) => format!("the logs are in {}", directory.display()),
        Err(error) => format!("cannot keep the logs in {RESULTS_PARENT}: {error}"),
    }
}

fn copy_logs(source: &Path) -> io::Result<PathBuf> {
    fs::create_dir_all(RESULTS_PARENT)?;
    let destination = tempfile::Builder::new()
        .prefix("logs.")
        .tempdir_in(RESULTS_PARENT)?;
    for entry in fs::read_dir(source)? {
        let entry = entry?;
        if entry
            .path()
            .extension()
            .is_some_and(|extension| extension == "log")
        {
            fs::copy(entry.path(), destination.path().join(entry.file_name()))?;
        }
    }
    let directory = destination.keep();
    Ok(Path::new(RESULTS_PARENT).join(directory.file_name().unwrap_or_default()))
}
