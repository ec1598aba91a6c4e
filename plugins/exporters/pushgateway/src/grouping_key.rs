//! Encodes the grouping key as the URL path of a push.
//!
//! The path is `/metrics/job/<job>/<label>/<value>…`. Every value is one path segment, which is percent-encoded or,
//! where that is not enough, in the Pushgateway's base64 form.

use std::collections::BTreeMap;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// Everything except the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// Returns the path of the group, relative to the Pushgateway's URL.
pub(crate) fn path(job: &str, labels: &BTreeMap<String, String>) -> String {
    let mut path = "/metrics".to_owned();
    push_pair(&mut path, "job", job);
    for (name, value) in labels {
        push_pair(&mut path, name, value);
    }
    path
}

/// Returns `labels` with the given label added, unless the user has already set it.
pub(crate) fn with_default(
    labels: &BTreeMap<String, String>,
    name: &str,
    value: &str,
) -> BTreeMap<String, String> {
    let mut labels = labels.clone();
    labels
        .entry(name.to_owned())
        .or_insert_with(|| value.to_owned());
    labels
}

fn push_pair(path: &mut String, name: &str, value: &str) {
    path.push('/');
    path.push_str(name);
    if needs_base64(value) {
        path.push_str("@base64/");
        match value {
            // An empty path segment would be dropped.
            "" => path.push('='),
            _ => path.push_str(&URL_SAFE_NO_PAD.encode(value)),
        }
        return;
    }
    path.push('/');
    path.extend(utf8_percent_encode(value, ESCAPED));
}

/// The Pushgateway decodes `%2F` before it splits the path, empty segments are dropped, and URL normalisation removes
/// `.` and `..`.
fn needs_base64(value: &str) -> bool {
    value.contains('/') || matches!(value, "" | "." | "..")
}

#[cfg(test)]
mod tests;
