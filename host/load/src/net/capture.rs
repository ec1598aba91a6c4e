//! Captures values from a response while it is being received: headers by name, and parts of the JSON body by JSON pointer.
//!
//! Only the captured values are stored, and the rest of the body is ignored once all of them are known. Capturing is
//! therefore cheap even if many clients read large lists. A pointer is resolved once its value has been read, or once
//! the object or array that would contain the value has ended. If the body is truncated, the values captured so far
//! remain valid.
//!
//! The JSON is not validated, only split into values. Bodies that are not JSON yield no values.

use std::rc::Rc;

use serde_json::Value;

use crate::request::HEADER;

/// Only this many bytes of a response are scanned for a source's values.
const MAX_TEXT_BYTES: usize = 1 << 20;
/// Maximum total size of the values captured from one response; further values become null.
const MAX_VALUE_BYTES: usize = 64 << 10;
/// Maximum number of pointers per template; a template with more is rejected.
pub(crate) const MAX_POINTERS: usize = 32;

/// The headers and JSON pointers to capture from the responses to one template.
#[derive(Debug, Default)]
pub(crate) struct Pointers {
    /// Unescaped tokens of each pointer; empty for a header.
    tokens: Vec<Vec<String>>,
    /// Names of headers, each with its index in the template's list of captures.
    headers: Vec<(usize, String)>,
}

/// A bit set of a template's pointers.
type Set = u32;

impl Pointers {
    /// Parses RFC 6901 pointers and header names. On error, returns the first string that is neither.
    pub(crate) fn parse(pointers: &[String]) -> Result<Self, String> {
        let name = |pointer: &String| Some(pointer.strip_prefix(HEADER)?.to_owned());
        let headers = pointers.iter().enumerate();
        let headers = headers.filter_map(|(number, pointer)| Some((number, name(pointer)?)));
        let parse = |pointer: &String| {
            if name(pointer).is_some() {
                return Ok(Vec::new());
            }
            if !pointer.is_empty() && !pointer.starts_with('/') {
                return Err(pointer.clone());
            }
            Ok(pointer
                .split('/')
                .skip(1)
                .map(|token| token.replace("~1", "/").replace("~0", "~"))
                .collect())
        };
        Ok(Self {
            tokens: pointers.iter().map(parse).collect::<Result<_, _>>()?,
            headers: headers.collect(),
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.tokens.is_empty()
    }

    /// The pointers in a set, each with its index.
    fn of(&self, set: Set) -> impl Iterator<Item = (usize, &[String])> {
        let tokens = self.tokens.iter().map(Vec::as_slice).enumerate();
        tokens.filter(move |(number, _)| set & (1 << number) != 0)
    }
}

/// Captures the values from one response.
#[derive(Debug)]
pub(crate) struct Capture {
    pointers: Rc<Pointers>,
    /// Pointers whose value may still follow.
    unsettled: Set,
    /// The captured values as JSON, indexed by pointer; empty if nothing was captured.
    found: Vec<Vec<u8>>,
    /// The open objects and arrays that lead to wanted values, outermost first.
    path: Vec<Container>,
    at: At,
    /// The received part of the current key or wanted value.
    text: Vec<u8>,
    seen_bytes: usize,
    /// Only this many bytes of the response are scanned.
    most_bytes: usize,
}

#[derive(Debug)]
struct Container {
    is_list: bool,
    /// Pointers to values inside this object or array.
    wanted: Set,
    /// Number of array elements so far.
    elements: usize,
}

/// Position of the next byte in the JSON structure.
#[derive(Clone, Copy, Debug)]
enum At {
    /// Between the members of the innermost open object or array.
    Members,
    Key {
        is_escaped: bool,
    },
    /// Before a value that is, or contains, the target of these pointers.
    Before(Set),
    Within(Within),
}

/// A value that is captured or skipped as a whole.
#[derive(Clone, Copy, Debug)]
struct Within {
    wanted: Set,
    is_kept: bool,
    /// Number of open objects and arrays inside the value.
    depth: usize,
    is_string: bool,
    is_escaped: bool,
}

impl Capture {
    pub(crate) fn new(pointers: &Rc<Pointers>) -> Self {
        let count = pointers.tokens.len();
        let all = Set::MAX.checked_shr(Set::BITS - count as u32).unwrap_or(0);
        let headers = pointers.headers.iter();
        let of_body = headers.fold(all, |set, (number, _)| set & !(1 << number));
        Self {
            pointers: Rc::clone(pointers),
            unsettled: of_body,
            found: vec![Vec::new(); count],
            path: Vec::new(),
            at: At::Before(of_body),
            text: Vec::new(),
            seen_bytes: 0,
            most_bytes: MAX_TEXT_BYTES,
        }
    }

    /// Creates a capture that scans the whole response, regardless of its size.
    pub(crate) fn to_the_end(pointers: &Rc<Pointers>) -> Self {
        Self {
            most_bytes: usize::MAX,
            ..Self::new(pointers)
        }
    }

    /// Captures headers; `header` looks up a header by name.
    pub(crate) fn take_headers(&mut self, header: impl Fn(&str) -> Option<Vec<u8>>) {
        let pointers = Rc::clone(&self.pointers);
        for (number, name) in &pointers.headers {
            if let Some(value) = header(name) {
                let value = Value::from(String::from_utf8_lossy(&value));
                self.found(*number, &value);
            }
        }
    }

    /// True if a wanted value may still follow.
    pub(crate) fn is_reading(&self) -> bool {
        self.unsettled != 0
    }

    /// Scans the next chunk of the body.
    pub(crate) fn take(&mut self, piece: &[u8]) {
        let room = self.most_bytes.saturating_sub(self.seen_bytes);
        for &byte in piece.iter().take(room) {
            if !self.is_reading() {
                return;
            }
            self.step(byte);
        }
        self.seen_bytes += piece.len();
        if self.seen_bytes >= self.most_bytes {
            self.unsettled = 0;
        }
    }

    /// Appends a JSON array with one value per pointer (null if there was none); returns its length in bytes.
    pub(crate) fn write(&self, out: &mut Vec<u8>) -> usize {
        let before = out.len();
        for (number, value) in self.found.iter().enumerate() {
            out.push(if number == 0 { b'[' } else { b',' });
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
        match self.at {
            At::Members => self.next_member(byte),
            At::Key { is_escaped } => {
                self.keep(byte);
                self.at = if byte == b'"' && !is_escaped {
                    let key = serde_json::from_slice::<String>(&self.text);
                    At::Before(key.map_or(0, |key| self.below(&key)))
                } else {
                    At::Key {
                        is_escaped: byte == b'\\' && !is_escaped,
                    }
                };
            }
            At::Before(wanted) => {
                if !matches!(byte, b' ' | b'\t' | b'\n' | b'\r' | b':') {
                    self.begin(wanted, byte);
                }
            }
            At::Within(within) => self.go_on(within, byte),
        }
    }

    fn next_member(&mut self, byte: u8) {
        let Some(container) = self.path.last_mut() else {
            self.unsettled = 0;
            return;
        };
        match byte {
            b' ' | b'\t' | b'\n' | b'\r' | b',' => {}
            b'}' | b']' => {
                let wanted = container.wanted;
                self.path.pop();
                self.settle(wanted);
            }
            _ if container.is_list => {
                let index = container.elements.to_string();
                container.elements += 1;
                let wanted = self.below(&index);
                self.begin(wanted, byte);
            }
            _ => {
                self.text.clear();
                self.keep(byte);
                self.at = At::Key { is_escaped: false };
            }
        }
    }

    /// Pointers that lead to, or into, the member `token` of the innermost open object or array.
    fn below(&self, token: &str) -> Set {
        let Some(container) = self.path.last() else {
            return 0;
        };
        let depth = self.path.len() - 1;
        self.pointers
            .of(container.wanted & self.unsettled)
            .filter(|(_, tokens)| tokens.get(depth).is_some_and(|known| known == token))
            .fold(0, |set, (number, _)| set | 1 << number)
    }

    /// Reads the first byte of a value.
    fn begin(&mut self, wanted: Set, byte: u8) {
        let depth = self.path.len();
        let is_kept = self
            .pointers
            .of(wanted)
            .any(|(_, tokens)| tokens.len() == depth);
        if wanted != 0 && !is_kept && matches!(byte, b'{' | b'[') {
            self.path.push(Container {
                is_list: byte == b'[',
                wanted,
                elements: 0,
            });
            self.at = At::Members;
            return;
        }
        self.text.clear();
        let within = Within {
            wanted,
            is_kept,
            depth: 0,
            is_string: false,
            is_escaped: false,
        };
        self.go_on(within, byte);
    }

    /// Reads the next byte of a value, or the delimiter after a number, `true`, `false` or `null`.
    fn go_on(&mut self, mut within: Within, byte: u8) {
        let is_plain_end = matches!(byte, b',' | b'}' | b']' | b' ' | b'\t' | b'\n' | b'\r');
        if within.depth == 0 && !within.is_string && is_plain_end {
            self.end(within);
            self.step(byte);
            return;
        }
        if within.is_kept {
            self.keep(byte);
        }
        if within.is_string {
            within.is_string = byte != b'"' || within.is_escaped;
            within.is_escaped = byte == b'\\' && !within.is_escaped;
        } else {
            match byte {
                b'"' => within.is_string = true,
                b'{' | b'[' => within.depth += 1,
                b'}' | b']' => within.depth -= 1,
                _ => {}
            }
        }
        let is_closed = matches!(byte, b'"' | b'}' | b']');
        if is_closed && within.depth == 0 && !within.is_string {
            self.end(within);
        } else {
            self.at = At::Within(within);
        }
    }

    /// Handles the end of a value. Pointers into a captured value are resolved within it.
    fn end(&mut self, within: Within) {
        if within.is_kept
            && let Ok(value) = serde_json::from_slice::<Value>(&self.text)
        {
            let depth = self.path.len();
            let pointers = Rc::clone(&self.pointers);
            for (number, tokens) in pointers.of(within.wanted) {
                if let Some(found) = look_up(&value, tokens.get(depth..).unwrap_or_default()) {
                    self.found(number, found);
                }
            }
        }
        self.settle(within.wanted);
    }

    /// Stores a captured value unless it exceeds the size limit.
    fn found(&mut self, number: usize, value: &Value) {
        let json = value.to_string();
        let kept = self.found.iter().map(Vec::len).sum::<usize>();
        if let Some(slot) = self.found.get_mut(number)
            && kept + json.len() <= MAX_VALUE_BYTES
        {
            *slot = json.into_bytes();
        }
    }

    /// Marks pointers as resolved: no further value can match them.
    fn settle(&mut self, pointers: Set) {
        self.unsettled &= !pointers;
        self.at = At::Members;
    }

    /// Buffers a byte. Text that exceeds the limit is truncated; it is then invalid JSON, and matches neither a key nor
    /// a value.
    fn keep(&mut self, byte: u8) {
        if self.text.len() < MAX_VALUE_BYTES {
            self.text.push(byte);
        }
    }
}

fn look_up<'a>(value: &'a Value, tokens: &[String]) -> Option<&'a Value> {
    tokens.iter().try_fold(value, |value, token| match value {
        Value::Object(map) => map.get(token),
        Value::Array(list) => list.get(token.parse::<usize>().ok()?),
        _ => None,
    })
}

#[cfg(test)]
mod tests;
