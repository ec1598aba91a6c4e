//! Atomic file writes: data is written to a temporary file in the same directory, synced and renamed.

use std::{
    fs::{self, DirBuilder, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
};

use tempfile::NamedTempFile;

/// A file that appears under its name when `finish` is called. Dropping it earlier leaves nothing behind.
pub struct AtomicFile {
    temporary: NamedTempFile,
    path: PathBuf,
}

impl AtomicFile {
    /// The directory must exist. An existing symbolic link is replaced, not followed.
    pub fn create(path: PathBuf) -> io::Result<Self> {
        // tempfile would use 0600. With 0666 the umask decides, as for any other new file. An existing file keeps its
        // mode.
        let mode =
            fs::metadata(&path).map_or(0o666, |metadata| metadata.permissions().mode() & 0o777);
        let temporary = tempfile::Builder::new()
            .prefix(".kperf-")
            .suffix(".partial")
            .permissions(fs::Permissions::from_mode(mode))
            .tempfile_in(parent(&path))?;
        Ok(Self { temporary, path })
    }

    pub fn write(&mut self, chunk: &[u8]) -> io::Result<()> {
        self.temporary.write_all(chunk)
    }

    pub fn finish(self) -> io::Result<()> {
        self.temporary.as_file().sync_all()?;
        self.temporary
            .persist(&self.path)
            .map_err(|error| error.error)?;
        sync_directory(parent(&self.path))
    }
}

/// Creates the parent directories, with the same mode as kperf.
pub fn create_parent_dirs(path: &Path) -> io::Result<()> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o750)
        .create(parent(path))
}

/// Replaces a file atomically. A symbolic link is replaced and its target stays unchanged, because another user may
/// have created the link.
pub fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = AtomicFile::create(path.to_owned())?;
    file.write(bytes)?;
    file.finish()
}

/// Atomically writes a file that only its owner may read, such as a kubeconfig.
pub fn write_private(path: &Path, bytes: &[u8]) -> io::Result<()> {
    create_parent_dirs(path)?;
    // A rename would replace a device or a pipe, such as `/dev/stdout`, so write to it directly.
    if fs::metadata(path).is_ok_and(|metadata| !metadata.is_file()) {
        return OpenOptions::new()
            .write(true)
            .mode(0o600)
            .open(path)?
            .write_all(bytes);
    }
    // tempfile creates files with mode 0600.
    let mut file = AtomicFile {
        temporary: NamedTempFile::new_in(parent(path))?,
        path: path.to_owned(),
    };
    file.write(bytes)?;
    file.finish()
}

fn parent(path: &Path) -> &Path {
    path.parent()
        .filter(|parent| !parent.as_os_str().is_empty())
        .unwrap_or(Path::new("."))
}

/// Syncs a directory, so that a crash cannot undo the rename. Some file systems do not support this; that is not an
/// error, because the file exists anyway.
fn sync_directory(path: &Path) -> io::Result<()> {
    match fs::File::open(path).and_then(|directory| directory.sync_all()) {
        Err(error)
            if matches!(
                error.kind(),
                io::ErrorKind::InvalidInput | io::ErrorKind::PermissionDenied
            ) =>
        {
            Ok(())
        }
        result => result,
    }
}

#[cfg(test)]
mod tests;
