//! Output destinations: files, directories, standard output, URLs and ConfigMaps.
//!
//! The text after `--output NAME=` becomes an [`ExporterSink`], the only destination that an exporter receives. The
//! plugin refers to it by name, and never sees the path, the URL or the credentials.
//!
//! * [`write_policy`]: limits how much an exporter may write, and how it may name files in a directory.
//! * [`file`]: writes files atomically.
//! * [`stdout`]: writes to standard output in one piece at the end, sanitised if it is a terminal.
//! * [`http`]: sends requests only below the given URL, with timeouts and retries.
//! * [`config_map`]: stores a file in a ConfigMap, from a pod.

use std::{net::Ipv4Addr, path::PathBuf, sync::Arc};

use kperf_engine::warning_header::SharedWarnings;
use kperf_runtime::{BoxFuture, Delivery, Failure, OpenFile, Receipt, Sinks, failure};
use thiserror::Error;

mod config_map;
mod file;
mod http;
mod stdout;
mod write_policy;

use write_policy::WritePolicy;

pub use config_map::ConfigMapKey;
pub use file::{is_job_summary, is_replaceable, is_stream};
pub use http::{HttpDestination, HttpLimits};

/// Where an exporter writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Destination {
    /// Standard output.
    Stdout,
    /// A file. Missing parent directories are created.
    File(PathBuf),
    /// A directory in which the exporter chooses the file names. Created if it is missing.
    Directory(PathBuf),
    /// An `http://` or `https://` URL, including all paths below it.
    Http(HttpDestination),
    /// A key of an existing ConfigMap in the namespace of this pod.
    ConfigMap(ConfigMapKey),
}

/// An invalid destination.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum DestinationError {
    /// Nothing after the `=`.
    #[error(
        "the destination is empty: expected a file, a directory (ending in /), an http(s) URL, or `-` for stdout"
    )]
    Empty,
    /// An unsupported URL scheme.
    #[error(
        "unsupported scheme `{0}://`: expected a file, a directory (ending in /), an http(s) URL, configmap://NAME/KEY.gz, or `-` for stdout"
    )]
    Scheme(String),
    /// An invalid URL. The message does not quote the URL, which may contain credentials.
    #[error("invalid destination URL: {0}")]
    Url(String),
    #[error(
        "invalid ConfigMap destination: expected configmap://NAME/KEY.gz, such as configmap://results/report.json.gz"
    )]
    ConfigMap,
}

impl Destination {
    /// Parses `-`, a URL or a path. A path is a directory if it ends in `/` or names an existing directory.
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
            Some(("configmap", rest)) => ConfigMapKey::parse(rest)
                .map(Self::ConfigMap)
                .ok_or(DestinationError::ConfigMap),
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

    /// Like [`Self::parse`], but reads `HOST:PORT[/PATH]` as an HTTP URL.
    pub fn parse_with_address(text: &str) -> Result<Self, DestinationError> {
        let authority = text.split('/').next().unwrap_or_default();
        let (host, port) = authority.rsplit_once(':').unwrap_or_default();
        // The resolver would read the file name `12:30` as the address 0.0.0.12.
        let is_number = host
            .bytes()
            .all(|byte| byte.is_ascii_digit() || byte == b'.');
        if (!is_number || host.parse::<Ipv4Addr>().is_ok()) && port.parse::<u16>().is_ok() {
            return HttpDestination::parse(&format!("http://{text}")).map(Self::Http);
        }
        Self::parse(text)
    }

    /// The sink kind that is passed to the exporter: `stdout`, `file`, `directory` or `http`.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Stdout => "stdout",
            Self::File(_) | Self::ConfigMap(_) => "file",
            Self::Directory(_) => "directory",
            Self::Http(_) => "http",
        }
    }

    pub fn is_remote(&self) -> bool {
        matches!(self, Self::Http(_) | Self::ConfigMap(_))
    }

    pub fn is_stdout(&self) -> bool {
        match self {
            Self::File(path) => ["/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"]
                .map(PathBuf::from)
                .contains(path),
            _ => matches!(self, Self::Stdout),
        }
    }

    /// Returns whether the destination is a file or a directory that is not empty.
    pub fn has_content(&self) -> bool {
        match self {
            Self::File(path) => path
                .metadata()
                .is_ok_and(|file| file.is_file() && file.len() > 0),
            Self::Directory(path) => path
                .read_dir()
                .is_ok_and(|mut files| files.next().is_some()),
            Self::Stdout | Self::Http(_) | Self::ConfigMap(_) => false,
        }
    }

    /// Creates missing directories, and checks that a file can be created there. Sends no request, because dry runs
    /// call it too.
    pub fn check(&self) -> Result<(), Failure> {
        let file = match self {
            Self::Stdout | Self::Http(_) | Self::ConfigMap(_) => return Ok(()),
            Self::File(path) => path.clone(),
            Self::Directory(path) => path.join(".kperf-check"),
        };
        // Dropping an unfinished file removes it.
        file::OutputFile::create(&file, &Arc::default()).map(drop)
    }
}

/// For a URL, shows only scheme, host and port.
impl std::fmt::Display for Destination {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Stdout => f.write_str("stdout"),
            Self::File(path) | Self::Directory(path) => write!(f, "{}", path.display()),
            Self::Http(http) => write!(f, "{http}"),
            Self::ConfigMap(config_map) => write!(f, "{config_map}"),
        }
    }
}

fn is_scheme(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.'))
}

/// The sinks of one exporter: only the destination that the user declared for it.
#[derive(Debug)]
pub struct ExporterSink {
    destination: Destination,
    client: http::Client,
    policy: Arc<WritePolicy>,
    server_warnings: SharedWarnings,
}

impl ExporterSink {
    /// The name by which an exporter refers to its destination.
    pub const NAME: &'static str = "output";

    /// Creates a sink named [`ExporterSink::NAME`].
    pub fn new(destination: Destination) -> Self {
        Self::with_limits(destination, HttpLimits::default())
    }

    /// Like [`ExporterSink::new`], with custom timeouts and retries.
    pub fn with_limits(destination: Destination, limits: HttpLimits) -> Self {
        Self {
            destination,
            client: http::Client::new(limits),
            policy: Arc::default(),
            server_warnings: SharedWarnings::default(),
        }
    }

    /// Sets the collection for the warnings of the API server that stores a ConfigMap.
    pub fn with_server_warnings(self, server_warnings: SharedWarnings) -> Self {
        Self {
            server_warnings,
            ..self
        }
    }

    /// Restricts the sink for an untrusted exporter: the names of its files in a directory contain the run ID.
    pub fn untrusted(mut self, run_id: &str) -> Self {
        self.policy = Arc::new(WritePolicy::untrusted(run_id));
        self
    }

    /// Connects to the server of a URL destination, so that a wrong address is reported before the run. Nothing is
    /// sent.
    pub async fn probe(&self) -> Result<(), Failure> {
        match &self.destination {
            Destination::Http(destination) => self.client.probe(destination).await,
            Destination::Stdout
            | Destination::File(_)
            | Destination::Directory(_)
            | Destination::ConfigMap(_) => Ok(()),
        }
    }

    /// The message of the exporter's first denied operation.
    pub fn first_denial(&self) -> Option<&str> {
        self.policy.first_denial()
    }

    fn destination_by_name(&self, name: &str) -> Result<&Destination, Failure> {
        if name == Self::NAME {
            return Ok(&self.destination);
        }
        let message = format!(
            "the exporter requested the unknown destination `{name}`; the only destination is `{}`",
            Self::NAME
        );
        Err(failure("no-such-sink", message))
    }
}

impl Sinks for ExporterSink {
    fn open(&self, name: &str, file: &str) -> Result<Box<dyn OpenFile>, Failure> {
        match (self.destination_by_name(name)?, file) {
            (Destination::Stdout, "") => Ok(Box::new(stdout::Stdout::new(&self.policy))),
            (Destination::File(path), "") => {
                Ok(Box::new(file::OutputFile::create(path, &self.policy)?))
            }
            (Destination::ConfigMap(config_map), "") => {
                let file =
                    config_map::ConfigMapFile::new(config_map, &self.policy, &self.server_warnings);
                Ok(Box::new(file))
            }
            (Destination::Directory(path), "") => {
                let message = format!(
                    "{} is a directory, but this exporter writes a single file; specify a file name",
                    path.display()
                );
                Err(failure("wrong-kind", message))
            }
            (Destination::Directory(path), file) => {
                let path = self.policy.resolve_file(path, file)?;
                Ok(Box::new(file::OutputFile::create(&path, &self.policy)?))
            }
            (
                other @ (Destination::Stdout | Destination::File(_) | Destination::ConfigMap(_)),
                file,
            ) => {
                let message = format!(
                    "cannot create file {file:?} in {other}: not a directory; specify a directory (ending in /)"
                );
                Err(failure("wrong-kind", message))
            }
            (Destination::Http(http), _) => {
                let message = format!(
                    "{http} is a URL, but this exporter writes a file; specify a path, or `-` for stdout"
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
            match self.destination_by_name(name)? {
                Destination::Http(destination) => self
                    .client
                    .send(destination, delivery)
                    .await
                    .map_err(|error| error.into_failure(destination)),
                other => {
                    let message = format!(
                        "{other} is not a URL, but this exporter sends HTTP requests; specify an http(s) URL instead"
                    );
                    Err(failure("wrong-kind", message))
                }
            }
        })
    }
}

#[cfg(test)]
mod tests;
