//! Encodes objects for clients that accept protobuf.

use serde_json::Value;

use super::{WIRE_FIXED_64, WIRE_LENGTH_DELIMITED, WIRE_VARINT};
use crate::{
    go_types::{Field, GoType, Shape, decode_base64},
    json_accessors::str_or_empty,
};

/// Encodes an object or list in the Kubernetes envelope; `None` if its kind has no protobuf schema.
pub(crate) fn encode(value: &Value) -> Option<Vec<u8>> {
    let (api_version, kind) = (
        str_or_empty(&value["apiVersion"]),
        str_or_empty(&value["kind"]),
    );
    if let Some(item_kind) = kind.strip_suffix("List")
        && find_type(api_version, kind).is_none()
    {
        let items = value["items"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|value| encode_item(api_version, item_kind, value));
        return Some(encode_list(api_version, kind, &value["metadata"], items));
    }
    find_type(api_version, kind)?;
    let raw = encode_item(api_version, kind, value);
    Some(envelope(api_version, kind, &raw))
}

fn find_type(api_version: &str, kind: &str) -> Option<GoType> {
    let version = api_version.rsplit('/').next().unwrap_or_default();
    GoType::by_name(&format!("{version}.{kind}"))
}

/// Encodes an object without the envelope, as a list item; empty if its kind has no protobuf schema.
pub(crate) fn encode_item(api_version: &str, kind: &str, value: &Value) -> Vec<u8> {
    let mut out = Vec::new();
    if let Some(go_type) = find_type(api_version, kind) {
        write_struct(&mut out, go_type, value);
    }
    out
}

/// Encodes a list of items that [`encode_item`] has encoded. Fields: 1 = metadata, 2 = items.
pub(crate) fn encode_list(
    api_version: &str,
    kind: &str,
    metadata: &Value,
    items: impl Iterator<Item: AsRef<[u8]>>,
) -> Vec<u8> {
    let mut raw = Vec::new();
    if let Some(list_meta) = GoType::by_name("v1.ListMeta") {
        write_field(&mut raw, 1, list_meta, metadata);
    }
    for item in items {
        write_bytes_field(&mut raw, 2, item.as_ref());
    }
    envelope(api_version, kind, &raw)
}

/// Wraps an encoded object in a `runtime.Unknown`, with the fields 1 = type meta and 2 = object.
fn envelope(api_version: &str, kind: &str, raw: &[u8]) -> Vec<u8> {
    let mut type_meta = Vec::new();
    write_bytes_field(&mut type_meta, 1, api_version.as_bytes());
    write_bytes_field(&mut type_meta, 2, kind.as_bytes());
    let mut out = b"k8s\0".to_vec();
    write_bytes_field(&mut out, 1, &type_meta);
    write_bytes_field(&mut out, 2, raw);
    // Encoding and media type of the content, which Go writes although they are empty.
    write_bytes_field(&mut out, 3, b"");
    write_bytes_field(&mut out, 4, b"");
    out
}

/// Encodes a watch event, prefixed with its length. Fields: 1 = type, 2 = a `RawExtension` whose field 1 is the object.
pub(crate) fn encode_event(kind: &str, value: &Value) -> Vec<u8> {
    let mut object = Vec::new();
    write_bytes_field(&mut object, 1, &encode(value).unwrap_or_default());
    let mut event = Vec::new();
    write_bytes_field(&mut event, 1, kind.as_bytes());
    write_bytes_field(&mut event, 2, &object);
    let length = u32::try_from(event.len()).unwrap_or(u32::MAX);
    [&length.to_be_bytes()[..], &event].concat()
}

fn write_struct(out: &mut Vec<u8>, go_type: GoType, value: &Value) {
    let Shape::Struct(fields) = go_type.shape() else {
        return;
    };
    for Field {
        name,
        number,
        go_type,
        ..
    } in fields.iter().filter(|field| field.number > 0)
    {
        // The fields of an embedded struct are inlined in JSON.
        write_field(
            out,
            *number,
            *go_type,
            if name.is_empty() {
                value
            } else {
                &value[*name]
            },
        );
    }
}

/// Writes a field, unless it has no value.
fn write_field(out: &mut Vec<u8>, number: u64, go_type: GoType, value: &Value) {
    let message = |write: &dyn Fn(&mut Vec<u8>)| {
        let mut message = Vec::new();
        write(&mut message);
        message
    };
    let text = str_or_empty(value).as_bytes();
    match (go_type.shape(), value) {
        (_, Value::Null) => {}
        (Shape::String, _) => write_bytes_field(out, number, text),
        (Shape::Bytes, _) => {
            let decoded = decode_base64(str_or_empty(value));
            write_bytes_field(out, number, &decoded.unwrap_or_default());
        }
        (Shape::Int32 | Shape::Int64, _) => {
            write_varint_field(out, number, value.as_i64().unwrap_or_default())
        }
        (Shape::Bool, _) => write_varint_field(out, number, i64::from(*value == Value::Bool(true))),
        (Shape::Float, _) => {
            write_tag(out, number, WIRE_FIXED_64);
            out.extend(value.as_f64().unwrap_or_default().to_le_bytes());
        }
        // A quantity and embedded JSON are both messages with their text in field 1.
        (Shape::Quantity, Value::String(_)) => write_bytes_field(
            out,
            number,
            &message(&|out| write_bytes_field(out, 1, text)),
        ),
        (Shape::Quantity | Shape::Raw, _) => {
            write_bytes_field(
                out,
                number,
                &message(&|out| write_bytes_field(out, 1, value.to_string().as_bytes())),
            );
        }
        // Fields: 1 = type (1 for a string), 2 = integer, 3 = string.
        (Shape::IntOrString, Value::String(_)) => write_bytes_field(
            out,
            number,
            &message(&|out| {
                write_varint_field(out, 1, 1);
                write_bytes_field(out, 3, text);
            }),
        ),
        (Shape::IntOrString, _) => write_bytes_field(
            out,
            number,
            &message(&|out| write_varint_field(out, 2, value.as_i64().unwrap_or_default())),
        ),
        // Fields: 1 = seconds, 2 = nanoseconds.
        (Shape::Time, _) => {
            let timestamp: jiff::Timestamp = str_or_empty(value).parse().unwrap_or_default();
            let encoded = message(&|out| {
                write_varint_field(out, 1, timestamp.as_second());
                write_varint_field(out, 2, timestamp.subsec_nanosecond().into());
            });
            write_bytes_field(out, number, &encoded);
        }
        (Shape::List(item_type), _) => {
            for item in value.as_array().into_iter().flatten() {
                write_field(out, number, *item_type, item);
            }
        }
        // Each entry has the fields 1 = key and 2 = value.
        (Shape::Map(value_type), _) => {
            for (name, value) in value.as_object().into_iter().flatten() {
                let entry = message(&|out| {
                    write_bytes_field(out, 1, name.as_bytes());
                    write_field(out, 2, *value_type, value);
                });
                write_bytes_field(out, number, &entry);
            }
        }
        (Shape::Struct(_), _) => write_bytes_field(
            out,
            number,
            &message(&|out| write_struct(out, go_type, value)),
        ),
    }
}

fn write_tag(out: &mut Vec<u8>, number: u64, wire_type: u64) {
    write_varint(out, number << 3 | wire_type);
}

fn write_varint_field(out: &mut Vec<u8>, number: u64, value: i64) {
    write_tag(out, number, WIRE_VARINT);
    write_varint(out, value.cast_unsigned());
}

fn write_bytes_field(out: &mut Vec<u8>, number: u64, value: &[u8]) {
    write_tag(out, number, WIRE_LENGTH_DELIMITED);
    write_varint(out, value.len() as u64);
    out.extend_from_slice(value);
}

/// Writes a varint: seven bits per byte, least significant first.
fn write_varint(out: &mut Vec<u8>, mut value: u64) {
    while value > 0x7f {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

#[cfg(test)]
mod tests;
