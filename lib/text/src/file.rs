//! Reads user-provided text files. They may be compressed with gzip, and are decoded by [`crate::decode`].

use std::{
    collections::BTreeMap,
    fs::File,
    io::{BufRead as _, BufReader, Error as IoError, ErrorKind, Read, Result as IoResult},
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
};

use flate2::bufread::MultiGzDecoder;

use crate::encoding::{EncodingError, decode, decoding_reader};

/// The purpose of a file, and its size limit. Audit logs and traces have no limit; see [`stream`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kind {
    /// The description used in messages.
    pub name: &'static str,
    /// The maximum size after decompression.
    pub max_mib: u64,
    /// Whether an empty file is valid.
    may_be_empty: bool,
    /// Whether a command reads the file several times, so that the text of a pipe must be cached.
    is_reread: bool,
}

impl Kind {
    /// Used by `run`, `search` and runners.
    pub const PROFILE: Self = Self::new("a load profile", 64).reread();
    /// Used by `rg run`.
    pub const RUNNER_GROUP: Self = Self::new("a runner group", 64).reread();
    /// Used for `--config`.
    pub const CONFIGURATION: Self = Self::new("a configuration", 64).allow_empty().reread();
    /// Files of ClusterLoader2, kube-burner and perfscale-load-generator, with their templates and variables.
    pub const WORKLOAD: Self = Self::new("a workload file", 4).allow_empty();
    /// Used for `--queries`.
    pub const QUERIES: Self = Self::new("a query file", 16).reread();
    /// Used by `merge` and `compare`.
    pub const REPORT: Self = Self::new("a report", 1024);
    /// Used by `net run`.
    pub const MEASUREMENT: Self = Self::new("a network measurement", 16);
    /// Used by `net report`.
    pub const NETWORK_RESULTS: Self = Self::new("a network results file", 1024);
    /// Used by `net parse`.
    pub const OUTPUT: Self = Self::new("the output of a program", 256).allow_empty();
    /// The file `kperf-plugins.lock`.
    pub const LOCK: Self = Self::new("a lock file", 16).allow_empty();
    /// A file with a token, or with a user name and a password.
    pub const SECRET: Self = Self::new("a credentials file", 1).allow_empty();

    const fn new(name: &'static str, max_mib: u64) -> Self {
        Self {
            name,
            max_mib,
            may_be_empty: false,
            is_reread: false,
        }
    }

    const fn allow_empty(mut self) -> Self {
        self.may_be_empty = true;
        self
    }

    const fn reread(mut self) -> Self {
        self.is_reread = true;
        self
    }

    pub const fn max_bytes(self) -> u64 {
        self.max_mib << 20
    }
}

/// The reason why a file could not be read. The message is meant to follow the name of the file.
#[derive(Debug, thiserror::Error)]
pub enum FileErrorKind {
    #[error("cannot be read: {0}")]
    Unreadable(IoError),
    #[error("is a directory, not a file")]
    Directory,
    /// The file contains only whitespace.
    #[error("is empty")]
    Empty,
    #[error("exceeds the limit of {} MiB for {}", .0.max_mib, .0.name)]
    TooLarge(Kind),
    #[error(transparent)]
    Encoding(#[from] EncodingError),
}

impl From<IoError> for FileErrorKind {
    fn from(error: IoError) -> Self {
        match error.kind() {
            ErrorKind::IsADirectory => Self::Directory,
            _ => Self::Unreadable(error),
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{}: {problem}", path.display())]
pub struct FileError {
    /// The path as given by the user.
    pub path: PathBuf,
    pub problem: FileErrorKind,
}

/// The text of each pipe that was read, because a pipe can be read only once.
fn pipe_cache() -> MutexGuard<'static, BTreeMap<PathBuf, String>> {
    static CACHE: Mutex<BTreeMap<PathBuf, String>> = Mutex::new(BTreeMap::new());
    CACHE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the text of a pipe that [`read`] has cached.
pub fn cached_pipe(path: &Path) -> Option<String> {
    pipe_cache().get(path).cloned()
}

/// Returns whether `path` is a regular file or a cached pipe.
pub fn can_reread(path: &Path) -> bool {
    path.is_file() || pipe_cache().contains_key(path)
}

pub fn read(path: &Path, kind: Kind) -> Result<String, FileError> {
    let uses_cache = kind.is_reread && !path.is_file();
    if uses_cache && let Some(text) = cached_pipe(path) {
        return Ok(text);
    }
    let text = open(path, kind)
        .and_then(|file| read_from(file, kind))
        .map_err(|problem| FileError {
            path: path.to_owned(),
            problem,
        })?;
    if uses_cache {
        pipe_cache().insert(path.to_owned(), text.clone());
    }
    Ok(text)
}

/// Opens a file, unless its size already exceeds the limit. The size of a pipe or of compressed data shows only when it is read.
pub fn open(path: &Path, kind: Kind) -> Result<File, FileErrorKind> {
    let file = File::open(path)?;
    match file.metadata()?.len() > kind.max_bytes() {
        true => Err(FileErrorKind::TooLarge(kind)),
        false => Ok(file),
    }
}

/// Reads the text of an open file, or of standard input.
pub fn read_from(file: impl Read + Send, kind: Kind) -> Result<String, FileErrorKind> {
    let text = decode(&bytes(file, kind)?)?.into_owned();
    if text.trim_ascii().is_empty() && !kind.may_be_empty {
        return Err(FileErrorKind::Empty);
    }
    Ok(text)
}

pub fn bytes(file: impl Read + Send, kind: Kind) -> Result<Vec<u8>, FileErrorKind> {
    let mut bytes = Vec::new();
    let mut limited = decompressing_reader(file)?.take(kind.max_bytes() + 1);
    limited.read_to_end(&mut bytes)?;
    if bytes.len() as u64 > kind.max_bytes() {
        return Err(FileErrorKind::TooLarge(kind));
    }
    Ok(bytes)
}

/// Returns a reader that converts a file of any length to UTF-8. Line endings are left unchanged.
pub fn stream<'r>(file: impl Read + Send + 'r) -> IoResult<Box<dyn Read + Send + 'r>> {
    Ok(Box::new(decoding_reader(decompressing_reader(file)?)))
}

/// Returns a reader that decompresses the file if it is compressed with gzip.
pub fn decompressing_reader<'r>(
    file: impl Read + Send + 'r,
) -> IoResult<Box<dyn Read + Send + 'r>> {
    let mut file = BufReader::with_capacity(256 << 10, file);
    if file.fill_buf()?.starts_with(GZIP_MAGIC) {
        return Ok(Box::new(MultiGzDecoder::new(file)));
    }
    Ok(Box::new(file))
}

const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b];

#[cfg(test)]
mod tests;
