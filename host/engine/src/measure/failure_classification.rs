//! Classifies request failures with kperf's error classes and wording. Messages contain no URLs, which keeps their
//! cardinality low.

use std::{borrow::Cow, io::ErrorKind};

use crate::{
    net::{
        error::{ConnectStage, ConnectionFailure},
        gzip::GzipError,
        http2,
        in_flight_request::{Completion, ExchangeEnd, Wait},
    },
    non_api_response,
    phase_result::FailedExchange,
    request::ExpectedStatuses,
};

const DIAL_TIMEOUT: &str = "dial timeout";
const DNS_TIMEOUT: &str = "DNS lookup timeout";
const PROXY_REFUSED: &str = "proxy refused the tunnel";
const CONNECTION_REFUSED: &str = "connection refused";
const NO_ROUTE: &str = "no route to host";
pub(super) const OUT_OF_FILES: &str = "too many open files";
pub(super) const OUT_OF_PORTS: &str = "cannot assign requested address";

/// Returns true if `key`, a key of the error counts of a series, is a failure to dial the server.
pub(super) fn is_dial_failure(key: &str) -> bool {
    matches!(
        key.split_once('/'),
        Some((
            "connection",
            DIAL_TIMEOUT | DNS_TIMEOUT | PROXY_REFUSED | CONNECTION_REFUSED | NO_ROUTE
        ))
    )
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Failure {
    class: &'static str,
    /// HTTP status; 0 if there was no response.
    status: u16,
    message: Cow<'static, str>,
}

/// Error classes, named as in kperf.
const HTTP: &str = "http";
const HTTP2_PROTOCOL: &str = "http2-protocol";
const CONNECTION: &str = "connection";
const UNKNOWN: &str = "unknown";
/// Classes that kperf does not have.
const CONTENT_TYPE: &str = non_api_response::ERROR_CLASS;
const CONTENT_ENCODING: &str = "content-encoding";

/// Longer messages are truncated, because servers and libraries may produce messages of any length.
const MAX_MESSAGE_BYTES: usize = 256;

impl Failure {
    /// Returns `None` if the request succeeded. Without `expect`, only 2xx is a success, as in kperf.
    pub(super) fn from_completion(
        completion: &Completion,
        expect: Option<&ExpectedStatuses>,
    ) -> Option<Self> {
        let status = completion.status;
        let is_success = match expect {
            Some(expected) => expected.contains(status),
            None => (200..300).contains(&status),
        };
        Some(match &completion.end {
            ExchangeEnd::DeadlineExceeded => Self::connection("request deadline exceeded"),
            ExchangeEnd::WaitTimeout(wait) => Self::connection(match wait {
                Wait::Stream => "request deadline exceeded while waiting for a stream",
                Wait::Connection => "request deadline exceeded while waiting for a connection",
                Wait::Credentials => "request deadline exceeded while waiting for credentials",
            }),
            ExchangeEnd::Abandoned => Self::connection("given up after the end of the load"),
            ExchangeEnd::Aborted => Self::unknown("aborted"),
            ExchangeEnd::Complete if is_success => return None,
            // An error status is reported even if the response body was truncated.
            _ if status != 0 && !is_success => Self::http(status),
            ExchangeEnd::ContentType(unexpected) => Self::new(CONTENT_TYPE, unexpected.to_string()),
            ExchangeEnd::Gzip(GzipError::Corrupt) => {
                Self::new(CONTENT_ENCODING, "corrupt gzip data")
            }
            ExchangeEnd::Gzip(GzipError::Truncated) => {
                Self::new(CONTENT_ENCODING, "truncated gzip data")
            }
            ExchangeEnd::ErrorEvent(0) => Self::unknown("watch ended with an error event"),
            ExchangeEnd::ErrorEvent(status) => Self::http(*status),
            ExchangeEnd::NoBookmark => Self::unknown("don't receive bookmark"),
            ExchangeEnd::PageTooLarge => {
                Self::unknown("a page of more than 64 MiB in CBOR; set a smaller limit")
            }
            ExchangeEnd::Stream(end) => Self::from_stream_end(*end),
            ExchangeEnd::ConnectionLost(failure) | ExchangeEnd::Unsent(failure) => {
                Self::from_connection_failure(failure, status != 0)
            }
            ExchangeEnd::Complete => Self::unknown("no answer"),
        })
    }

    /// True if the failure is an unexpected status of the response itself, not that of a watch's error event.
    pub(super) fn is_status(&self, status: u16) -> bool {
        self.class == HTTP && self.status == status
    }

    fn from_stream_end(end: http2::StreamEnd) -> Self {
        match end {
            http2::StreamEnd::Reset(code) => Self::new(HTTP2_PROTOCOL, code.to_string()),
            http2::StreamEnd::Unprocessed => {
                Self::new(HTTP2_PROTOCOL, "GOAWAY before the request was processed")
            }
            http2::StreamEnd::Malformed(violation) => {
                Self::new(HTTP2_PROTOCOL, violation.to_string())
            }
            http2::StreamEnd::LengthMismatch
            | http2::StreamEnd::Complete
            | http2::StreamEnd::Cancelled => Self::connection("unexpected EOF"),
        }
    }

    /// `response_started` is true if part of the response had arrived.
    fn from_connection_failure(failure: &ConnectionFailure, response_started: bool) -> Self {
        use ErrorKind as K;
        Self::connection(match failure {
            ConnectionFailure::GoAway(goaway) => {
                // The same text as Go's HTTP client, because kperf counts failures by that text.
                let text = format!(
                    "http2: server sent GOAWAY and closed the connection; ErrCode={}, debug={:?}",
                    goaway.code, goaway.debug
                );
                return Self::new(HTTP2_PROTOCOL, text);
            }
            ConnectionFailure::Violation(violation) => {
                return Self::new(HTTP2_PROTOCOL, violation.to_string());
            }
            ConnectionFailure::PingTimeout => {
                return Self::new(HTTP2_PROTOCOL, "http2: client connection lost");
            }
            ConnectionFailure::Other(text) => return Self::unknown(text.clone()),
            ConnectionFailure::Timeout(ConnectStage::Tls) => "TLS handshake timeout",
            ConnectionFailure::Timeout(ConnectStage::Http2) => "HTTP/2 handshake timeout",
            ConnectionFailure::Timeout(ConnectStage::Resolve) => DNS_TIMEOUT,
            ConnectionFailure::Timeout(_) => DIAL_TIMEOUT,
            ConnectionFailure::Rejected(ConnectStage::Proxy) => PROXY_REFUSED,
            ConnectionFailure::Rejected(ConnectStage::Tls) => "tls: server did not agree on HTTP/2",
            ConnectionFailure::Rejected(_) => "no such host",
            ConnectionFailure::Io(K::ConnectionRefused, _) => CONNECTION_REFUSED,
            ConnectionFailure::Io(K::ConnectionReset | K::ConnectionAborted, _) => {
                "connection reset by peer"
            }
            // Go's HTTP client reports a connection that closes in the middle of a response as an unexpected EOF.
            ConnectionFailure::Closed
            | ConnectionFailure::Io(K::UnexpectedEof | K::BrokenPipe, _)
                if response_started =>
            {
                "unexpected EOF"
            }
            ConnectionFailure::Closed
            | ConnectionFailure::Io(K::UnexpectedEof | K::BrokenPipe, _) => "EOF",
            ConnectionFailure::Io(K::TimedOut, _) => "i/o timeout",
            ConnectionFailure::Io(K::HostUnreachable, _) => NO_ROUTE,
            ConnectionFailure::Io(K::NetworkUnreachable, _) => "network is unreachable",
            ConnectionFailure::Io(K::AddrNotAvailable, _) => OUT_OF_PORTS,
            ConnectionFailure::OutOfFiles => OUT_OF_FILES,
            ConnectionFailure::Io(K::InvalidData, text) => {
                return Self::connection(format!("tls: {text}"));
            }
            ConnectionFailure::Io(_, text) => return Self::unknown(text.clone()),
        })
    }

    fn new(class: &'static str, message: impl Into<Cow<'static, str>>) -> Self {
        let mut message = message.into();
        if message.len() > MAX_MESSAGE_BYTES {
            let end = message.floor_char_boundary(MAX_MESSAGE_BYTES);
            message = message.get(..end).unwrap_or_default().to_owned().into();
        }
        Self {
            class,
            status: 0,
            message,
        }
    }

    pub(super) fn http(status: u16) -> Self {
        Self {
            class: HTTP,
            status,
            message: Cow::Borrowed(""),
        }
    }

    fn connection(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(CONNECTION, message)
    }

    pub(super) fn unknown(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(UNKNOWN, message)
    }

    /// The class that is reported to generator plugins, whose interface has a fixed set of classes.
    pub(super) fn outcome_class(&self) -> &'static str {
        match self.class {
            CONTENT_TYPE | CONTENT_ENCODING => UNKNOWN,
            class => class,
        }
    }

    /// The key under which the error is counted: `class/message`, or `class/status` for an HTTP error.
    pub(super) fn key(&self) -> String {
        match self.status {
            0 => format!("{}/{}", self.class, self.message),
            status => format!("{}/{status}", self.class),
        }
    }

    pub(super) fn to_exchange(&self) -> FailedExchange {
        FailedExchange {
            class: self.class,
            status: self.status,
            message: self.message.clone().into_owned(),
        }
    }
}

#[cfg(test)]
mod tests;
