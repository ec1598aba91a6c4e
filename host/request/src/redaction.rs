//! Keeps secrets out of logs and reports.
//!
//! | text | function | called |
//! | --- | --- | --- |
//! | the message of an error response | [`redact_error`] | where the engine and the API client read the response |
//! | other text from a server, such as a warning | [`redact_server_text`] | where it is read |
//! | the name of a series | [`redact_url`] | where a generator declares it |
//! | every log line and finding, because plugins quote servers too | [`redact_output`] | where it is written |
//!
//! Redact a text before truncating it.

use std::{
    collections::VecDeque,
    ops::Range,
    sync::{Mutex, MutexGuard, PoisonError},
};

use percent_encoding::percent_decode_str;

const PLACEHOLDER: &str = "[redacted]";
const WITHHELD: &str = "the server's message is withheld, because it may quote the Secret";

/// The endings of the names of parameters and fields that hold credentials, in lower case and without separators.
const SECRET_SUFFIXES: [&str; 13] = [
    "token",
    "secret",
    "password",
    "passwd",
    "apikey",
    "accesskey",
    "secretkey",
    "privatekey",
    "signature",
    "credential",
    "credentials",
    "authorization",
    "jwt",
];
/// Parameters that hold a credential only if their value is long.
const AMBIGUOUS_PARAMETERS: [&str; 5] = ["key", "auth", "code", "sig", "session"];
/// The fields that hold the values of a Secret.
const DATA_FIELDS: [&str; 2] = ["data", "stringdata"];
/// Other fields that distinguish the contents of an object from a selector or an option.
const CONTENT_FIELDS: [&str; 5] = ["binarydata", "metadata", "spec", "env", "value"];

/// A shorter secret may be an ordinary word, so it is not searched for.
const MIN_SECRET_BYTES: usize = 8;
const MAX_KNOWN_SECRETS: usize = 256;

fn known_secrets() -> MutexGuard<'static, VecDeque<String>> {
    // A static, because a secret that one thread has read must not appear in any output of the process.
    static SECRETS: Mutex<VecDeque<String>> = Mutex::new(VecDeque::new());
    SECRETS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Registers a value that is sent to a server, so that it is redacted if the server quotes it.
pub fn register_secret(secret: &str) {
    let mut secrets = known_secrets();
    if secret.len() >= MIN_SECRET_BYTES && !secrets.iter().any(|known| known == secret) {
        secrets.truncate(MAX_KNOWN_SECRETS - 1);
        secrets.push_front(secret.to_owned());
    }
}

/// Registers the credentials in the query of a URL.
pub fn register_query(url: &str) {
    for range in secret_parameters(url, |c| c == '&') {
        let value = &url[range];
        register_secret(value);
        register_secret(&percent_decode_str(value).decode_utf8_lossy());
    }
}

/// Redacts the credentials in the query of a URL that extends to the end of the text.
pub fn redact_url(url: &str) -> String {
    replace(url, secret_parameters(url, |c| c == '&'))
}

/// Redacts the message of an error response. `path` includes the query.
pub fn redact_error(method: &str, path: &str, status: u16, message: &str) -> String {
    register_query(path);
    // Validation and admission webhooks can quote a value in any form, so no pattern would find it.
    let may_quote_values = match status {
        401 | 404 | 409 | 429 => false,
        // The denials of RBAC and of quotas start with the resource, unlike those of webhooks.
        403 => !message.starts_with("secrets "),
        _ => true,
    };
    if may_quote_values && method != "GET" && is_secret_path(path) && !message.is_empty() {
        WITHHELD.to_owned()
    } else {
        redact_server_text(message)
    }
}

/// Redacts quoted objects of any kind, registered secrets, and credentials in queries.
pub fn redact_server_text(text: &str) -> String {
    let is_content = |field: String| {
        DATA_FIELDS.contains(&&*field)
            || CONTENT_FIELDS.contains(&&*field)
            || is_secret_name(&field)
    };
    let object = quoted_structure(text)
        .map(|structure| structure.range)
        .filter(|range| field_names(&text[range.clone()]).any(is_content));
    let mut text = redact_queries(&replace(text, object));
    for secret in known_secrets().iter() {
        text = text.replace(secret, PLACEHOLDER);
    }
    text
}

/// Redacts quoted Secrets and credentials in queries. Other objects stay, because messages also quote input files.
/// Registered secrets stay, because a generator could otherwise censor any message by putting its words into a query.
pub fn redact_output(text: &str) -> String {
    let lines = text.split('\n').map(|line| {
        let secret = quoted_structure(line).filter(|structure| {
            let quoted = &line[structure.range.clone()];
            // The kind follows the data, so a truncated object may be a Secret.
            (structure.is_truncated || line.contains("Secret"))
                && field_names(quoted).any(|field| DATA_FIELDS.contains(&&*field))
        });
        redact_queries(&replace(line, secret.map(|structure| structure.range)))
    });
    lines.collect::<Vec<_>>().join("\n")
}

fn redact_queries(text: &str) -> String {
    let ends_value = |c: char| c.is_whitespace() || "&\"'`\\<>".contains(c);
    replace(text, secret_parameters(text, ends_value))
}

/// The path may start with the prefix of a gateway.
fn is_secret_path(path: &str) -> bool {
    path.split_once("/api/v1/namespaces/")
        .is_some_and(|(_, rest)| rest.split(['/', '?']).nth(1) == Some("secrets"))
}

/// Returns whether a text ends with a name such as `apiKey` or `DB_PASSWORD`.
pub fn names_credential(text: &str) -> bool {
    is_secret_name(&split_name(text).1)
}

fn is_secret_name(name: &str) -> bool {
    SECRET_SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
}

/// Splits off the name at the end of a text, and converts it to lower case without separators: `?API_Key` gives
/// `("?", "apikey")`.
fn split_name(text: &str) -> (&str, String) {
    let before = text.trim_end_matches(|c: char| c.is_ascii_alphanumeric() || "_-.".contains(c));
    let name = text[before.len()..]
        .chars()
        .filter(char::is_ascii_alphanumeric);
    (before, name.map(|c| c.to_ascii_lowercase()).collect())
}

/// Finds the values of the query parameters that hold credentials.
fn secret_parameters(text: &str, ends_value: fn(char) -> bool) -> Vec<Range<usize>> {
    let mut ranges = Vec::new();
    let mut end = 0;
    for (equals, _) in text.match_indices('=') {
        let (before, name) = split_name(&text[..equals]);
        let is_in_previous_value = equals < end;
        // HTML escapes `&` as `&amp;`, and Go's JSON as `\u0026`.
        let starts_parameter = before.ends_with(['?', '&', ';', '\\']);
        if is_in_previous_value || !starts_parameter {
            continue;
        }
        let min_bytes = match name.strip_prefix("u0026").unwrap_or(&name) {
            name if is_secret_name(name) => 1,
            name if AMBIGUOUS_PARAMETERS.contains(&name) => MIN_SECRET_BYTES,
            _ => continue,
        };
        let start = equals + 1;
        let value = text[start..].split(ends_value).next().unwrap_or_default();
        let value = value.trim_end_matches([':', ',', ';', '.', ')']);
        end = start + value.len();
        // The name of a series has `$name` or `:name` in place of a variable.
        let is_placeholder = value.starts_with(['$', ':']) || value.starts_with(PLACEHOLDER);
        if value.len() >= min_bytes && !is_placeholder {
            ranges.push(start..end);
        }
    }
    ranges
}

/// The part of a text that quotes objects, in JSON or in Go's syntax.
struct QuotedStructure {
    /// From the first to the last bracket, or to the end of the text if the last object is truncated.
    range: Range<usize>,
    is_truncated: bool,
}

/// The structures are not parsed, because they may be escaped any number of times.
fn quoted_structure(text: &str) -> Option<QuotedStructure> {
    let start = text.find('{').into_iter().chain(text.find("map[")).min()?;
    let rest = &text[start..];
    let is_truncated = rest.matches(['{', '[']).count() > rest.matches(['}', ']']).count();
    let last = rest.rfind(['}', ']']).filter(|_| !is_truncated);
    Some(QuotedStructure {
        range: start..last.map_or(text.len(), |last| start + last + 1),
        is_truncated,
    })
}

/// The names that precede a colon, with or without quotes.
fn field_names(structure: &str) -> impl Iterator<Item = String> {
    let fields = structure.rsplit(':').skip(1);
    fields.map(|field| split_name(field.trim_end_matches(['"', '\'', '\\'])).1)
}

/// The ranges must be ascending and disjoint.
fn replace(text: &str, ranges: impl IntoIterator<Item = Range<usize>>) -> String {
    let mut redacted = String::with_capacity(text.len());
    let mut position = 0;
    for range in ranges {
        redacted.push_str(&text[position..range.start]);
        redacted.push_str(PLACEHOLDER);
        position = range.end;
    }
    redacted + &text[position..]
}

#[cfg(test)]
mod tests;
