//! Validates the templates of a generator once, so that its requests need fewer checks.

use std::time::Duration;

use http::{HeaderName, HeaderValue, Method, uri::PathAndQuery};
use kperf_formats::json_pointer;
use kperf_request::{ExchangeKind, ExpectedStatuses, HEADER_PREFIX, Template, redaction};
use kperf_runtime::{Label, Limits, wit};
use kperf_text::one_line;

/// Headers that only the host may set: connection management, body length and encoding, and credentials.
const FORBIDDEN_HEADERS: [&str; 14] = [
    "authorization",
    "connection",
    "content-length",
    "host",
    "http2-settings",
    "keep-alive",
    "proxy-authenticate",
    "proxy-authorization",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "expect",
];
/// Prefix of the Kubernetes impersonation headers.
const IMPERSONATION_PREFIX: &str = "impersonate-";
/// Impersonation headers that a template may contain. Whether its requests may be sent depends on the user's permissions.
pub(crate) const ALLOWED_IMPERSONATION_HEADERS: [&str; 2] =
    ["impersonate-user", "impersonate-group"];

pub(crate) fn is_reserved_header(name: &HeaderName) -> bool {
    FORBIDDEN_HEADERS.contains(&name.as_str()) || name.as_str().starts_with(IMPERSONATION_PREFIX)
}

const MAX_SERIES_BYTES: usize = 1024;
/// Maximum length of the name of a user or workflow.
const MAX_NAME_BYTES: usize = 256;
const MAX_CAPTURES: usize = 16;
/// Maximum time to hold a watch open. A larger value probably has the wrong unit.
const MAX_HOLD: Duration = Duration::from_secs(7 * 24 * 3600);

pub(crate) fn validate_all(
    templates: Vec<wit::Template>,
    limits: &Limits,
) -> Result<Vec<Template>, String> {
    let count = templates.len();
    if count == 0 || count > limits.templates {
        return Err(format!(
            "the plugin declared {count} request templates; expected 1 to {}",
            limits.templates
        ));
    }
    templates
        .into_iter()
        .enumerate()
        .map(|(index, template)| {
            let series = one_line(&template.series, 100);
            validate(template).map_err(|reason| format!("template {index} (`{series}`): {reason}"))
        })
        .collect()
}

fn validate(template: wit::Template) -> Result<Template, String> {
    if template.series.trim().is_empty() || template.series.len() > MAX_SERIES_BYTES {
        return Err(format!(
            "the series name (the request type in reports) must be 1 to {MAX_SERIES_BYTES} bytes long"
        ));
    }
    if template.series.chars().any(char::is_control) {
        return Err(
            "the series name (the request type in reports) contains control characters".to_owned(),
        );
    }
    let method = Method::from_bytes(template.method.as_bytes())
        .ok()
        .filter(|_| template.method.bytes().all(|b| !b.is_ascii_lowercase()))
        .filter(|method| *method != Method::CONNECT)
        .ok_or_else(|| {
            format!(
                "invalid method `{}`: expected an HTTP method in upper case, other than CONNECT",
                one_line(&template.method, 40)
            )
        })?;
    let kind = parse_kind(&template)?;
    let hint = |key| template.hints.iter().find(|hint| hint.key == key);
    redaction::register_query(&template.path);
    Ok(Template {
        needs_path: template.path.is_empty(),
        needs_user: hint("user-per-request").is_some_and(|hint| hint.value == "true"),
        path: match &*template.path {
            "" => PathAndQuery::from_static("/"),
            text => path(text)?,
        },
        headers: template
            .headers
            .iter()
            .map(parse_header)
            .collect::<Result<_, _>>()?,
        capture: parse_captures(template.capture)?,
        series: redaction::redact_url(&template.series),
        method,
        body: template.body.into(),
        kind,
        bytes_per_second: hint("bytes-per-second").and_then(|hint| hint.value.parse().ok()),
        user: hint("user").map(|hint| one_line(&hint.value, MAX_NAME_BYTES)),
        expect: hint("expect")
            .map(|hint| parse_statuses(&hint.value))
            .transpose()?,
        workflow: hint("workflow").map(|hint| one_line(&hint.value, MAX_NAME_BYTES)),
    })
}

fn parse_statuses(list: &str) -> Result<ExpectedStatuses, String> {
    let statuses = list.split(',').map(|status| status.trim().parse());
    statuses
        .collect::<Result<Vec<u16>, _>>()
        .map_err(|_| "expected HTTP statuses separated by commas".to_owned())
        .and_then(ExpectedStatuses::new)
        .map_err(|reason| {
            format!(
                "invalid value `{}` for the hint `expect`: {reason}",
                one_line(list, 40)
            )
        })
}

fn path(path: &str) -> Result<PathAndQuery, String> {
    let display_path = || one_line(path, 100);
    if !path.starts_with('/') {
        return Err(format!(
            "the path `{}` does not start with `/`",
            display_path()
        ));
    }
    if path.contains('#') {
        return Err(format!(
            "the path `{}` must not contain `#` (a URL fragment)",
            display_path()
        ));
    }
    PathAndQuery::try_from(path)
        .map_err(|error| format!("the path `{}` is invalid: {error}", display_path()))
}

fn parse_header(label: &Label) -> Result<(HeaderName, HeaderValue), String> {
    let display_name = one_line(&label.key, 60);
    let name = HeaderName::try_from(&label.key)
        .map_err(|_| format!("`{display_name}` is not a valid header name"))?;
    if is_reserved_header(&name) && !ALLOWED_IMPERSONATION_HEADERS.contains(&name.as_str()) {
        return Err(format!("the header `{name}` is reserved for kperf-host"));
    }
    // The message must not contain the value, which may be secret.
    let value = HeaderValue::try_from(&label.value)
        .map_err(|_| format!("the value of the header `{name}` contains invalid bytes"))?;
    Ok((name, value))
}

fn parse_kind(template: &wit::Template) -> Result<ExchangeKind, String> {
    match template.kind.as_str() {
        "" | "request" => Ok(ExchangeKind::Request),
        // Only for built-in generators: interface 0.1.0 does not have this kind.
        "pages" => Ok(ExchangeKind::Pages),
        "watch-list" => Ok(ExchangeKind::WatchList),
        "watch" => {
            let hold = template
                .hints
                .iter()
                .find(|hint| hint.key == "hold-ms")
                .ok_or("the request kind `watch` requires the hint `hold-ms` (how long to keep the watch open)")?;
            let hold = hold
                .value
                .parse()
                .map(Duration::from_millis)
                .ok()
                .filter(|hold| !hold.is_zero() && *hold <= MAX_HOLD)
                .ok_or_else(|| {
                    format!(
                        "invalid value `{}` for the hint `hold-ms`: expected 1 to {} milliseconds",
                        one_line(&hold.value, 40),
                        MAX_HOLD.as_millis()
                    )
                })?;
            Ok(ExchangeKind::Watch { hold })
        }
        other => Err(format!(
            "unknown request kind `{}`; expected request, watch-list or watch",
            one_line(other, 40)
        )),
    }
}

fn parse_captures(pointers: Vec<String>) -> Result<Vec<String>, String> {
    if pointers.len() > MAX_CAPTURES {
        return Err(format!(
            "the template captures {} response values, which exceeds the limit of {MAX_CAPTURES}",
            pointers.len()
        ));
    }
    pointers
        .into_iter()
        .map(|pointer| match pointer.strip_prefix(HEADER_PREFIX) {
            None if json_pointer::parse_lenient(&pointer).is_some() => Ok(pointer),
            None => Err(format!(
                "the capture `{}` is neither a JSON pointer (RFC 6901) nor `{HEADER_PREFIX}NAME`",
                one_line(&pointer, 100)
            )),
            Some(name) => HeaderName::try_from(name)
                .map(|name| format!("{HEADER_PREFIX}{name}"))
                .map_err(|_| {
                    format!(
                        "the capture `{}` has an invalid header name",
                        one_line(&pointer, 100)
                    )
                }),
        })
        .collect()
}

#[cfg(test)]
#[path = "template_validation/tests.rs"]
mod tests;
