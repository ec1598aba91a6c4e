//! Decodes text in the encodings that editors, shells and programs use.

use std::{
    borrow::Cow,
    io::{Cursor, Read, Result as IoResult},
};

use encoding_rs::{Encoding, UTF_16BE, UTF_16LE};
use encoding_rs_io::DecodeReaderBytesBuilder;

/// The number of leading bytes that are inspected to detect UTF-16.
const SNIFF_BYTES: usize = 256;
/// Byte-order mark.
const BOM: char = '\u{feff}';

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncodingError {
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
    Truncated,
    #[error("is UTF-16, but truncated or corrupt; save the file as UTF-8")]
    Utf16,
    /// The file contains control characters. This includes files that are partly UTF-16, which has many NUL bytes.
    #[error(
        "is not a text file: byte {byte:#04x} in line {line} is a control character; if it should be text, check it for mixed encodings"
    )]
    Binary { byte: u8, line: usize },
}

/// Decodes UTF-8, or UTF-16 that has a byte-order mark or can be detected reliably. Normalises line endings to `\n`.
/// The error message is meant to follow the name of the file.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    let text = match detect_utf16(bytes) {
        Some(encoding) => encoding
            .decode_without_bom_handling_and_without_replacement(bytes)
            .ok_or(EncodingError::Utf16)?,
        None => Cow::Borrowed(std::str::from_utf8(bytes).map_err(|error| {
            let length = error.error_len();
            diagnose_invalid_utf8(bytes, error.valid_up_to(), length.is_none())
        })?),
    };
    if let Some(offset) = text.find('\0') {
        let line = line_number(text.as_bytes(), offset);
        return Err(EncodingError::Binary { byte: 0, line });
    }
    let has_bom = text.starts_with(BOM);
    Ok(match text {
        text if text.contains('\r') => {
            let text = text.trim_start_matches(BOM);
            let text = text.replace("\r\n", "\n");
            // Classic Mac OS and some spreadsheets end lines with a single `\r`.
            let is_cr_only = !text.contains('\n');
            Cow::Owned(if is_cr_only {
                text.replace('\r', "\n")
            } else {
                text
            })
        }
        Cow::Borrowed(text) => Cow::Borrowed(text.trim_start_matches(BOM)),
        Cow::Owned(text) if has_bom => Cow::Owned(text.trim_start_matches(BOM).to_owned()),
        text => text,
    })
}

/// Wraps a reader of any length to decode it to UTF-8. Line endings and invalid bytes are left unchanged.
pub(crate) fn decoding_reader<'r>(
    mut bytes: impl Read + Send + 'r,
) -> IoResult<Box<dyn Read + Send + 'r>> {
    let mut prefix = Vec::with_capacity(SNIFF_BYTES);
    let mut prefix_reader = bytes.by_ref().take(SNIFF_BYTES as u64);
    prefix_reader.read_to_end(&mut prefix)?;
    let encoding = detect_utf16(&prefix);
    let has_utf8_bom = prefix.starts_with(b"\xef\xbb\xbf");
    let mut prefix = Cursor::new(prefix);
    prefix.set_position(if has_utf8_bom { 3 } else { 0 });
    let bytes = prefix.chain(bytes);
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
fn detect_utf16(bytes: &[u8]) -> Option<&'static Encoding> {
    let prefix = bytes.get(..SNIFF_BYTES).unwrap_or(bytes);
    let (units, _) = prefix.as_chunks::<2>();
    let is_readable = |unit: u16| unit >= 0x20 || matches!(unit, 0x09 | 0x0a | 0x0d);
    let is_ascii = |unit: u16| unit < 0x7f && is_readable(unit);
    let is_text = |unit: fn([u8; 2]) -> u16| {
        let mut units = units.iter().map(|&bytes| unit(bytes));
        let has_valid_start = match units.next() {
            Some(first) if first == BOM as u16 => true,
            Some(first) => is_ascii(first) && units.next().is_some_and(is_ascii),
            None => false,
        };
        has_valid_start && units.all(is_readable)
    };
    if is_text(u16::from_le_bytes) {
        return Some(UTF_16LE);
    }
    is_text(u16::from_be_bytes).then_some(UTF_16BE)
}

/// Diagnoses the likely cause of invalid UTF-8 at `offset`.
fn diagnose_invalid_utf8(bytes: &[u8], offset: usize, is_truncated: bool) -> EncodingError {
    let is_control = |byte: &u8| *byte < 0x20 && !byte.is_ascii_whitespace();
    if let Some(control_offset) = bytes.iter().position(is_control) {
        let byte = bytes.get(control_offset).copied().unwrap_or_default();
        let line = line_number(bytes, control_offset);
        return EncodingError::Binary { byte, line };
    }
    if is_truncated {
        return EncodingError::Truncated;
    }
    let line = line_number(bytes, offset);
    let mut rest = bytes.iter().skip(offset).copied();
    let byte = rest.next().unwrap_or_default();
    // Two consecutive non-ASCII bytes may belong to a double-byte encoding.
    match rest.next() {
        Some(next) if !next.is_ascii() => EncodingError::Other { byte, line },
        _ => EncodingError::Latin1 { byte, line },
    }
}

fn line_number(bytes: &[u8], offset: usize) -> usize {
    let before = bytes.iter().take(offset);
    1 + before.filter(|&&byte| byte == b'\n').count()
}

#[cfg(test)]
mod tests;
