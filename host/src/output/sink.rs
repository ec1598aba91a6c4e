//! Destinations of results: files, directories, standard output, URLs.
//!
//! Input: what the user wrote after `--output NAME=`. Output: [`ExporterSink`], the one destination an exporter is given;
//! the plugin knows it by name, and neither path nor URL nor credentials ever reach it.
//!
//! * [`allowance`]: how much an exporter may write, and how it may name its files in a directory.
//! * [`file`]: a file appears whole or not at all.
//! * [`stdout`]: standard output gets its text in one piece at the end, and a terminal gets it as text.
//! * [`http`]: requests below a URL and nowhere else, with deadlines and retries.

use std::{path::PathBuf, sync::Arc};

use kperf_runtime::{BoxFuture, Delivery, Failure, OpenFile, Receipt, Sinks, failure};
use thiserror::Error;

mod allowance;
mod file;
mod http;
mod stdout;

use allowance::Allowance;

pub use http::{HttpDestination, HttpLimits};

/// Where an exporter writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Destination {
    /// Standard output.
    Stdout,
    /// A file; the parent directories are made if need be.
    File(PathBuf),
    /// A directory, made if need be, in which an exporter names its files itself.
    Directory(PathBuf),
    /// Everything below an `http://` or `https://` URL.
    Http(HttpDestination),
}

/// Why a destination cannot be used.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum DestinationError {
    /// Nothing after the `=`.
    #[error(
        "the destination is empty: give a file, a directory (ending in /), an http(s) URL, or - for stdout"
    )]
    Empty,
    /// A scheme that is not spoken here.
    #[error(
        "`{0}://` is not a destination: give a file, a directory (ending in /), an http(s) URL, or - for stdout"
    )]
    Scheme(String),
    /// A URL that cannot be read. The URL is not repeated: it may hold credentials.
    #[error("the destination URL cannot be used: {0}")]
    Url(String),
}

impl Destination {
    /// Reads `-`, a URL, or a path. A path is a directory when it ends in `/` or is one already.
    pub fn parse(text: &str) -> Result<Self, DestinationError> {
        match text {
            "" => return Err(DestinationError::Empty),
            "-" => return Ok(Self::Stdout),
            _ => {}
        }
        match text.split_once("://") {
            Some((scheme, _))
                if scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case("https") =>
            {
                HttpDestination::parse(text).map(Self::Http)
            }
            Some((scheme, _)) if is_scheme(scheme) => {
                Err(DestinationError::Scheme(scheme.to_owned()))
            }
            _ => {
                let path = PathBuf::from(text);
                Ok(if text.ends_with('/') || path.is_dir() {
                    Self::Directory(path)
                } else {
                    Self::File(path)
                })
            }
        }
    }

    /// The word an exporter is told: `stdout`, `file`, `directory` or `http`.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Stdout => "stdout",
            Self::File(_) => "file",
            Self::Directory(_) => "directory",
            Self::Http(_) => "http",
        }
    }

    pub fn is_stdout(&self) -> bool {
        matches!(self, Self::Stdout)
    }

    /// Makes the folders that it needs, and tries whether a file can be made there. Whether a URL answers is only known
    /// when something is sent.
    pub fn check(&self) -> Result<(), Failure> {
        let file = match self {
            Self::Stdout | Self::Http(_) => return Ok(()),
            Self::File(path) => path.clone(),
            Self::Directory(path) => path.join(".kperf-check"),
        };
        // A file that is dropped unfinished leaves nothing behind.
        file::File::create(&file, &Arc::default()).map(drop)
    }
}

/// Of a URL, only scheme, host and port.
impl std::fmt::Display for Destination {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Stdout => f.write_str("stdout"),
            Self::File(path) | Self::Directory(path) => write!(f, "{}", path.display()),
            Self::Http(http) => write!(f, "{http}"),
        }
    }
}

fn is_scheme(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.'))
}

/// The destinations of one exporter: exactly the one the user declared for it.
#[derive(Debug)]
pub struct ExporterSink {
    destination: Destination,
    client: http::Client,
    allowance: Arc<Allowance>,
}

impl ExporterSink {
    /// The name an exporter knows its destination by.
    pub const NAME: &'static str = "output";

    /// A destination under [`ExporterSink::NAME`].
    pub fn new(destination: Destination) -> Self {
        Self::with_limits(destination, HttpLimits::default())
    }

    /// The same with other deadlines and retries.
    pub fn with_limits(destination: Destination, limits: HttpLimits) -> Self {
        Self {
            destination,
            client: http::Client::new(limits),
            allowance: Arc::default(),
        }
    }

    /// The same for an exporter that did not come with the binary: its files in a directory have the id of the run in
    /// their names.
    pub fn of_stranger(mut self, run_id: &str) -> Self {
        self.allowance = Arc::new(Allowance::of_stranger(run_id));
        self
    }

    /// Connects to its server, if it has one, so that a wrong address is known before a run. Nothing is sent.
    pub async fn reach(&self) -> Result<(), Failure> {
        match &self.destination {
            Destination::Http(to) => self.client.reach(to).await,
            Destination::Stdout | Destination::File(_) | Destination::Directory(_) => Ok(()),
        }
    }

    /// The first request of the exporter that was refused.
    pub fn refused(&self) -> Option<&str> {
        self.allowance.refused()
    }

    fn named(&self, name: &str) -> Result<&Destination, Failure> {
        if name == Self::NAME {
            return Ok(&self.destination);
        }
        let message = format!(
            "there is no destination `{name}`; the only one is `{}`",
            Self::NAME
        );
        Err(failure("no-such-sink", message))
    }
}

impl Sinks for ExporterSink {
    fn open(&self, name: &str, file: &str) -> Result<Box<dyn OpenFile>, Failure> {
        match (self.named(name)?, file) {
            (Destination::Stdout, "") => Ok(Box::new(stdout::Stdout::new(&self.allowance))),
            (Destination::File(path), "") => {
                Ok(Box::new(file::File::create(path, &self.allowance)?))
            }
            (Destination::Directory(path), "") => {
                let message = format!(
                    "{} is a directory, and this exporter writes a single file: name the file",
                    path.display()
                );
                Err(failure("wrong-kind", message))
            }
            (Destination::Directory(path), file) => {
                let path = self.allowance.file(path, file)?;
                Ok(Box::new(file::File::create(&path, &self.allowance)?))
            }
            (other @ (Destination::Stdout | Destination::File(_)), file) => {
                let message = format!("{other} is not a directory: it has no file {file:?} in it");
                Err(failure("wrong-kind", message))
            }
            (Destination::Http(http), _) => {
                let message = format!(
                    "{http} is a URL: it takes deliveries, not a file; give a path or - instead"
                );
                Err(failure("wrong-kind", message))
            }
        }
    }

    fn send<'a>(
        &'a self,
        name: &'a str,
        delivery: Delivery,
    ) -> BoxFuture<'a, Result<Receipt, Failure>> {
        Box::pin(async move {
            match self.named(name)? {
                Destination::Http(to) => self
                    .client
                    .send(to, delivery)
                    .await
                    .map_err(|error| error.into_failure(to)),
                other => {
                    let message = format!(
                        "{other} is not a URL: nothing can be sent there; give http(s)://…"
                    );
                    Err(failure("wrong-kind", message))
                }
            }
        })
    }
}

#[cfg(test)]
mod tests;
