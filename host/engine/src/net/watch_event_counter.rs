//! Counts the events of a watch without parsing their objects. Also detects error events and the bookmark that ends the
//! initial list, and optionally extracts resource versions.
//!
//! A JSON watch has one event per line. A protobuf watch has frames: a 4-byte big-endian length, then a `WatchEvent`
//! whose first field is the type. A CBOR watch has one value per event.
//!
//! The start of an event contains its type, so only bookmarks and errors are buffered (up to a limit) and searched. An
//! object that merely mentions the bookmark's annotation is therefore not mistaken for the bookmark.

use std::sync::LazyLock;

use memchr::{memchr, memmem};

use super::cbor_lookup;
use crate::measure::watch_latency::ObjectEvent;

const INITIAL_EVENTS_END: &str = "k8s.io/initial-events-end";
const ADDED: &[u8] = b"ADDED";
/// The type of an event is within this many bytes of its start.
const HEAD_BYTES: usize = 64;
/// The length of `{"type": "MODIFIED"`.
const TYPE_BYTES: usize = 19;
/// The resource version is within this many bytes of the event's start. Only names precede it, and in custom resources
/// also annotations and managed fields.
const VERSION_BYTES: usize = 16 << 10;
/// Maximum number of bytes buffered for a bookmark or an error.
const MAX_BUFFERED_BYTES: usize = 64 * 1024;
/// Maximum size of an event in a CBOR watch, which must be buffered completely. Objects are much smaller.
const MAX_CBOR_BYTES: usize = 16 << 20;

/// Scans the events of one watch.
#[derive(Debug)]
pub(crate) struct WatchScanner {
    framing: Framing,
    /// Start of the current event; for bookmarks and errors, the whole event.
    head: Vec<u8>,
    events: u64,
    is_initial_end: bool,
    error_status: Option<u16>,
    error_message: Option<String>,
    /// Only known if the last version is tracked.
    has_only_additions: bool,
    /// The resource versions of the events; `None` if they are not extracted.
    versions: Option<Vec<ObjectEvent>>,
    tracks_last_version: bool,
    last_version: Option<u64>,
    /// Differs from the last version after initial events, which have no order.
    highest_version: Option<u64>,
}

#[derive(Debug)]
enum Framing {
    Lines,
    Frames {
        length: [u8; 4],
        length_bytes_read: usize,
        /// Bytes of the current frame that have not arrived.
        remaining: usize,
    },
    Cbor,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum EventType {
    Bookmark,
    Error,
    Other,
    /// A JSON event that does not start with its type, and must be parsed completely.
    Undetermined,
}

impl WatchScanner {
    pub(crate) fn new(content_type: &[u8], reads_versions: bool) -> Self {
        let contains = |name: &[u8]| memmem::find(content_type, name).is_some();
        Self {
            framing: if contains(b"protobuf") {
                Framing::Frames {
                    length: [0; 4],
                    length_bytes_read: 0,
                    remaining: 0,
                }
            } else if contains(b"cbor") {
                Framing::Cbor
            } else {
                Framing::Lines
            },
            head: Vec::new(),
            events: 0,
            is_initial_end: false,
            error_status: None,
            error_message: None,
            has_only_additions: true,
            versions: reads_versions.then(Vec::new),
            tracks_last_version: false,
            last_version: None,
            highest_version: None,
        }
    }

    /// Enables [`Self::take_last_version`] and [`Self::highest_version`].
    pub(crate) fn track_last_version(&mut self) {
        self.tracks_last_version = true;
    }

    /// Returns the resource version of the last event or bookmark since the previous call. A client resumes the watch
    /// from this version.
    pub(crate) fn take_last_version(&mut self) -> Option<u64> {
        self.last_version.take()
    }

    pub(crate) fn highest_version(&self) -> Option<u64> {
        self.highest_version
    }

    /// True if all events so far were `ADDED`, as those for the existing objects are.
    pub(crate) fn has_only_additions(&self) -> bool {
        self.has_only_additions
    }

    /// True if an event has arrived only in part.
    pub(crate) fn is_within_event(&self) -> bool {
        !self.head.is_empty()
    }

    fn reads_versions(&self) -> bool {
        self.tracks_last_version || self.versions.is_some()
    }

    /// Drains the resource versions of the events received since the last call.
    pub(crate) fn take_versions(&mut self) -> impl Iterator<Item = ObjectEvent> {
        self.versions
            .iter_mut()
            .flat_map(|versions| versions.drain(..))
    }

    /// Returns the number of events since the last call.
    pub(crate) fn take_events(&mut self) -> u64 {
        std::mem::take(&mut self.events)
    }

    /// True if the bookmark that ends the initial list has arrived.
    pub(crate) fn is_initial_end(&self) -> bool {
        self.is_initial_end
    }

    /// The status of the watch's error event, if there was one; 0 if the event has no status.
    pub(crate) fn error_status(&self) -> Option<u16> {
        self.error_status
    }

    pub(crate) fn error_message(&self) -> Option<&str> {
        self.error_message.as_deref()
    }

    pub(crate) fn consume(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            bytes = match self.framing {
                Framing::Lines => self.consume_line(bytes),
                Framing::Frames { .. } => self.consume_frame(bytes),
                Framing::Cbor => return self.consume_cbor(bytes),
            };
        }
    }

    fn consume_line<'a>(&mut self, bytes: &'a [u8]) -> &'a [u8] {
        match memchr(b'\n', bytes) {
            Some(end) => {
                let (line, rest) = bytes.split_at(end);
                self.buffer(line);
                if !self.head.iter().all(u8::is_ascii_whitespace) {
                    self.finish_event(false);
                }
                self.head.clear();
                rest.get(1..).unwrap_or_default()
            }
            None => {
                self.buffer(bytes);
                &[]
            }
        }
    }

    fn consume_frame<'a>(&mut self, bytes: &'a [u8]) -> &'a [u8] {
        let Framing::Frames {
            length,
            length_bytes_read,
            remaining,
        } = &mut self.framing
        else {
            return &[];
        };
        // The four bytes of the length may span chunks, so they are read one at a time.
        if let Some(slot) = length.get_mut(*length_bytes_read) {
            *slot = bytes.first().copied().unwrap_or_default();
            *length_bytes_read += 1;
            if *length_bytes_read == length.len() {
                *remaining = u32::from_be_bytes(*length) as usize;
                if *remaining == 0 {
                    *length_bytes_read = 0;
                }
            }
            return bytes.get(1..).unwrap_or_default();
        }
        let (part, rest) = bytes.split_at((*remaining).min(bytes.len()));
        *remaining -= part.len();
        let is_complete = *remaining == 0;
        if is_complete {
            *length_bytes_read = 0;
        }
        self.buffer(part);
        if is_complete {
            self.finish_event(true);
            self.head.clear();
        }
        rest
    }

    fn consume_cbor(&mut self, bytes: &[u8]) {
        self.head.extend_from_slice(bytes);
        let mut rest = self.head.as_slice();
        while let Some((event, after)) =
            cbor_lookup::value_len(rest).and_then(|length| rest.split_at_checked(length))
        {
            self.events += 1;
            let version = || {
                let path = ["object", "metadata", "resourceVersion"];
                parse_u64(cbor_lookup::text(cbor_lookup::find(event, &path)?)?)
            };
            if self.tracks_last_version {
                self.last_version = version().or(self.last_version);
                self.highest_version = self.highest_version.max(self.last_version);
            }
            let event_type = cbor_lookup::find(event, &["type"]).and_then(cbor_lookup::text);
            self.has_only_additions &= event_type == Some(ADDED);
            match event_type {
                Some(b"BOOKMARK") => {
                    let path = ["object", "metadata", "annotations", INITIAL_EVENTS_END];
                    self.is_initial_end |= cbor_lookup::find(event, &path).is_some();
                }
                Some(b"ERROR") => {
                    let code =
                        cbor_lookup::find(event, &["object", "code"]).and_then(cbor_lookup::number);
                    self.error_status = Some(code.unwrap_or(0));
                    let message = cbor_lookup::find(event, &["object", "message"]);
                    self.error_message = message.and_then(cbor_lookup::text).map(lossy_text);
                }
                event_type => {
                    if let Some(versions) = &mut self.versions {
                        versions.push(ObjectEvent::new(event_type.unwrap_or_default(), version()));
                    }
                }
            }
            rest = after;
        }
        let consumed = self.head.len() - rest.len();
        self.head.drain(..consumed);
        if self.head.len() > MAX_CBOR_BYTES {
            self.error_status = Some(0);
        }
    }

    /// Buffers the start of the current event, or all of a bookmark or an error.
    fn buffer(&mut self, bytes: &[u8]) {
        let prefix_bytes = if self.reads_versions() {
            VERSION_BYTES
        } else {
            HEAD_BYTES
        };
        if self.head.len() < prefix_bytes {
            let len = (prefix_bytes - self.head.len()).min(bytes.len());
            let (first, rest) = bytes.split_at(len);
            self.head.extend_from_slice(first);
            // The prefix is complete, so the event's type now decides whether the rest is buffered.
            if self.head.len() == prefix_bytes && !rest.is_empty() {
                self.buffer(rest);
            }
        } else if self.head.len() < MAX_BUFFERED_BYTES && self.event_type() != EventType::Other {
            let len = (MAX_BUFFERED_BYTES - self.head.len()).min(bytes.len());
            self.head
                .extend_from_slice(bytes.get(..len).unwrap_or_default());
        }
    }

    fn event_type(&self) -> EventType {
        let start = self.head.get(..HEAD_BYTES).unwrap_or(&self.head);
        match self.framing {
            // kube-apiserver writes the type first, but the members of a JSON object may come in any order.
            Framing::Lines => match start
                .trim_ascii_start()
                .strip_prefix(br#"{"type":"#)
                .map(<[u8]>::trim_ascii_start)
            {
                None => EventType::Undetermined,
                Some(value) if value.starts_with(br#""BOOKMARK""#) => EventType::Bookmark,
                Some(value) if value.starts_with(br#""ERROR""#) => EventType::Error,
                Some(_) => EventType::Other,
            },
            // Field 1 of the protobuf message: a string with its length.
            Framing::Frames { .. } if start.starts_with(b"\x0a\x08BOOKMARK") => EventType::Bookmark,
            Framing::Frames { .. } if start.starts_with(b"\x0a\x05ERROR") => EventType::Error,
            _ => EventType::Other,
        }
    }

    fn finish_event(&mut self, is_protobuf: bool) {
        self.events += 1;
        let event_type = match self.event_type() {
            EventType::Undetermined => json_event_type(&self.head),
            event_type => event_type,
        };
        let version = if !self.reads_versions() {
            None
        } else if is_protobuf {
            protobuf::version(&self.head)
        } else {
            json_version(&self.head)
        };
        if self.tracks_last_version {
            self.last_version = version.or(self.last_version);
            self.highest_version = self.highest_version.max(version);
            let start = self.head.get(..TYPE_BYTES).unwrap_or(&self.head);
            self.has_only_additions =
                self.has_only_additions && memmem::find(start, ADDED).is_some();
        }
        match event_type {
            EventType::Other | EventType::Undetermined => {
                if let Some(versions) = &mut self.versions {
                    let start = self.head.get(..TYPE_BYTES).unwrap_or(&self.head);
                    versions.push(ObjectEvent::new(start, version));
                }
            }
            EventType::Bookmark => {
                self.is_initial_end |=
                    memmem::find(&self.head, INITIAL_EVENTS_END.as_bytes()).is_some();
            }
            EventType::Error => {
                let (code, message) = if is_protobuf {
                    let message =
                        protobuf::event_object(&self.head).and_then(protobuf::status_message);
                    (protobuf::status_code(&self.head), message.map(lossy_text))
                } else {
                    json_status(&self.head)
                };
                (self.error_status, self.error_message) = (Some(code.unwrap_or(0)), message);
            }
        }
    }
}

fn lossy_text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn json_event_type(event: &[u8]) -> EventType {
    // An event that was truncated at `MAX_BUFFERED_BYTES` cannot be parsed, but real bookmarks and errors are shorter.
    let event: serde_json::Value = serde_json::from_slice(event).unwrap_or_default();
    match event.get("type").and_then(serde_json::Value::as_str) {
        Some("BOOKMARK") => EventType::Bookmark,
        Some("ERROR") => EventType::Error,
        _ => EventType::Other,
    }
}

/// The resource version of the object in an event. Servers write compact JSON.
fn json_version(event: &[u8]) -> Option<u64> {
    const KEY: &[u8] = br#""resourceVersion":""#;
    static FINDER: LazyLock<memmem::Finder<'_>> = LazyLock::new(|| memmem::Finder::new(KEY));
    let start = FINDER.find(event)? + KEY.len();
    let rest = event.get(start..)?;
    parse_u64(rest.get(..memchr(b'"', rest)?)?)
}

fn parse_u64(text: &[u8]) -> Option<u64> {
    std::str::from_utf8(text).ok()?.parse().ok()
}

/// The code and the message of an error event.
fn json_status(event: &[u8]) -> (Option<u16>, Option<String>) {
    let event: serde_json::Value = serde_json::from_slice(event).unwrap_or_default();
    let field = |pointer| event.pointer(pointer);
    let code = field("/object/code").and_then(|code| u16::try_from(code.as_u64()?).ok());
    let message = field("/object/message").and_then(serde_json::Value::as_str);
    (code, message.map(str::to_owned))
}

/// Reads the few fields of Kubernetes protobuf messages that the engine needs.
pub(super) mod protobuf {
    /// The object in an event: `WatchEvent.object(2).raw(1)`.
    pub(super) fn event_object(event: &[u8]) -> Option<&[u8]> {
        bytes_field(bytes_field(event, 2)?, 1)
    }

    /// The code of an error event: magic number → `Unknown.raw(2)` → `Status.code(6)`.
    pub(super) fn status_code(event: &[u8]) -> Option<u16> {
        let unknown = event_object(event)?.strip_prefix(b"k8s\0")?;
        let status = bytes_field(unknown, 2)?;
        let mut rest = status;
        while let Some((number, value, tail)) = field(rest) {
            if let (6, Value::Number(code)) = (number, value) {
                return u16::try_from(code).ok();
            }
            rest = tail;
        }
        None
    }

    /// The resource version of the object in an event: `WatchEvent.object(2).raw(1)` → `ObjectMeta.resourceVersion(6)`.
    /// The event may be truncated.
    pub(super) fn version(event: &[u8]) -> Option<u64> {
        super::parse_u64(metadata(partial_field(partial_field(event, 2)?, 1)?, 6)?)
    }

    /// A string field in the metadata of an object or a list: `Unknown.raw(2)` → `metadata(1)` → `field`. The object
    /// may be truncated.
    pub(in crate::net) fn metadata(object: &[u8], field: u64) -> Option<&[u8]> {
        let unknown = object.strip_prefix(b"k8s\0")?;
        bytes_field(partial_field(partial_field(unknown, 2)?, 1)?, field)
    }

    /// A field of `metadata` by its JSON name, as JSON has it. Supports the fields that identify an object, and those
    /// of a list. The object may be truncated.
    pub(in crate::net) fn metadata_text(object: &[u8], name: &str) -> Option<String> {
        // `Unknown.typeMeta(1)` → `kind(2)`. A list has a `ListMeta` in place of the `ObjectMeta`.
        let kind = bytes_field(bytes_field(object.strip_prefix(b"k8s\0")?, 1)?, 2)?;
        let number = match (kind.ends_with(b"List"), name) {
            (true, "resourceVersion") => 2,
            (true, "continue") | (false, "namespace") => 3,
            (false, "name") => 1,
            (false, "uid") => 5,
            (false, "resourceVersion") => 6,
            (false, "creationTimestamp") => {
                // `ObjectMeta.creationTimestamp(8)` → `seconds(1)`.
                let (1, Value::Number(seconds), _) = field(metadata(object, 8)?)? else {
                    return None;
                };
                return Some(kperf_formats::rfc3339::format_seconds(seconds.into()));
            }
            _ => return None,
        };
        // Go encodes the empty strings that JSON omits.
        let text = metadata(object, number).filter(|text| !text.is_empty())?;
        String::from_utf8(text.to_vec()).ok()
    }

    /// The message of a `Status`, possibly truncated: `Unknown.raw(2)` → `Status.message(3)`.
    pub(in crate::net) fn status_message(object: &[u8]) -> Option<&[u8]> {
        partial_field(partial_field(object.strip_prefix(b"k8s\0")?, 2)?, 3)
    }

    /// The content of a field, possibly truncated. All preceding fields must be length-delimited.
    /// The key of a field is its number, followed by three bits for its wire type.
    fn partial_field(mut message: &[u8], wanted: u64) -> Option<&[u8]> {
        loop {
            let (key, rest) = varint(message)?;
            let (length, content) = varint(rest)?;
            let length = usize::try_from(length).ok()?;
            if key >> 3 == wanted {
                return Some(content.get(..length).unwrap_or(content));
            }
            message = content.get(length..)?;
        }
    }

    enum Value<'a> {
        Number(u64),
        Bytes(&'a [u8]),
        Fixed,
    }

    fn bytes_field(mut message: &[u8], wanted: u64) -> Option<&[u8]> {
        while let Some((number, value, rest)) = field(message) {
            if let (true, Value::Bytes(bytes)) = (number == wanted, value) {
                return Some(bytes);
            }
            message = rest;
        }
        None
    }

    /// Returns the number and the value of the first field, and the remaining bytes. The wire types are 0 for a varint, 1 for
    /// 64 bits, 2 for length-delimited bytes and 5 for 32 bits.
    fn field(message: &[u8]) -> Option<(u64, Value<'_>, &[u8])> {
        let (key, rest) = varint(message)?;
        let (value, rest) = match key & 7 {
            0 => {
                let (number, rest) = varint(rest)?;
                (Value::Number(number), rest)
            }
            1 => (Value::Fixed, rest.get(8..)?),
            2 => {
                let (length, rest) = varint(rest)?;
                let length = usize::try_from(length).ok()?;
                (Value::Bytes(rest.get(..length)?), rest.get(length..)?)
            }
            5 => (Value::Fixed, rest.get(4..)?),
            _ => return None,
        };
        Some((key >> 3, value, rest))
    }

    fn varint(bytes: &[u8]) -> Option<(u64, &[u8])> {
        let mut value = 0_u64;
        for (index, &byte) in bytes.iter().enumerate().take(10) {
            value |= u64::from(byte & 0x7f).checked_shl(7 * index as u32)?;
            if byte & 0x80 == 0 {
                return Some((value, bytes.get(index + 1..)?));
            }
        }
        None
    }
}

#[cfg(test)]
mod tests;
