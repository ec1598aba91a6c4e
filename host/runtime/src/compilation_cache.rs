//! On-disk compilation cache, so that a plugin is compiled only once per host version and machine.
//!
//! The cache key consists of the component's digest and a hash of everything that the compiled code depends on. An
//! entry that is owned by another user, is accessible to other users, has the wrong checksum or is a symlink is a cache
//! miss. Entries are written atomically, and cache errors never fail a run.
//!
//! A directory of precompiled code, as in a container image, has the same format. Runs only read it, root may own it, and
//! everyone may read it.
#![allow(
    unsafe_code,
    reason = "deserialising compiled code is inherently unsafe; see the SAFETY comment at the call"
)]

use std::{
    fs::{self, DirBuilder, File, OpenOptions, Permissions},
    hash::{Hash, Hasher},
    io::{self, Read, Write},
    os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt},
    path::{Path, PathBuf},
    time::SystemTime,
};

use data_encoding::HEXLOWER;
use ring::digest::{Context, SHA256};
use wasmtime::{Engine, component::Component};

/// Magic bytes at the start of an entry. Increment the version when the layout changes.
const MAGIC: &[u8; 16] = b"kperf-code-v002\n";
/// The prefix of [`MAGIC`] that all versions share.
const MAGIC_PREFIX: &[u8] = b"kperf-code-v";
const CHECKSUM_BYTES: usize = 4;
const DIGEST_BYTES: usize = 32;
const COMPATIBILITY_CHARS: usize = 32;
const EXTENSION: &str = "code";
/// Maximum total size of all entries.
const MAX_BYTES: u64 = 1 << 30;
/// Maximum size of the buffer that is allocated before an entry is read.
const MAX_PREALLOCATED_BYTES: usize = 1 << 28;

/// Who may access a directory of compiled code and its entries.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Visibility {
    /// Only the current user.
    Private,
    /// Everyone may read, and only the owner may write. The owner is the current user or root.
    Public,
}

impl Visibility {
    fn allows(self, metadata: &fs::Metadata) -> bool {
        let (owner, mode) = (metadata.uid(), metadata.mode());
        let is_own = owner == nix::unistd::geteuid().as_raw();
        match self {
            Self::Private => is_own && mode & 0o077 == 0,
            Self::Public => (is_own || owner == 0) && mode & 0o022 == 0,
        }
    }

    fn requirement(self) -> &'static str {
        match self {
            Self::Private => "be owned by the current user and have mode 0700",
            Self::Public => {
                "be owned by root or the current user, and be writable only by its owner"
            }
        }
    }
}

pub(crate) struct Cache {
    directory: PathBuf,
    visibility: Visibility,
    /// Hash of the layout of an entry, the compiler, its settings and the CPU features.
    compatibility: String,
}

impl Cache {
    /// Opens or creates the cache directory. Logs a warning and returns `None` if other users can read or modify it.
    pub(crate) fn open(directory: &Path, engine: &Engine) -> Option<Self> {
        create_directory(directory, 0o700)
            .and_then(|()| Self::new(directory, Visibility::Private, engine))
            .inspect_err(|reason| {
                let directory = directory.display();
                tracing::warn!("cannot cache compiled plugins in {directory}: {reason}");
            })
            .ok()
    }

    /// Opens a directory of code that `portable_engine` compiled. Logs a warning and returns `None` if the directory does
    /// not exist, or if other users can modify it.
    pub(crate) fn open_precompiled(directory: &Path, portable_engine: &Engine) -> Option<Self> {
        Self::new(directory, Visibility::Public, portable_engine)
            .inspect_err(|reason| {
                let directory = directory.display();
                tracing::warn!("ignoring the precompiled plugins in {directory}: {reason}");
            })
            .ok()
    }

    /// Opens or creates a directory for [`Cache::write`] and [`Cache::open_precompiled`].
    pub(crate) fn create_precompiled(
        directory: &Path,
        portable_engine: &Engine,
    ) -> io::Result<Self> {
        create_directory(directory, 0o755)?;
        Self::new(directory, Visibility::Public, portable_engine)
    }

    fn new(directory: &Path, visibility: Visibility, engine: &Engine) -> io::Result<Self> {
        let metadata = fs::symlink_metadata(directory)?;
        if !metadata.is_dir() {
            return Err(io::Error::other("not a directory"));
        }
        if !visibility.allows(&metadata) {
            let requirement = visibility.requirement();
            return Err(io::Error::other(format!(
                "the directory must {requirement}"
            )));
        }
        Ok(Self {
            directory: directory.to_owned(),
            visibility,
            compatibility: compatibility_hash(engine),
        })
    }

    /// Returns whether there is an entry, which may still turn out to be unusable.
    pub(crate) fn contains(&self, component_sha256: &str) -> bool {
        self.path(component_sha256).exists()
    }

    fn path(&self, component_sha256: &str) -> PathBuf {
        self.directory.join(format!(
            "{component_sha256}-{}.{EXTENSION}",
            self.compatibility
        ))
    }

    pub(crate) fn load(&self, engine: &Engine, component_sha256: &str) -> Option<Component> {
        let path = self.path(component_sha256);
        let entry = match read_entry(&path, self.visibility) {
            Ok(entry) => entry,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
            Err(error) => {
                tracing::debug!("ignoring cache entry {}: {error}", path.display());
                return None;
            }
        };
        let code = entry.get(MAGIC.len() + CHECKSUM_BYTES..)?;
        let component = load_code(engine, code);
        if let Err(error) = &component {
            tracing::debug!("ignoring cache entry {}: {error}", path.display());
        }
        component.ok()
    }

    /// Stores compiled code. Errors are only logged, as the next run can compile again.
    pub(crate) fn store(&self, component_sha256: &str, code: &[u8]) {
        let path = self.path(component_sha256);
        match self.write(component_sha256, code) {
            Ok(()) => evict_oldest(&self.directory, &path, MAX_BYTES, is_entry_name, is_entry),
            Err(error) => tracing::debug!("cannot write cache entry {}: {error}", path.display()),
        }
    }

    /// Writes an entry, and evicts nothing.
    pub(crate) fn write(&self, component_sha256: &str, code: &[u8]) -> io::Result<()> {
        // tempfile creates files with mode 0600, so other users cannot read the entry.
        let mut file = tempfile::Builder::new()
            .prefix(".new-")
            .tempfile_in(&self.directory)?;
        file.write_all(MAGIC)?;
        file.write_all(&checksum(code))?;
        file.write_all(code)?;
        if self.visibility == Visibility::Public {
            file.as_file()
                .set_permissions(Permissions::from_mode(0o644))?;
        }
        file.persist(self.path(component_sha256))
            .map_err(|error| error.error)?;
        Ok(())
    }
}

/// Detects a damaged entry. Only the owner and mode protect against a forged entry, so a cryptographic hash would add nothing
/// but start-up time.
fn checksum(code: &[u8]) -> [u8; CHECKSUM_BYTES] {
    crc32fast::hash(code).to_le_bytes()
}

fn create_directory(path: &Path, mode: u32) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(mode).create(path)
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
    entries.sort_unstable();
    let mut total: u64 = entries.iter().map(|(_, size, _)| size).sum();
    for (_, size, path) in entries {
        if total <= max_bytes {
            break;
        }
        if path == keep {
            continue;
        }
        // A user's file with the name of an entry stays, but no longer counts towards the total.
        let is_users_file = !is_entry(&path);
        if is_users_file || fs::remove_file(&path).is_ok() {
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
    open_entry(path, Visibility::Private).is_ok_and(|mut file| file.read_exact(&mut start).is_ok())
        && start == MAGIC_PREFIX
}

/// Loads compiled code. `code` must come from [`crate::wasmtime_engine::compile`], run in this process or a child, or from the cache.
pub(crate) fn load_code(engine: &Engine, code: &[u8]) -> wasmtime::Result<Component> {
    // SAFETY: wasmtime requires unmodified bytes that it produced itself. There are three possible sources. First, code
    // compiled in this process. Second, code compiled by a child process: it runs this same program, was started by
    // this process, and returns the code through a private pipe. Third, an entry of the cache or of the directory of
    // precompiled code: only `write` produces this format; the entry is a regular file, opened without following
    // symlinks; only the user running this process (or root) can write to it and its directory; and its checksum matches,
    // so it is complete. The bytes used here are the bytes that were checked; the file is not read again. An attacker who
    // could forge them could already run code as this user. wasmtime itself rejects code from another version,
    // architecture or configuration, and code that needs a feature which this CPU lacks.
    unsafe { Component::deserialize(engine, code) }
}

/// Opens an entry. Fails if another user could have written the file.
fn open_entry(path: &Path, visibility: Visibility) -> io::Result<File> {
    let file = OpenOptions::new()
        .read(true)
        .custom_flags(nix::libc::O_NOFOLLOW | nix::libc::O_NONBLOCK)
        .open(path)?;
    let metadata = file.metadata()?;
    if !metadata.is_file() || !visibility.allows(&metadata) {
        return Err(io::Error::other(
            "not a regular file, or its owner or mode is unsafe",
        ));
    }
    Ok(file)
}

/// Checks the header, checksum, owner and mode of an entry. Returns the whole entry, including the header.
fn read_entry(path: &Path, visibility: Visibility) -> io::Result<Vec<u8>> {
    let mut file = open_entry(path, visibility)?;
    let length = usize::try_from(file.metadata()?.len()).unwrap_or(0);
    let mut entry = Vec::with_capacity(length.min(MAX_PREALLOCATED_BYTES));
    file.read_to_end(&mut entry)?;
    let content = entry
        .strip_prefix(MAGIC)
        .and_then(<[u8]>::split_first_chunk);
    if content.is_none_or(|(stored, code)| *stored != checksum(code)) {
        return Err(io::Error::other("the cache entry is corrupt"));
    }
    // Mark the entry as recently used, since `evict_oldest` evicts the least recently used entries. A failure only
    // affects the eviction order.
    if visibility == Visibility::Private {
        let _ = file.set_modified(SystemTime::now());
    }
    Ok(entry)
}

fn compatibility_hash(engine: &Engine) -> String {
    struct Sha256Hasher(Context);
    impl Hasher for Sha256Hasher {
        fn write(&mut self, bytes: &[u8]) {
            self.0.update(bytes);
        }
        // Unused: the digest comes from the context.
        fn finish(&self) -> u64 {
            0
        }
    }
    let mut hasher = Sha256Hasher(Context::new(&SHA256));
    hasher.write(MAGIC);
    engine.precompile_compatibility_hash().hash(&mut hasher);
    let hash = HEXLOWER.encode(hasher.0.finish().as_ref());
    hash.chars().take(COMPATIBILITY_CHARS).collect()
}

#[cfg(test)]
#[path = "compilation_cache/tests.rs"]
mod tests;
