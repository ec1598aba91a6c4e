//! Bytes on their way through the API: compressed, in parts that objects can hold, checked on arrival.

use std::io::{Read as _, Write as _};

use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use sha2::{Digest as _, Sha256};

/// Largest part, bytes before base64; a ConfigMap holds 1 MiB with everything.
pub const PART_BYTES: usize = 700 << 10;
/// Most bytes that are unpacked.
const MAX_BYTES: u64 = 1 << 30;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parcel {
    /// In their order; at least one.
    pub parts: Vec<Vec<u8>>,
    /// Length before packing.
    pub length: u64,
    /// Digest before packing, lower-case hexadecimal.
    pub sha256: String,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParcelError {
    /// The bytes are cut off, or not gzip at all.
    #[error("they cannot be unpacked: {0}")]
    Gzip(String),
    #[error("their digest is {found}, and it should be {expected}")]
    Digest { found: String, expected: String },
}

impl Parcel {
    pub fn pack(bytes: &[u8]) -> Self {
        Self::pack_in(bytes, PART_BYTES)
    }

    pub fn pack_in(bytes: &[u8], part_bytes: usize) -> Self {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        // Writing into memory cannot fail.
        let packed = encoder
            .write_all(bytes)
            .and_then(|()| encoder.finish())
            .unwrap_or_default();
        Self {
            parts: packed
                .chunks(part_bytes.max(1))
                .map(<[u8]>::to_vec)
                .collect(),
            length: bytes.len() as u64,
            sha256: sha256(bytes),
        }
    }
}

/// `packed` has the parts of a parcel, one after the other.
pub fn unpack(packed: &[u8], length: u64, expected: &str) -> Result<Vec<u8>, ParcelError> {
    let mut unpacked = Vec::new();
    GzDecoder::new(packed)
        // One byte more, so that the end of the stream is reached and its checksum verified.
        .take(length.min(MAX_BYTES) + 1)
        .read_to_end(&mut unpacked)
        .map_err(|error| ParcelError::Gzip(error.to_string()))?;
    let found = sha256(&unpacked);
    if found == expected {
        Ok(unpacked)
    } else {
        Err(ParcelError::Digest {
            found,
            expected: expected.to_owned(),
        })
    }
}

/// Lower-case hexadecimal.
pub fn sha256(bytes: &[u8]) -> String {
    Sha256::digest(bytes)
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

#[cfg(test)]
mod tests;
