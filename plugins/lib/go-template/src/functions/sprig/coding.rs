//! Encoding, decoding and checksum functions.

use data_encoding::{BASE32, BASE64, Encoding, HEXLOWER};
use serde_json::Value;
use sha1::Sha1;
use sha2::{Digest, Sha256, Sha512};

use super::{ONE, OfText, Table};
use crate::functions::arguments::{argument, string};

pub(super) const OF_TEXT: &[OfText] = &[
    ("b64enc", |text| BASE64.encode(text.as_bytes())),
    ("b32enc", |text| BASE32.encode(text.as_bytes())),
    ("sha1sum", sum::<Sha1>),
    ("sha256sum", sum::<Sha256>),
    ("sha512sum", sum::<Sha512>),
    ("adler32sum", |text| {
        let sums = text.bytes().fold((1, 0), |(one, all), byte| {
            let one = (one + u32::from(byte)) % 65_521;
            (one, (all + one) % 65_521)
        });
        (sums.1 << 16 | sums.0).to_string()
    }),
];

pub(super) const TABLE: Table = &[
    ("b64dec", ONE, |all| decode(argument(all, 0), &BASE64)),
    ("b32dec", ONE, |all| decode(argument(all, 0), &BASE32)),
];

fn sum<D: Digest>(text: &str) -> String {
    HEXLOWER.encode(&D::digest(text))
}

fn decode(value: &Value, from: &Encoding) -> Result<Value, String> {
    let coded: String = string(value)?.lines().collect();
    let bytes = from.decode(coded.as_bytes());
    let bytes = bytes.map_err(|error| format!("illegal data: {error}"))?;
    String::from_utf8(bytes)
        .map(Value::from)
        .map_err(|_| "the decoded data is not valid UTF-8".to_owned())
}
