//! Encoding, decoding and checksum functions.

use data_encoding::{BASE32, BASE64, Encoding, HEXLOWER};
use serde_json::Value;
use sha1::Sha1;
use sha2::{Digest, Sha256, Sha512};

use super::{FunctionTable, ONE, StringFunction};
use crate::functions::arguments::{argument, string};

pub(super) const STRING_FUNCTIONS: &[StringFunction] = &[
    ("b64enc", |text| BASE64.encode(text.as_bytes())),
    ("b32enc", |text| BASE32.encode(text.as_bytes())),
    ("sha1sum", hex_digest::<Sha1>),
    ("sha256sum", hex_digest::<Sha256>),
    ("sha512sum", hex_digest::<Sha512>),
    ("adler32sum", |text| {
        let sums = text.bytes().fold((1, 0), |(sum_a, sum_b), byte| {
            let sum_a = (sum_a + u32::from(byte)) % 65_521;
            (sum_a, (sum_b + sum_a) % 65_521)
        });
        (sums.1 << 16 | sums.0).to_string()
    }),
];

pub(super) const TABLE: FunctionTable = &[
    ("b64dec", ONE, |args| decode(argument(args, 0), &BASE64)),
    ("b32dec", ONE, |args| decode(argument(args, 0), &BASE32)),
];

fn hex_digest<D: Digest>(text: &str) -> String {
    HEXLOWER.encode(&D::digest(text))
}

fn decode(value: &Value, encoding: &Encoding) -> Result<Value, String> {
    let encoded: String = string(value)?.lines().collect();
    let bytes = encoding.decode(encoded.as_bytes());
    let bytes = bytes.map_err(|error| format!("cannot decode the input: {error}"))?;
    String::from_utf8(bytes)
        .map(Value::from)
        .map_err(|_| "the decoded data is not valid UTF-8".to_owned())
}
