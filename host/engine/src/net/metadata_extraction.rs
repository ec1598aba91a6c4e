//! Extracts a `metadata` field from a response, in every format that API servers produce.

use std::rc::Rc;

use super::{
    cbor_lookup,
    response_capture::{Capture, CapturePointers, PROTOBUF_HEAD_BYTES},
    watch_event_counter::protobuf,
};
use crate::measure::watch_latency::RunLabel;

/// Maximum size of a CBOR page that is buffered.
const MAX_CBOR_BYTES: usize = 64 << 20;

/// A field of `metadata`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MetadataField {
    /// The continue token of a list.
    Continue,
    /// The resource version of an object.
    ResourceVersion,
}

impl MetadataField {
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
pub(super) struct MetadataScanner {
    field: MetadataField,
    format: Format,
    /// Set if the scanner has passed the run label on its way to the resource version, or in the same chunk.
    pub(super) run: Option<RunLabel>,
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
        value: Option<Vec<u8>>,
    },
}

impl MetadataScanner {
    pub(super) fn new(field: MetadataField, content_type: &[u8]) -> Self {
        let contains = |name: &[u8]| memchr::memmem::find(content_type, name).is_some();
        let format = if contains(b"protobuf") {
            Format::Protobuf(Vec::new())
        } else if contains(b"cbor") {
            Format::Cbor(Vec::new())
        } else if contains(b"yaml") {
            Format::Yaml {
                line: Vec::new(),
                is_in_metadata: false,
                value: None,
            }
        } else {
            let pointers = CapturePointers::parse(&[format!("/metadata/{}", field.name())]);
            Format::Json(Capture::unbounded(&Rc::new(pointers.unwrap_or_default())))
        };
        Self {
            field,
            format,
            run: None,
        }
    }

    pub(super) fn is_reading(&self) -> bool {
        match &self.format {
            Format::Json(capture) => capture.is_reading(),
            Format::Protobuf(head) => head.len() < PROTOBUF_HEAD_BYTES,
            Format::Cbor(_) => !self.is_too_large(),
            Format::Yaml {
                value: field_value, ..
            } => field_value.is_none(),
        }
    }

    pub(super) fn consume(&mut self, chunk: &[u8]) {
        if self.field == MetadataField::ResourceVersion && self.run.is_none() {
            self.run = RunLabel::from_object(chunk);
        }
        match &mut self.format {
            Format::Json(capture) => capture.consume(chunk),
            Format::Protobuf(head) => {
                let len = PROTOBUF_HEAD_BYTES
                    .saturating_sub(head.len())
                    .min(chunk.len());
                head.extend_from_slice(chunk.get(..len).unwrap_or_default());
            }
            Format::Cbor(body) if body.len() > MAX_CBOR_BYTES => {}
            Format::Cbor(body) => body.extend_from_slice(chunk),
            Format::Yaml {
                line,
                is_in_metadata,
                value: field_value,
            } => {
                for part in chunk.split_inclusive(|byte| *byte == b'\n') {
                    line.extend_from_slice(part);
                    let Some(full_line) = line.strip_suffix(b"\n") else {
                        return;
                    };
                    if !full_line.starts_with(b" ") {
                        *is_in_metadata = full_line == b"metadata:";
                    } else if *is_in_metadata
                        && let Some(member) = full_line.strip_prefix(b"  ")
                        && let Some(value) = member.strip_prefix(self.field.name().as_bytes())
                        && let Some(value) = value.strip_prefix(b": ")
                    {
                        *field_value = Some(value.to_vec());
                    }
                    line.clear();
                }
            }
        }
    }

    pub(super) fn is_too_large(&self) -> bool {
        matches!(&self.format, Format::Cbor(body) if body.len() > MAX_CBOR_BYTES)
    }

    /// The value of `field`. Returns `None` if it is missing or empty, or if this scanner looks for another field.
    pub(super) fn value(&self, field: MetadataField) -> Option<String> {
        if field != self.field {
            return None;
        }
        let value = match &self.format {
            Format::Json(capture) => {
                let mut json = Vec::new();
                capture.write(&mut json);
                let [value]: [Option<String>; 1] = serde_json::from_slice(&json).ok()?;
                value?
            }
            Format::Protobuf(head) => to_utf8(protobuf::metadata(head, field.number())?)?,
            Format::Cbor(body) => to_utf8(cbor_lookup::text(cbor_lookup::find(
                body,
                &["metadata", field.name()],
            )?)?)?,
            Format::Yaml {
                value: field_value, ..
            } => to_utf8(field_value.as_ref()?)?.trim_matches('"').to_owned(),
        };
        Some(value).filter(|value| !value.is_empty())
    }
}

fn to_utf8(bytes: &[u8]) -> Option<String> {
    String::from_utf8(bytes.to_vec()).ok()
}

#[cfg(test)]
mod tests;
