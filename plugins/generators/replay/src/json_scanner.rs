//! A fast path for the JSON that API servers write. In a plugin, serde_json takes several times as long to skip values.
//!
//! The scanner accepts a subset of JSON: nesting is limited, and the only whitespace is one space after a comma or colon.
//! `None` therefore means that the caller must fall back to serde_json. Each `skip_*` function returns the remaining input.

use std::borrow::Cow;

use crate::byte_search::skip_plain_text;

const MAX_DEPTH: u32 = 64;

pub(crate) struct Scanner<'a> {
    json: &'a str,
    rest: &'a [u8],
}

impl<'a> Scanner<'a> {
    pub(crate) fn new(json: &'a str) -> Self {
        let rest = json.as_bytes();
        Self { json, rest }
    }

    pub(crate) fn is_at_end(&self) -> bool {
        self.rest.is_empty()
    }

    /// Reads an object whose keys have no escapes. `on_key` must read the key's value.
    #[inline(always)]
    pub(crate) fn object(
        &mut self,
        mut on_key: impl FnMut(&[u8], &mut Self) -> Option<()>,
    ) -> Option<()> {
        self.rest = skip_byte(self.rest, b'{')?;
        let mut next = Some(self.rest).filter(|rest| rest.first() != Some(&b'}'));
        while let Some(member) = next {
            let key = skip_byte(member, b'"')?;
            let key_end = skip_plain_text(key);
            self.rest = skip_separator(skip_byte(key_end, b'"')?, b':')?;
            on_key(key.get(..key.len() - key_end.len())?, self)?;
            next = skip_separator(self.rest, b',');
        }
        self.rest = skip_byte(self.rest, b'}')?;
        Some(())
    }

    /// Reads an object. Returns its JSON, and the JSON of its member `name`, which must not be repeated.
    #[inline(always)]
    pub(crate) fn object_with_member(&mut self, name: &[u8]) -> Option<(&'a str, Option<&'a str>)> {
        let (start, mut member) = (self.rest, None);
        self.object(|key, scanner| {
            let value = scanner.value()?;
            (key != name || member.replace(value).is_none()).then_some(())
        })?;
        Some((self.text(start, self.rest)?, member))
    }

    /// Reads any value, and returns its JSON.
    #[inline(always)]
    pub(crate) fn value(&mut self) -> Option<&'a str> {
        let start = self.rest;
        self.rest = skip_value(start, 0)?;
        self.text(start, self.rest)
    }

    /// Reads any string, and allocates only if the string has escapes.
    pub(crate) fn string(&mut self) -> Option<Cow<'a, str>> {
        let start = skip_byte(self.rest, b'"')?;
        let end @ [b'"', rest @ ..] = skip_plain_text(start) else {
            return serde_json::from_str(self.value()?).ok().map(Cow::Owned);
        };
        self.rest = rest;
        self.text(start, end).map(Cow::Borrowed)
    }

    fn text(&self, start: &[u8], end: &[u8]) -> Option<&'a str> {
        let length = self.json.len();
        self.json.get(length - start.len()..length - end.len())
    }
}

// Calls are expensive in a plugin, so only containers and numbers make one.
#[inline(always)]
fn skip_value(bytes: &[u8], depth: u32) -> Option<&[u8]> {
    if let Some(content) = skip_byte(bytes, b'"') {
        return skip_string(content);
    }
    match bytes {
        [b'{', b'}', rest @ ..]
        | [b'[', b']', rest @ ..]
        | [b'n', b'u', b'l', b'l', rest @ ..]
        | [b't', b'r', b'u', b'e', rest @ ..]
        | [b'f', b'a', b'l', b's', b'e', rest @ ..] => Some(rest),
        [b'{', rest @ ..] if depth < MAX_DEPTH => skip_items::<b'}'>(rest, depth + 1),
        [b'[', rest @ ..] if depth < MAX_DEPTH => skip_items::<b']'>(rest, depth + 1),
        _ => skip_number(bytes),
    }
}

/// Skips the items of an object or array, and its closing bracket `END`.
fn skip_items<const END: u8>(mut bytes: &[u8], depth: u32) -> Option<&[u8]> {
    loop {
        if END == b'}' {
            bytes = skip_separator(skip_string(skip_byte(bytes, b'"')?)?, b':')?;
        }
        bytes = skip_value(bytes, depth)?;
        match skip_separator(bytes, b',') {
            Some(next) => bytes = next,
            None => return skip_byte(bytes, END),
        }
    }
}

/// Skips the content of a string, and its closing quotation mark.
#[inline(always)]
fn skip_string(mut bytes: &[u8]) -> Option<&[u8]> {
    loop {
        bytes = match skip_plain_text(bytes) {
            [b'"', rest @ ..] => return Some(rest),
            [
                b'\\',
                b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't',
                rest @ ..,
            ] => rest,
            [b'\\', b'u', rest @ ..] if rest.get(..4)?.iter().all(u8::is_ascii_hexdigit) => rest,
            _ => return None,
        };
    }
}

/// Skips a number without an exponent.
fn skip_number(bytes: &[u8]) -> Option<&[u8]> {
    let digits = skip_byte(bytes, b'-').unwrap_or(bytes);
    let rest = skip_byte(digits, b'0').or_else(|| skip_digits(digits))?;
    skip_byte(rest, b'.').map_or(Some(rest), skip_digits)
}

fn skip_digits(bytes: &[u8]) -> Option<&[u8]> {
    let count = bytes.iter().position(|byte| !byte.is_ascii_digit())?;
    bytes.get(count..).filter(|_| count > 0)
}

fn skip_separator(bytes: &[u8], separator: u8) -> Option<&[u8]> {
    let rest = skip_byte(bytes, separator)?;
    skip_byte(rest, b' ').or(Some(rest))
}

fn skip_byte(bytes: &[u8], expected: u8) -> Option<&[u8]> {
    let (first, rest) = bytes.split_first()?;
    (*first == expected).then_some(rest)
}
