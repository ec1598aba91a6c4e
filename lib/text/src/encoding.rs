//! Decodes text by its byte-order mark, or else as UTF-8.

use std::{borrow::Cow, io::Read};

use encoding_rs::{Encoding, UTF_8};
use encoding_rs_io::DecodeReaderBytesBuilder;

/// The message is meant to follow the name of the file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("is not {encoding} text: line {line} has {problem}; save the file as UTF-8")]
pub struct EncodingError {
    encoding: &'static str,
    line: usize,
    problem: &'static str,
}

/// Decodes UTF-8, or UTF-16 with a byte-order mark, and converts CRLF to LF.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    let (encoding, bom_length) = Encoding::for_bom(bytes).unwrap_or((UTF_8, 0));
    let bytes = bytes.get(bom_length..).unwrap_or_default();
    let error_after = |prefix: &str, problem| EncodingError {
        encoding: encoding.name(),
        line: prefix.split('\n').count(),
        problem,
    };
    let text = encoding
        .decode_without_bom_handling_and_without_replacement(bytes)
        .ok_or_else(|| error_after(&valid_prefix(encoding, bytes), "an invalid byte"))?;
    // ASCII text in UTF-16 without a byte-order mark is valid UTF-8, in which every other byte is NUL.
    if let Some((prefix, _)) = text.split_once('\0') {
        return Err(error_after(prefix, "a NUL byte"));
    }
    Ok(match text.contains('\r') {
        true => text.replace("\r\n", "\n").into(),
        false => text,
    })
}

/// Returns the text before the first invalid byte.
fn valid_prefix(encoding: &'static Encoding, bytes: &[u8]) -> String {
    let mut decoder = encoding.new_decoder_without_bom_handling();
    let capacity = decoder.max_utf8_buffer_length_without_replacement(bytes.len());
    let mut prefix = String::with_capacity(capacity.unwrap_or_default());
    let _ = decoder.decode_to_string_without_replacement(bytes, &mut prefix, true);
    prefix
}

/// Wraps a reader of any length to decode it by its byte-order mark. Line endings and invalid UTF-8 are left unchanged.
pub(crate) fn decoding_reader(bytes: impl Read) -> impl Read {
    DecodeReaderBytesBuilder::new()
        .utf8_passthru(true)
        .strip_bom(true)
        .build(bytes)
}

#[cfg(test)]
mod tests;
