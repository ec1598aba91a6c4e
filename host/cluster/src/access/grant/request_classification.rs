//! Classifies an HTTP request by verb, resource and namespace, in the same way as the API server.

use kperf_engine::request::ApiPath;

use super::{Request, Verb};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestClass<'a> {
    Resource(Request<'a>),
    /// A read of an endpoint that is open to every client: `/version`, `/readyz`, discovery, `/openapi`.
    Public,
    /// Any other path or method, such as `/metrics` or `/debug/pprof`. No grant covers it.
    Other,
}

impl<'a> RequestClass<'a> {
    /// Classifies a method and a path with its query. Anything that clients and servers may interpret differently
    /// (escapes, empty or dot segments, the legacy `watch` and `proxy` prefixes, fragments, a repeated `watch`
    /// parameter) is [`RequestClass::Other`].
    pub fn parse(method: &str, path_and_query: &'a str) -> Self {
        // Clients strip the fragment before they send the path.
        if path_and_query.contains('#') {
            return Self::Other;
        }
        let (path, query) = path_and_query
            .split_once('?')
            .unwrap_or((path_and_query, ""));
        let Some(path) = path.strip_prefix('/') else {
            return Self::Other;
        };
        let is_ambiguous =
            |segment: &str| matches!(segment, "" | "." | "..") || segment.contains(['%', '\\']);
        let segments: Vec<&str> = path.trim_end_matches('/').split('/').collect();
        if segments.iter().any(|segment| is_ambiguous(segment)) {
            return Self::Other;
        }
        let Some(target) = ApiPath::parse(path) else {
            return match method {
                "GET" | "HEAD" if is_public(&segments) => Self::Public,
                _ => Self::Other,
            };
        };
        if target.namespace.is_none() && matches!(target.resource, "watch" | "proxy") {
            return Self::Other;
        }
        let Some(is_watch) = parse_watch_param(query) else {
            return Self::Other;
        };
        let verb = match (method, target.name.is_some()) {
            // A `GET` of a single object is never a watch, regardless of the query.
            ("GET" | "HEAD", true) => Verb::Get,
            ("GET" | "HEAD", false) if is_watch => Verb::Watch,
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
            group: target.group,
            resource: target.resource,
            subresource: target.subresource,
            namespace: target.namespace,
            name: target.name,
        })
    }
}

/// Returns whether a non-resource path exposes only information that every client needs. Other paths expose more
/// (`/metrics`, `/logs`, `/configz`) or cause load (`/debug/pprof/profile`).
fn is_public(segments: &[&str]) -> bool {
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

/// Returns whether the query of a collection request selects a watch, or `None` if servers could disagree.
fn parse_watch_param(query: &str) -> Option<bool> {
    let escapes_are_valid = query.split('%').skip(1).all(|rest| {
        let mut digits = rest.bytes().take(2);
        digits.len() == 2 && digits.all(|digit| digit.is_ascii_hexdigit())
    });
    // Some servers drop a parameter that contains `;` or an incomplete escape; others parse it.
    if query.contains(';') || !escapes_are_valid {
        return None;
    }
    let mut values = form_urlencoded::parse(query.as_bytes())
        .filter_map(|(key, value)| (key == "watch").then_some(value));
    let first = values.next();
    if values.next().is_some() {
        return None;
    }
    // `watch=0` and `watch=false` select a list; any other value selects a watch.
    Some(first.is_some_and(|value| value != "0" && !value.eq_ignore_ascii_case("false")))
}

#[cfg(test)]
mod tests;
