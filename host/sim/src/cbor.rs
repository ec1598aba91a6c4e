//! Objects in CBOR, as `k8s.io/apimachinery/pkg/runtime/serializer/cbor` writes and reads them.

use cbor4ii::core::{Value as Cbor, dec::Decode as _, enc::Encode as _, utils};
use serde_json::{Number, Value};

pub(crate) const MEDIA_TYPE: &str = "application/cbor";
/// Media type of a stream of watch events.
pub(crate) const SEQUENCE: &str = "application/cbor-seq";

/// The "self-described CBOR" tag, which precedes every object.
const SELF_DESCRIBED: u64 = 55_799;

pub(crate) fn encode(value: &Value) -> Vec<u8> {
    write(&tagged_object(value))
}

/// Encodes a watch event. Both the event and its object are tagged.
pub(crate) fn encode_event(kind: &str, value: &Value) -> Vec<u8> {
    let members = vec![
        (byte_string("type"), byte_string(kind)),
        (byte_string("object"), tagged_object(value)),
    ];
    write(&Cbor::Tag(SELF_DESCRIBED, Box::new(Cbor::Map(members))))
}

pub(crate) fn decode(body: &[u8]) -> Result<Value, String> {
    let value = Cbor::decode(&mut utils::SliceReader::new(body));
    from_cbor(value.map_err(|error| error.to_string())?)
}

fn write(value: &Cbor) -> Vec<u8> {
    let mut out = utils::BufWriter::new(Vec::new());
    // Writing into memory cannot fail.
    let _ = value.encode(&mut out);
    out.into_inner()
}

fn tagged_object(value: &Value) -> Cbor {
    Cbor::Tag(SELF_DESCRIBED, Box::new(to_cbor(value)))
}

/// Kubernetes encodes strings as byte strings, because Go strings need not be valid UTF-8.
fn byte_string(string: &str) -> Cbor {
    Cbor::Bytes(string.as_bytes().to_vec())
}

fn to_cbor(value: &Value) -> Cbor {
    match value {
        Value::Null => Cbor::Null,
        Value::Bool(value) => Cbor::Bool(*value),
        Value::Number(number) => match (number.as_i64(), number.as_u64()) {
            (Some(number), _) => Cbor::Integer(number.into()),
            (None, Some(number)) => Cbor::Integer(number.into()),
            (None, None) => Cbor::Float(number.as_f64().unwrap_or_default()),
        },
        Value::String(value) => byte_string(value),
        Value::Array(items) => Cbor::Array(items.iter().map(to_cbor).collect()),
        Value::Object(map) => {
            let members = map
                .iter()
                .map(|(key, value)| (byte_string(key), to_cbor(value)));
            Cbor::Map(members.collect())
        }
    }
}

fn from_cbor(value: Cbor) -> Result<Value, String> {
    Ok(match value {
        Cbor::Null => Value::Null,
        Cbor::Bool(value) => Value::Bool(value),
        Cbor::Integer(number) => {
            let number = i64::try_from(number).map_err(|_| "integer out of range")?;
            Value::Number(number.into())
        }
        Cbor::Float(number) => {
            Value::Number(Number::from_f64(number).ok_or("number is not finite")?)
        }
        Cbor::Bytes(bytes) => {
            Value::String(String::from_utf8(bytes).map_err(|_| "string is not valid UTF-8")?)
        }
        Cbor::Text(text) => Value::String(text),
        Cbor::Array(items) => {
            let items = items.into_iter().map(from_cbor);
            Value::Array(items.collect::<Result<_, _>>()?)
        }
        Cbor::Map(members) => {
            let members = members.into_iter().map(|(key, value)| {
                let Value::String(key) = from_cbor(key)? else {
                    return Err("map key is not a string".to_owned());
                };
                Ok((key, from_cbor(value)?))
            });
            Value::Object(members.collect::<Result<_, String>>()?)
        }
        Cbor::Tag(SELF_DESCRIBED, value) => from_cbor(*value)?,
        _ => return Err("unsupported tag or value".to_owned()),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn cbor_encoding_matches_kube_apiserver_and_round_trips() {
        let value = json!({"kind": "A", "n": -1, "list": [true, null]});
        let bytes = encode(&value);
        assert_eq!(
            bytes,
            b"\xd9\xd9\xf7\xa3\x44kind\x41A\x44list\x82\xf5\xf6\x41n\x20"
        );
        assert_eq!(decode(&bytes), Ok(value));
        for end in 0..bytes.len() {
            assert!(decode(bytes.get(..end).unwrap()).is_err(), "{end}");
        }
    }
}
