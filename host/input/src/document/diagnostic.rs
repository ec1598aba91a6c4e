//! Errors and warnings in an input file, with their locations.

use std::{
    fmt,
    path::{Path, PathBuf},
};

use kperf_text::file::FileError;

/// An error or a warning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// `None` for a problem with flags.
    pub file: Option<PathBuf>,
    /// 1-based line and column.
    pub position: Option<(usize, usize)>,
    /// The key path, such as `specs[0].requests[2].staleList.resource`. Empty for the whole file.
    pub path: String,
    /// Describes the problem and how to fix it.
    pub message: String,
}

/// A plugin's error about one key of its configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyError {
    /// JSON pointer (RFC 6901) to the key. Empty for the whole configuration.
    pub pointer: String,
    pub message: String,
}

impl Problem {
    pub fn in_file(file: &Path, message: impl Into<String>) -> Self {
        Self {
            file: Some(file.to_owned()),
            position: None,
            path: String::new(),
            message: message.into(),
        }
    }

    pub fn without_file(path: &str, message: impl Into<String>) -> Self {
        Self {
            file: None,
            position: None,
            path: path.to_owned(),
            message: message.into(),
        }
    }

    /// Formats the location for messages, such as `profile.yaml:12:9: specs[0].requests[2]`.
    pub fn location(&self) -> String {
        let mut parts = Vec::new();
        match (&self.file, self.position) {
            (Some(file), Some((line, column))) => {
                parts.push(format!("{}:{line}:{column}", file.display()));
            }
            (Some(file), None) => parts.push(file.display().to_string()),
            (None, Some((line, column))) => parts.push(format!("line {line}, column {column}")),
            (None, None) => {}
        }
        if !self.path.is_empty() {
            parts.push(self.path.clone());
        }
        if parts.is_empty() {
            parts.push("configuration".to_owned());
        }
        parts.join(": ")
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.location(), self.message)
    }
}

/// All errors of a profile, in file order. `Display` writes one error per line.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{}", problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
pub struct ProfileError {
    /// Never empty.
    pub problems: Vec<Problem>,
}

impl ProfileError {
    pub fn new(mut problems: Vec<Problem>) -> Self {
        // A stable sort keeps problems of one key in the order in which they were found.
        problems.sort_by_key(|problem| problem.position);
        Self { problems }
    }
}

impl From<FileError> for ProfileError {
    fn from(error: FileError) -> Self {
        Problem::in_file(&error.path, error.problem.to_string()).into()
    }
}

impl From<Problem> for ProfileError {
    fn from(problem: Problem) -> Self {
        Self {
            problems: vec![problem],
        }
    }
}
