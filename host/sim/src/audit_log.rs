//! The audit log: one `audit.k8s.io/v1` event per line, including the request body.

use std::{
    fs::{File, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::Path,
    sync::Arc,
    time::Instant,
};

use http::request::Parts;
use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::{
    cbor,
    handler::request_verb,
    name_generation::Uids,
    protobuf,
    response::ApiResponse,
    response_body::Body,
    url_parsing::{Params, Route, route},
};

#[derive(Debug)]
pub(crate) struct AuditLog(Mutex<File>);

/// A request whose response is still being streamed. Dropping it writes the `ResponseComplete` event.
pub(crate) struct AuditGuard {
    log: Arc<AuditLog>,
    event: Value,
}

impl Drop for AuditGuard {
    fn drop(&mut self) {
        self.log.write(&mut self.event, "ResponseComplete");
    }
}

impl AuditLog {
    /// Opens the log in append mode, as kube-apiserver does.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let mut options = OpenOptions::new();
        // Request bodies may contain secrets.
        options.append(true).create(true).mode(0o600);
        options.open(path).map(Mutex::new).map(Self)
    }

    /// Logs a request and its response. The `ResponseComplete` event of a watch is written when the watch ends.
    pub(crate) fn record(
        self: &Arc<Self>,
        head: &Parts,
        request_body: &[u8],
        started: Instant,
        response: &mut ApiResponse,
        uids: &Uids,
    ) {
        let elapsed = SignedDuration::try_from(started.elapsed()).unwrap_or_default();
        let received = Timestamp::now() - elapsed;
        let mut event = new_event(head, request_body, received, response.code.as_u16(), uids);
        if let Body::Stream(stream) = &mut response.body {
            self.write(&mut event, "ResponseStarted");
            let log = Arc::clone(self);
            stream.audit_guard = Some(AuditGuard { log, event });
        } else {
            self.write(&mut event, "ResponseComplete");
        }
    }

    fn write(&self, event: &mut Value, stage: &str) {
        event["stage"] = json!(stage);
        event["stageTimestamp"] = json!(format_micro_time(Timestamp::now()));
        if let Err(error) = self.0.lock().write_all(format!("{event}\n").as_bytes()) {
            tracing::warn!(%error, "the simulator cannot write its audit log");
        }
    }
}

fn new_event(
    head: &Parts,
    request_body: &[u8],
    received: Timestamp,
    code: u16,
    uids: &Uids,
) -> Value {
    let mut event = json!({
        "kind": "Event",
        "apiVersion": "audit.k8s.io/v1",
        "level": "Request",
        "auditID": uids.generate(),
        "verb": head.method.as_str().to_lowercase(),
        "requestURI": head.uri.path_and_query().map_or("/", |uri| uri.as_str()),
        "user": {"username": "kubernetes-admin", "groups": ["system:masters", "system:authenticated"]},
        "responseStatus": {"metadata": {}, "code": code},
        "requestReceivedTimestamp": format_micro_time(received),
    });
    let user_agent = head.headers.get("user-agent");
    if let Some(user_agent) = user_agent.and_then(|agent| agent.to_str().ok()) {
        event["userAgent"] = json!(user_agent);
    }
    let user = head.headers.get("impersonate-user");
    if let Some(user) = user.and_then(|user| user.to_str().ok()) {
        event["impersonatedUser"] = json!({"username": user});
    }
    if let Route::Resource(resource_path) = route(head.uri.path()) {
        let params = Params::parse(head.uri.query().unwrap_or_default()).unwrap_or_default();
        if let Some(verb) = request_verb(&head.method, &resource_path, &params) {
            event["verb"] = json!(verb);
        }
        event["objectRef"] = json!({
            "resource": resource_path.resource,
            "namespace": resource_path.namespace,
            "name": resource_path.name,
            "subresource": resource_path.subresource,
            "apiGroup": resource_path.group,
            "apiVersion": resource_path.version,
        });
    }
    if let Some(object) = decode_body(request_body) {
        event["requestObject"] = object;
    }
    event
}

/// Decodes a request body to JSON; `None` if it is not in a format that the API supports.
fn decode_body(body: &[u8]) -> Option<Value> {
    let json = || serde_json::from_slice(body).ok();
    let yaml = || yaml::from_str(str::from_utf8(body).ok()?).ok();
    match body {
        [] => None,
        // The magic bytes of the Kubernetes protobuf envelope.
        [b'k', b'8', b's', 0, ..] => protobuf::decode(body).ok(),
        // The "self-described CBOR" tag.
        [0xd9, 0xd9, 0xf7, ..] => cbor::decode(body).ok(),
        _ => json().or_else(yaml),
    }
}

fn format_micro_time(timestamp: Timestamp) -> String {
    timestamp.strftime("%Y-%m-%dT%H:%M:%S%.6fZ").to_string()
}
