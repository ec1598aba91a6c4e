//! A destination URL, and the paths below it.
//!
//! The user declares the URL, and plugins supply paths. The resulting address is always the declared URL or below it:
//! path traversal is denied in any encoding. Only scheme, host and port are ever printed, because the path of a webhook
//! such as Slack's is a credential.

use std::fmt;

use ::http::{HeaderValue, Uri};
use base64::{Engine, engine::general_purpose::STANDARD};
use kperf_cluster::target::known_credentials;
use kperf_process::http_client::Trust;
use kperf_runtime::Receipt;
use percent_encoding::percent_decode_str;

use super::{SendError, redactor::Redactor};
use crate::output::sink::DestinationError;

/// An `http://` or `https://` destination.
#[derive(Clone, PartialEq, Eq)]
pub struct HttpDestination {
    pub(super) is_https: bool,
    /// Host and port, no credentials.
    authority: String,
    /// Has no trailing slash, and may be empty.
    path: String,
    /// Added to every request.
    query: Option<String>,
    /// Value of the `authorization` header.
    pub(super) authorization: Option<HeaderValue>,
}

/// Scheme, host and port only.
impl fmt::Display for HttpDestination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_https { "https" } else { "http" };
        write!(f, "{scheme}://{}", self.authority)
    }
}

impl fmt::Debug for HttpDestination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "HttpDestination({self})")
    }
}

impl HttpDestination {
    pub(in crate::output::sink) fn parse(text: &str) -> Result<Self, DestinationError> {
        let invalid = |reason: &str| DestinationError::Url(reason.to_owned());
        if text.contains('#') {
            return Err(invalid("`#` is not allowed; encode it as %23"));
        }
        let uri: Uri = text
            .parse()
            .map_err(|error: ::http::uri::InvalidUri| invalid(&error.to_string()))?;
        let authority = uri.authority().ok_or_else(|| invalid("it has no host"))?;
        if authority.host().is_empty() {
            return Err(invalid("it has no host"));
        }
        let (user_info, host_and_port) = match authority.as_str().rsplit_once('@') {
            Some((user_info, host_and_port)) => (Some(user_info), host_and_port),
            None => (None, authority.as_str()),
        };
        // The URL parser accepts any text as a port.
        let port = host_and_port
            .strip_prefix(authority.host())
            .unwrap_or_default();
        if !port.is_empty()
            && port
                .strip_prefix(':')
                .is_none_or(|digits| digits.parse::<u16>().is_err())
        {
            return Err(invalid("its port is not a number from 0 to 65535"));
        }
        let path = uri.path().trim_end_matches('/');
        if !path.is_empty() {
            check_path(path).map_err(|denial| invalid(&format!("its path {denial}")))?;
        }
        Ok(Self {
            is_https: uri
                .scheme_str()
                .is_some_and(|scheme| scheme.eq_ignore_ascii_case("https")),
            authority: host_and_port.to_owned(),
            path: path.to_owned(),
            query: uri.query().map(str::to_owned),
            authorization: user_info.map(basic_auth_header).transpose()?,
        })
    }

    /// Removes the secret parts of this URL from a response, which may echo them.
    pub(super) fn redact(&self, receipt: &mut Receipt) {
        let query = self.query.as_deref().unwrap_or_default();
        Redactor::new(&self.path, query, self.authorization.as_ref()).apply(receipt);
    }

    /// The CAs to trust for this destination.
    pub(super) fn trust(&self) -> Trust {
        if self.is_https {
            Trust::System(Vec::new())
        } else {
            Trust::PlainHttp
        }
    }

    /// Appends the path of a delivery to the declared URL.
    pub(super) fn uri(&self, path: &str) -> Result<Uri, SendError> {
        let (path, query) = match path.split_once('?') {
            Some((path, query)) => (path, Some(query)),
            None => (path, None),
        };
        if path
            .split('/')
            .next()
            .is_some_and(|first| first.contains(':'))
        {
            return Err(SendError::Denied(
                "the path must not be an absolute URL".to_owned(),
            ));
        }
        let suffix = if path.is_empty() || path.starts_with('/') {
            path.to_owned()
        } else {
            format!("/{path}")
        };
        if !suffix.is_empty() {
            check_path(&suffix)
                .map_err(|reason| SendError::Denied(format!("the path {reason}: `{path}`")))?;
        }
        if query.is_some_and(|query| !query.bytes().all(is_url_byte)) {
            return Err(SendError::Denied(
                "the query contains characters that must be percent-encoded".to_owned(),
            ));
        }
        let mut full = format!("{}{suffix}", self.path);
        if full.is_empty() {
            full.push('/');
        }
        let mut separator = '?';
        for part in [self.query.as_deref(), query].into_iter().flatten() {
            full.push(separator);
            full.push_str(part);
            separator = '&';
        }
        Uri::builder()
            .scheme(if self.is_https { "https" } else { "http" })
            .authority(self.authority.as_str())
            .path_and_query(full)
            .build()
            .map_err(|error| SendError::Denied(format!("invalid path: {error}")))
    }
}

fn basic_auth_header(user_info: &str) -> Result<HeaderValue, DestinationError> {
    known_credentials::register_userinfo("the password for an output", user_info);
    let (user, password) = user_info.split_once(':').unwrap_or((user_info, ""));
    let mut plain: Vec<u8> = percent_decode_str(user).collect();
    plain.push(b':');
    plain.extend(percent_decode_str(password));
    let mut value =
        HeaderValue::try_from(format!("Basic {}", STANDARD.encode(plain))).map_err(|_| {
            DestinationError::Url("its credentials are not valid in an HTTP header".to_owned())
        })?;
    value.set_sensitive(true);
    Ok(value)
}

/// Checks that an absolute path cannot escape its prefix. The path must be percent-encoded. It must contain no empty
/// segment, and no `.` or `..` segment in any encoding, including segments that only appear after a server decodes a
/// separator. Servers that decode twice are not protected.
///
/// The error does not quote the path, which may be a secret.
fn check_path(path: &str) -> Result<(), &'static str> {
    if !path.bytes().all(is_url_byte) {
        return Err("contains characters that must be percent-encoded");
    }
    let segments = path.strip_prefix('/').unwrap_or(path);
    let trimmed = segments.strip_suffix('/').unwrap_or(segments);
    for segment in trimmed.split('/') {
        if segment.is_empty() && !segments.is_empty() {
            return Err("contains an empty segment (`//`)");
        }
        if !has_valid_escapes(segment) {
            return Err("contains a % that is not followed by two hexadecimal digits");
        }
        let decoded: Vec<u8> = percent_decode_str(segment).collect();
        if decoded
            .split(|byte| matches!(byte, b'/' | b'\\'))
            .any(|part| matches!(part, b"." | b".."))
        {
            return Err("contains a `.` or `..` segment");
        }
        if decoded.contains(&0) {
            return Err("contains a NUL byte");
        }
    }
    Ok(())
}

fn has_valid_escapes(segment: &str) -> bool {
    segment.split('%').skip(1).all(|after| {
        let digits = after.as_bytes().get(..2);
        digits.is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit))
    })
}

/// Returns whether the byte may appear unencoded in a path or query.
fn is_url_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-._~!$&'()*+,;=:@/?%".contains(&byte)
}
