//! Why a call to the API server failed.

use std::{error::Error, fmt, io, time::Duration};

use http::{HeaderMap, header::RETRY_AFTER};
use serde_json::Value;

/// Longest message kept, bytes: servers may send texts of any length.
const MAX_MESSAGE_BYTES: usize = 1024;
/// Longest text in an error class, bytes; as in the load engine.
const MAX_CLASS_BYTES: usize = 256;

/// How admission reports that a controller has not yet created a service account or computed a quota's usage. The `Status`
/// has no field for these causes. They only extend the retries that every 403 in a new namespace gets.
const WAITING_FOR_CONTROLLER: [&str; 2] = [
    "error looking up service account",
    "status unknown for quota",
];

/// What kind of failure, as a stable slug.
///
/// | slug | when | retried |
/// | --- | --- | --- |
/// | `denied` | the run's grants do not cover the call; nothing was sent | no |
/// | `forbidden` | 403: the server's authorisation or an admission plugin refused | if transient |
/// | `unauthorized` | 401: the credentials are not accepted | briefly, in benchmarks |
/// | `not-found` | 404 for an object (or its namespace) | no |
/// | `already-exists` | 409 with reason `AlreadyExists` | no |
/// | `conflict` | 409 otherwise: a resource version or a field manager | if transient |
/// | `invalid` | 400, 405, 406, 413, 415, 422, or a manifest or name that could not be sent | no |
/// | `no-such-kind` | discovery knows no such kind: a typo, or a CRD that is not installed | no |
/// | `throttled` | 429 | yes |
/// | `timeout` | 408, 504, or no answer within the client's deadline | if it may be repeated |
/// | `too-large` | more objects or bytes than the call allows | no |
/// | `unreachable` | no connection, or it broke | if nothing was sent, or it may be repeated |
/// | `interrupted` | the run is being stopped | no |
/// | `failed` | any other answer | 5xx, if it may be repeated |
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
    /// HTTP status, 0 without an answer.
    pub status: u16,
    /// As the load engine counts errors: `http/409`, `connection/connection refused`, `unknown/…`.
    pub class: String,
    /// What happened and, where that is not plain, what to do.
    pub message: String,
    pub retry_after: Option<Duration>,
    /// True if the server may have acted on the request although there is no answer.
    pub may_have_happened: bool,
    /// True for a 403 or 409 of admission that ends without the client's help.
    pub is_transient: bool,
}

impl ApiFailure {
    /// A failure that is not an answer of the server.
    pub(crate) fn own(code: Code, message: impl Into<String>) -> Self {
        Self {
            code,
            status: 0,
            class: format!("unknown/{code}"),
            message: bounded(message.into(), MAX_MESSAGE_BYTES),
            retry_after: None,
            may_have_happened: false,
            is_transient: false,
        }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::own(Code::Invalid, message)
    }

    pub(crate) fn interrupted() -> Self {
        Self::own(Code::Interrupted, "the run is being stopped")
    }

    pub(crate) fn deadline(what: &str, deadline: Duration) -> Self {
        Self {
            class: "connection/request deadline exceeded".to_owned(),
            may_have_happened: true,
            ..Self::own(
                Code::Timeout,
                format!("{what}: no answer within {} s", deadline.as_secs_f64()),
            )
        }
    }

    /// An answer that is not 2xx.
    pub(crate) fn answer(what: &str, status: u16, headers: &HeaderMap, body: &[u8]) -> Self {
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
        let said = match value["message"].as_str() {
            Some(message) if !message.is_empty() => message.to_owned(),
            _ => {
                // The body is no Status: it comes from a proxy, or the path leads nowhere.
                let text = String::from_utf8_lossy(body);
                let text = text.trim();
                format!("{what}: HTTP {status}: {}", bounded(text.to_owned(), 200))
            }
        };
        let retry_after = headers
            .get(RETRY_AFTER)
            .and_then(|value| value.to_str().ok())
            .and_then(|text| text.trim().parse().ok())
            .or_else(|| value["details"]["retryAfterSeconds"].as_u64())
            .map(Duration::from_secs);
        let is_transient = match code {
            Code::Forbidden => WAITING_FOR_CONTROLLER
                .iter()
                .any(|cause| said.contains(cause)),
            // Concurrent creations race to update a quota's usage. A write of the quota itself is a real conflict.
            Code::Conflict => {
                value["details"]["kind"] == "resourcequotas" && !what.contains("/resourcequotas/")
            }
            _ => false,
        };
        Self {
            code,
            status,
            is_transient,
            class: format!("http/{status}"),
            message: bounded(said, MAX_MESSAGE_BYTES),
            retry_after,
            may_have_happened: status >= 500,
        }
    }

    /// The connection could not be made, or it broke.
    pub(crate) fn connection(what: &str, error: &(dyn Error + 'static)) -> Self {
        let cause = Cause::of(error);
        let text = cause
            .class
            .strip_prefix("connection/")
            .unwrap_or(&cause.deepest)
            .to_owned();
        let hint = if cause.never_sent {
            "; is the API server up and its address right?"
        } else {
            ""
        };
        Self {
            class: bounded(cause.class, MAX_CLASS_BYTES),
            may_have_happened: !cause.never_sent,
            ..Self::own(Code::Unreachable, format!("{what}: {text}{hint}"))
        }
    }
}

struct Cause {
    class: String,
    deepest: String,
    never_sent: bool,
}

impl Cause {
    fn of(error: &(dyn Error + 'static)) -> Self {
        let mut class = None;
        let mut never_sent = false;
        let mut deepest = error.to_string();
        let mut next = Some(error);
        while let Some(cause) = next {
            deepest = cause.to_string();
            if let Some(client) = cause.downcast_ref::<hyper_util::client::legacy::Error>() {
                never_sent |= client.is_connect();
            }
            if let Some(http) = cause.downcast_ref::<hyper::Error>()
                && (http.is_incomplete_message() || http.is_closed() || http.is_canceled())
            {
                class = Some("connection/EOF");
            }
            let io = cause.downcast_ref::<io::Error>();
            if let Some(known) = io.and_then(|io| class_of(io.kind())) {
                class = Some(known);
            }
            // An `io::Error` hides the error that it wraps, so unwrap it here.
            next = match io.and_then(io::Error::get_ref) {
                Some(wrapped) => Some(wrapped as _),
                None => cause.source(),
            };
        }
        Self {
            class: class.map_or_else(|| format!("unknown/{deepest}"), str::to_owned),
            deepest,
            never_sent,
        }
    }
}

/// Classes as the load engine names them.
fn class_of(kind: io::ErrorKind) -> Option<&'static str> {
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

fn bounded(mut text: String, bytes: usize) -> String {
    if text.len() > bytes {
        text.truncate(text.floor_char_boundary(bytes));
        text.push('…');
    }
    text
}

#[cfg(test)]
mod tests;
