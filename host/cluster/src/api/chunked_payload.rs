//! Transfers bytes through API objects: compresses them, splits them into parts that fit into an object, and verifies
//! them on receipt.

use std::io::{Read as _, Write as _};

use data_encoding::HEXLOWER;
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use ring::digest::{SHA256, digest};

/// Maximum size of a part before base64 encoding. A whole ConfigMap is limited to 1 MiB.
pub const MAX_PART_BYTES: usize = 700 << 10;
/// Maximum size after decompression.
const MAX_UNPACKED_BYTES: u64 = 1 << 30;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChunkedPayload {
    /// The parts in order; never empty.
    pub parts: Vec<Vec<u8>>,
    /// The uncompressed length.
    pub length: u64,
    /// The digest of the uncompressed bytes, in lower-case hexadecimal.
    pub sha256: String,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnpackError {
    /// The data is truncated or not in gzip format.
    #[error("cannot decompress the data: {0}")]
    Gzip(String),
    #[error("digest mismatch: expected {expected}, found {found}")]
    Digest { found: String, expected: String },
}

impl ChunkedPayload {
    pub fn pack(bytes: &[u8]) -> Self {
        Self::pack_with_part_size(bytes, MAX_PART_BYTES)
    }

    pub fn pack_with_part_size(bytes: &[u8], part_bytes: usize) -> Self {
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

/// Decompresses and verifies a payload. `packed` is the concatenation of its parts.
pub fn unpack(packed: &[u8], length: u64, expected: &str) -> Result<Vec<u8>, UnpackError> {
    let mut unpacked = Vec::new();
    GzDecoder::new(packed)
        // Allow one extra byte, so that the decoder reaches the end of the stream and verifies its checksum.
        .take(length.min(MAX_UNPACKED_BYTES) + 1)
        .read_to_end(&mut unpacked)
        .map_err(|error| UnpackError::Gzip(error.to_string()))?;
    let found = sha256(&unpacked);
    if found == expected {
        Ok(unpacked)
    } else {
        Err(UnpackError::Digest {
            found,
            expected: expected.to_owned(),
        })
    }
}

/// Returns the digest in lower-case hexadecimal.
pub fn sha256(bytes: &[u8]) -> String {
    HEXLOWER.encode(digest(&SHA256, bytes).as_ref())
}

#[cfg(test)]
mod tests;
