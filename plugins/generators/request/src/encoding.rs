//! Escapes text for the part of a request in which it is placed.

use percent_encoding::percent_encode_byte;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Encoding {
    Verbatim,
    /// The contents of a JSON string.
    JsonString,
    HeaderValue,
    /// A path or query as the user wrote it: delimiters and `%XX` keep their meaning.
    Url,
    /// A value in one segment of a path.
    PathSegment,
    /// The name or value of a query parameter.
    QueryComponent,
}

impl Encoding {
    pub(crate) fn accepts(self, text: &[u8]) -> bool {
        match self {
            // The API server decodes `%2F` before it splits the path, so encoding a slash would not contain it.
            Self::PathSegment => !matches!(text, b"" | b"." | b"..") && !text.contains(&b'/'),
            Self::HeaderValue => text
                .iter()
                .all(|byte| *byte == b'\t' || !byte.is_ascii_control()),
            Self::Verbatim | Self::JsonString | Self::Url | Self::QueryComponent => true,
        }
    }

    /// The error message for text that is not accepted. It does not quote the text, which may be secret.
    pub(crate) fn requirement(self) -> &'static str {
        match self {
            Self::PathSegment => {
                "a name or variable in a path must not be empty, `.` or `..`, or contain `/`"
            }
            _ => "must not contain line breaks or other control characters",
        }
    }

    pub(crate) fn write(self, text: &[u8], out: &mut Vec<u8>) {
        match self {
            Self::Verbatim | Self::HeaderValue => out.extend_from_slice(text),
            Self::JsonString => write_json_escaped(text, out),
            Self::Url | Self::PathSegment | Self::QueryComponent => {
                for (offset, &byte) in text.iter().enumerate() {
                    let is_unreserved =
                        byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.' | b'~');
                    if is_unreserved
                        || self == Self::Url && is_url_syntax(byte, text.split_at(offset + 1).1)
                    {
                        out.push(byte);
                    } else {
                        out.extend_from_slice(percent_encode_byte(byte).as_bytes());
                    }
                }
            }
        }
    }
}

fn is_url_syntax(byte: u8, following: &[u8]) -> bool {
    match (byte, following) {
        (b'%', [high, low, ..]) => high.is_ascii_hexdigit() && low.is_ascii_hexdigit(),
        _ => b"/?:@!&'()*+,;=".contains(&byte),
    }
}

fn write_json_escaped(text: &[u8], out: &mut Vec<u8>) {
    for &byte in text {
        match byte {
            b'"' | b'\\' => out.extend_from_slice(&[b'\\', byte]),
            b'\n' => out.extend_from_slice(b"\\n"),
            0..0x20 => out.extend_from_slice(format!("\\u{byte:04X}").as_bytes()),
            _ => out.push(byte),
        }
    }
}
