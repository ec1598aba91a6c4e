//! Output files of exporters. A regular file is written atomically. A pipe or a device receives its data at the end,
//! and is never replaced.

use std::{
    fs::{self, OpenOptions},
    io::{self, IsTerminal as _, Write as _},
    path::{Path, PathBuf},
    sync::Arc,
};

use kperf_runtime::{Failure, OpenFile, failure};
use tempfile::SpooledTempFile;

use super::{
    allowance::Allowance,
    stdout::{SPOOL_BYTES, pour},
};
use crate::process::new_file::{NewFile, make_parents};

/// A file being written.
pub(super) struct File {
    /// The path as the user wrote it, for messages.
    path: PathBuf,
    target: Target,
    allowance: Arc<Allowance>,
}

enum Target {
    Regular(NewFile),
    /// A pipe or a device. The data is buffered and written at the end.
    Special {
        spool: SpooledTempFile,
        path: PathBuf,
    },
}

impl File {
    /// Creates the parent directories and a temporary file next to the target, so that an unwritable destination is
    /// reported early.
    pub(super) fn create(path: &Path, allowance: &Arc<Allowance>) -> Result<Self, Failure> {
        let target = Target::create(path).map_err(|error| cannot_write(path, &error))?;
        Ok(Self {
            path: path.to_owned(),
            target,
            allowance: Arc::clone(allowance),
        })
    }
}

impl Target {
    fn create(path: &Path) -> io::Result<Self> {
        match fs::metadata(path) {
            Ok(found) if found.is_dir() => return Err(io::Error::other("it is a directory")),
            Ok(found) if !found.is_file() => {
                return Ok(Self::Special {
                    spool: SpooledTempFile::new(SPOOL_BYTES),
                    path: path.to_owned(),
                });
            }
            // Renaming onto a symbolic link would replace the link.
            Ok(_) => return NewFile::create(fs::canonicalize(path)?).map(Self::Regular),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
        if path.file_name().is_none() {
            return Err(io::Error::other("the path has no file name"));
        }
        make_parents(path)?;
        NewFile::create(path.to_owned()).map(Self::Regular)
    }

    fn write(&mut self, chunk: &[u8]) -> io::Result<()> {
        match self {
            Self::Regular(file) => file.write(chunk),
            Self::Special { spool, .. } => spool.write_all(chunk),
        }
    }

    fn finish(self) -> io::Result<()> {
        match self {
            Self::Regular(file) => file.finish(),
            Self::Special { spool, path } => {
                let to = OpenOptions::new().write(true).open(path)?;
                let is_terminal = to.is_terminal();
                pour(spool, to, is_terminal)
            }
        }
    }
}

impl OpenFile for File {
    fn write(&mut self, chunk: &[u8]) -> Result<(), Failure> {
        self.allowance.take(chunk)?;
        self.target
            .write(chunk)
            .map_err(|error| cannot_write(&self.path, &error))
    }

    fn finish(self: Box<Self>) -> Result<(), Failure> {
        let Self { path, target, .. } = *self;
        target.finish().map_err(|error| cannot_write(&path, &error))
    }
}

pub(super) fn cannot_write(path: &Path, error: &io::Error) -> Failure {
    failure("io", format!("cannot write {}: {error}", path.display()))
}

#[cfg(test)]
mod tests;
