//! URL parsing and joining.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde_json::{Map, Value, json};

use super::{FunctionTable, ONE};
use crate::functions::arguments::{argument, map, string};

pub(super) const TABLE: FunctionTable = &[
    ("urlParse", ONE, |args| parse(string(argument(args, 0))?)),
    ("urlJoin", ONE, |args| {
        Ok(join(map(argument(args, 0))?).into())
    }),
];

fn parse(url: &str) -> Result<Value, String> {
    let (rest, fragment) = url.split_once('#').unwrap_or((url, ""));
    let is_scheme = |scheme: &str| {
        let is_scheme_char = |c: char| c.is_ascii_alphanumeric() || "+-.".contains(c);
        scheme.starts_with(|first: char| first.is_ascii_alphabetic())
            && scheme.chars().all(is_scheme_char)
    };
    let (scheme, rest) = match rest.split_once(':') {
        Some((scheme, rest)) if is_scheme(scheme) => (scheme, rest),
        _ => ("", rest),
    };
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    let is_opaque = !scheme.is_empty() && !rest.starts_with('/');
    let (opaque, rest) = if is_opaque { (rest, "") } else { ("", rest) };
    let (authority, path) = match rest.strip_prefix("//") {
        Some(rest) => rest.split_at(rest.find('/').unwrap_or(rest.len())),
        None => ("", rest),
    };
    let (user, host) = authority.rsplit_once('@').unwrap_or(("", authority));
    let name = match host.rsplit_once(':') {
        Some((name, port)) if !port.contains(']') => name,
        _ => host,
    };
    Ok(json!({
        "scheme": scheme.to_lowercase(),
        "host": host,
        "hostname": name.trim_matches(['[', ']']),
        "path": percent_decode(path)?,
        "query": query,
        "opaque": opaque,
        "fragment": percent_decode(fragment)?,
        "userinfo": user,
    }))
}

fn percent_decode(text: &str) -> Result<String, String> {
    // Go rejects a malformed escape, which `percent_decode_str` leaves unchanged. Each valid escape saves two bytes.
    let bytes: Vec<u8> = percent_decode_str(text).collect();
    if bytes.len() + 2 * text.matches('%').count() != text.len() {
        return Err(format!("invalid URL escape in {text:?}"));
    }
    String::from_utf8(bytes).map_err(|_| format!("{text:?} does not decode to valid UTF-8"))
}

/// The bytes that Go percent-encodes in a path.
const PATH_ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~')
    .remove(b'$')
    .remove(b'&')
    .remove(b'+')
    .remove(b',')
    .remove(b'/')
    .remove(b':')
    .remove(b';')
    .remove(b'=')
    .remove(b'@');

fn join(parts: &Map<String, Value>) -> String {
    let part = |key: &str| parts.get(key).and_then(Value::as_str).unwrap_or_default();
    let (host, user, path) = (part("host"), part("userinfo"), part("path"));
    let with_suffix = |text: &str, suffix: &str| match text {
        "" => String::new(),
        text => format!("{text}{suffix}"),
    };
    let mut url = with_suffix(part("scheme"), ":");
    if part("opaque").is_empty() {
        if !host.is_empty() || !user.is_empty() || !url.is_empty() && !path.is_empty() {
            url.push_str("//");
        }
        url.push_str(&with_suffix(user, "@"));
        url.push_str(host);
        if !host.is_empty() && !path.is_empty() && !path.starts_with('/') {
            url.push('/');
        }
        url.extend(utf8_percent_encode(path, PATH_ESCAPED));
    } else {
        url.push_str(part("opaque"));
    }
    for (delimiter, key) in [('?', "query"), ('#', "fragment")] {
        if !part(key).is_empty() {
            url.push(delimiter);
            url.push_str(part(key));
        }
    }
    url
}
