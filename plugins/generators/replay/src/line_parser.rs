//! Parses one line of a log: an audit event, or `TIME METHOD PATH [SECONDS [BODY]]`.

use std::borrow::Cow;

use kperf_formats::rfc3339;
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json, value::RawValue};

use crate::{
    json_scanner::Scanner,
    request_rewrite::{PathInfo, SkipReason},
};

const UNREADABLE: SkipReason = "unreadable line";
const OTHER_SERVICES: SkipReason = "log entry of a Google service other than GKE";

#[derive(Debug, Default, PartialEq)]
pub struct Record<'a> {
    /// Start of the request in nanoseconds, from an origin that depends on the log. It is 0 for the end of a watch in
    /// Cloud Logging, which does not repeat the start time.
    pub start_ns: u64,
    pub end_ns: u64,
    /// True if the response had only started, and a later event records its end.
    pub is_open: bool,
    /// The ID that all events of a request share.
    pub id: Cow<'a, str>,
    /// The verb as in an audit log: `get`, `list`, `watch`, `create`, …
    pub verb: Cow<'a, str>,
    /// Path and query.
    pub uri: Cow<'a, str>,
    /// True for a Cloud Logging entry, which has only one timestamp and no query string.
    pub is_gke: bool,
    /// The body as JSON.
    pub body: Option<Cow<'a, str>>,
    /// The [`User`] that the server authorised, as JSON.
    pub user: Option<Cow<'a, str>>,
    /// The name of `user`; empty if the log has none.
    pub(crate) user_name: Cow<'a, str>,
    /// The name of the user that impersonated `user`.
    pub(crate) impersonator: Option<Cow<'a, str>>,
    /// Empty if the log has no user agent.
    pub(crate) user_agent: Cow<'a, str>,
    /// The HTTP status of the response; 0 if the log has none.
    pub(crate) status: u16,
}

/// A user with groups, as the API server sees them.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(default)]
pub(crate) struct User {
    #[serde(rename = "username")]
    pub(crate) name: String,
    pub(crate) groups: Vec<String>,
}

/// `audit.k8s.io/v1`, kind `Event`: https://kubernetes.io/docs/reference/config-api/apiserver-audit.v1/
///
/// The aliases are the column names of the tables `AKSAudit` and `AKSAuditAdmin` in Azure Log Analytics.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Event<'a> {
    #[serde(rename = "auditID", alias = "AuditId", borrow, default)]
    audit_id: Cow<'a, str>,
    #[serde(alias = "Stage", borrow)]
    stage: Cow<'a, str>,
    #[serde(rename = "requestURI", alias = "RequestUri", borrow)]
    request_uri: Cow<'a, str>,
    #[serde(alias = "Verb", borrow)]
    verb: Cow<'a, str>,
    #[serde(alias = "RequestReceivedTime", borrow)]
    request_received_timestamp: Cow<'a, str>,
    #[serde(alias = "StageReceivedTime", borrow)]
    stage_timestamp: Cow<'a, str>,
    #[serde(alias = "RequestObject", borrow, default)]
    request_object: Option<Json<'a>>,
    #[serde(alias = "User", borrow, default)]
    user: Option<Json<'a>>,
    #[serde(alias = "ImpersonatedUser", borrow, default)]
    impersonated_user: Option<Json<'a>>,
    #[serde(alias = "UserAgent", borrow, default)]
    user_agent: Option<Json<'a>>,
    #[serde(alias = "ResponseStatus", borrow, default)]
    response_status: Option<Json<'a>>,
    /// The JSON of `user.username` and `responseStatus.code`, if the scanner has already found it.
    #[serde(skip)]
    user_name: Option<&'a str>,
    #[serde(skip)]
    status_code: Option<&'a str>,
}

impl<'a> Event<'a> {
    /// Parses an event as kube-apiserver writes it, with the same result as serde_json. Returns `None` for other text.
    fn scan(line: &'a [u8]) -> Option<Self> {
        let [mut id, mut stage, mut uri, mut verb, mut start, mut end] = [const { None }; 6];
        let [mut user, mut status] = [None; 2];
        let [mut body, mut impersonated, mut agent] = [None; 3];
        let mut scanner = Scanner::new(str::from_utf8(line.trim_ascii_end()).ok()?);
        scanner.object(|key, json| match key {
            b"auditID" => set_once(&mut id, json.string()?),
            b"stage" => set_once(&mut stage, json.string()?),
            b"requestURI" => set_once(&mut uri, json.string()?),
            b"verb" => set_once(&mut verb, json.string()?),
            b"requestReceivedTimestamp" => set_once(&mut start, json.string()?),
            b"stageTimestamp" => set_once(&mut end, json.string()?),
            b"requestObject" => set_once(&mut body, json.value()?),
            b"user" => set_once(&mut user, json.object_with_member(b"username")?),
            b"impersonatedUser" => set_once(&mut impersonated, json.value()?),
            b"userAgent" => set_once(&mut agent, json.value()?),
            b"responseStatus" => set_once(&mut status, json.object_with_member(b"code")?),
            // The records of Splunk, Cloud Logging and Log Analytics.
            b"_raw" | b"protoPayload" | [b'A'..=b'Z', ..] => None,
            _ => json.value().map(drop),
        })?;
        let to_json = |value: Option<&'a str>| value.filter(|value| *value != "null").map(Json);
        let ((user, user_name), (status, code)) = (user.unzip(), status.unzip());
        scanner.is_at_end().then_some(Self {
            audit_id: id.unwrap_or_default(),
            stage: stage?,
            request_uri: uri?,
            verb: verb?,
            request_received_timestamp: start?,
            stage_timestamp: end?,
            request_object: to_json(body),
            user: user.map(Json),
            impersonated_user: to_json(impersonated),
            user_agent: to_json(agent),
            response_status: status.map(Json),
            user_name: user_name.flatten(),
            status_code: code.flatten(),
        })
    }
}

fn set_once<T>(field: &mut Option<T>, value: T) -> Option<()> {
    field.replace(value).is_none().then_some(())
}

/// The text of a JSON value. Creating a [`RawValue`] instead would parse the text again.
struct Json<'a>(&'a str);

impl<'de: 'a, 'a> Deserialize<'de> for Json<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        <&RawValue>::deserialize(deserializer).map(|value| Self(value.get()))
    }
}

/// A line of a log, or an event that was extracted from a line.
pub(crate) struct Line<'a> {
    pub(crate) text: &'a [u8],
    event: Option<Event<'a>>,
}

impl<'a> Line<'a> {
    pub(crate) fn scan(text: &'a [u8]) -> Self {
        let event = Event::scan(text);
        Self { text, event }
    }

    /// Returns true if the line is known to be exactly one event.
    pub(crate) fn is_plain_event(&self) -> bool {
        self.event.is_some()
    }

    /// Returns `Ok(None)` if the line adds no information about a request.
    pub(crate) fn into_record(self) -> Result<Option<Record<'a>>, SkipReason> {
        match self.event {
            Some(event) => Record::from_event(event).map_err(|()| UNREADABLE),
            None => Record::from_line(self.text),
        }
    }
}

/// Returns the JSON of an object in an event. Log Analytics exports objects as strings, and replaces oversized objects
/// with a notice.
fn embedded_json(Json(value): Json<'_>) -> Option<Cow<'_, str>> {
    if !value.starts_with('"') {
        return Some(Cow::Borrowed(value));
    }
    let text: String = serde_json::from_str(value).ok()?;
    text.starts_with(['{', '[']).then_some(Cow::Owned(text))
}

impl<'a> Record<'a> {
    /// Parses a line. Returns `Ok(None)` if the line adds no information about a request.
    #[expect(
        clippy::result_unit_err,
        reason = "an unreadable line is the only possible error"
    )]
    pub fn parse(line: &'a [u8]) -> Result<Option<Self>, ()> {
        Line::scan(line).into_record().map_err(drop)
    }

    fn from_line(line: &'a [u8]) -> Result<Option<Self>, SkipReason> {
        let line = line.trim_ascii();
        if line.starts_with(b"{") {
            if let Ok(event) = serde_json::from_slice(line) {
                return Self::from_event(event).map_err(|()| UNREADABLE);
            }
            let entry: Value = serde_json::from_slice(line).or(Err(UNREADABLE))?;
            let service = entry.pointer("/protoPayload/serviceName");
            if service.is_some_and(|service| service != "k8s.io") {
                return Err(OTHER_SERVICES);
            }
            return Self::from_gke_entry(&entry).map(Some).ok_or(UNREADABLE);
        }
        let line = std::str::from_utf8(line).or(Err(UNREADABLE))?;
        if line.is_empty() || line.starts_with('#') {
            return Ok(None);
        }
        Self::from_trace_line(line).map(Some).ok_or(UNREADABLE)
    }

    fn from_event(event: Event<'a>) -> Result<Option<Self>, ()> {
        let is_open = match &*event.stage {
            "ResponseComplete" | "Panic" => false,
            "ResponseStarted" => true,
            _ => return Ok(None),
        };
        let start_ns = rfc3339::parse_unix_ns(&event.request_received_timestamp).ok_or(())?;
        let end_ns = rfc3339::parse_unix_ns(&event.stage_timestamp).ok_or(())?;
        let decode = |json| Scanner::new(json).string().unwrap_or_default();
        let mut user = event.user.and_then(embedded_json);
        let mut name = event
            .user_name
            .map(decode)
            .or_else(|| user.as_deref().map(user_name));
        let mut impersonator = None;
        if let Some(impersonated) = event.impersonated_user.and_then(embedded_json)
            && let impersonated_name = user_name(&impersonated)
            && !impersonated_name.is_empty()
        {
            impersonator = name.replace(impersonated_name);
            user = Some(impersonated);
        }
        let status = match event.status_code {
            Some(code) => code.parse().ok(),
            None => event.response_status.and_then(status_code),
        };
        Ok(Some(Self {
            start_ns,
            end_ns: end_ns.max(start_ns),
            is_open,
            id: event.audit_id,
            verb: event.verb,
            uri: event.request_uri,
            is_gke: false,
            body: event.request_object.and_then(embedded_json),
            user,
            user_name: name.unwrap_or_default(),
            impersonator,
            user_agent: event
                .user_agent
                .map(|Json(agent)| decode(agent))
                .unwrap_or_default(),
            status: status.unwrap_or(0),
        }))
    }

    /// Converts a Google Cloud Logging entry. GKE writes the method as `io.k8s.apps.v1.deployments.list` and the
    /// resource as `apps/v1/namespaces/default/deployments`, with `core` for the core group.
    fn from_gke_entry(entry: &Value) -> Option<Self> {
        let text = |path| entry.pointer(path).and_then(Value::as_str);
        let (kind, verb) = text("/protoPayload/methodName")?.rsplit_once('.')?;
        let resource = text("/protoPayload/resourceName")?;
        let uri = match resource.split_once('/') {
            // Non-resource requests have their path as the resource: `readyz`, `apis/apps/v1`.
            _ if kind == "io.k8s" => format!("/{}", resource.trim_start_matches('/')),
            Some(("core", path)) => gke_request_uri(verb, &format!("/api/{path}")),
            Some(_) => gke_request_uri(verb, &format!("/apis/{resource}")),
            None => return None,
        };
        let time_ns = rfc3339::parse_unix_ns(text("/timestamp")?)?;
        // Watches and other long-running requests have one entry for their start and one for their end.
        let operation = &entry["operation"];
        let (is_start, is_end) = (operation["first"] == true, operation["last"] == true);
        let ends_watch = verb == "watch" && is_end && !is_start;
        let user = text("/protoPayload/authenticationInfo/principalEmail");
        let user_agent = text("/protoPayload/requestMetadata/callerSuppliedUserAgent");
        let code = entry
            .pointer("/protoPayload/status/code")
            .and_then(Value::as_u64);
        Some(Self {
            start_ns: if ends_watch { 0 } else { time_ns },
            end_ns: time_ns,
            is_open: is_start && !is_end,
            id: text("/operation/id").unwrap_or_default().to_owned().into(),
            verb: verb.to_owned().into(),
            uri: uri.into(),
            is_gke: true,
            body: entry
                .pointer("/protoPayload/request")
                .map(|body| body.to_string().into()),
            user: user.map(|user| json!({"username": user}).to_string().into()),
            user_name: user.unwrap_or_default().to_owned().into(),
            impersonator: None,
            user_agent: user_agent.unwrap_or_default().to_owned().into(),
            status: code.map_or(0, http_status),
        })
    }

    fn from_trace_line(line: &'a str) -> Option<Self> {
        let (start, rest) = split_word(line);
        let (method, rest) = split_word(rest);
        let (uri, rest) = split_word(rest);
        let (duration, body) = split_word(rest);
        if uri.is_empty() {
            return None;
        }
        let start_ns = parse_seconds_as_ns(start).or_else(|| rfc3339::parse_unix_ns(start))?;
        let duration_ns = if duration.is_empty() {
            0
        } else {
            parse_seconds_as_ns(duration)?
        };
        let is_watch = uri.contains("watch=true") || uri.contains("watch=1");
        let verb = match method {
            "GET" if is_watch => "watch",
            "GET" => "get",
            "POST" => "create",
            "PUT" => "update",
            "PATCH" => "patch",
            "DELETE" => "delete",
            _ => return None,
        };
        Some(Self {
            start_ns,
            end_ns: start_ns.saturating_add(duration_ns),
            is_open: false,
            id: Cow::Borrowed(""),
            verb: Cow::Borrowed(verb),
            uri: Cow::Borrowed(uri),
            is_gke: false,
            body: Some(body.trim_ascii())
                // Other tools write additional columns, such as the status code.
                .filter(|body| body.starts_with(['{', '[']))
                .map(Cow::Borrowed),
            ..Self::default()
        })
    }
}

/// Returns the name of a [`User`] without parsing its groups.
fn user_name(json: &str) -> Cow<'static, str> {
    #[derive(Deserialize)]
    struct Name {
        username: String,
    }
    serde_json::from_str::<Name>(json)
        .map(|user| user.username.into())
        .unwrap_or_default()
}

fn status_code(status: Json<'_>) -> Option<u16> {
    #[derive(Deserialize)]
    struct Status {
        code: u16,
    }
    let status: Status = serde_json::from_str(&embedded_json(status)?).ok()?;
    Some(status.code)
}

/// Converts the `google.rpc.Code` of a Cloud Logging entry. Only success and 429 are distinguished from other errors.
fn http_status(rpc_code: u64) -> u16 {
    const OK: u64 = 0;
    const RESOURCE_EXHAUSTED: u64 = 8;
    match rpc_code {
        OK => 200,
        RESOURCE_EXHAUSTED => 429,
        _ => 500,
    }
}

/// Returns the path and query of a resource request. GKE names the object even if the request was sent to its
/// collection.
fn gke_request_uri(verb: &str, path: &str) -> String {
    let info = PathInfo::parse(path);
    let is_object = !info.is_collection && info.subresource.is_empty();
    match (verb, path.rsplit_once('/').filter(|_| is_object)) {
        ("create", Some((collection, _))) => collection.to_owned(),
        ("list", Some((collection, name))) => {
            format!("{collection}?fieldSelector=metadata.name%3D{name}")
        }
        ("watch", Some((collection, name))) => {
            format!("{collection}?fieldSelector=metadata.name%3D{name}&watch=true")
        }
        ("watch", None) => format!("{path}?watch=true"),
        _ => path.to_owned(),
    }
}

/// Splits a line after its first word.
fn split_word(line: &str) -> (&str, &str) {
    let line = line.trim_ascii_start();
    let end = line.find(|c: char| c.is_ascii_whitespace());
    line.split_at(end.unwrap_or(line.len()))
}

/// Converts a number of seconds to nanoseconds.
fn parse_seconds_as_ns(text: &str) -> Option<u64> {
    let seconds: f64 = text.parse().ok()?;
    (seconds.is_finite() && seconds >= 0.0).then_some((seconds * 1e9) as u64)
}

#[cfg(test)]
mod tests;
