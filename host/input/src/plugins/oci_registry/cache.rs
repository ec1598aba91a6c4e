//! Cache of registry downloads. `blobs/` stores blobs by digest, and `tags/` stores the last known digest of each tag.

use std::{
    fs::{self, DirBuilder},
    io::{self, Write as _},
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
};

use kperf_process::untrusted_file;
use kperf_runtime::evict_oldest;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use super::Reference;

/// Size limit of all blobs together. The oldest blobs are evicted first.
const MAX_BYTES: u64 = 1 << 30;

/// The cache directory. Without one, nothing is cached.
pub(super) struct Cache(pub(super) Option<PathBuf>);

impl Cache {
    /// Returns `None` if the file does not match the digest, so modified content is never returned.
    pub(super) fn blob(&self, digest: &str, max_bytes: u64) -> Option<Vec<u8>> {
        read_verified(&self.path("blobs", digest)?, digest, max_bytes)
    }

    /// The last known digest of the tag.
    pub(super) fn tag(&self, reference: &Reference) -> Option<String> {
        fs::read_to_string(self.path("tags", &reference.to_string())?).ok()
    }

    pub(super) fn store_blob(&self, digest: &str, bytes: &[u8]) {
        if let Some(path) = self.store("blobs", digest, bytes) {
            evict_oldest(
                path.parent().unwrap_or(&path),
                &path,
                MAX_BYTES,
                is_blob_name,
                is_blob,
            );
        }
    }

    /// The number of tags is not limited, because each takes only 71 bytes.
    pub(super) fn store_tag(&self, reference: &Reference, digest: &str) {
        self.store("tags", &reference.to_string(), digest.as_bytes());
    }

    fn path(&self, kind: &str, name: &str) -> Option<PathBuf> {
        let name = utf8_percent_encode(name, NON_ALPHANUMERIC).to_string();
        Some(self.0.as_ref()?.join(kind).join(name))
    }

    /// Stores a file and returns its path. A failure is only logged, because it merely costs the next run a download.
    fn store(&self, kind: &str, name: &str, bytes: &[u8]) -> Option<PathBuf> {
        let path = self.path(kind, name)?;
        let written = write(&path, bytes);
        let written = written.inspect_err(|error| {
            tracing::debug!("cannot write cache file {}: {error}", path.display())
        });
        written.is_ok().then_some(path)
    }
}

/// Reads a file if its content matches `digest`.
fn read_verified(path: &Path, digest: &str, max_bytes: u64) -> Option<Vec<u8>> {
    let bytes = untrusted_file::read(path, max_bytes).ok()?;
    (super::digest(&bytes) == digest).then_some(bytes)
}

/// Decodes the digest from the file name of a blob.
fn digest_from_name(name: &str) -> Option<String> {
    let digest = percent_decode_str(name).decode_utf8().ok()?;
    let is_digest = digest.strip_prefix("sha256:")?.len() == 64 && digest != name;
    is_digest.then(|| digest.into_owned())
}

fn is_blob_name(name: &str) -> bool {
    digest_from_name(name).is_some()
}

/// Returns whether this cache wrote the file, that is, whether its name is its digest.
fn is_blob(path: &Path) -> bool {
    let name = path.file_name().and_then(|name| name.to_str());
    let digest = name.and_then(digest_from_name);
    digest.is_some_and(|digest| read_verified(path, &digest, MAX_BYTES).is_some())
}

/// Writes a file atomically, so that concurrent readers never see partial content.
fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let directory = path.parent().unwrap_or(Path::new("."));
    // The parent directory contains compiled plugins, which other users must not modify.
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)?;
    let mut file = tempfile::NamedTempFile::new_in(directory)?;
    file.write_all(bytes)?;
    file.persist(path)?;
    Ok(())
}

#[cfg(test)]
mod tests;
