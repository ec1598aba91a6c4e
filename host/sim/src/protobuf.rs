//! Objects in the Kubernetes protobuf envelope: `k8s\0`, followed by a `runtime.Unknown` that contains the object.
//!
//! Decoding fails on unknown fields, and the caller responds with 415; they are never silently ignored.

mod encode;

use base64::Engine as _;
use serde_json::{Map, Value, json};

pub(crate) use self::encode::{encode, encode_event, encode_item, encode_list};
use crate::go_types::{Field, GoType, Shape};

/// Media type of the Kubernetes protobuf envelope.
pub(crate) const MEDIA_TYPE: &str = "application/vnd.kubernetes.protobuf";

/// Media type of a stream of watch events.
pub(crate) const STREAM: &str = "application/vnd.kubernetes.protobuf;stream=watch";

/// Wire types, which are the low three bits of a field's tag.
const WIRE_VARINT: u64 = 0;
const WIRE_FIXED_64: u64 = 1;
const WIRE_LENGTH_DELIMITED: u64 = 2;

/// Maximum depth of nested messages. Only the schemas of CustomResourceDefinitions can be nested without limit.
const MAX_DEPTH: usize = 32;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DecodeError {
    /// The bytes are not a valid protobuf envelope.
    Malformed,
    /// The kind or one of its fields is not supported.
    Unsupported,
}

pub(crate) fn decode(body: &[u8]) -> Result<Value, DecodeError> {
    let unknown = body.strip_prefix(b"k8s\0").ok_or(DecodeError::Malformed)?;
    // `runtime.Unknown` has the fields 1 = type meta and 2 = object. The type meta has 1 = apiVersion and 2 = kind.
    let meta = bytes_at(unknown, 1)?;
    let (api_version, kind) = (utf8(bytes_at(meta, 1)?)?, utf8(bytes_at(meta, 2)?)?);
    let version = api_version
        .split_once('/')
        .map_or(api_version.as_str(), |(_, version)| version);
    let go_type = GoType::by_name(&format!("{version}.{kind}")).ok_or(DecodeError::Unsupported)?;
    let Shape::Struct(fields) = go_type.shape() else {
        return Err(DecodeError::Unsupported);
    };
    let mut value = decode_message(bytes_at(unknown, 2)?, fields, 0)?;
    value.insert("apiVersion".to_owned(), json!(api_version));
    value.insert("kind".to_owned(), json!(kind));
    Ok(Value::Object(value))
}

#[derive(Clone, Copy)]
enum WireValue<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

fn read_varint(input: &mut &[u8]) -> Result<u64, DecodeError> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let (byte, rest) = input.split_first().ok_or(DecodeError::Malformed)?;
        *input = rest;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Ok(value);
        }
    }
    Err(DecodeError::Malformed)
}

/// Reads the number and the value of the next field.
fn next_field<'a>(input: &mut &'a [u8]) -> Result<(u64, WireValue<'a>), DecodeError> {
    let tag = read_varint(input)?;
    let wire = match tag & 7 {
        WIRE_VARINT => WireValue::Number(read_varint(input)?),
        WIRE_FIXED_64 => {
            let (number, rest) = input.split_first_chunk().ok_or(DecodeError::Malformed)?;
            *input = rest;
            WireValue::Number(u64::from_le_bytes(*number))
        }
        WIRE_LENGTH_DELIMITED => {
            let len = usize::try_from(read_varint(input)?).map_err(|_| DecodeError::Malformed)?;
            let (bytes, rest) = input.split_at_checked(len).ok_or(DecodeError::Malformed)?;
            *input = rest;
            WireValue::Bytes(bytes)
        }
        // Kubernetes uses neither groups nor fixed 32-bit numbers.
        _ => return Err(DecodeError::Unsupported),
    };
    Ok((tag >> 3, wire))
}

/// Finds a field in a message. If the field occurs several times, the last value wins.
fn value_at(mut input: &[u8], number: u64) -> Result<Option<WireValue<'_>>, DecodeError> {
    let mut found = None;
    while !input.is_empty() {
        let (field_number, wire) = next_field(&mut input)?;
        if field_number == number {
            found = Some(wire);
        }
    }
    Ok(found)
}

fn bytes_at(input: &[u8], number: u64) -> Result<&[u8], DecodeError> {
    match value_at(input, number)? {
        Some(WireValue::Bytes(bytes)) => Ok(bytes),
        None => Ok(&[]),
        Some(WireValue::Number(_)) => Err(DecodeError::Malformed),
    }
}

fn number_at(input: &[u8], number: u64) -> Result<i64, DecodeError> {
    match value_at(input, number)? {
        Some(WireValue::Number(number)) => Ok(number.cast_signed()),
        None => Ok(0),
        Some(WireValue::Bytes(_)) => Err(DecodeError::Malformed),
    }
}

fn utf8(bytes: &[u8]) -> Result<String, DecodeError> {
    String::from_utf8(bytes.to_vec()).map_err(|_| DecodeError::Malformed)
}

fn decode_message(
    mut input: &[u8],
    fields: &[Field],
    depth: usize,
) -> Result<Map<String, Value>, DecodeError> {
    if depth > MAX_DEPTH {
        return Err(DecodeError::Malformed);
    }
    let mut out = Map::new();
    while !input.is_empty() {
        let (number, wire) = next_field(&mut input)?;
        let Some(field) = fields.iter().find(|field| field.number == number) else {
            // Go writes fields even if they are not set, so an unknown field may be ignored if it is empty.
            match wire {
                WireValue::Number(0) | WireValue::Bytes([]) => continue,
                _ => return Err(DecodeError::Unsupported),
            }
        };
        match (field.go_type.shape(), wire) {
            (Shape::Map(value_type), WireValue::Bytes(entry)) => {
                // A map entry has the fields 1 = key and 2 = value.
                let key = utf8(bytes_at(entry, 1)?)?;
                let value = decode_value(
                    value_at(entry, 2)?.unwrap_or(WireValue::Bytes(&[])),
                    *value_type,
                    depth,
                )?;
                out.entry(field.name).or_insert_with(|| json!({}))[key] = value;
            }
            (Shape::List(item_type), _) => {
                crate::json_accessors::array_field_mut(&mut out, field.name)
                    .push(decode_value(wire, *item_type, depth)?);
            }
            _ => {
                let value = decode_value(wire, field.go_type, depth)?;
                match value {
                    Value::Object(embedded) if field.name.is_empty() => out.extend(embedded),
                    value if field.is_pointer || !is_zero(&value) => {
                        out.insert(field.name.to_owned(), value);
                    }
                    _ => {}
                }
            }
        }
    }
    Ok(out)
}

/// True for the zero value of a type. If the Go field is not a pointer, zero means that it is not set.
fn is_zero(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(value) => !value,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(map) => map.is_empty(),
    }
}

fn decode_value(wire: WireValue<'_>, go_type: GoType, depth: usize) -> Result<Value, DecodeError> {
    Ok(match (go_type.shape(), wire) {
        (Shape::String, WireValue::Bytes(bytes)) => Value::String(utf8(bytes)?),
        (Shape::Bytes, WireValue::Bytes(bytes)) => {
            json!(base64::engine::general_purpose::STANDARD.encode(bytes))
        }
        (Shape::Int32 | Shape::Int64, WireValue::Number(number)) => json!(number.cast_signed()),
        (Shape::Bool, WireValue::Number(number)) => json!(number != 0),
        (Shape::Float, WireValue::Number(number)) => json!(f64::from_bits(number)),
        // Field 1 is the quantity as a string.
        (Shape::Quantity, WireValue::Bytes(bytes)) => json!(utf8(bytes_at(bytes, 1)?)?),
        // Fields: 1 = type (0 for an integer), 2 = integer, 3 = string.
        (Shape::IntOrString, WireValue::Bytes(bytes)) => match number_at(bytes, 1)? {
            0 => json!(number_at(bytes, 2)?),
            _ => json!(utf8(bytes_at(bytes, 3)?)?),
        },
        (Shape::Time, WireValue::Bytes([])) => Value::Null,
        // Fields: 1 = seconds, 2 = nanoseconds.
        (Shape::Time, WireValue::Bytes(bytes)) => {
            let nanoseconds = i32::try_from(number_at(bytes, 2)?).unwrap_or(0);
            let timestamp = jiff::Timestamp::new(number_at(bytes, 1)?, nanoseconds);
            json!(timestamp.map_err(|_| DecodeError::Malformed)?.to_string())
        }
        // Embedded JSON. Other types with their own encoding are not supported.
        (Shape::Raw, WireValue::Bytes(bytes)) => {
            serde_json::from_slice(bytes_at(bytes, 1)?).map_err(|_| DecodeError::Unsupported)?
        }
        (Shape::Struct(fields), WireValue::Bytes(bytes)) => {
            Value::Object(decode_message(bytes, fields, depth + 1)?)
        }
        _ => return Err(DecodeError::Malformed),
    })
}

#[cfg(test)]
mod tests;
