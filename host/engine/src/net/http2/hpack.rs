//! Encodes and decodes header blocks (HPACK, RFC 7541) without the dynamic table.
//!
//! Requests use only literals and the static table, so everything except the path is encoded once per template. The
//! client's SETTINGS disable the server's dynamic table, so decoding is stateless too: status and length are read from
//! every response, and other headers are decoded only on demand.

use std::borrow::Cow;

use http::{HeaderMap, HeaderName, HeaderValue, Method, header};

use super::{Origin, huffman};
use crate::non_api_response;

/// The static table (RFC 7541, appendix A). The entry at `i` has the index `i + 1`.
#[rustfmt::skip]
const STATIC_TABLE: [(&str, &str); 61] = [
    (":authority", ""), (":method", "GET"), (":method", "POST"), (":path", "/"),
    (":path", "/index.html"), (":scheme", "http"), (":scheme", "https"), (":status", "200"),
    (":status", "204"), (":status", "206"), (":status", "304"), (":status", "400"),
    (":status", "404"), (":status", "500"), ("accept-charset", ""),
    ("accept-encoding", "gzip, deflate"), ("accept-language", ""), ("accept-ranges", ""),
    ("accept", ""), ("access-control-allow-origin", ""), ("age", ""), ("allow", ""),
    ("authorization", ""), ("cache-control", ""), ("content-disposition", ""),
    ("content-encoding", ""), ("content-language", ""), ("content-length", ""),
    ("content-location", ""), ("content-range", ""), ("content-type", ""), ("cookie", ""),
    ("date", ""), ("etag", ""), ("expect", ""), ("expires", ""), ("from", ""), ("host", ""),
    ("if-match", ""), ("if-modified-since", ""), ("if-none-match", ""), ("if-range", ""),
    ("if-unmodified-since", ""), ("last-modified", ""), ("link", ""), ("location", ""),
    ("max-forwards", ""), ("proxy-authenticate", ""), ("proxy-authorization", ""), ("range", ""),
    ("referer", ""), ("refresh", ""), ("retry-after", ""), ("server", ""), ("set-cookie", ""),
    ("strict-transport-security", ""), ("transfer-encoding", ""), ("user-agent", ""), ("vary", ""),
    ("via", ""), ("www-authenticate", ""),
];

/// Indices in the static table.
const AUTHORITY: u32 = 1;
const METHOD_GET: u32 = 2;
const METHOD_POST: u32 = 3;
const PATH: u32 = 4;
const SCHEME: u32 = 6;
const STATUS_FIRST: u32 = 8;
const STATUS_LAST: u32 = 14;
const CONTENT_ENCODING: u32 = 26;
const CONTENT_LENGTH: u32 = 28;
const CONTENT_TYPE: u32 = 31;
/// Huffman-encoded header names, for comparison without decoding.
const HUFFMAN_CONTENT_ENCODING: &[u8] = &[
    0x21, 0xea, 0x49, 0x6a, 0x4a, 0xc5, 0xa8, 0x87, 0x90, 0xd5, 0x4d,
];
const HUFFMAN_CONTENT_LENGTH: &[u8] = &[0x21, 0xea, 0x49, 0x6a, 0x4a, 0xd4, 0x16, 0xa9, 0x93, 0x3f];
const HUFFMAN_CONTENT_TYPE: &[u8] = &[0x21, 0xea, 0x49, 0x6a, 0x4a, 0xc9, 0xf5, 0x59, 0x7f];
const HUFFMAN_WARNING: &[u8] = &[0xf0, 0x3b, 0x2a, 0x35, 0x53, 0x7f];
/// The common `content-type` values, Huffman-encoded, so that they need not be decoded for every response.
const HUFFMAN_JSON: &[u8] = &[
    0x1d, 0x75, 0xd0, 0x62, 0x0d, 0x26, 0x3d, 0x4c, 0x74, 0x41, 0xea,
];
const HUFFMAN_PROTOBUF: &[u8] = &[
    0x1d, 0x75, 0xd0, 0x62, 0x0d, 0x26, 0x3d, 0x4c, 0x77, 0xaa, 0x45, 0xfa, 0xdb, 0x19, 0x6c, 0xa8,
    0xa9, 0x2a, 0x17, 0xae, 0xc3, 0xa4, 0xf1, 0xdb, 0x2f,
];

/// Sets the size of this client's dynamic table to zero, at the start of the first block. This satisfies any limit in the
/// server's SETTINGS (RFC 7541, section 4.2).
pub(super) const NO_DYNAMIC_TABLE: u8 = 0x20;

/// The pre-encoded headers that all requests of a template share.
#[derive(Debug)]
pub(crate) struct RequestHead {
    before_path: Box<[u8]>,
    after_path: Box<[u8]>,
}

impl RequestHead {
    pub(crate) fn new(origin: &Origin, method: &Method, headers: &HeaderMap) -> Self {
        let mut before_path = Vec::with_capacity(64);
        match method.as_str() {
            "GET" => put_integer(&mut before_path, INDEXED, 7, METHOD_GET),
            "POST" => put_integer(&mut before_path, INDEXED, 7, METHOD_POST),
            // A literal takes only the name `:method` from the entry.
            other => put_literal(&mut before_path, NOT_INDEXED, METHOD_GET, other.as_bytes()),
        }
        // The entry for `https` follows the entry for `http`.
        let scheme = SCHEME + u32::from(origin.scheme == http::uri::Scheme::HTTPS);
        put_integer(&mut before_path, INDEXED, 7, scheme);
        let authority = origin.authority.as_str().as_bytes();
        put_literal(&mut before_path, NOT_INDEXED, AUTHORITY, authority);
        let mut after_path = Vec::with_capacity(128);
        for (name, value) in headers {
            // Secrets are marked as never indexed, so that proxies do not put them into their tables either.
            let kind = if value.is_sensitive() || name == header::AUTHORIZATION {
                NEVER_INDEXED
            } else {
                NOT_INDEXED
            };
            match STATIC_TABLE
                .iter()
                .position(|entry| entry.0 == name.as_str())
            {
                Some(index) => {
                    put_literal(&mut after_path, kind, index as u32 + 1, value.as_bytes());
                }
                None => {
                    after_path.push(kind);
                    put_string(&mut after_path, name.as_str().as_bytes());
                    put_string(&mut after_path, value.as_bytes());
                }
            }
        }
        Self {
            before_path: before_path.into(),
            after_path: after_path.into(),
        }
    }

    /// Returns a copy with the additional headers of one request.
    pub(crate) fn with_headers(&self, headers: &[(HeaderName, HeaderValue)]) -> Self {
        let mut after_path = self.after_path.to_vec();
        for (name, value) in headers {
            after_path.push(NOT_INDEXED);
            put_string(&mut after_path, name.as_str().as_bytes());
            put_string(&mut after_path, value.as_bytes());
        }
        Self {
            before_path: self.before_path.clone(),
            after_path: after_path.into(),
        }
    }

    /// Appends the header block of one request, with `content-length` if there is a body.
    pub(super) fn put(&self, out: &mut Vec<u8>, path: &[u8], body_bytes: usize) {
        out.extend_from_slice(&self.before_path);
        put_literal(out, NOT_INDEXED, PATH, path);
        out.extend_from_slice(&self.after_path);
        if body_bytes > 0 {
            let mut digits = [0; 20];
            let length = decimal(body_bytes, &mut digits);
            put_literal(out, NOT_INDEXED, CONTENT_LENGTH, length);
        }
    }
}

/// Marks a field whose name and value are both in a table. The other 7 bits hold the index.
const INDEXED: u8 = 0x80;
/// Kinds of literal fields. In both, 4 bits hold the index of the name.
const NOT_INDEXED: u8 = 0x00;
const NEVER_INDEXED: u8 = 0x10;

/// Appends an integer with a prefix of `bits` bits (RFC 7541, section 5.1).
fn put_integer(out: &mut Vec<u8>, pattern: u8, bits: u32, value: u32) {
    let prefix_max = (1_u32 << bits) - 1;
    if value < prefix_max {
        out.push(pattern | value as u8);
        return;
    }
    out.push(pattern | prefix_max as u8);
    let mut rest = value - prefix_max;
    while rest >= 128 {
        out.push((rest & 0x7f) as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

fn put_string(out: &mut Vec<u8>, text: &[u8]) {
    put_integer(out, 0, 7, text.len() as u32);
    out.extend_from_slice(text);
}

fn put_literal(out: &mut Vec<u8>, kind: u8, name: u32, value: &[u8]) {
    put_integer(out, kind, 4, name);
    put_string(out, value);
}

fn decimal(mut number: usize, digits: &mut [u8; 20]) -> &[u8] {
    let mut start = digits.len();
    for (index, digit) in digits.iter_mut().enumerate().rev() {
        *digit = b'0' + (number % 10) as u8;
        number /= 10;
        start = index;
        if number == 0 {
            break;
        }
    }
    digits.get(start..).unwrap_or_default()
}

/// The header block is invalid, or needs the dynamic table, which this client's SETTINGS forbid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MalformedBlock;

/// The headers that are needed from every response, and the encoded block with all headers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ResponseHead<'a> {
    pub(crate) status: u16,
    /// `content-length`.
    pub(crate) content_length: Option<u64>,
    /// `content-encoding` is `gzip`.
    pub(crate) is_gzip: bool,
    pub(crate) has_warning: bool,
    content_type: Option<HeaderString<'a>>,
    block: &'a [u8],
}

impl<'a> ResponseHead<'a> {
    pub(super) fn parse(block: &'a [u8]) -> Result<Self, MalformedBlock> {
        let mut fields = FieldReader::new(block)?;
        let Some(first) = fields.next()? else {
            return Err(MalformedBlock);
        };
        let mut response = Self {
            status: first.status()?,
            content_length: None,
            is_gzip: false,
            has_warning: false,
            content_type: None,
            block,
        };
        while let Some(field) = fields.next()? {
            if field.is_content_length() {
                let (length, _) = field.value.parse_decimal().ok_or(MalformedBlock)?;
                if response
                    .content_length
                    .is_some_and(|previous| previous != length)
                {
                    return Err(MalformedBlock);
                }
                response.content_length = Some(length);
            } else if field.is_content_encoding() {
                response.is_gzip = *field.value.decode()? == *b"gzip";
            } else if field.is_content_type() {
                response.content_type.get_or_insert(field.value);
            } else if field.is_warning() {
                response.has_warning = true;
            }
        }
        Ok(response)
    }

    /// The first `content-type`. Allocates only for unusual values.
    pub(crate) fn content_type(&self) -> Option<Cow<'a, [u8]>> {
        match self.content_type? {
            HeaderString::Huffman(encoded) if encoded == HUFFMAN_JSON => {
                Some(non_api_response::JSON.into())
            }
            HeaderString::Huffman(encoded) if encoded == HUFFMAN_PROTOBUF => {
                Some(non_api_response::PROTOBUF.into())
            }
            text => text.decode().ok(),
        }
    }

    /// The encoded value of each `warning` header, with a function that decodes it.
    pub(crate) fn warnings(
        &self,
    ) -> impl Iterator<Item = (&'a [u8], impl FnOnce() -> Cow<'a, [u8]>)> {
        let mut fields = FieldReader::new(self.block).ok();
        std::iter::from_fn(move || fields.as_mut()?.next().ok()?)
            .filter(Field::is_warning)
            .filter_map(|Field { value, .. }| match value {
                HeaderString::Static(..) => None,
                HeaderString::Plain(encoded) | HeaderString::Huffman(encoded) => {
                    Some((encoded, move || value.decode().unwrap_or_default()))
                }
            })
    }

    /// The first value of a header, by its lower-case name.
    pub(crate) fn header(&self, name: &str) -> Option<Vec<u8>> {
        let mut fields = FieldReader::new(self.block).ok()?;
        while let Ok(Some(field)) = fields.next() {
            if field
                .name
                .decode()
                .is_ok_and(|field_name| *field_name == *name.as_bytes())
            {
                return Some(field.value.decode().ok()?.into_owned());
            }
        }
        None
    }
}

/// Validates trailers or an informational response, whose headers are not used.
pub(super) fn validate(block: &[u8]) -> Result<(), MalformedBlock> {
    let mut fields = FieldReader::new(block)?;
    while fields.next()?.is_some() {}
    Ok(())
}

/// A string as encoded in the header block.
#[derive(Clone, Copy, Debug)]
enum HeaderString<'a> {
    Static(u32, &'static str),
    Plain(&'a [u8]),
    Huffman(&'a [u8]),
}

impl<'a> HeaderString<'a> {
    fn decode(self) -> Result<Cow<'a, [u8]>, MalformedBlock> {
        match self {
            Self::Static(_, text) => Ok(Cow::Borrowed(text.as_bytes())),
            Self::Plain(text) => Ok(Cow::Borrowed(text)),
            Self::Huffman(encoded) => huffman::decode(encoded)
                .map(Cow::Owned)
                .ok_or(MalformedBlock),
        }
    }
}

impl HeaderString<'_> {
    /// Parses a number that consists only of decimal digits; also returns how many digits there are.
    fn parse_decimal(self) -> Option<(u64, usize)> {
        let (mut number, mut count) = (0_u64, 0);
        let mut push_digit = |byte: u8| {
            let digit = byte.is_ascii_digit().then(|| u64::from(byte - b'0'))?;
            number = number.checked_mul(10)?.checked_add(digit)?;
            count += 1;
            Some(())
        };
        match self {
            Self::Static(_, text) => text.bytes().try_for_each(&mut push_digit)?,
            Self::Plain(text) => text.iter().copied().try_for_each(&mut push_digit)?,
            Self::Huffman(encoded) => huffman::for_each_byte(encoded, &mut push_digit)?,
        }
        (count > 0).then_some((number, count))
    }
}

struct Field<'a> {
    name: HeaderString<'a>,
    value: HeaderString<'a>,
}

impl Field<'_> {
    /// Compares encoded names, so that other names need not be decoded.
    fn is_content_length(&self) -> bool {
        match self.name {
            HeaderString::Static(index, _) => index == CONTENT_LENGTH,
            HeaderString::Plain(name) => name == b"content-length",
            HeaderString::Huffman(name) => name == HUFFMAN_CONTENT_LENGTH,
        }
    }

    fn is_content_encoding(&self) -> bool {
        match self.name {
            HeaderString::Static(index, _) => index == CONTENT_ENCODING,
            HeaderString::Plain(name) => name == b"content-encoding",
            HeaderString::Huffman(name) => name == HUFFMAN_CONTENT_ENCODING,
        }
    }

    fn is_content_type(&self) -> bool {
        match self.name {
            HeaderString::Static(index, _) => index == CONTENT_TYPE,
            HeaderString::Plain(name) => name == b"content-type",
            HeaderString::Huffman(name) => name == HUFFMAN_CONTENT_TYPE,
        }
    }

    fn is_warning(&self) -> bool {
        matches!(
            self.name,
            HeaderString::Plain(b"warning") | HeaderString::Huffman(HUFFMAN_WARNING)
        )
    }

    /// The value of a `:status` field, which must have three digits.
    fn status(&self) -> Result<u16, MalformedBlock> {
        let is_status = match self.name {
            HeaderString::Static(index, _) => (STATUS_FIRST..=STATUS_LAST).contains(&index),
            name => *name.decode()? == *b":status",
        };
        match self.value.parse_decimal() {
            Some((status @ 100..=999, 3)) if is_status => Ok(status as u16),
            _ => Err(MalformedBlock),
        }
    }
}

/// Reads a header block field by field.
struct FieldReader<'a> {
    rest: &'a [u8],
}

impl<'a> FieldReader<'a> {
    /// Skips dynamic table size updates at the start of the block. Only size zero is allowed.
    fn new(block: &'a [u8]) -> Result<Self, MalformedBlock> {
        let mut fields = Self { rest: block };
        while let Some(first) = fields.rest.first() {
            // A size update starts with the bits 001.
            if first & 0xe0 != 0x20 {
                break;
            }
            if fields.read_integer(5)? != 0 {
                return Err(MalformedBlock);
            }
        }
        Ok(fields)
    }

    // Inlining avoids building and copying the fields that a caller ignores.
    #[inline(always)]
    fn next(&mut self) -> Result<Option<Field<'a>>, MalformedBlock> {
        let Some(&first) = self.rest.first() else {
            return Ok(None);
        };
        if first & INDEXED != 0 {
            let index = self.read_integer(7)?;
            let (name, value) = static_entry(index)?;
            return Ok(Some(Field {
                name: HeaderString::Static(index, name),
                value: HeaderString::Static(index, value),
            }));
        }
        // The three kinds of literals differ only in how they use the dynamic table. A literal that starts with the bits 01
        // has a 6-bit index. The bits 001 are a size update, which must not follow a field.
        let bits = match first {
            _ if first & 0x40 != 0 => 6,
            _ if first & 0x20 != 0 => return Err(MalformedBlock),
            _ => 4,
        };
        let index = self.read_integer(bits)?;
        let name = if index == 0 {
            self.read_string()?
        } else {
            HeaderString::Static(index, static_entry(index)?.0)
        };
        let value = self.read_string()?;
        Ok(Some(Field { name, value }))
    }

    fn read_integer(&mut self, bits: u32) -> Result<u32, MalformedBlock> {
        let prefix_max = (1_u32 << bits) - 1;
        let (first, mut rest) = self.rest.split_first().ok_or(MalformedBlock)?;
        let mut value = u32::from(*first) & prefix_max;
        if value == prefix_max {
            let mut shift = 0;
            loop {
                let (byte, tail) = rest.split_first().ok_or(MalformedBlock)?;
                rest = tail;
                // No index or length is this large. Stop before the value overflows.
                if shift > 21 {
                    return Err(MalformedBlock);
                }
                value += u32::from(byte & 0x7f) << shift;
                shift += 7;
                if byte & 0x80 == 0 {
                    break;
                }
            }
        }
        self.rest = rest;
        Ok(value)
    }

    fn read_string(&mut self) -> Result<HeaderString<'a>, MalformedBlock> {
        let is_huffman = self.rest.first().is_some_and(|first| first & 0x80 != 0);
        let bytes = self.read_integer(7)? as usize;
        let (text, rest) = self.rest.split_at_checked(bytes).ok_or(MalformedBlock)?;
        self.rest = rest;
        Ok(if is_huffman {
            HeaderString::Huffman(text)
        } else {
            HeaderString::Plain(text)
        })
    }
}

fn static_entry(index: u32) -> Result<(&'static str, &'static str), MalformedBlock> {
    let position = (index as usize).checked_sub(1).ok_or(MalformedBlock)?;
    STATIC_TABLE.get(position).copied().ok_or(MalformedBlock)
}

#[cfg(test)]
mod tests;
