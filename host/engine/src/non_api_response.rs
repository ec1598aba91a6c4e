//! Detects responses that do not come from an API server, such as the sign-in page of a gateway.

use std::{error::Error, fmt, io};

use http::Method;

/// The error class of such responses.
pub const ERROR_CLASS: &str = "content-type";

/// The next step after an error for which [`is_non_tls_response`] is true.
pub const NON_TLS_HINT: &str = "the server does not respond with TLS; for a plain HTTP server such as `kubectl proxy`, start the server URL with http://";

pub(crate) const JSON: &[u8] = b"application/json";
pub(crate) const PROTOBUF: &[u8] = b"application/vnd.kubernetes.protobuf";
/// The media types of API objects. Watches, tables and partial objects differ only in parameters.
const API_TYPES: [&[u8]; 5] = [
    JSON,
    PROTOBUF,
    b"application/yaml",
    b"application/cbor",
    b"application/cbor-seq",
];
/// Subresources that return non-API content: Kubernetes subresources first, then KubeVirt subresources.
const RAW_SUBRESOURCES: [&str; 9] = [
    "log",
    "proxy",
    "exec",
    "attach",
    "portforward",
    "console",
    "vnc",
    "usbredir",
    "vsock",
];
/// Maximum length of a media type that is quoted in an error.
const MAX_QUOTED_BYTES: usize = 80;

/// Returns true if `content_type` is a media type of API objects.
#[must_use]
pub fn is_api_type(content_type: &[u8]) -> bool {
    content_type == JSON || {
        let media_type = media_type(content_type);
        API_TYPES
            .iter()
            .any(|api_type| media_type.eq_ignore_ascii_case(api_type))
    }
}

/// A `Content-Type`, or an element of `Accept`, without its parameters.
fn media_type(value: &[u8]) -> &[u8] {
    let mut parts = value.split(|byte| *byte == b';');
    parts.next().unwrap_or_default().trim_ascii()
}

/// The media type of a response that should have been an API object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnexpectedType(Box<str>);

impl UnexpectedType {
    fn new(media_type: &[u8]) -> Self {
        let is_token = |byte: &u8| byte.is_ascii_alphanumeric() || b"/+-._".contains(byte);
        Self(match media_type {
            [] => "missing".into(),
            _ if media_type.len() > MAX_QUOTED_BYTES || !media_type.iter().all(is_token) => {
                "invalid".into()
            }
            _ => String::from_utf8_lossy(media_type).to_lowercase().into(),
        })
    }
}

impl fmt::Display for UnexpectedType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The content that a successful response must have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpectedContent {
    Any,
    Object,
    /// Actions of aggregated APIs, such as KubeVirt's `start`, return no body.
    ObjectOrEmpty,
}

impl ExpectedContent {
    /// Derives the expectation from a request. `path` excludes the path prefix of the server's URL.
    #[must_use]
    pub fn from_request(method: &Method, path: &str) -> Self {
        let path = path.split('?').next().unwrap_or_default();
        let segments: Vec<&str> = path
            .split('/')
            .filter(|segment| !segment.is_empty())
            .collect();
        let (["api", _, rest @ ..] | ["apis", _, _, rest @ ..]) = segments.as_slice() else {
            return Self::Any;
        };
        // `watch` and `proxy` are deprecated verb prefixes.
        let rest = rest.strip_prefix(&["watch"]).unwrap_or(rest);
        let subresource = match rest {
            [] | ["proxy", ..] => return Self::Any,
            ["namespaces", _, _, _, subresource, ..] => Some(subresource),
            ["namespaces", ..] => None,
            _ => rest.get(2),
        };
        match subresource {
            Some(name) if RAW_SUBRESOURCES.contains(name) => Self::Any,
            Some(_) if method != Method::GET => Self::ObjectOrEmpty,
            _ if method == Method::HEAD || method == Method::OPTIONS => Self::ObjectOrEmpty,
            _ => Self::Object,
        }
    }

    /// Checks the headers of a 2xx response, given the `Accept` of its request. Returns the expectation that remains for
    /// [`Self::check_body`]: only the body can identify a response without a `Content-Type`.
    pub fn check_headers(
        self,
        accept: &[u8],
        status: u16,
        content_type: Option<&[u8]>,
    ) -> Result<Self, UnexpectedType> {
        let mut accepted = accept.split(|byte| *byte == b',').map(media_type);
        if self == Self::Any || matches!(status, 204 | 205) || !accepted.clone().any(is_api_type) {
            return Ok(Self::Any);
        }
        match media_type(content_type.unwrap_or_default()) {
            [] => Ok(self),
            received
                if is_api_type(received)
                    || accepted.any(|name| name.eq_ignore_ascii_case(received)) =>
            {
                Ok(Self::Any)
            }
            received => Err(UnexpectedType::new(received)),
        }
    }

    /// Checks a body without a `Content-Type` by its first byte, which is `None` if the body is empty. client-go decodes such
    /// a body as the requested type, so a proxy that removes the header causes no failure.
    pub fn check_body(self, first_byte: Option<u8>) -> Result<(), UnexpectedType> {
        match (self, first_byte) {
            (Self::Any, _)
            | (Self::ObjectOrEmpty, None)
            // JSON, protobuf (`k8s\0`), a protobuf watch frame, self-described CBOR, gzip.
            | (_, Some(b'{' | b'k' | 0 | 0xd9 | 0x1f)) => Ok(()),
            _ => Err(UnexpectedType::new(b"")),
        }
    }
}

/// Returns whether the server responded to a TLS handshake with data that is not TLS.
pub fn is_non_tls_response(error: &(dyn Error + 'static)) -> bool {
    if let Some(rustls::Error::InvalidMessage(_)) = error.downcast_ref() {
        return true;
    }
    // An io::Error hides the error that it wraps, so unwrap it here.
    let inner = error
        .downcast_ref::<io::Error>()
        .and_then(io::Error::get_ref);
    match inner {
        Some(inner) => is_non_tls_response(inner),
        None => error.source().is_some_and(is_non_tls_response),
    }
}

#[cfg(test)]
mod tests;
