//! On-disk compilation cache, so that a plugin is compiled only once per host version and machine.
//!
//! The cache key consists of the component's digest and a hash of everything that the compiled code depends on. An
//! entry that is owned by another user, is accessible to other users, has the wrong digest or is a symlink is a cache
//! miss. Entries are written atomically, and cache errors never fail a run.
#![allow(
    unsafe_code,
    reason = "deserialising compiled code is inherently unsafe; see the SAFETY comment at the call"
)]

use std::{
    fs::{self, DirBuilder, File, OpenOptions},
    hash::{Hash, Hasher},
    io::{self, Read, Write},
    os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt},
    path::{Path, PathBuf},
    time::SystemTime,
};

use sha2::{Digest, Sha256};
use wasmtime::{Engine, component::Component};

use crate::inspect::hex;

/// Magic bytes at the start of an entry. Increment the version when the layout changes.
const MAGIC: &[u8; 16] = b"kperf-code-v001\n";
/// The prefix of [`MAGIC`] that all versions share.
const MAGIC_PREFIX: &[u8] = b"kperf-code-v";
const DIGEST_BYTES: usize = 32;
const COMPATIBILITY_CHARS: usize = 32;
const EXTENSION: &str = "code";
/// Maximum total size of all entries.
const MAX_BYTES: u64 = 1 << 30;

pub(crate) struct Cache {
    directory: PathBuf,
    /// Hash of the compiler, its settings and the machine.
    compatibility: String,
}

impl Cache {
    /// Opens or creates the cache directory. Logs a warning and returns `None` if other users can read or modify it.
    pub(crate) fn open(directory: PathBuf, engine: &Engine) -> Option<Self> {
        let result = DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&directory)
            .and_then(|()| fs::symlink_metadata(&directory))
            .and_then(|metadata| {
                if !metadata.is_dir() {
                    Err(io::Error::other("not a directory"))
                } else if !is_private_to_user(&metadata) {
                    Err(io::Error::other(
                        "the directory must be owned by the current user and have mode 0700",
                    ))
                } else {
                    Ok(())
                }
            });
        match result {
            Ok(()) => Some(Self {
                compatibility: compatibility_hash(engine),
                directory,
            }),
            Err(reason) => {
                tracing::warn!(
                    "cannot cache compiled plugins in {}: {reason}",
                    directory.display()
                );
                None
            }
        }
    }

    fn path(&self, component_sha256: &str) -> PathBuf {
        self.directory.join(format!(
            "{component_sha256}-{}.{EXTENSION}",
            self.compatibility
        ))
    }

    pub(crate) fn load(&self, engine: &Engine, component_sha256: &str) -> Option<Component> {
        let path = self.path(component_sha256);
        let entry = match read_entry(&path) {
            Ok(entry) => entry,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
            Err(error) => {
                tracing::debug!("ignoring cache entry {}: {error}", path.display());
                return None;
            }
        };
        let code = entry.get(MAGIC.len() + DIGEST_BYTES..)?;
        let component = load_code(engine, code);
        if let Err(error) = &component {
            tracing::debug!("ignoring cache entry {}: {error}", path.display());
        }
        component.ok()
    }

    /// Stores compiled code. Errors are only logged, as the next run can compile again.
    pub(crate) fn store(&self, component_sha256: &str, code: &[u8]) {
        let path = self.path(component_sha256);
        match self.write_entry(&path, code) {
            Ok(()) => evict_oldest(&self.directory, &path, MAX_BYTES, is_entry_name, is_entry),
            Err(error) => tracing::debug!("cannot write cache entry {}: {error}", path.display()),
        }
    }

    fn write_entry(&self, path: &Path, code: &[u8]) -> io::Result<()> {
        // tempfile creates files with mode 0600, so other users cannot read the entry.
        let mut file = tempfile::Builder::new()
            .prefix(".new-")
            .tempfile_in(&self.directory)?;
        file.write_all(MAGIC)?;
        file.write_all(&Sha256::digest(code))?;
        file.write_all(code)?;
        file.persist(path).map_err(|error| error.error)?;
        Ok(())
    }
}

/// Evicts the oldest cache entries until their total size is at most `max_bytes`, but never evicts `keep`. Other files
/// in the directory belong to the user and are neither removed nor counted. `is_entry_name` recognises entries by file
/// name; `is_entry` checks the content of a file before it is removed.
pub fn evict_oldest(
    directory: &Path,
    keep: &Path,
    max_bytes: u64,
    is_entry_name: impl Fn(&str) -> bool,
    is_entry: impl Fn(&Path) -> bool,
) {
    let Ok(listing) = fs::read_dir(directory) else {
        return;
    };
    let mut entries = listing
        .flatten()
        .filter(|entry| entry.file_name().to_str().is_some_and(&is_entry_name))
        .filter_map(|entry| {
            // `DirEntry::metadata` does not follow symlinks, so symlinks are never removed.
            let metadata = entry.metadata().ok().filter(fs::Metadata::is_file)?;
            Some((metadata.modified().ok()?, metadata.len(), entry.path()))
        })
        .collect::<Vec<_>>();
    entries.sort();
    let mut total: u64 = entries.iter().map(|(_, size, _)| size).sum();
    for (_, size, path) in entries {
        if total <= max_bytes {
            break;
        }
        if path != keep && (!is_entry(&path) || fs::remove_file(&path).is_ok()) {
            total = total.saturating_sub(size);
        }
    }
}

/// True if `name` has the format that [`Cache::path`] produces.
fn is_entry_name(name: &str) -> bool {
    let parts = name
        .strip_suffix(EXTENSION)
        .and_then(|name| name.strip_suffix('.'))
        .and_then(|name| name.split_once('-'));
    let is_hash = |text: &str, length| {
        text.len() == length && text.bytes().all(|byte| byte.is_ascii_hexdigit())
    };
    parts.is_some_and(|(component, compatibility)| {
        is_hash(component, 2 * DIGEST_BYTES) && is_hash(compatibility, COMPATIBILITY_CHARS)
    })
}

/// True if the file starts with the magic bytes of any version.
fn is_entry(path: &Path) -> bool {
    let mut start = [0; MAGIC_PREFIX.len()];
    open_entry(path).is_ok_and(|mut file| file.read_exact(&mut start).is_ok())
        && start == MAGIC_PREFIX
}

/// Loads compiled code. `code` must come from [`crate::wasmtime_engine::compile`], run in this process or a child, or from the cache.
pub(crate) fn load_code(engine: &Engine, code: &[u8]) -> wasmtime::Result<Component> {
    // SAFETY: wasmtime requires unmodified bytes that it produced itself. There are three possible sources. First, code
    // compiled in this process. Second, code compiled by a child process: it runs this same program, was started by
    // this process, and returns the code through a private pipe. Third, a cache entry: only `store` writes this format;
    // the entry is a regular file, opened without following symlinks; only the user running this process (or root) can
    // write to it and its directory; and its digest matches, so it is complete. The bytes used here are the bytes that
    // were checked; the file is not read again. An attacker who could forge them could already run code as this user.
    // wasmtime itself rejects code from another version, machine or configuration.
    unsafe { Component::deserialize(engine, code) }
}

/// Opens an entry. Fails if another user could have written the file.
fn open_entry(path: &Path) -> io::Result<File> {
    let file = OpenOptions::new()
        .read(true)
        .custom_flags(nix::libc::O_NOFOLLOW | nix::libc::O_NONBLOCK)
        .open(path)?;
    let metadata = file.metadata()?;
    if !metadata.is_file() || !is_private_to_user(&metadata) {
        return Err(io::Error::other(
            "not a regular file that only the current user can access",
        ));
    }
    Ok(file)
}

/// Reads the code of an entry, after checking its header, digest, owner and mode.
fn read_entry(path: &Path) -> io::Result<Vec<u8>> {
    let mut file = open_entry(path)?;
    let length = usize::try_from(file.metadata()?.len()).unwrap_or(0);
    let mut entry = Vec::with_capacity(length.min(1 << 28));
    file.read_to_end(&mut entry)?;
    let digest = entry.get(MAGIC.len()..MAGIC.len() + DIGEST_BYTES);
    let code = entry.get(MAGIC.len() + DIGEST_BYTES..);
    let intact = entry.starts_with(MAGIC)
        && matches!((digest, code), (Some(digest), Some(code)) if digest == Sha256::digest(code).as_slice());
    if !intact {
        return Err(io::Error::other("the cache entry is corrupt"));
    }
    // Mark the entry as recently used, since `evict_oldest` evicts the least recently used entries. A failure only
    // affects the eviction order.
    let _ = file.set_modified(SystemTime::now());
    Ok(entry)
}

fn is_private_to_user(metadata: &fs::Metadata) -> bool {
    metadata.uid() == nix::unistd::geteuid().as_raw() && metadata.mode() & 0o077 == 0
}

fn compatibility_hash(engine: &Engine) -> String {
    struct Sha256Hasher(Sha256);
    impl Hasher for Sha256Hasher {
        fn write(&mut self, bytes: &[u8]) {
            self.0.update(bytes);
        }
        fn finish(&self) -> u64 {
            0
        }
    }
    let mut hasher = Sha256Hasher(Sha256::new());
    engine.precompile_compatibility_hash().hash(&mut hasher);
    let hash = hex(&hasher.0.finalize());
    hash.chars().take(COMPATIBILITY_CHARS).collect()
}

#[cfg(test)]
#[path = "compilation_cache/tests.rs"]
mod tests;
