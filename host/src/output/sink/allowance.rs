//! Limits on an exporter's writes: a byte quota, and rules for file names in a directory.
//!
//! A directory is rarely empty, and a file name alone can do harm: shells read `.bashrc`, and `make` reads `Makefile`.
//! File names chosen by an untrusted exporter must therefore have a data extension, and the run ID is added to them.
//! Such files cannot replace other files, and no program reads them automatically. An output with a denied operation
//! counts as failed, even if its exporter ignores the error.

use std::{
    path::{Path, PathBuf},
    sync::{
        OnceLock,
        atomic::{AtomicU64, Ordering},
    },
};

use kperf_runtime::{Failure, failure};

/// Maximum total size of one output's files, in GiB. A report must fit into the memory of its exporter (256 MiB by
/// default), and its text form is a small multiple of that size.
const MOST_GIB: u64 = 4;
/// File systems allow 255 bytes, and the run ID needs some of them.
const NAME_BYTES: usize = 200;
/// Maximum number of files that an exporter may create in a directory.
const MOST_FILES: u64 = 1000;
/// Extensions of data files, which no program executes.
const ENDINGS: [&str; 14] = [
    "csv", "gz", "hgrm", "html", "json", "jsonl", "log", "md", "parquet", "prom", "svg", "tsv",
    "txt", "xml",
];

#[derive(Debug)]
pub(super) struct Allowance {
    left_bytes: AtomicU64,
    left_files: AtomicU64,
    refused: OnceLock<String>,
    /// The run ID to add to file names. Only set for an untrusted exporter.
    run: Option<String>,
}

impl Default for Allowance {
    fn default() -> Self {
        Self {
            left_bytes: AtomicU64::new(MOST_GIB << 30),
            left_files: AtomicU64::new(MOST_FILES),
            refused: OnceLock::new(),
            run: None,
        }
    }
}

impl Allowance {
    /// The policy for an untrusted exporter.
    pub(super) fn of_stranger(run_id: &str) -> Self {
        Self {
            run: Some(run_id.to_owned()),
            ..Self::default()
        }
    }

    pub(super) fn refused(&self) -> Option<&str> {
        self.refused.get().map(String::as_str)
    }

    fn refuse(&self, code: &str, message: String) -> Failure {
        self.refused.get_or_init(|| message.clone());
        failure(code, message)
    }

    /// Deducts the size of `chunk` from the quota.
    pub(super) fn take(&self, chunk: &[u8]) -> Result<(), Failure> {
        let bytes = chunk.len() as u64;
        let take = |left: u64| left.checked_sub(bytes);
        match self
            .left_bytes
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, take)
        {
            Ok(_) => Ok(()),
            Err(_) => Err(self.refuse(
                "too-large",
                format!(
                    "the exporter exceeds the limit of {MOST_GIB} GiB for all files of one output"
                ),
            )),
        }
    }

    /// Validates a file name chosen by the exporter, and returns its path in `directory`. Links and pipes are rejected,
    /// because they lead outside of the directory.
    pub(super) fn file(&self, folder: &Path, name: &str) -> Result<PathBuf, Failure> {
        let ending = Path::new(name)
            .extension()
            .and_then(|ending| ending.to_str());
        let path = folder.join(match &self.run {
            Some(run) => with_run(name, run),
            None => name.to_owned(),
        });
        let why = if name.contains(['/', '\\'])
            || name.chars().any(char::is_control)
            || name.len() > NAME_BYTES
        {
            "the name must be a single path component of at most 200 bytes, without control characters"
                .to_owned()
        } else if name.starts_with(['.', '-']) || name.is_empty() {
            "the name must not be empty or start with a dot or a dash".to_owned()
        } else if self.run.is_some() && !ending.is_some_and(|ending| ENDINGS.contains(&ending)) {
            format!("the name must end in one of .{}", ENDINGS.join(", ."))
        } else if path.symlink_metadata().is_ok_and(|there| !there.is_file()) {
            "the path exists and is not a regular file".to_owned()
        } else if self
            .left_files
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, |left| {
                left.checked_sub(1)
            })
            .is_err()
        {
            format!("the limit of {MOST_FILES} files has been reached")
        } else {
            return Ok(path);
        };
        let shown: String = name.chars().take(64).collect();
        Err(self.refuse(
            "bad-name",
            format!(
                "the exporter may not write {shown:?} to {}: {why}; to get this file, name it explicitly (--output NAME=FILE)",
                folder.display()
            ),
        ))
    }
}

/// Turns `a.json.gz` into `a-RUN.json.gz`.
fn with_run(name: &str, run: &str) -> String {
    match name.split_once('.') {
        Some((stem, endings)) => format!("{stem}-{run}.{endings}"),
        None => format!("{name}-{run}"),
    }
}

#[cfg(test)]
mod tests;
