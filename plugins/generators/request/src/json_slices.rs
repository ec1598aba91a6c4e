//! Splits captured JSON without parsing it. The host has validated the JSON; other input yields arbitrary slices.

use std::borrow::Cow;

/// Iterates over the elements of an array, or alternately over the keys and values of an object.
pub(crate) fn children(json: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = json.get(1..).unwrap_or_default();
    std::iter::from_fn(move || {
        let is_separator = |byte: &u8| matches!(byte, b',' | b':') || byte.is_ascii_whitespace();
        rest = rest.get(rest.iter().position(|byte| !is_separator(byte))?..)?;
        let (child, after) = rest.split_at(value_len(rest));
        rest = after;
        (!child.is_empty()).then_some(child)
    })
}

/// The length of the value at the start of `json`; 0 at the end of an array or object.
fn value_len(json: &[u8]) -> usize {
    let mut depth = 0_usize;
    let mut bytes = json.iter().enumerate();
    while let Some((offset, byte)) = bytes.next() {
        match byte {
            b'"' => {
                while let Some((_, byte)) = bytes.next() {
                    match byte {
                        b'"' => break,
                        b'\\' => _ = bytes.next(),
                        _ => {}
                    }
                }
            }
            b'{' | b'[' => depth += 1,
            b'}' | b']' if depth > 0 => depth -= 1,
            b'}' | b']' | b',' | b':' | b' ' | b'\t' | b'\n' | b'\r' if depth == 0 => {
                return offset;
            }
            _ => {}
        }
    }
    json.len()
}

/// Returns the contents of a string, and any other value as JSON.
pub(crate) fn to_text(json: &[u8]) -> Cow<'_, [u8]> {
    match json {
        [b'"', text @ .., b'"'] if !text.contains(&b'\\') => text.into(),
        [b'"', ..] => {
            let text: String = serde_json::from_slice(json).unwrap_or_default();
            text.into_bytes().into()
        }
        _ => json.into(),
    }
}
