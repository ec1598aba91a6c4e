//! Decodes text in the encodings that editors, shells and programs use.

use std::{
    borrow::Cow,
    io::{Cursor, Read, Result as IoResult},
};

use encoding_rs::{Encoding, UTF_16BE, UTF_16LE};
use encoding_rs_io::DecodeReaderBytesBuilder;

/// The number of leading bytes that are inspected to detect UTF-16.
const BEGINNING_BYTES: usize = 256;
/// Byte-order mark.
const BOM: char = '\u{feff}';

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    /// Probably a single-byte encoding.
    #[error(
        "is not UTF-8: byte {byte:#04x} in line {line} looks like Latin-1; save the file as UTF-8"
    )]
    Latin1 {
        /// The first byte that is not ASCII.
        byte: u8,
        line: usize,
    },
    /// Another encoding, or a corrupt file.
    #[error("is not UTF-8: byte {byte:#04x} in line {line} is invalid; save the file as UTF-8")]
    Other {
        /// The first byte that is not valid UTF-8.
        byte: u8,
        line: usize,
    },
    #[error("is truncated: it ends in the middle of a character")]
    Cut,
    #[error("is UTF-16, but truncated or corrupt; save the file as UTF-8")]
    Utf16,
    /// The file contains control characters. This includes files that are partly UTF-16, which has many NUL bytes.
    #[error(
        "is not a text file: byte {byte:#04x} in line {line}; if it should be text, check it for mixed encodings"
    )]
    Binary { byte: u8, line: usize },
}

/// Decodes UTF-8, or UTF-16 that has a byte-order mark or can be detected reliably. Normalises line endings to `\n`.
/// The error message is meant to follow the name of the file.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let text = match utf16_of(bytes) {
        Some(encoding) => encoding
            .decode_without_bom_handling_and_without_replacement(bytes)
            .ok_or(NotText::Utf16)?,
        None => Cow::Borrowed(std::str::from_utf8(bytes).map_err(|error| {
            let length = error.error_len();
            not_utf8(bytes, error.valid_up_to(), length.is_none())
        })?),
    };
    if let Some(at) = text.find('\0') {
        let line = line_of(text.as_bytes(), at);
        return Err(NotText::Binary { byte: 0, line });
    }
    let is_marked = text.starts_with(BOM);
    Ok(match text {
        text if text.contains('\r') => {
            let text = text.trim_start_matches(BOM);
            let text = text.replace("\r\n", "\n");
            // Classic Mac OS and some spreadsheets end lines with a single `\r`.
            let is_old = !text.contains('\n');
            Cow::Owned(if is_old {
                text.replace('\r', "\n")
            } else {
                text
            })
        }
        Cow::Borrowed(text) => Cow::Borrowed(text.trim_start_matches(BOM)),
        Cow::Owned(text) if is_marked => Cow::Owned(text.trim_start_matches(BOM).to_owned()),
        text => text,
    })
}

/// Wraps a reader of any length to decode it to UTF-8. Line endings and invalid bytes are left unchanged.
pub(crate) fn decoded<'r>(mut bytes: impl Read + Send + 'r) -> IoResult<Box<dyn Read + Send + 'r>> {
    let mut beginning = Vec::with_capacity(BEGINNING_BYTES);
    let mut first = bytes.by_ref().take(BEGINNING_BYTES as u64);
    first.read_to_end(&mut beginning)?;
    let encoding = utf16_of(&beginning);
    let mark = beginning.starts_with(b"\xef\xbb\xbf");
    let mut beginning = Cursor::new(beginning);
    beginning.set_position(if mark { 3 } else { 0 });
    let bytes = beginning.chain(bytes);
    if encoding.is_none() {
        return Ok(Box::new(bytes));
    }
    let mut decoder = DecodeReaderBytesBuilder::new();
    Ok(Box::new(
        decoder.encoding(encoding).strip_bom(true).build(bytes),
    ))
}

/// Detects UTF-16. The text must start with a byte-order mark or with two ASCII characters, as all supported file
/// formats do. Unlike binary data, it must not contain control characters.
fn utf16_of(bytes: &[u8]) -> Option<&'static Encoding> {
    let beginning = bytes.get(..BEGINNING_BYTES).unwrap_or(bytes);
    let (units, _) = beginning.as_chunks::<2>();
    let is_readable = |unit: u16| unit >= 0x20 || matches!(unit, 0x09 | 0x0a | 0x0d);
    let is_ascii = |unit: u16| unit < 0x7f && is_readable(unit);
    let is_text = |unit: fn([u8; 2]) -> u16| {
        let mut units = units.iter().map(|&bytes| unit(bytes));
        let begins = match units.next() {
            Some(first) if first == BOM as u16 => true,
            Some(first) => is_ascii(first) && units.next().is_some_and(is_ascii),
            None => false,
        };
        begins && units.all(is_readable)
    };
    if is_text(u16::from_le_bytes) {
        return Some(UTF_16LE);
    }
    is_text(u16::from_be_bytes).then_some(UTF_16BE)
}

/// Diagnoses the likely cause of invalid UTF-8 at `offset`.
fn not_utf8(bytes: &[u8], at: usize, is_cut: bool) -> NotText {
    let is_control = |byte: &u8| *byte < 0x20 && !byte.is_ascii_whitespace();
    if let Some(at) = bytes.iter().position(is_control) {
        let byte = bytes.get(at).copied().unwrap_or_default();
        let line = line_of(bytes, at);
        return NotText::Binary { byte, line };
    }
    if is_cut {
        return NotText::Cut;
    }
    let line = line_of(bytes, at);
    let mut rest = bytes.iter().skip(at).copied();
    let byte = rest.next().unwrap_or_default();
    // Two consecutive non-ASCII bytes may belong to a double-byte encoding.
    match rest.next() {
        Some(next) if !next.is_ascii() => NotText::Other { byte, line },
        _ => NotText::Latin1 { byte, line },
    }
}

fn line_of(bytes: &[u8], at: usize) -> usize {
    let before = bytes.iter().take(at);
    1 + before.filter(|&&byte| byte == b'\n').count()
}

#[cfg(test)]
mod tests;
