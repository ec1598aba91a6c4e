//! Parses the URL of a request.

use std::{borrow::Cow, time::Duration};

use kperf_formats::go_duration;
use percent_encoding::percent_decode_str;

use crate::status_errors::Status;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Route<'a> {
    Resource(ResourcePath<'a>),
    /// A path for discovery or health, or an unknown path.
    Other(&'a str),
}

/// The parts of `/api/v1/namespaces/<namespace>/<resource>/<name>/<subresource>` and its shorter forms.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ResourcePath<'a> {
    pub(crate) group: Cow<'a, str>,
    pub(crate) version: Cow<'a, str>,
    pub(crate) namespace: Option<Cow<'a, str>>,
    pub(crate) resource: Cow<'a, str>,
    pub(crate) name: Option<Cow<'a, str>>,
    pub(crate) subresource: Option<Cow<'a, str>>,
}

fn decode(segment: &str) -> Cow<'_, str> {
    if segment.contains('%') {
        percent_decode_str(segment).decode_utf8_lossy()
    } else {
        Cow::Borrowed(segment)
    }
}

/// Parses a path. Unknown paths become [`Route::Other`].
pub(crate) fn route(path: &str) -> Route<'_> {
    let mut segments = path.split('/').filter(|s| !s.is_empty());
    let (group, version) = match segments.next() {
        Some("api") => ("", segments.next()),
        Some("apis") => (segments.next().unwrap_or_default(), segments.next()),
        _ => return Route::Other(path),
    };
    let Some(version) = version else {
        return Route::Other(path);
    };
    let (mut namespace, mut resource, mut name, mut subresource) =
        (None, segments.next(), segments.next(), segments.next());
    let mut rest = segments.next();
    // In `namespaces/a/pods/b`, the first two segments are the scope, and the resource follows them. In
    // `namespaces/a/status`, the namespace itself is the object.
    if resource == Some("namespaces")
        && let (Some(namespace_name), Some(inner)) = (name, subresource)
        && !matches!(inner, "status" | "finalize")
    {
        namespace = Some(namespace_name);
        resource = Some(inner);
        name = rest;
        subresource = segments.next();
        rest = segments.next();
    }
    match (resource, rest) {
        (Some(resource), None) => Route::Resource(ResourcePath {
            group: decode(group),
            version: decode(version),
            namespace: namespace.map(decode),
            resource: decode(resource),
            name: name.map(decode),
            subresource: subresource.map(decode),
        }),
        _ => Route::Other(path),
    }
}

/// The query parameters of all verbs.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Params {
    pub(crate) watch: bool,
    pub(crate) limit: usize,
    pub(crate) continue_token: String,
    pub(crate) resource_version: String,
    pub(crate) resource_version_match: String,
    pub(crate) label_selector: String,
    pub(crate) field_selector: String,
    pub(crate) send_initial_events: Option<bool>,
    pub(crate) allow_watch_bookmarks: bool,
    pub(crate) timeout_seconds: Option<u64>,
    pub(crate) dry_run: bool,
    /// An invalid value of `dryRun`.
    pub(crate) invalid_dry_run: Option<String>,
    pub(crate) field_manager: String,
    pub(crate) force: Option<bool>,
    pub(crate) include_object: String,
    pub(crate) grace_period_seconds: Option<i64>,
    pub(crate) propagation_policy: String,
    pub(crate) container: String,
    pub(crate) tail_lines: Option<i64>,
    pub(crate) limit_bytes: Option<i64>,
    pub(crate) previous: bool,
    pub(crate) timestamps: bool,
}

impl Params {
    pub(crate) fn parse(query: &str) -> Result<Self, Status> {
        let mut params = Self::default();
        for (key, value) in form_urlencoded::parse(query.as_bytes()) {
            let text = || value.clone().into_owned();
            match key.as_ref() {
                "watch" => params.watch = parse_bool(&value),
                "limit" => params.limit = usize::try_from(parse_int(&value)?).unwrap_or(0),
                "continue" => params.continue_token = text(),
                "resourceVersion" => params.resource_version = text(),
                "resourceVersionMatch" => params.resource_version_match = text(),
                "labelSelector" => params.label_selector = text(),
                "fieldSelector" => params.field_selector = text(),
                "sendInitialEvents" => params.send_initial_events = Some(parse_bool(&value)),
                "allowWatchBookmarks" => params.allow_watch_bookmarks = parse_bool(&value),
                "timeoutSeconds" => {
                    params.timeout_seconds =
                        u64::try_from(parse_int(&value)?).ok().filter(|n| *n > 0)
                }
                // The timeout is validated, but has no effect.
                "timeout" => {
                    go_duration(&value).map_err(|e| {
                        Status::bad_request(format!(
                            "invalid timeout specified in the request URL - {e}"
                        ))
                    })?;
                }
                "dryRun" => {
                    if value != "All" {
                        params.invalid_dry_run = Some(text());
                    }
                    params.dry_run = true;
                }
                "fieldManager" => params.field_manager = text(),
                "force" => params.force = Some(parse_bool(&value)),
                "includeObject" => params.include_object = text(),
                "gracePeriodSeconds" => params.grace_period_seconds = Some(parse_int(&value)?),
                "propagationPolicy" => params.propagation_policy = text(),
                "container" => params.container = text(),
                "tailLines" => params.tail_lines = Some(parse_int(&value)?),
                "limitBytes" => params.limit_bytes = Some(parse_int(&value)?),
                "previous" => params.previous = parse_bool(&value),
                "timestamps" => params.timestamps = parse_bool(&value),
                _ => {}
            }
        }
        Ok(params)
    }
}

/// As in Kubernetes, every value means true, except for `0` and the spellings of `false`.
fn parse_bool(value: &str) -> bool {
    !matches!(value, "false" | "0" | "False" | "FALSE" | "f" | "F")
}

fn parse_int(value: &str) -> Result<i64, Status> {
    value.parse().map_err(|_| {
        Status::bad_request(format!(
            "strconv.ParseInt: parsing {value:?}: invalid syntax"
        ))
    })
}

/// Parses a duration like Go's `time.ParseDuration`, without negative values: `1m0s`, `1.5h`, `0`.
pub(crate) fn go_duration(text: &str) -> Result<Duration, String> {
    let ns = go_duration::parse(text).map_err(|error| format!("time: {error}"))?;
    let ns = u64::try_from(ns).map_err(|_| format!("time: invalid duration {text:?}"))?;
    Ok(Duration::from_nanos(ns))
}

#[cfg(test)]
mod tests;
