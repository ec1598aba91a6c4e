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
const MAX_OUTPUT_GIB: u64 = 4;
/// File systems allow 255 bytes, and the run ID needs some of them.
const MAX_NAME_BYTES: usize = 200;
/// Maximum number of files that an exporter may create in a directory.
const MAX_FILES: u64 = 1000;
/// Extensions of data files, which no program executes.
const ALLOWED_EXTENSIONS: [&str; 14] = [
    "csv", "gz", "hgrm", "html", "json", "jsonl", "log", "md", "parquet", "prom", "svg", "tsv",
    "txt", "xml",
];

#[derive(Debug)]
pub(super) struct WritePolicy {
    remaining_bytes: AtomicU64,
    remaining_files: AtomicU64,
    first_denial: OnceLock<String>,
    /// The run ID to add to file names. Only set for an untrusted exporter.
    untrusted_run_id: Option<String>,
}

impl Default for WritePolicy {
    fn default() -> Self {
        Self {
            remaining_bytes: AtomicU64::new(MAX_OUTPUT_GIB << 30),
            remaining_files: AtomicU64::new(MAX_FILES),
            first_denial: OnceLock::new(),
            untrusted_run_id: None,
        }
    }
}

impl WritePolicy {
    /// The policy for an untrusted exporter.
    pub(super) fn untrusted(run_id: &str) -> Self {
        Self {
            untrusted_run_id: Some(run_id.to_owned()),
            ..Self::default()
        }
    }

    pub(super) fn first_denial(&self) -> Option<&str> {
        self.first_denial.get().map(String::as_str)
    }

    fn deny(&self, code: &str, message: String) -> Failure {
        self.first_denial.get_or_init(|| message.clone());
        failure(code, message)
    }

    /// Deducts the size of `chunk` from the quota.
    pub(super) fn consume(&self, chunk: &[u8]) -> Result<(), Failure> {
        let bytes = chunk.len() as u64;
        let deduct = |remaining: u64| remaining.checked_sub(bytes);
        match self
            .remaining_bytes
            .try_update(Ordering::Relaxed, Ordering::Relaxed, deduct)
        {
            Ok(_) => Ok(()),
            Err(_) => Err(self.deny(
                "too-large",
                format!(
                    "the exporter exceeds the limit of {MAX_OUTPUT_GIB} GiB for all files of one output"
                ),
            )),
        }
    }

    /// Validates a file name chosen by the exporter, and returns its path in `directory`. Links and pipes are rejected,
    /// because they lead outside of the directory.
    pub(super) fn resolve_file(&self, directory: &Path, name: &str) -> Result<PathBuf, Failure> {
        let extension = Path::new(name)
            .extension()
            .and_then(|extension| extension.to_str());
        let path = directory.join(match &self.untrusted_run_id {
            Some(run_id) => insert_run_id(name, run_id),
            None => name.to_owned(),
        });
        let reason = if name.contains(['/', '\\']) {
            "the name must not contain a path separator".to_owned()
        } else if name.chars().any(char::is_control) {
            "the name must not contain control characters".to_owned()
        } else if name.len() > MAX_NAME_BYTES {
            format!("the name exceeds the limit of {MAX_NAME_BYTES} bytes")
        } else if name.starts_with(['.', '-']) || name.is_empty() {
            "the name must not be empty or start with a dot or a dash".to_owned()
        } else if self.untrusted_run_id.is_some()
            && !extension.is_some_and(|extension| ALLOWED_EXTENSIONS.contains(&extension))
        {
            format!(
                "the name must end in one of these extensions: .{}",
                ALLOWED_EXTENSIONS.join(", .")
            )
        } else if path
            .symlink_metadata()
            .is_ok_and(|metadata| !metadata.is_file())
        {
            "the path exists and is not a regular file".to_owned()
        } else if self
            .remaining_files
            .try_update(Ordering::Relaxed, Ordering::Relaxed, |remaining| {
                remaining.checked_sub(1)
            })
            .is_err()
        {
            format!("the limit of {MAX_FILES} files has been reached")
        } else {
            return Ok(path);
        };
        let truncated: String = name.chars().take(64).collect();
        Err(self.deny(
            "bad-name",
            format!(
                "the exporter is not permitted to write {truncated:?} to {}: {reason}; to get this file, name it explicitly (--output NAME=FILE)",
                directory.display()
            ),
        ))
    }
}

/// Turns `a.json.gz` into `a-RUN.json.gz`.
fn insert_run_id(name: &str, run_id: &str) -> String {
    match name.split_once('.') {
        Some((stem, extensions)) => format!("{stem}-{run_id}.{extensions}"),
        None => format!("{name}-{run_id}"),
    }
}

#[cfg(test)]
mod tests;
