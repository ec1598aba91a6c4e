//! Captures values from a response while it is being received: headers by name, and parts of the JSON body by JSON pointer.
//!
//! Only the captured values are stored, and the rest of the body is ignored once all of them are known. Capturing is
//! therefore cheap even if many clients read large lists. A pointer is resolved once its value has been read, or once
//! the object or array that would contain the value has ended. If the body is truncated, the values captured so far
//! remain valid. A list selector is a segment of a pointer that selects an array element by its content. It buffers one
//! element at a time, until an element matches.
//!
//! The JSON is not validated, only split into values. A protobuf body yields only some fields of `metadata`, and other
//! bodies yield no values.

use std::rc::Rc;

use kperf_formats::json_pointer::{self, Segment};
use serde_json::Value;

use super::watch_event_counter::protobuf;
use crate::request::HEADER_PREFIX;

/// Only this many bytes of a response are scanned for a source's values.
const MAX_SCAN_BYTES: usize = 1 << 20;
/// In protobuf, the fields of `metadata` that can be captured occur within this many leading bytes.
pub(super) const PROTOBUF_HEAD_BYTES: usize = 8 << 10;
/// Maximum total size of the values captured from one response; further values become null.
const MAX_VALUE_BYTES: usize = 64 << 10;
/// Maximum number of pointers per template; a template with more is rejected.
pub(crate) const MAX_POINTERS: usize = 32;

/// The headers and JSON pointers to capture from the responses to one template.
#[derive(Debug, Default)]
pub(crate) struct CapturePointers {
    /// The segments of each pointer; empty for a header.
    tokens: Vec<Vec<Segment>>,
    /// Names of headers, each with its index in the template's list of captures.
    headers: Vec<(usize, String)>,
}

/// A bit set of a template's pointers.
type PointerSet = u32;

impl CapturePointers {
    /// Parses JSON pointers and header names. On error, returns the first string that is neither.
    pub(crate) fn parse(pointers: &[String]) -> Result<Self, String> {
        let header_name = |pointer: &String| Some(pointer.strip_prefix(HEADER_PREFIX)?.to_owned());
        let headers = pointers
            .iter()
            .enumerate()
            .filter_map(|(index, pointer)| Some((index, header_name(pointer)?)));
        let parse = |pointer: &String| {
            if header_name(pointer).is_some() {
                return Ok(Vec::new());
            }
            json_pointer::parse_lenient(pointer).ok_or_else(|| pointer.clone())
        };
        Ok(Self {
            tokens: pointers.iter().map(parse).collect::<Result<_, _>>()?,
            headers: headers.collect(),
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.tokens.is_empty()
    }

    /// The index of `/metadata/resourceVersion`.
    pub(crate) fn resource_version_index(&self) -> Option<usize> {
        let mut pointers = self.tokens.iter();
        pointers.position(|tokens| {
            tokens
                .iter()
                .map(|segment| &segment.token)
                .eq(["metadata", "resourceVersion"])
        })
    }

    /// The pointers in a set whose segment at `depth` satisfies `predicate`.
    fn filter(
        &self,
        set: PointerSet,
        depth: usize,
        predicate: impl Fn(&Segment) -> bool,
    ) -> PointerSet {
        self.iter_set(set)
            .filter(|(_, tokens)| tokens.get(depth).is_some_and(&predicate))
            .fold(0, |set, (index, _)| set | 1 << index)
    }

    /// The pointers in a set, each with its index.
    fn iter_set(&self, set: PointerSet) -> impl Iterator<Item = (usize, &[Segment])> {
        let tokens = self.tokens.iter().map(Vec::as_slice).enumerate();
        tokens.filter(move |(index, _)| set & (1 << index) != 0)
    }
}

/// Captures the values from one response.
#[derive(Debug)]
pub(crate) struct Capture {
    pointers: Rc<CapturePointers>,
    /// Pointers whose value may still follow.
    unresolved: PointerSet,
    /// The captured values as JSON, indexed by pointer; empty if nothing was captured.
    values: Vec<Vec<u8>>,
    /// The open objects and arrays that lead to wanted values, outermost first.
    path: Vec<Container>,
    state: ScanState,
    /// The received part of the current key or wanted value, or the start of a protobuf body.
    buffer: Vec<u8>,
    scanned_bytes: usize,
    /// Only this many bytes of the response are scanned.
    max_bytes: usize,
}

#[derive(Debug)]
struct Container {
    is_array: bool,
    /// Pointers to values inside this object or array.
    wanted: PointerSet,
    /// Number of array elements so far.
    elements: usize,
}

/// Position of the next byte in the JSON structure.
#[derive(Clone, Copy, Debug)]
enum ScanState {
    /// Between the members of the innermost open object or array.
    BetweenMembers,
    InKey {
        is_escaped: bool,
    },
    /// Before a value that is, or contains, the target of these pointers.
    BeforeValue(PointerSet),
    InValue(ValueState),
    /// The body is not JSON, but may be protobuf.
    Protobuf,
}

/// A value that is captured or skipped as a whole.
#[derive(Clone, Copy, Debug)]
struct ValueState {
    wanted: PointerSet,
    is_captured: bool,
    /// Number of open objects and arrays inside the value.
    depth: usize,
    in_string: bool,
    is_escaped: bool,
}

impl Capture {
    pub(crate) fn new(pointers: &Rc<CapturePointers>) -> Self {
        let count = pointers.tokens.len();
        // The lowest `count` bits.
        let all = PointerSet::MAX
            .checked_shr(PointerSet::BITS - count as u32)
            .unwrap_or(0);
        let body_pointers = pointers
            .headers
            .iter()
            .fold(all, |set, (index, _)| set & !(1 << index));
        Self {
            pointers: Rc::clone(pointers),
            unresolved: body_pointers,
            values: vec![Vec::new(); count],
            path: Vec::new(),
            state: ScanState::BeforeValue(body_pointers),
            buffer: Vec::new(),
            scanned_bytes: 0,
            max_bytes: MAX_SCAN_BYTES,
        }
    }

    /// Creates a capture that scans the whole response, regardless of its size.
    pub(crate) fn unbounded(pointers: &Rc<CapturePointers>) -> Self {
        Self {
            max_bytes: usize::MAX,
            ..Self::new(pointers)
        }
    }

    /// Captures headers; `header` looks up a header by name.
    pub(crate) fn capture_headers(&mut self, header: impl Fn(&str) -> Option<Vec<u8>>) {
        let pointers = Rc::clone(&self.pointers);
        for (index, name) in &pointers.headers {
            if let Some(value) = header(name) {
                let value = Value::from(String::from_utf8_lossy(&value));
                self.store(*index, &value);
            }
        }
    }

    /// True if a wanted value may still follow.
    pub(crate) fn is_reading(&self) -> bool {
        self.unresolved != 0
    }

    /// Scans the next chunk of the body.
    pub(crate) fn consume(&mut self, chunk: &[u8]) {
        // The magic number of protobuf is `k8s\0`, and no JSON value starts with `k`.
        if self.scanned_bytes == 0 && chunk.first() == Some(&b'k') {
            self.state = ScanState::Protobuf;
        }
        if matches!(self.state, ScanState::Protobuf) {
            return self.consume_protobuf(chunk);
        }
        let remaining = self.max_bytes.saturating_sub(self.scanned_bytes);
        for &byte in chunk.iter().take(remaining) {
            if !self.is_reading() {
                return;
            }
            self.step(byte);
        }
        self.scanned_bytes += chunk.len();
        if self.scanned_bytes >= self.max_bytes {
            self.unresolved = 0;
        }
    }

    fn consume_protobuf(&mut self, chunk: &[u8]) {
        if !self.is_reading() {
            return;
        }
        let length = chunk.len().min(PROTOBUF_HEAD_BYTES - self.buffer.len());
        self.buffer
            .extend_from_slice(chunk.get(..length).unwrap_or_default());
        let pointers = Rc::clone(&self.pointers);
        for (index, tokens) in pointers.iter_set(self.unresolved) {
            if let [parent, name] = tokens
                && parent.token == "metadata"
                && let Some(text) = protobuf::metadata_text(&self.buffer, &name.token)
            {
                self.store(index, &text.into());
                self.unresolved &= !(1 << index);
            }
        }
        if self.buffer.len() == PROTOBUF_HEAD_BYTES {
            self.unresolved = 0;
        }
    }

    /// Sets `/metadata/resourceVersion` for a watch, whose body has no such value.
    pub(crate) fn set_resource_version(&mut self, version: u64) {
        if let Some(index) = self.pointers.resource_version_index() {
            self.store(index, &version.to_string().into());
        }
    }

    /// Appends a JSON array with one value per pointer (null if there was none); returns its length in bytes.
    pub(crate) fn write(&self, out: &mut Vec<u8>) -> usize {
        let before = out.len();
        for (index, value) in self.values.iter().enumerate() {
            out.push(if index == 0 { b'[' } else { b',' });
            let value = if value.is_empty() {
                b"null"
            } else {
                &value[..]
            };
            out.extend_from_slice(value);
        }
        out.push(b']');
        out.len() - before
    }

    fn step(&mut self, byte: u8) {
        match self.state {
            ScanState::BetweenMembers => self.next_member(byte),
            ScanState::InKey { is_escaped } => {
                self.buffer_byte(byte);
                self.state = if byte == b'"' && !is_escaped {
                    let key = serde_json::from_slice::<String>(&self.buffer);
                    ScanState::BeforeValue(key.map_or(0, |key| self.pointers_into(&key)))
                } else {
                    ScanState::InKey {
                        is_escaped: byte == b'\\' && !is_escaped,
                    }
                };
            }
            ScanState::BeforeValue(wanted) => {
                if !matches!(byte, b' ' | b'\t' | b'\n' | b'\r' | b':') {
                    self.start_value(wanted, byte);
                }
            }
            ScanState::InValue(state) => self.continue_value(state, byte),
            ScanState::Protobuf => {}
        }
    }

    fn next_member(&mut self, byte: u8) {
        let Some(container) = self.path.last_mut() else {
            self.unresolved = 0;
            return;
        };
        match byte {
            b' ' | b'\t' | b'\n' | b'\r' | b',' => {}
            b'}' | b']' => {
                let wanted = container.wanted;
                self.path.pop();
                self.resolve(wanted);
            }
            _ if container.is_array => {
                let index = container.elements.to_string();
                container.elements += 1;
                let wanted = self.pointers_into(&index);
                self.start_value(wanted, byte);
            }
            _ => {
                self.buffer.clear();
                self.buffer_byte(byte);
                self.state = ScanState::InKey { is_escaped: false };
            }
        }
    }

    /// Pointers that lead to, or into, the member `token` of the innermost open object or array.
    fn pointers_into(&self, token: &str) -> PointerSet {
        let Some(container) = self.path.last() else {
            return 0;
        };
        let depth = self.path.len() - 1;
        self.pointers
            .filter(container.wanted & self.unresolved, depth, |segment| {
                segment.token == token
            })
    }

    /// Unresolved pointers whose segment for the current array satisfies `predicate`. Empty outside of an array.
    fn selecting(&self, predicate: impl Fn(&Segment) -> bool) -> PointerSet {
        match self.path.split_last() {
            Some((array, parents)) if array.is_array => {
                self.pointers
                    .filter(array.wanted & self.unresolved, parents.len(), predicate)
            }
            _ => 0,
        }
    }

    /// Reads the first byte of a value.
    fn start_value(&mut self, wanted: PointerSet, byte: u8) {
        let depth = self.path.len();
        // The value is buffered if a list selector must test it, or if a pointer ends at it.
        let is_captured = self.selecting(|segment| segment.selector.is_some()) != 0
            || self
                .pointers
                .iter_set(wanted)
                .any(|(_, tokens)| tokens.len() == depth);
        if wanted != 0 && !is_captured && matches!(byte, b'{' | b'[') {
            self.path.push(Container {
                is_array: byte == b'[',
                wanted,
                elements: 0,
            });
            self.state = ScanState::BetweenMembers;
            return;
        }
        self.buffer.clear();
        let state = ValueState {
            wanted,
            is_captured,
            depth: 0,
            in_string: false,
            is_escaped: false,
        };
        self.continue_value(state, byte);
    }

    /// Reads the next byte of a value, or the delimiter after a number, `true`, `false` or `null`.
    fn continue_value(&mut self, mut state: ValueState, byte: u8) {
        let is_delimiter = matches!(byte, b',' | b'}' | b']' | b' ' | b'\t' | b'\n' | b'\r');
        if state.depth == 0 && !state.in_string && is_delimiter {
            self.end_value(state);
            self.step(byte);
            return;
        }
        if state.is_captured {
            self.buffer_byte(byte);
        }
        if state.in_string {
            state.in_string = byte != b'"' || state.is_escaped;
            state.is_escaped = byte == b'\\' && !state.is_escaped;
        } else {
            match byte {
                b'"' => state.in_string = true,
                b'{' | b'[' => state.depth += 1,
                b'}' | b']' => state.depth -= 1,
                _ => {}
            }
        }
        let is_closed = matches!(byte, b'"' | b'}' | b']');
        if is_closed && state.depth == 0 && !state.in_string {
            self.end_value(state);
        } else {
            self.state = ScanState::InValue(state);
        }
    }

    /// Handles the end of a value. Pointers into a captured value are resolved within it.
    fn end_value(&mut self, mut state: ValueState) {
        if state.is_captured
            && let Ok(value) = serde_json::from_slice::<Value>(&self.buffer)
        {
            state.wanted |= self.selecting(|segment| segment.selects(&value));
            let depth = self.path.len();
            let pointers = Rc::clone(&self.pointers);
            for (index, tokens) in pointers.iter_set(state.wanted) {
                if let Some(target) =
                    json_pointer::lookup(&value, tokens.get(depth..).unwrap_or_default())
                {
                    self.store(index, target);
                }
            }
        }
        self.resolve(state.wanted);
    }

    /// Stores a captured value unless it exceeds the size limit.
    fn store(&mut self, index: usize, value: &Value) {
        let json = value.to_string();
        let stored_bytes = self.values.iter().map(Vec::len).sum::<usize>();
        if let Some(slot) = self.values.get_mut(index)
            && stored_bytes + json.len() <= MAX_VALUE_BYTES
        {
            *slot = json.into_bytes();
        }
    }

    /// Marks pointers as resolved: no further value can match them.
    fn resolve(&mut self, pointers: PointerSet) {
        self.unresolved &= !pointers;
        self.state = ScanState::BetweenMembers;
    }

    /// Buffers a byte. Text that exceeds the limit is truncated; it is then invalid JSON, and matches neither a key nor
    /// a value.
    fn buffer_byte(&mut self, byte: u8) {
        if self.buffer.len() < MAX_VALUE_BYTES {
            self.buffer.push(byte);
        }
    }
}

#[cfg(test)]
mod tests;
