//! Errors for connections that were lost or could not be opened.

use std::{fmt, io};

use super::http2::{GoAway, ProtocolViolation};

/// A stage of establishing a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectStage {
    /// DNS lookup of the host.
    Resolve,
    /// TCP connect.
    Dial,
    /// `CONNECT` or SOCKS5 handshake with the proxy.
    Proxy,
    /// TLS handshake and ALPN.
    Tls,
    /// HTTP/2 preface, SETTINGS and PING.
    Http2,
}

impl fmt::Display for ConnectStage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Resolve => "resolve",
            Self::Dial => "dial",
            Self::Proxy => "proxy",
            Self::Tls => "tls",
            Self::Http2 => "http2",
        })
    }
}

/// Why a connection was lost, or could not be opened.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum ConnectionFailure {
    /// The server closed the connection after a GOAWAY.
    #[error("the server sent GOAWAY: {} {:?}", .0.code, .0.debug)]
    GoAway(GoAway),
    /// The server closed the connection without a GOAWAY.
    #[error("the server closed the connection")]
    Closed,
    #[error("the server did not acknowledge a ping")]
    PingTimeout,
    #[error("{1}")]
    Io(io::ErrorKind, String),
    #[error("HTTP/2 protocol violation by the server: {0}")]
    Violation(ProtocolViolation),
    /// This stage took longer than the connect timeout.
    #[error("connection setup timed out ({0})")]
    Timeout(ConnectStage),
    /// This stage failed without an I/O error: no address was found, the proxy rejected the tunnel, or there is no
    /// common protocol.
    #[error("connection setup failed ({0})")]
    Rejected(ConnectStage),
    /// This process, or the whole system, cannot open another file.
    #[error("too many open files")]
    OutOfFiles,
    #[error("{0}")]
    Other(String),
}

impl From<&io::Error> for ConnectionFailure {
    fn from(error: &io::Error) -> Self {
        Self::Io(error.kind(), error.to_string())
    }
}

/// An error opening a connection. The message names the address, the stage, the cause and a suggested fix.
#[derive(Clone, Debug, thiserror::Error)]
#[error("cannot connect to {address}: {stage}: {message}; {hint}")]
pub struct ConnectError {
    /// URL or socket address of the server.
    pub address: String,
    pub stage: ConnectStage,
    pub message: String,
    pub hint: String,
    /// The same cause, in the form that is reported for requests that fail because of this error.
    pub(crate) failure: ConnectionFailure,
}

impl ConnectError {
    pub(crate) fn new(
        address: impl fmt::Display,
        stage: ConnectStage,
        message: impl fmt::Display,
        failure: ConnectionFailure,
    ) -> Self {
        let hint = match stage {
            ConnectStage::Resolve => "check the host name in the server URL, or use an IP address",
            ConnectStage::Dial => {
                "check that the server is running and that the address and port are correct"
            }
            ConnectStage::Proxy => "check the proxy URL and its credentials",
            ConnectStage::Tls if matches!(failure, ConnectionFailure::Timeout(_)) => {
                "check that every server behind this address responds"
            }
            ConnectStage::Tls => {
                "check the server's certificate, the CA and the client certificate"
            }
            ConnectStage::Http2 => "check that the server supports HTTP/2, or use --disable-http2",
        };
        Self {
            address: address.to_string(),
            stage,
            message: message.to_string(),
            hint: hint.to_owned(),
            failure,
        }
    }

    /// True if the server was reached, but does not support HTTP/2.
    #[must_use]
    pub fn is_http2_unsupported(&self) -> bool {
        matches!(self.failure, ConnectionFailure::Rejected(ConnectStage::Tls))
    }

    /// True if the cause may be one failed or hung server behind a load balancer.
    pub(crate) fn may_affect_one_server(&self) -> bool {
        !matches!(
            self.failure,
            ConnectionFailure::Rejected(_)
                | ConnectionFailure::Timeout(
                    ConnectStage::Resolve | ConnectStage::Dial | ConnectStage::Proxy
                )
        )
    }

    /// Creates an error that occurs before the first phase, when no request can fail because of it.
    pub(crate) fn other(
        address: impl fmt::Display,
        stage: ConnectStage,
        message: impl fmt::Display,
    ) -> Self {
        let failure = ConnectionFailure::Other(message.to_string());
        Self::new(address, stage, message, failure)
    }

    pub(crate) fn hint(mut self, hint: &str) -> Self {
        self.hint = hint.to_owned();
        self
    }
}
