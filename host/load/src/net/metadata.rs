//! Extracts a `metadata` field from a response, in every format that API servers produce.

use std::rc::Rc;

use super::{
    capture::{Capture, Pointers},
    cbor,
    watch::protobuf,
};

/// In protobuf, the fields occur within this many leading bytes.
const HEAD_BYTES: usize = 8 << 10;
/// Maximum size of a CBOR page that is buffered.
const MAX_CBOR_BYTES: usize = 64 << 20;

/// A field of `metadata`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Field {
    /// The continue token of a list.
    Continue,
    /// The resource version of an object.
    ResourceVersion,
}

impl Field {
    fn name(self) -> &'static str {
        match self {
            Self::Continue => "continue",
            Self::ResourceVersion => "resourceVersion",
        }
    }

    /// Number of the field in the protobuf messages `ListMeta` and `ObjectMeta`.
    fn number(self) -> u64 {
        match self {
            Self::Continue => 3,
            Self::ResourceVersion => 6,
        }
    }
}

#[derive(Debug)]
pub(super) struct Metadata {
    field: Field,
    format: Format,
}

#[derive(Debug)]
enum Format {
    Json(Capture),
    /// The first bytes of the body.
    Protobuf(Vec<u8>),
    /// The whole body, because CBOR map entries come in any order.
    Cbor(Vec<u8>),
    Yaml {
        /// The line that is being read.
        line: Vec<u8>,
        is_in_metadata: bool,
        found: Option<Vec<u8>>,
    },
}

impl Metadata {
    pub(super) fn new(field: Field, content_type: &[u8]) -> Self {
        let is = |name: &[u8]| memchr::memmem::find(content_type, name).is_some();
        let format = if is(b"protobuf") {
            Format::Protobuf(Vec::new())
        } else if is(b"cbor") {
            Format::Cbor(Vec::new())
        } else if is(b"yaml") {
            Format::Yaml {
                line: Vec::new(),
                is_in_metadata: false,
                found: None,
            }
        } else {
            let pointers = Pointers::parse(&[format!("/metadata/{}", field.name())]);
            Format::Json(Capture::to_the_end(&Rc::new(pointers.unwrap_or_default())))
        };
        Self { field, format }
    }

    pub(super) fn is_reading(&self) -> bool {
        match &self.format {
            Format::Json(capture) => capture.is_reading(),
            Format::Protobuf(head) => head.len() < HEAD_BYTES,
            Format::Cbor(_) => !self.is_too_long(),
            Format::Yaml { found, .. } => found.is_none(),
        }
    }

    pub(super) fn take(&mut self, text: &[u8]) {
        match &mut self.format {
            Format::Json(capture) => capture.take(text),
            Format::Protobuf(head) => {
                let room = HEAD_BYTES.saturating_sub(head.len()).min(text.len());
                head.extend_from_slice(text.get(..room).unwrap_or_default());
            }
            Format::Cbor(whole) if whole.len() > MAX_CBOR_BYTES => {}
            Format::Cbor(whole) => whole.extend_from_slice(text),
            Format::Yaml {
                line,
                is_in_metadata,
                found,
            } => {
                for part in text.split_inclusive(|byte| *byte == b'\n') {
                    line.extend_from_slice(part);
                    let Some(whole) = line.strip_suffix(b"\n") else {
                        return;
                    };
                    if !whole.starts_with(b" ") {
                        *is_in_metadata = whole == b"metadata:";
                    } else if *is_in_metadata
                        && let Some(member) = whole.strip_prefix(b"  ")
                        && let Some(value) = member.strip_prefix(self.field.name().as_bytes())
                        && let Some(value) = value.strip_prefix(b": ")
                    {
                        *found = Some(value.to_vec());
                    }
                    line.clear();
                }
            }
        }
    }

    pub(super) fn is_too_long(&self) -> bool {
        matches!(&self.format, Format::Cbor(whole) if whole.len() > MAX_CBOR_BYTES)
    }

    /// The value of `field`. Returns `None` if it is missing or empty, or if this scanner looks for another field.
    pub(super) fn text(&self, field: Field) -> Option<String> {
        if field != self.field {
            return None;
        }
        let found = match &self.format {
            Format::Json(capture) => {
                let mut found = Vec::new();
                capture.write(&mut found);
                let [found]: [Option<String>; 1] = serde_json::from_slice(&found).ok()?;
                found?
            }
            Format::Protobuf(head) => text(protobuf::metadata(head, field.number())?)?,
            Format::Cbor(whole) => {
                text(cbor::text(cbor::find(whole, &["metadata", field.name()])?)?)?
            }
            Format::Yaml { found, .. } => text(found.as_ref()?)?.trim_matches('"').to_owned(),
        };
        Some(found).filter(|found| !found.is_empty())
    }
}

fn text(bytes: &[u8]) -> Option<String> {
    String::from_utf8(bytes.to_vec()).ok()
}

#[cfg(test)]
mod tests;
