//! What an HTTP request to the API server does, in the words of a grant: as the server itself reads its paths.

use super::{Request, Verb};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asked<'a> {
    Resource(Request<'a>),
    /// A read of what every client may know: `/version`, `/readyz`, discovery, `/openapi`.
    Fact,
    /// A path or method of another kind, such as `/metrics` and `/debug/pprof`. No grant names it.
    Other,
}

impl<'a> Asked<'a> {
    /// Reads a method and a path with its query. Whatever clients and servers may read differently (escapes, empty or
    /// dotted segments, the old `watch` and `proxy` prefixes, fragments, `watch` given twice) is [`Asked::Other`].
    pub fn of(method: &str, path_and_query: &'a str) -> Self {
        // Clients cut off a fragment before they send the path.
        if path_and_query.contains('#') {
            return Self::Other;
        }
        let (path, query) = path_and_query
            .split_once('?')
            .unwrap_or((path_and_query, ""));
        let Some(path) = path.strip_prefix('/') else {
            return Self::Other;
        };
        let odd =
            |segment: &str| matches!(segment, "" | "." | "..") || segment.contains(['%', '\\']);
        let segments: Vec<&str> = path.trim_end_matches('/').split('/').collect();
        if segments.iter().any(|segment| odd(segment)) {
            return Self::Other;
        }
        let (group, rest) = match segments.as_slice() {
            ["api", _version, rest @ ..] => ("", rest),
            ["apis", group, _version, rest @ ..] => (*group, rest),
            _ => ("", [].as_slice()),
        };
        if rest.is_empty() {
            return match method {
                "GET" | "HEAD" if is_fact(&segments) => Self::Fact,
                _ => Self::Other,
            };
        }
        let (namespace, rest) = match rest {
            ["watch" | "proxy", ..] => return Self::Other,
            // The Namespace itself, or one of its subresources: these are not in the namespace.
            ["namespaces", _name] | ["namespaces", _name, "status" | "finalize"] => (None, rest),
            ["namespaces", namespace, rest @ ..] => (Some(*namespace), rest),
            rest => (None, rest),
        };
        let (resource, name, subresource) = match rest {
            [resource] => (*resource, None, ""),
            [resource, name] => (*resource, Some(*name), ""),
            [resource, name, subresource, ..] => (*resource, Some(*name), *subresource),
            [] => return Self::Other,
        };
        let Some(watches) = watches(query) else {
            return Self::Other;
        };
        let verb = match (method, name.is_some()) {
            // A `GET` of one object is never a watch, whatever the query says.
            ("GET" | "HEAD", true) => Verb::Get,
            ("GET" | "HEAD", false) if watches => Verb::Watch,
            ("GET" | "HEAD", false) => Verb::List,
            ("POST", _) => Verb::Create,
            ("PUT", _) => Verb::Update,
            ("PATCH", _) => Verb::Patch,
            ("DELETE", true) => Verb::Delete,
            ("DELETE", false) => Verb::DeleteCollection,
            _ => return Self::Other,
        };
        Self::Resource(Request {
            verb,
            group,
            resource,
            subresource,
            namespace,
            name,
        })
    }
}

/// True if a path that names no resource shows only what every client needs. Others show more (`/metrics`, `/logs`,
/// `/configz`) or make work (`/debug/pprof/profile`).
fn is_fact(segments: &[&str]) -> bool {
    matches!(
        segments,
        ["version"]
            | ["healthz" | "livez" | "readyz" | "openapi", ..]
            | ["api"]
            | ["api", _]
            | ["apis"]
            | ["apis", _]
            | ["apis", _, _]
    )
}

/// True if the query of a list asks for a watch; `None` where servers could differ.
fn watches(query: &str) -> Option<bool> {
    let escapes_are_whole = query.split('%').skip(1).all(|rest| {
        let mut digits = rest.bytes().take(2);
        digits.len() == 2 && digits.all(|digit| digit.is_ascii_hexdigit())
    });
    // Some servers drop a pair with `;` or half an escape, others read it.
    if query.contains(';') || !escapes_are_whole {
        return None;
    }
    let mut values = form_urlencoded::parse(query.as_bytes())
        .filter_map(|(key, value)| (key == "watch").then_some(value));
    let first = values.next();
    if values.next().is_some() {
        return None;
    }
    // `watch=0` and `watch=false` ask for a list, every other value for a watch.
    Some(first.is_some_and(|value| value != "0" && !value.eq_ignore_ascii_case("false")))
}

#[cfg(test)]
mod tests;
