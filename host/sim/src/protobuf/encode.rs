//! Encodes objects for clients that accept protobuf.

use base64::Engine as _;
use serde_json::Value;

use crate::{
    json::text_of,
    types::{Field, GoType, Shape},
};

/// Encodes an object or list in the Kubernetes envelope; `None` if its kind has no protobuf schema.
pub(crate) fn encode(value: &Value) -> Option<Vec<u8>> {
    let (api_version, kind) = (text_of(&value["apiVersion"]), text_of(&value["kind"]));
    if let Some(item) = kind.strip_suffix("List")
        && type_of(api_version, kind).is_none()
    {
        let items = value["items"].as_array().into_iter().flatten();
        let items = items.map(|value| encode_item(api_version, item, value));
        return Some(encode_list(api_version, kind, &value["metadata"], items));
    }
    type_of(api_version, kind)?;
    let raw = encode_item(api_version, kind, value);
    Some(envelope(api_version, kind, &raw))
}

fn type_of(api_version: &str, kind: &str) -> Option<GoType> {
    let version = api_version.rsplit('/').next().unwrap_or_default();
    GoType::named(&format!("{version}.{kind}"))
}

/// Encodes an object without the envelope, as a list item; empty if its kind has no protobuf schema.
pub(crate) fn encode_item(api_version: &str, kind: &str, value: &Value) -> Vec<u8> {
    let mut out = Vec::new();
    if let Some(of) = type_of(api_version, kind) {
        members(&mut out, of, value);
    }
    out
}

/// Encodes a list of items that [`encode_item`] has encoded.
pub(crate) fn encode_list(
    api_version: &str,
    kind: &str,
    metadata: &Value,
    items: impl Iterator<Item: AsRef<[u8]>>,
) -> Vec<u8> {
    let mut raw = Vec::new();
    if let Some(of) = GoType::named("v1.ListMeta") {
        put(&mut raw, 1, of, metadata);
    }
    for item in items {
        bytes(&mut raw, 2, item.as_ref());
    }
    envelope(api_version, kind, &raw)
}

fn envelope(api_version: &str, kind: &str, raw: &[u8]) -> Vec<u8> {
    let mut type_meta = Vec::new();
    bytes(&mut type_meta, 1, api_version.as_bytes());
    bytes(&mut type_meta, 2, kind.as_bytes());
    let mut out = b"k8s\0".to_vec();
    bytes(&mut out, 1, &type_meta);
    bytes(&mut out, 2, raw);
    // Encoding and media type of the content, which Go writes although they are empty.
    bytes(&mut out, 3, b"");
    bytes(&mut out, 4, b"");
    out
}

/// Encodes a watch event, prefixed with its length.
pub(crate) fn encode_event(kind: &str, value: &Value) -> Vec<u8> {
    let mut object = Vec::new();
    bytes(&mut object, 1, &encode(value).unwrap_or_default());
    let mut event = Vec::new();
    bytes(&mut event, 1, kind.as_bytes());
    bytes(&mut event, 2, &object);
    let length = u32::try_from(event.len()).unwrap_or(u32::MAX);
    [&length.to_be_bytes()[..], &event].concat()
}

fn members(out: &mut Vec<u8>, of: GoType, value: &Value) {
    let Shape::Struct(fields) = of.shape() else {
        return;
    };
    for Field {
        name, number, of, ..
    } in fields.iter().filter(|field| field.number > 0)
    {
        // The fields of an embedded struct are inlined in JSON.
        put(
            out,
            *number,
            *of,
            if name.is_empty() {
                value
            } else {
                &value[*name]
            },
        );
    }
}

/// Writes a field, unless it has no value.
fn put(out: &mut Vec<u8>, number: u64, of: GoType, value: &Value) {
    let message = |write: &dyn Fn(&mut Vec<u8>)| {
        let mut message = Vec::new();
        write(&mut message);
        message
    };
    let text = text_of(value).as_bytes();
    match (of.shape(), value) {
        (_, Value::Null) => {}
        (Shape::Text, _) => bytes(out, number, text),
        (Shape::Bytes, _) => {
            let decoded = base64::engine::general_purpose::STANDARD.decode(text);
            bytes(out, number, &decoded.unwrap_or_default());
        }
        (Shape::Int32 | Shape::Int64, _) => varint(out, number, value.as_i64().unwrap_or_default()),
        (Shape::Bool, _) => varint(out, number, i64::from(*value == Value::Bool(true))),
        (Shape::Float, _) => {
            key(out, number, 1);
            out.extend(value.as_f64().unwrap_or_default().to_le_bytes());
        }
        (Shape::Quantity, Value::String(_)) => {
            bytes(out, number, &message(&|out| bytes(out, 1, text)))
        }
        (Shape::Quantity | Shape::Raw, _) => {
            bytes(
                out,
                number,
                &message(&|out| bytes(out, 1, value.to_string().as_bytes())),
            );
        }
        (Shape::IntOrText, Value::String(_)) => bytes(
            out,
            number,
            &message(&|out| {
                varint(out, 1, 1);
                bytes(out, 3, text);
            }),
        ),
        (Shape::IntOrText, _) => bytes(
            out,
            number,
            &message(&|out| varint(out, 2, value.as_i64().unwrap_or_default())),
        ),
        (Shape::Time, _) => {
            let at: jiff::Timestamp = text_of(value).parse().unwrap_or_default();
            let at = message(&|out| {
                varint(out, 1, at.as_second());
                varint(out, 2, at.subsec_nanosecond().into());
            });
            bytes(out, number, &at);
        }
        (Shape::List(of), _) => {
            for item in value.as_array().into_iter().flatten() {
                put(out, number, *of, item);
            }
        }
        (Shape::Map(of), _) => {
            for (name, value) in value.as_object().into_iter().flatten() {
                let entry = message(&|out| {
                    bytes(out, 1, name.as_bytes());
                    put(out, 2, *of, value);
                });
                bytes(out, number, &entry);
            }
        }
        (Shape::Struct(_), _) => bytes(out, number, &message(&|out| members(out, of, value))),
    }
}

fn key(out: &mut Vec<u8>, number: u64, wire_type: u64) {
    number_of(out, number << 3 | wire_type);
}

fn varint(out: &mut Vec<u8>, number: u64, value: i64) {
    key(out, number, 0);
    number_of(out, value.cast_unsigned());
}

fn bytes(out: &mut Vec<u8>, number: u64, value: &[u8]) {
    key(out, number, 2);
    number_of(out, value.len() as u64);
    out.extend_from_slice(value);
}

/// Writes a varint: seven bits per byte, least significant first.
fn number_of(out: &mut Vec<u8>, mut value: u64) {
    while value > 0x7f {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

#[cfg(test)]
mod tests;
