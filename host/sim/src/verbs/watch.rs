//! `watch`: a stream of events, starting at a revision, now, or with the current objects.

use std::{future::Future, pin::Pin, sync::Arc, time::Duration};

use bytes::Bytes;
use http::StatusCode;
use serde_json::{Value, json};
use tokio::{sync::watch, time::Instant};

use super::list::{
    MATCH_WITH_CONTINUE, Selectors, namespace_filter, parse_resource_version,
    reject_invalid_options,
};
use crate::{
    cbor,
    faults::{FaultState, mix},
    gzip,
    handler::ApiCall,
    kubectl_table, protobuf,
    resource_registry::Resource,
    response::{Accept, ApiResponse, Format, JSON, Shape},
    response_body::{Body, ChunkSource},
    status_errors::{FieldError, Status},
    store::{Event, EventKind, Object, Store},
};

/// Time between bookmarks, as in the real server.
const BOOKMARK_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum size of one chunk of events, so that a long history is not held in memory in encoded form.
const MAX_CHUNK_BYTES: usize = 256 * 1024;

pub(super) fn run(call: &ApiCall<'_>) -> Result<ApiResponse, Status> {
    check_options(call)?;
    let format = call.accept.format;
    let content_type = match format {
        Format::Json => JSON,
        Format::Cbor => cbor::SEQUENCE,
        Format::Protobuf => protobuf::STREAM,
        // YAML has no form for a stream of objects.
        Format::Yaml => return Err(Status::not_acceptable(&format!("{JSON};stream=watch"))),
    };
    let selectors = Selectors::parse(call)?;
    let requested = parse_resource_version(call)?;
    let store = &call.shared.store;
    let collection = &call.resource.collection;
    let changed = collection.subscribe();
    let current = store.revision();
    let wants_initial = match call.params.send_initial_events {
        Some(initial) => {
            if let Some(requested) = requested.filter(|requested| *requested > current) {
                let status = Status::too_large_revision(requested, current).to_value();
                let event = Body::Whole(encode_event(format, "ERROR", &status).into());
                return Ok(ApiResponse::new(StatusCode::OK, content_type, event));
            }
            initial
        }
        // Without a revision, or with revision 0, a watch starts with the existing objects.
        None => requested.unwrap_or(0) == 0,
    };
    let (initial, since) = if wants_initial {
        let matches = |object: &Object| selectors.matches(object);
        let page = collection.list_current(&|| store.revision(), namespace_filter(call), &matches);
        (page.items, page.revision)
    } else {
        // `sendInitialEvents=false` without a revision means to start now.
        (
            Vec::new(),
            requested
                .filter(|requested| *requested > 0)
                .unwrap_or(current),
        )
    };
    let timeout = call.params.timeout_seconds.map_or_else(
        // The watch ends after 30 to 60 minutes. The time varies, so that clients do not all reconnect at once.
        || Duration::from_secs(1800 + mix(current) % 1800),
        Duration::from_secs,
    );
    let now = Instant::now();
    // A short watch gets its bookmark shortly before it ends, so that the client can resume from a recent revision.
    let first_bookmark = timeout.saturating_sub(Duration::from_secs(2));
    // The server treats every watch that starts with the existing objects as a watch list, if it allows bookmarks.
    let is_gzip = wants_initial
        && call.params.allow_watch_bookmarks
        && store.version.compresses_watch_lists()
        && gzip::accepts_gzip(call.headers);
    let source = Watch {
        store: Arc::clone(store),
        faults: Arc::clone(&call.shared.faults),
        resource: Arc::clone(&call.resource),
        namespace: namespace_filter(call).map(str::to_owned),
        selectors,
        accept: call.accept,
        include_object: call.params.include_object.clone(),
        bookmarks: call.params.allow_watch_bookmarks,
        initial: initial.into_iter(),
        initial_end_pending: wants_initial && call.params.send_initial_events == Some(true),
        columns_sent: false,
        since,
        changed,
        deadline: now + timeout,
        next_bookmark: now + first_bookmark.clamp(Duration::from_secs(1), BOOKMARK_INTERVAL),
        failed: false,
        is_gzip,
    };
    let body = Body::stream(Box::new(source));
    Ok(ApiResponse {
        is_gzip,
        ..ApiResponse::new(StatusCode::OK, content_type, body)
    })
}

fn check_options(call: &ApiCall<'_>) -> Result<(), Status> {
    let params = &call.params;
    let version_match = params.resource_version_match.as_str();
    let field = "resourceVersionMatch";
    let mut errors = Vec::new();
    let mut forbid =
        |field: &str, message: &str| errors.push(FieldError::forbidden(field, message));
    if params.send_initial_events.is_some() {
        if version_match != "NotOlderThan" {
            let message = "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan";
            forbid(field, message);
        }
        if !call.shared.store.version.has_watch_list() {
            let message = "sendInitialEvents is forbidden for watch unless the WatchList feature gate is enabled";
            forbid("sendInitialEvents", message);
        }
    }
    if !version_match.is_empty() {
        if params.send_initial_events.is_none() {
            forbid(
                field,
                "resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided",
            );
        }
        if !params.continue_token.is_empty() {
            forbid(field, MATCH_WITH_CONTINUE);
        }
        if version_match != "NotOlderThan" {
            errors.push(FieldError::unsupported(
                field,
                version_match,
                &["NotOlderThan"],
            ));
        }
    }
    reject_invalid_options(&errors)
}

fn encode_event(format: Format, kind: &str, object: &Value) -> Vec<u8> {
    match format {
        Format::Cbor => cbor::encode_event(kind, object),
        Format::Protobuf => protobuf::encode_event(kind, object),
        // Write the type first, as the real server does, because some clients inspect only the start of a line.
        Format::Json | Format::Yaml => {
            format!("{{\"type\":\"{kind}\",\"object\":{object}}}\n").into_bytes()
        }
    }
}

struct Watch {
    store: Arc<Store>,
    faults: Arc<FaultState>,
    resource: Arc<Resource>,
    namespace: Option<String>,
    selectors: Selectors,
    accept: Accept,
    include_object: String,
    bookmarks: bool,
    initial: std::vec::IntoIter<Arc<Object>>,
    /// True if the bookmark that ends the initial events has not been sent yet.
    initial_end_pending: bool,
    /// True once an event has carried the column definitions of a table.
    columns_sent: bool,
    /// The revision up to which events have been processed.
    since: u64,
    changed: watch::Receiver<u64>,
    deadline: Instant,
    next_bookmark: Instant,
    /// True once an error event has been written, which ends the watch.
    failed: bool,
    is_gzip: bool,
}

type Chunk = Option<(Bytes, Box<dyn ChunkSource>)>;

impl ChunkSource for Watch {
    fn next(mut self: Box<Self>) -> Pin<Box<dyn Future<Output = Chunk> + Send>> {
        Box::pin(async move {
            let mut chunk = self.next_chunk().await?;
            if self.is_gzip {
                chunk = gzip::compress_member(&chunk);
            }
            while let Some(until) = self.faults.stalled_until() {
                tokio::time::sleep_until(until.into()).await;
            }
            Some((chunk.into(), self as Box<dyn ChunkSource>))
        })
    }
}

impl Watch {
    /// The next events; `None` at the end of the watch.
    async fn next_chunk(&mut self) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        while out.len() < MAX_CHUNK_BYTES {
            let Some(object) = self.initial.next() else {
                break;
            };
            self.write(&mut out, "ADDED", &object);
        }
        if !out.is_empty() {
            return Some(out);
        }
        if std::mem::take(&mut self.initial_end_pending) && self.bookmarks {
            self.write_bookmark(&mut out, self.since, true);
            return Some(out);
        }
        if self.failed {
            return None;
        }
        loop {
            // Marks all changes so far as seen, so that `changed()` below waits for a later change.
            self.changed.borrow_and_update();
            match self.resource.collection.events_since(self.since) {
                Ok(events) => {
                    for event in &events {
                        self.since = event.object.revision;
                        self.write_event(&mut out, event);
                        if out.len() >= MAX_CHUNK_BYTES {
                            break;
                        }
                    }
                }
                Err(oldest) => {
                    self.failed = true;
                    let status = Status::expired(format!(
                        "too old resource version: {} ({oldest})",
                        self.since
                    ));
                    self.write_value(&mut out, "ERROR", &status.to_value());
                }
            }
            if !out.is_empty() {
                return Some(out);
            }
            let bookmark = self.bookmarks.then_some(self.next_bookmark);
            let wake = bookmark.map_or(self.deadline, |bookmark| bookmark.min(self.deadline));
            tokio::select! {
                changed = self.changed.changed() => {
                    // This fails if the resource was removed, which ends the watch.
                    changed.ok()?;
                }
                () = tokio::time::sleep_until(wake) => {
                    // A bookmark stays due until it is sent, even if a busy machine delays it beyond the deadline.
                    if wake == self.deadline {
                        return None;
                    }
                    // If no event has arrived since the check above, later revisions belong to other resources, and the
                    // bookmark may skip them. Otherwise the next iteration sends the events first.
                    let current = self.store.revision();
                    if self.resource.collection.events_since(self.since).is_ok_and(|events| events.is_empty()) {
                        self.next_bookmark = Instant::now() + BOOKMARK_INTERVAL;
                        self.write_bookmark(&mut out, current.max(self.since), false);
                        return Some(out);
                    }
                }
            }
        }
    }

    /// Writes an event from the perspective of this watch: an object may start or stop matching the selector.
    fn write_event(&mut self, out: &mut Vec<u8>, event: &Event) {
        if self
            .namespace
            .as_deref()
            .is_some_and(|ns| ns != event.object.namespace())
        {
            return;
        }
        let matches_all = self.selectors.is_empty();
        let matches_now = event.kind != EventKind::Deleted
            && (matches_all || self.selectors.matches(&event.object));
        let matched_before = event
            .previous
            .as_ref()
            .is_some_and(|object| matches_all || self.selectors.matches(object));
        match (matched_before, matches_now) {
            (false, true) => self.write(out, "ADDED", &event.object),
            (true, true) => self.write(out, "MODIFIED", &event.object),
            (true, false) if event.kind == EventKind::Deleted => {
                self.write(out, "DELETED", &event.object)
            }
            (true, false) => {
                // The object no longer matches the selector. Send its last matching state, with the revision of the
                // change.
                let previous = event.previous.as_ref();
                let value = previous
                    .map(|object| object.value.clone())
                    .unwrap_or_default();
                let last = Object::new(&self.resource, event.object.revision, value);
                self.write(out, "DELETED", &last);
            }
            (false, false) => {}
        }
    }

    fn write(&mut self, out: &mut Vec<u8>, kind: &str, object: &Object) {
        match self.accept.shape {
            Shape::Object if self.accept.format == Format::Json => {
                out.extend_from_slice(format!("{{\"type\":\"{kind}\",\"object\":").as_bytes());
                out.extend_from_slice(object.json());
                out.extend_from_slice(b"}\n");
            }
            Shape::Object => self.write_value(out, kind, &object.value),
            Shape::Metadata => self.write_value(out, kind, &super::partial_metadata(object)),
            Shape::Table => {
                let with_definitions = !self.columns_sent;
                self.columns_sent = true;
                let table = kubectl_table::render(
                    &self.resource,
                    std::iter::once(object),
                    with_definitions,
                    &self.include_object,
                );
                let table = kubectl_table::with_metadata(table, object.revision, None, None);
                self.write_value(out, kind, &table);
            }
        }
    }

    fn write_value(&self, out: &mut Vec<u8>, kind: &str, value: &Value) {
        out.extend(encode_event(self.accept.format, kind, value));
    }

    fn write_bookmark(&mut self, out: &mut Vec<u8>, revision: u64, initial_end: bool) {
        let mut metadata =
            json!({"resourceVersion": revision.to_string(), "creationTimestamp": Value::Null});
        if initial_end {
            metadata["annotations"] = json!({"k8s.io/initial-events-end": "true"});
        }
        let mut object = json!({"kind": self.resource.kind, "apiVersion": self.resource.api_version(), "metadata": metadata});
        match self.accept.shape {
            Shape::Object => {}
            Shape::Metadata => {
                object["kind"] = json!("PartialObjectMetadata");
                object["apiVersion"] = json!("meta.k8s.io/v1");
            }
            Shape::Table => {
                object = json!({
                    "kind": "Table", "apiVersion": "meta.k8s.io/v1", "metadata": {"resourceVersion": revision.to_string()},
                    "columnDefinitions": [], "rows": [{"cells": [], "object": object}],
                });
            }
        }
        self.write_value(out, "BOOKMARK", &object);
    }
}
