//! Reads user-provided text files. They may be compressed with gzip, and use any encoding that [`crate::decode`]
//! supports.

use std::{
    fs::File,
    io::{BufRead as _, BufReader, Error as IoError, ErrorKind, Read, Result as IoResult},
    path::{Path, PathBuf},
};

use flate2::bufread::MultiGzDecoder;

use crate::encoding::{NotText, decode, decoded};

/// The purpose of a file, and its size limit. Audit logs and traces have no limit; see [`stream`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kind {
    /// The description used in messages.
    pub name: &'static str,
    /// The maximum size after decompression.
    pub max_mib: u64,
    /// Whether an empty file is valid.
    may_be_empty: bool,
}

impl Kind {
    /// Used by `run`, `search` and runners.
    pub const PROFILE: Self = Self::new("a load profile", 64);
    /// Used by `rg run`.
    pub const RUNNER_GROUP: Self = Self::new("a runner group", 64);
    /// Used for `--config`.
    pub const CONFIGURATION: Self = Self::new("a configuration", 64).or_empty();
    /// Files of ClusterLoader2, kube-burner and perfscale-load-generator, with their templates and variables.
    pub const WORKLOAD: Self = Self::new("a workload file", 4).or_empty();
    /// Used for `--queries`.
    pub const QUERIES: Self = Self::new("a query file", 16);
    /// Used by `merge` and `compare`.
    pub const REPORT: Self = Self::new("a report", 1024);
    /// Used by `net run`.
    pub const MEASUREMENT: Self = Self::new("a network measurement", 16);
    /// Used by `net report`.
    pub const NETWORK_RESULTS: Self = Self::new("a network results file", 1024);
    /// Used by `net parse`.
    pub const OUTPUT: Self = Self::new("the output of a program", 256).or_empty();
    /// The file `kperf-plugins.lock`.
    pub const LOCK: Self = Self::new("a lock file", 16).or_empty();
    /// A file with a token, or with a user name and a password.
    pub const SECRET: Self = Self::new("a credentials file", 1).or_empty();

    const fn new(name: &'static str, max_mib: u64) -> Self {
        Self {
            name,
            max_mib,
            may_be_empty: false,
        }
    }

    const fn or_empty(mut self) -> Self {
        self.may_be_empty = true;
        self
    }

    pub const fn max_bytes(self) -> u64 {
        self.max_mib << 20
    }
}

/// The reason why a file could not be read. The message is meant to follow the name of the file.
#[derive(Debug, thiserror::Error)]
pub enum Problem {
    #[error("cannot be read: {0}")]
    Unreadable(IoError),
    #[error("is a directory, not a file")]
    Folder,
    /// The file contains only whitespace.
    #[error("is empty")]
    Empty,
    #[error("exceeds the limit of {} MiB for {}", .0.max_mib, .0.name)]
    TooLarge(Kind),
    #[error(transparent)]
    NotText(#[from] NotText),
}

impl From<IoError> for Problem {
    fn from(error: IoError) -> Self {
        match error.kind() {
            ErrorKind::IsADirectory => Self::Folder,
            _ => Self::Unreadable(error),
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{}: {problem}", path.display())]
pub struct FileError {
    /// The path as given by the user.
    pub path: PathBuf,
    pub problem: Problem,
}

pub fn read(path: &Path, kind: Kind) -> Result<String, FileError> {
    let text = File::open(path)
        .map_err(Problem::from)
        .and_then(|file| read_from(file, kind));
    text.map_err(|problem| FileError {
        path: path.to_owned(),
        problem,
    })
}

/// Reads the text of an open file, or of standard input.
pub fn read_from(file: impl Read + Send, kind: Kind) -> Result<String, Problem> {
    let text = decode(&bytes(file, kind)?)?.into_owned();
    if text.trim_ascii().is_empty() && !kind.may_be_empty {
        return Err(Problem::Empty);
    }
    Ok(text)
}

pub fn bytes(file: impl Read + Send, kind: Kind) -> Result<Vec<u8>, Problem> {
    let mut bytes = Vec::new();
    let mut most = unpacked(file)?.take(kind.max_bytes() + 1);
    most.read_to_end(&mut bytes)?;
    if bytes.len() as u64 > kind.max_bytes() {
        return Err(Problem::TooLarge(kind));
    }
    Ok(bytes)
}

/// Returns a reader that converts a file of any length to UTF-8. Line endings are left unchanged.
pub fn stream<'r>(file: impl Read + Send + 'r) -> IoResult<Box<dyn Read + Send + 'r>> {
    decoded(unpacked(file)?)
}

/// Returns a reader that decompresses the file if it is compressed with gzip.
pub fn unpacked<'r>(file: impl Read + Send + 'r) -> IoResult<Box<dyn Read + Send + 'r>> {
    let mut file = BufReader::with_capacity(256 << 10, file);
    if file.fill_buf()?.starts_with(GZIP) {
        return Ok(Box::new(MultiGzDecoder::new(file)));
    }
    Ok(Box::new(file))
}

const GZIP: &[u8] = &[0x1f, 0x8b];

#[cfg(test)]
mod tests;
