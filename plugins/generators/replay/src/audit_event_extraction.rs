//! Extracts audit events that are embedded in other text: after a node name or a timestamp, or as objects or strings in
//! a cloud provider's log records. A request body may quote an event, which must never be replayed, so ambiguous events
//! are skipped.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use memchr::memmem::{self, Finder};
use serde_json::{Deserializer, value::RawValue};

use crate::line_parser::Record;

/// The prefix of every event as kube-apiserver writes it.
const EVENT_PREFIX: &[u8] = br#"{"kind":"Event","#;
static EVENT_FINDER: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(EVENT_PREFIX));
/// Every event has one of these keys, depending on whether it comes from kube-apiserver, Log Analytics or GKE.
const EVENT_KEYS: [&str; 3] = ["requestURI", "RequestUri", "protoPayload"];
/// The keys that hold an event's request and response bodies.
const BODY_KEYS: [&str; 5] = [
    "requestObject",
    "responseObject",
    "RequestObject",
    "ResponseObject",
    "protoPayload",
];
/// Identifies an event that was truncated before its key.
const API_GROUP: &str = "audit.k8s.io/";
/// Maximum nesting depth to search in a record. No known export format nests its events deeper.
const MAX_DEPTH: u32 = 8;
/// Maximum number of unsuccessful parsing passes over a text. Without a limit, unterminated nested objects would take
/// quadratic time.
const MAX_PASSES: usize = 16;

/// The events extracted from a line.
#[derive(Default)]
pub(crate) struct Events {
    /// The complete events. May be empty for a line that can be parsed as it is.
    pub(crate) complete: Vec<String>,
    /// Number of events that are truncated, or that may belong to the body of a truncated event.
    pub(crate) truncated: usize,
}

impl Events {
    pub(crate) fn extract(line: &[u8]) -> Self {
        let mut events = Self::default();
        if may_wrap_events(line) {
            events.add_from_text(&String::from_utf8_lossy(line), MAX_DEPTH);
        }
        if events.complete.len() > 1 {
            events.remove_duplicates();
        }
        events
    }

    /// Log shippers store an event twice: as text and parsed. Clients can choose IDs, so an equal ID alone does not prove a
    /// duplicate.
    fn remove_duplicates(&mut self) {
        let mut seen = BTreeSet::new();
        self.complete.retain(|event| {
            let Ok(Some(record)) = Record::parse(event.as_bytes()) else {
                return true;
            };
            let identity = [record.id, record.verb, record.uri].map(String::from);
            seen.insert((record.start_ns, record.end_ns, record.is_open, identity))
        });
    }

    /// Searches a text for JSON values, and adds their events. `depth` is the number of nesting levels that remain.
    ///
    /// Each pass of the loop takes the next value, and does one of three things:
    ///
    /// - It parses a complete value, and continues after it.
    /// - It enters a truncated record, and continues after the record's opening brace.
    /// - It skips to the next record, because the text may belong to a body or is damaged.
    fn add_from_text(&mut self, text: &str, depth: u32) {
        if depth == 0 || !text.contains('{') || !may_have_event(text) {
            return;
        }
        // The text outside complete JSON values.
        let mut skipped = String::new();
        let mut budget = MAX_PASSES.saturating_mul(text.len());
        let mut is_in_truncated_record = false;
        // The events before this index belong to earlier records, so later text cannot put them in doubt.
        let mut confirmed = self.complete.len();
        let mut rest = text;
        while budget > 0 && !rest.is_empty() {
            let (mut before, value) = rest.split_at(next_value(rest));
            skipped.push_str(before);
            rest = value;
            if !is_in_truncated_record && has_compact_key(before) {
                // The text starts in the middle of a record, so the values so far may belong to a body.
                self.truncated += self.complete.drain(confirmed..).count();
            } else if contains_body_key(before) {
                // A body starts here, and its end is unknown.
            } else if let Some(field) = value
                .strip_prefix('"')
                .filter(|field| field.starts_with("{\"\""))
            {
                // CSV doubles quotation marks.
                self.add_from_text(&field.replace("\"\"", "\""), depth - 1);
                rest = "";
            } else {
                let mut values = Deserializer::from_str(value).into_iter::<&RawValue>();
                match values.next() {
                    Some(Ok(parsed)) => {
                        self.add_from_value(parsed.get(), depth);
                        rest = value.get(values.byte_offset()..).unwrap_or_default();
                        continue;
                    }
                    // A truncated record may contain complete events. After other text, it may be part of a body
                    // instead.
                    Some(Err(error))
                        if is_in_truncated_record
                            || depth == MAX_DEPTH && matches!(before, "" | "[") =>
                    {
                        // The column of an error is a byte offset only on the first line.
                        let bytes_parsed = if error.line() == 1 {
                            error.column()
                        } else {
                            value.len()
                        };
                        budget = budget.saturating_sub(bytes_parsed);
                        is_in_truncated_record = true;
                        rest = value.split_once('{').unwrap_or_default().1;
                        continue;
                    }
                    // The damaged value itself must not be mistaken for the next record.
                    _ => before = "",
                }
            }
            let (ambiguous, next) = rest.split_at(next_record(rest, before));
            skipped.push_str(ambiguous);
            rest = next;
            is_in_truncated_record = false;
            confirmed = self.complete.len();
        }
        skipped.push_str(rest);
        // An event may contain several markers, so the most frequent marker estimates the number of skipped events.
        let counts = event_markers().map(|word| skipped.matches(word).count());
        self.truncated += counts.max().unwrap_or_default();
    }

    /// Adds the events of a complete JSON value: the value itself, or the events in its members, items or text.
    fn add_from_value(&mut self, value: &str, depth: u32) {
        if depth == 0 || !may_have_event(value) {
            return;
        }
        let inner: Vec<&RawValue> = match value.as_bytes().first() {
            Some(b'{') => {
                let mut members: BTreeMap<String, &RawValue> =
                    serde_json::from_str(value).unwrap_or_default();
                if EVENT_KEYS.iter().any(|key| members.contains_key(*key)) {
                    // Splunk stores the event's text in `_raw`, which may be truncated, alongside some or all of its
                    // fields.
                    let mut raw = Self::default();
                    if let Some(text) = members.get("_raw") {
                        raw.add_from_value(text.get(), depth - 1);
                    }
                    if raw.complete.is_empty() {
                        self.complete.push(value.to_owned());
                    }
                    return self.complete.append(&mut raw.complete);
                }
                members.retain(|key, _| !contains_body_key(key));
                members.into_values().collect()
            }
            Some(b'[') => serde_json::from_str(value).unwrap_or_default(),
            _ => {
                let text: String = serde_json::from_str(value).unwrap_or_default();
                return self.add_from_text(&text, depth - 1);
            }
        };
        for value in inner {
            self.add_from_value(value.get(), depth - 1);
        }
    }
}

/// Returns true if a line may contain events without being exactly one event or a trace line.
fn may_wrap_events(line: &[u8]) -> bool {
    match line.strip_prefix(EVENT_PREFIX) {
        // In an array with one event per line, a comma or a bracket follows the event.
        Some(rest) => EVENT_FINDER.find(rest).is_some() || !rest.trim_ascii_end().ends_with(b"}"),
        // Any JSON in a trace line is a request body.
        None => {
            line.trim_ascii_start().starts_with(b"{")
                || line.contains(&b'{') && Record::parse(line).is_err()
        }
    }
}

/// Detects lines whose JSON belongs to a body that was introduced on an earlier line.
#[derive(Default)]
pub(crate) struct BodyLineDetector {
    /// While a body is open, the indentation from which a line belongs to it.
    min_indent: Option<usize>,
    has_seen_line: bool,
}

impl BodyLineDetector {
    /// Returns true if the line is part of a body. Must be called for every line, in order.
    pub(crate) fn is_body_line(&mut self, line: &[u8]) -> bool {
        let indent = line.len() - line.trim_ascii_start().len();
        if self.min_indent.is_some_and(|min| indent >= min) {
            return true;
        }
        let has_body_key = || contains_body_key(&String::from_utf8_lossy(line));
        let is_first = !std::mem::replace(&mut self.has_seen_line, true);
        self.min_indent = match line.trim_ascii() {
            // Indented JSON.
            [b'"', .., b'{' | b'['] if has_body_key() => Some(indent + 1),
            // The header of a table that has a column for bodies.
            _ if is_first && !line.contains(&b':') && has_body_key() => Some(0),
            _ => None,
        };
        false
    }
}

/// Returns the offset of the next object, or of the next string that starts with a brace; the text's length if there is
/// none.
fn next_value(text: &str) -> usize {
    let start = text
        .as_bytes()
        .windows(2)
        .position(|pair| matches!(pair, b"\"{" | b"{\"" | b"{ " | b"{\n" | b"{\r" | b"{\t"))
        .unwrap_or(text.len());
    // A quotation mark before an object's first key does not open a string.
    let rest = text.get(start..).unwrap_or_default();
    start + usize::from(rest.starts_with("\"{\"") && !rest.starts_with("\"{\"\""))
}

/// Returns the offset of the next object that cannot be nested in other JSON; the text's length if there is none.
/// `before` precedes `text`.
fn next_record(text: &str, before: &str) -> usize {
    let record_start = memmem::find_iter(text.as_bytes(), b"{\"").find(|offset| {
        let (preceding, object) = text.split_at(*offset);
        let preceding = if preceding.is_empty() {
            before
        } else {
            preceding
        };
        !preceding.is_empty()
            && !preceding.trim_end().ends_with([':', '=', ',', '['])
            && starts_with_object(object.as_bytes())
    });
    record_start.unwrap_or(text.len())
}

/// Returns true if the text starts with a brace and a key, rather than with the end of a string such as `"a{"`.
pub(crate) fn starts_with_object(text: &[u8]) -> bool {
    matches!(
        text,
        [b'{', b'"', b'a'..=b'z' | b'A'..=b'Z' | b'@' | b'_', ..]
    )
}

/// Returns true if the text contains a key of compact JSON. In indented JSON, a space follows each key.
fn has_compact_key(text: &str) -> bool {
    text.split("\":")
        .skip(1)
        .any(|value| !value.starts_with(' '))
}

fn contains_body_key(text: &str) -> bool {
    BODY_KEYS.iter().any(|key| text.contains(key))
}

fn event_markers() -> impl Iterator<Item = &'static str> {
    EVENT_KEYS.into_iter().chain([API_GROUP])
}

fn may_have_event(text: &str) -> bool {
    event_markers().any(|word| text.contains(word))
}

#[cfg(test)]
mod tests;
