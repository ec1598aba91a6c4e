//! Tool errors: an error class and the tool's own message.

use std::fmt;

/// Why a run produced no metrics. If several classes apply, the first in this list takes precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ErrorClass {
    /// The command was killed at its time limit, or the tool timed out waiting for a response.
    TimedOut,
    /// Stopped by a signal, so any results cover only part of the run.
    Interrupted,
    /// Nothing listens at the server's address.
    ConnectionRefused,
    /// The server is busy with another test.
    ServerBusy,
    /// The server's name cannot be resolved.
    HostUnresolved,
    /// The peer closed the connection during the test.
    ConnectionLost,
    /// The tool rejected its command line.
    Usage,
    /// The output is incomplete.
    Truncated,
    /// No output at all.
    Empty,
    /// The output is well-formed, but has no measurements.
    NoData,
    Malformed,
}

impl ErrorClass {
    pub const ALL: [Self; 11] = [
        Self::TimedOut,
        Self::Interrupted,
        Self::ConnectionRefused,
        Self::ServerBusy,
        Self::HostUnresolved,
        Self::ConnectionLost,
        Self::Usage,
        Self::Truncated,
        Self::Empty,
        Self::NoData,
        Self::Malformed,
    ];

    /// The name of the class in reports and metric labels, such as `timed_out`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::TimedOut => "timed_out",
            Self::Interrupted => "interrupted",
            Self::ConnectionRefused => "connection_refused",
            Self::ServerBusy => "server_busy",
            Self::HostUnresolved => "host_unresolved",
            Self::ConnectionLost => "connection_lost",
            Self::Usage => "usage",
            Self::Truncated => "truncated",
            Self::Empty => "empty",
            Self::NoData => "no_data",
            Self::Malformed => "malformed",
        }
    }

    /// Classifies a message by phrases that the tools or the C and Go libraries use.
    ///
    /// Only phrases are compared, not whole messages, because the rest of the wording differs between versions of a
    /// tool.
    pub fn from_message(message: &str) -> Option<Self> {
        let message = message.to_lowercase();
        PHRASES
            .iter()
            .find(|(_, phrases)| phrases.iter().any(|phrase| message.contains(phrase)))
            .map(|&(class, _)| class)
    }
}

/// In order of precedence, lower case.
const PHRASES: [(ErrorClass, &[&str]); 7] = [
    (
        ErrorClass::TimedOut,
        &["timed out", "i/o timeout", "deadline exceeded"],
    ),
    (
        ErrorClass::Interrupted,
        &["the client has terminated", "interrupt - "],
    ),
    (
        ErrorClass::ConnectionRefused,
        &[
            "connection refused",
            "failed to connect",
            "are you sure there is a netserver",
        ],
    ),
    (ErrorClass::ServerBusy, &["server is busy"]),
    (
        ErrorClass::HostUnresolved,
        &[
            "name or service not known",
            "temporary failure in name resolution",
            "no address associated with hostname",
            "no such host",
            "could not resolve",
            "unable to lookup",
            "because of lookup",
            "getaddrinfo failed",
        ],
    ),
    (
        ErrorClass::ConnectionLost,
        &[
            "connection reset by peer",
            "broken pipe",
            "server has terminated",
            "control socket has closed",
            "server not responding",
            "partial response",
            "unexpected eof",
        ],
    ),
    (
        ErrorClass::Usage,
        &[
            "usage:",
            "parameter error",
            "invalid option",
            "unrecognized option",
            "option requires an argument",
            "flag provided but not defined",
            "bad test",
            "bad option",
            "bad argument",
            "unknown to this netperf",
            "could not open output selection file",
        ],
    ),
];

impl fmt::Display for ErrorClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ToolError {
    pub class: ErrorClass,
    /// The tool's own message if there is one, otherwise a description of the problem with its output. One line of
    /// limited length.
    pub message: String,
}

/// Maximum message length in characters: enough for a sentence from any tool, but not for a usage text.
const MAX_MESSAGE_CHARS: usize = 500;

impl ToolError {
    /// Creates an error. The message is truncated to one line of limited length, without control characters.
    pub fn new(class: ErrorClass, message: impl AsRef<str>) -> Self {
        let line = message.as_ref().trim().lines().next().unwrap_or_default();
        let message: String = line
            .chars()
            .map(|char| if char.is_control() { ' ' } else { char })
            .take(MAX_MESSAGE_CHARS)
            .collect();
        let message = match message.trim() {
            "" => "the measurement tool printed no error message".to_owned(),
            message => message.to_owned(),
        };
        Self { class, message }
    }

    pub fn malformed(message: impl AsRef<str>) -> Self {
        Self::new(ErrorClass::Malformed, message)
    }

    pub fn truncated(message: impl AsRef<str>) -> Self {
        Self::new(ErrorClass::Truncated, message)
    }

    pub fn no_data(message: impl AsRef<str>) -> Self {
        Self::new(ErrorClass::NoData, message)
    }

    /// Creates an error from the tool's own message. Known phrases determine the class; the default is `Malformed`.
    pub fn from_message(message: impl AsRef<str>) -> Self {
        let message = message.as_ref();
        let class = ErrorClass::from_message(message).unwrap_or(ErrorClass::Malformed);
        Self::new(class, message)
    }
}

impl fmt::Display for ToolError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.class, self.message)
    }
}

impl std::error::Error for ToolError {}

#[cfg(test)]
mod tests;
