//! Reads files at untrusted paths, without blocking and with bounded memory.

use std::{
    fs::{File, OpenOptions},
    io::{Error, ErrorKind, Read as _, Result},
    os::unix::fs::OpenOptionsExt as _,
    path::Path,
};

/// Opens a regular file without following symbolic links. Pipes, devices and directories are errors.
pub fn open(path: &Path) -> Result<File> {
    let file = OpenOptions::new()
        .read(true)
        // Without O_NONBLOCK, opening a pipe blocks until its other end is opened.
        .custom_flags(nix::libc::O_NONBLOCK | nix::libc::O_NOFOLLOW)
        .open(path)?;
    if !file.metadata()?.is_file() {
        return Err(Error::other("not a regular file"));
    }
    Ok(file)
}

/// Reads a regular file. Fails if it is larger than `max_bytes`.
pub fn read(path: &Path, max_bytes: u64) -> Result<Vec<u8>> {
    read_limited(open(path)?, max_bytes)
}

pub fn read_limited(file: File, max_bytes: u64) -> Result<Vec<u8>> {
    let metadata = file.metadata()?;
    if metadata.len() > max_bytes {
        let mib = max_bytes >> 20;
        let message = format!("the file exceeds the limit of {mib} MiB");
        return Err(Error::new(ErrorKind::FileTooLarge, message));
    }
    // Read at most the reported size: files that the kernel generates, such as those in /proc, have size 0 and may
    // never end.
    let mut bytes = Vec::new();
    file.take(metadata.len()).read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests;
