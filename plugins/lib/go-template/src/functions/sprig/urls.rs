//! URL parsing and joining.

use serde_json::{Map, Value, json};

use super::{ONE, Table};
use crate::builtins::escape;
use crate::functions::arguments::{argument, map, string};

pub(super) const TABLE: Table = &[
    ("urlParse", ONE, |all| parse(string(argument(all, 0))?)),
    (
        "urlJoin",
        ONE,
        |all| Ok(join(map(argument(all, 0))?).into()),
    ),
];

fn parse(url: &str) -> Result<Value, String> {
    let (rest, fragment) = url.split_once('#').unwrap_or((url, ""));
    let is_scheme = |scheme: &str| {
        let is_known = |letter: char| letter.is_ascii_alphanumeric() || "+-.".contains(letter);
        scheme.starts_with(|first: char| first.is_ascii_alphabetic())
            && scheme.chars().all(is_known)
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
        "path": decoded(path)?,
        "query": query,
        "opaque": opaque,
        "fragment": decoded(fragment)?,
        "userinfo": user,
    }))
}

fn decoded(text: &str) -> Result<String, String> {
    let mut bytes = Vec::new();
    let mut rest = text.bytes();
    while let Some(byte) = rest.next() {
        if byte != b'%' {
            bytes.push(byte);
            continue;
        }
        let mut digit = || char::from(rest.next()?).to_digit(16);
        let code = digit().zip(digit()).map(|(high, low)| high * 16 + low);
        let code = code.and_then(|code| u8::try_from(code).ok());
        bytes.push(code.ok_or_else(|| format!("invalid URL escape in {text:?}"))?);
    }
    String::from_utf8(bytes).map_err(|_| format!("{text:?} does not decode to valid UTF-8"))
}

fn join(parts: &Map<String, Value>) -> String {
    let part = |key: &str| parts.get(key).and_then(Value::as_str).unwrap_or_default();
    let (host, user, path) = (part("host"), part("userinfo"), part("path"));
    let followed = |text: &str, by: &str| match text {
        "" => String::new(),
        text => format!("{text}{by}"),
    };
    let mut url = followed(part("scheme"), ":");
    if part("opaque").is_empty() {
        if !host.is_empty() || !user.is_empty() || !url.is_empty() && !path.is_empty() {
            url.push_str("//");
        }
        url.push_str(&followed(user, "@"));
        url.push_str(host);
        if !host.is_empty() && !path.is_empty() && !path.starts_with('/') {
            url.push('/');
        }
        url.push_str(&escape(path, "$&+,/:;=@-_.~", "%20"));
    } else {
        url.push_str(part("opaque"));
    }
    for (mark, key) in [('?', "query"), ('#', "fragment")] {
        if !part(key).is_empty() {
            url.push(mark);
            url.push_str(part(key));
        }
    }
    url
}
