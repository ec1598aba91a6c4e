//! Errors of API server calls.

use std::{error::Error, fmt, io, time::Duration};

use http::{HeaderMap, header::RETRY_AFTER};
use kperf_engine::{
    non_api_response::{NON_TLS_HINT, is_non_tls_response},
    request::redaction,
};
use serde_json::Value;

/// Messages are truncated to this length, because servers may send arbitrarily long ones.
const MAX_MESSAGE_BYTES: usize = 1024;
/// Maximum length of an error class, as in the load engine.
const MAX_CLASS_BYTES: usize = 256;

/// Admission messages which mean that a controller has not yet created a service account or computed a quota's usage.
/// The `Status` has no field for these causes. A match only extends the retries that every 403 in a new namespace gets.
const WAITING_FOR_CONTROLLER: [&str; 2] = [
    "error looking up service account",
    "status unknown for quota",
];

/// The kind of failure, with a stable slug.
///
/// | slug | when | retried |
/// | --- | --- | --- |
/// | `denied` | the run's grants do not cover the call; nothing was sent | no |
/// | `forbidden` | 403: the server's authorisation or an admission plugin denied the request | if transient |
/// | `unauthorized` | 401: the credentials are not accepted | briefly, in benchmarks |
/// | `not-found` | 404 for an object (or its namespace) | no |
/// | `already-exists` | 409 with reason `AlreadyExists` | no |
/// | `conflict` | 409 otherwise: a resource version or a field manager | if transient |
/// | `invalid` | 400, 405, 406, 413, 415, 422, or a manifest or name that could not be sent | no |
/// | `no-such-kind` | discovery does not list the kind: a typo, or a CRD that is not installed | no |
/// | `throttled` | 429 | yes |
/// | `timeout` | 408, 504, or no response within the client's timeout | if idempotent |
/// | `too-large` | more objects or bytes than the call allows | no |
/// | `unreachable` | the connection failed or was lost | if nothing was sent, or if idempotent |
/// | `interrupted` | the run is being stopped | no |
/// | `failed` | any other response | 5xx, if idempotent |
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Code {
    Denied,
    Forbidden,
    Unauthorized,
    NotFound,
    AlreadyExists,
    Conflict,
    Invalid,
    NoSuchKind,
    Throttled,
    Timeout,
    TooLarge,
    Unreachable,
    Interrupted,
    Failed,
}

impl Code {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Denied => "denied",
            Self::Forbidden => "forbidden",
            Self::Unauthorized => "unauthorized",
            Self::NotFound => "not-found",
            Self::AlreadyExists => "already-exists",
            Self::Conflict => "conflict",
            Self::Invalid => "invalid",
            Self::NoSuchKind => "no-such-kind",
            Self::Throttled => "throttled",
            Self::Timeout => "timeout",
            Self::TooLarge => "too-large",
            Self::Unreachable => "unreachable",
            Self::Interrupted => "interrupted",
            Self::Failed => "failed",
        }
    }
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ApiFailure {
    pub code: Code,
    /// The HTTP status, or 0 if there was no response.
    pub status: u16,
    /// The error class, as used by the load engine: `http/409`, `connection/connection refused`, `unknown/…`.
    pub class: String,
    /// Describes the failure and, if it is not obvious, how to fix it.
    pub message: String,
    pub retry_after: Option<Duration>,
    /// Whether the server may have executed the request despite the failure.
    pub may_have_executed: bool,
    /// Whether this is a 403 or 409 from admission that resolves without action by the client.
    pub is_transient: bool,
}

impl ApiFailure {
    /// Creates a client-side failure, which has no HTTP status.
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self {
            code,
            status: 0,
            class: format!("unknown/{code}"),
            message: truncate(message.into(), MAX_MESSAGE_BYTES),
            retry_after: None,
            may_have_executed: false,
            is_transient: false,
        }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(Code::Invalid, message)
    }

    pub(crate) fn interrupted() -> Self {
        Self::new(Code::Interrupted, "the run is being stopped")
    }

    pub(crate) fn timeout(request: &str, timeout: Duration) -> Self {
        Self {
            class: "connection/request deadline exceeded".to_owned(),
            may_have_executed: true,
            ..Self::new(
                Code::Timeout,
                format!("{request}: timed out after {} s", timeout.as_secs_f64()),
            )
        }
    }

    /// Creates a failure from a non-2xx response.
    pub(crate) fn from_response(
        request: &str,
        status: u16,
        headers: &HeaderMap,
        body: &[u8],
    ) -> Self {
        let value: Value = serde_json::from_slice(body).unwrap_or_default();
        let reason = value["reason"].as_str().unwrap_or_default();
        let code = match status {
            401 => Code::Unauthorized,
            403 => Code::Forbidden,
            404 => Code::NotFound,
            408 | 504 => Code::Timeout,
            409 if reason == "AlreadyExists" => Code::AlreadyExists,
            409 => Code::Conflict,
            400 | 405 | 406 | 413 | 415 | 422 => Code::Invalid,
            429 => Code::Throttled,
            _ => Code::Failed,
        };
        let (method, path) = request.split_once(' ').unwrap_or_default();
        let redact = |text: &str| redaction::redact_error(method, path, status, text);
        let message = match value["message"].as_str() {
            Some(message) if !message.is_empty() => match redact(message) {
                redacted if redacted == message => redacted,
                redacted => format!("HTTP {status}{}: {redacted}", invalid_field(&value)),
            },
            _ => {
                // The body is not a Status: it comes from a proxy, or the path does not exist.
                let text = String::from_utf8_lossy(body);
                let text = text.trim();
                format!("{request}: HTTP {status}: {}", truncate(redact(text), 200))
            }
        };
        let retry_after = retry_after(headers).or_else(|| {
            value["details"]["retryAfterSeconds"]
                .as_u64()
                .map(Duration::from_secs)
        });
        let is_transient = match code {
            Code::Forbidden => WAITING_FOR_CONTROLLER
                .iter()
                .any(|cause| message.contains(cause)),
            // Concurrent creations race to update a quota's usage. A write of the quota itself is a real conflict.
            Code::Conflict => {
                value["details"]["kind"] == "resourcequotas"
                    && !request.contains("/resourcequotas/")
            }
            _ => false,
        };
        Self {
            code,
            status,
            is_transient,
            class: format!("http/{status}"),
            message: truncate(message, MAX_MESSAGE_BYTES),
            retry_after,
            may_have_executed: status >= 500,
        }
    }

    /// Whether the server has rejected a valid request on purpose. By default, webhooks respond with 400, and admission
    /// policies with 422.
    pub fn is_denial(&self) -> bool {
        matches!(self.status, 400 | 403 | 422)
    }

    /// Creates a failure for a connection that could not be established or was lost.
    pub(crate) fn from_connection_error(request: &str, error: &(dyn Error + 'static)) -> Self {
        let cause = ConnectionCause::from_error(error);
        let text = cause
            .class
            .strip_prefix("connection/")
            .unwrap_or(&cause.root_cause)
            .to_owned();
        let hint = if is_non_tls_response(error) {
            format!("; {NON_TLS_HINT}")
        } else if cause.never_sent {
            "; check that the API server is running and that its address is correct".to_owned()
        } else {
            String::new()
        };
        Self {
            class: truncate(cause.class, MAX_CLASS_BYTES),
            may_have_executed: !cause.never_sent,
            ..Self::new(Code::Unreachable, format!("{request}: {text}{hint}"))
        }
    }
}

/// Names the first invalid field of a `Status`, which a redacted message may no longer do.
fn invalid_field(status: &Value) -> String {
    let field = status["details"]["causes"][0]["field"].as_str();
    field.map_or_else(String::new, |field| format!(" for `{field}`"))
}

struct ConnectionCause {
    class: String,
    root_cause: String,
    never_sent: bool,
}

impl ConnectionCause {
    fn from_error(error: &(dyn Error + 'static)) -> Self {
        let mut class = None;
        let mut never_sent = false;
        let mut root_cause = error.to_string();
        let mut next = Some(error);
        while let Some(cause) = next {
            root_cause = cause.to_string();
            if let Some(client) = cause.downcast_ref::<hyper_util::client::legacy::Error>() {
                never_sent |= client.is_connect();
            }
            if let Some(http) = cause.downcast_ref::<hyper::Error>()
                && (http.is_incomplete_message() || http.is_closed() || http.is_canceled())
            {
                class = Some("connection/EOF");
            }
            let io = cause.downcast_ref::<io::Error>();
            if let Some(io_class) = io.and_then(|io| io_error_class(io.kind())) {
                class = Some(io_class);
            }
            // An `io::Error` hides the error that it wraps, so unwrap it here.
            next = match io.and_then(io::Error::get_ref) {
                Some(wrapped) => Some(wrapped as _),
                None => cause.source(),
            };
        }
        Self {
            class: class.map_or_else(|| format!("unknown/{root_cause}"), str::to_owned),
            root_cause,
            never_sent,
        }
    }
}

/// Returns the load engine's error class for an I/O error.
fn io_error_class(kind: io::ErrorKind) -> Option<&'static str> {
    use io::ErrorKind as K;
    Some(match kind {
        K::ConnectionRefused => "connection/connection refused",
        K::ConnectionReset | K::ConnectionAborted => "connection/connection reset by peer",
        K::UnexpectedEof | K::BrokenPipe => "connection/EOF",
        K::TimedOut => "connection/i/o timeout",
        K::HostUnreachable => "connection/no route to host",
        K::NetworkUnreachable => "connection/network is unreachable",
        K::AddrNotAvailable => "connection/cannot assign requested address",
        K::InvalidData => "connection/tls",
        _ => return None,
    })
}

/// Reads the header `Retry-After`. A date is not supported.
pub fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let seconds = headers.get(RETRY_AFTER)?.to_str().ok()?.trim().parse();
    seconds.ok().map(Duration::from_secs)
}

fn truncate(mut text: String, max_bytes: usize) -> String {
    if text.len() > max_bytes {
        text.truncate(text.floor_char_boundary(max_bytes));
        text.push('…');
    }
    text
}

#[cfg(test)]
mod tests;
