//! Output files of exporters. A regular file is written atomically. A pipe or a device receives its data at the end,
//! and is never replaced. Neither is the job summary of GitHub Actions, to which the data is appended.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, IsTerminal as _, Write as _},
    os::{fd::AsFd as _, unix::fs::MetadataExt as _},
    path::{Path, PathBuf},
    sync::Arc,
};

use kperf_process::{
    atomic_file::{AtomicFile, create_parent_dirs},
    terminal,
};
use kperf_runtime::{Failure, OpenFile, failure};
use tempfile::SpooledTempFile;

use super::{
    stdout::{SPOOL_BYTES, write_spool},
    write_policy::WritePolicy,
};

/// Returns true if `path` is the job summary of GitHub Actions, which all commands of a step share.
pub fn is_job_summary(path: &Path) -> bool {
    let resolve = |path: &Path| {
        fs::canonicalize(path)
            .or_else(|_| std::path::absolute(path))
            .ok()
    };
    let summary = std::env::var_os("GITHUB_STEP_SUMMARY");
    let summary = summary.and_then(|summary| resolve(Path::new(&summary)));
    summary.is_some() && summary == resolve(path)
}

/// Returns true if `path` is a regular file that only this command writes, or does not exist. Replacing the file behind
/// a link such as `/dev/stdout` would leave the descriptor with a deleted file.
pub fn is_replaceable(path: &Path) -> bool {
    !is_job_summary(path) && path.symlink_metadata().map_or(true, |file| file.is_file())
}

/// Returns true if `path` is a pipe, a device, or a link to the standard output or error.
pub fn is_stream(path: &Path) -> bool {
    path.metadata().is_ok_and(|file| !file.is_file()) || standard_stream(path).is_some()
}

/// Duplicates the descriptor to which a link such as `/dev/stdout` points, which keeps its position in a redirected log.
#[expect(
    clippy::disallowed_methods,
    reason = "the stream is a regular file, not a terminal"
)]
fn standard_stream(path: &Path) -> Option<File> {
    let identity = |file: fs::Metadata| (file.dev(), file.ino());
    let target = identity(path.metadata().ok().filter(|_| path.is_symlink())?);
    [io::stdout().as_fd(), io::stderr().as_fd()]
        .into_iter()
        .filter_map(|stream| stream.try_clone_to_owned().ok().map(File::from))
        .find(|file| file.metadata().is_ok_and(|file| identity(file) == target))
}

/// A file being written.
pub(super) struct OutputFile {
    /// The path as the user wrote it, for messages.
    path: PathBuf,
    target: Target,
    policy: Arc<WritePolicy>,
}

enum Target {
    Regular(AtomicFile),
    /// A pipe or a device. The data is buffered and written at the end.
    Special {
        spool: SpooledTempFile,
        path: PathBuf,
    },
    /// A file that others also write. The data is buffered and appended at the end.
    Shared {
        spool: SpooledTempFile,
        file: File,
    },
}

impl OutputFile {
    /// Creates the parent directories and a temporary file next to the target, so that an unwritable destination is
    /// reported early.
    pub(super) fn create(path: &Path, policy: &Arc<WritePolicy>) -> Result<Self, Failure> {
        let target = Target::create(path).map_err(|error| write_failure(path, &error))?;
        Ok(Self {
            path: path.to_owned(),
            target,
            policy: Arc::clone(policy),
        })
    }
}

impl Target {
    fn create(path: &Path) -> io::Result<Self> {
        match fs::metadata(path) {
            Ok(metadata) if metadata.is_dir() => return Err(io::Error::other("it is a directory")),
            Ok(metadata) if !metadata.is_file() => {
                return Ok(Self::Special {
                    spool: SpooledTempFile::new(SPOOL_BYTES),
                    path: path.to_owned(),
                });
            }
            _ if is_job_summary(path) => {
                return Ok(Self::Shared {
                    spool: SpooledTempFile::new(SPOOL_BYTES),
                    file: OpenOptions::new().append(true).create(true).open(path)?,
                });
            }
            Ok(_) if let Some(file) = standard_stream(path) => {
                return Ok(Self::Shared {
                    spool: SpooledTempFile::new(SPOOL_BYTES),
                    file,
                });
            }
            // Renaming onto a symbolic link would replace the link.
            Ok(_) => return AtomicFile::create(fs::canonicalize(path)?).map(Self::Regular),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
        if path.file_name().is_none() {
            return Err(io::Error::other("the path has no file name"));
        }
        create_parent_dirs(path)?;
        AtomicFile::create(path.to_owned()).map(Self::Regular)
    }

    fn write(&mut self, chunk: &[u8]) -> io::Result<()> {
        match self {
            Self::Regular(file) => file.write(chunk),
            Self::Special { spool, .. } | Self::Shared { spool, .. } => spool.write_all(chunk),
        }
    }

    fn finish(self) -> io::Result<()> {
        match self {
            Self::Regular(file) => file.finish(),
            Self::Special { spool, path } => {
                let device = OpenOptions::new().write(true).open(path)?;
                let _stderr = terminal::lock_stderr_if_shared(device.as_fd());
                let is_terminal = device.is_terminal();
                write_spool(spool, device, is_terminal)
            }
            Self::Shared { spool, file } => write_spool(spool, file, false),
        }
    }
}

impl OpenFile for OutputFile {
    fn write(&mut self, chunk: &[u8]) -> Result<(), Failure> {
        self.policy.consume(chunk)?;
        self.target
            .write(chunk)
            .map_err(|error| write_failure(&self.path, &error))
    }

    fn finish(self: Box<Self>) -> Result<(), Failure> {
        let Self { path, target, .. } = *self;
        target
            .finish()
            .map_err(|error| write_failure(&path, &error))
    }
}

pub(super) fn write_failure(path: &Path, error: &io::Error) -> Failure {
    failure("io", format!("cannot write {}: {error}", path.display()))
}

#[cfg(test)]
mod tests;
