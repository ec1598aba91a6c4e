//! Decodes gzip bodies, which consist of one or more members (RFC 1952, section 2.2). From Kubernetes 1.37 on, a compressed
//! watch has one member per flush.
//!
//! Decoding a large list costs many times more CPU than receiving it, so a body is decoded only as far as its content
//! is needed.

use std::io::Write as _;

use flate2::write::GzDecoder;

/// Number of compressed bytes to decode at a time. gzip can expand them a thousandfold.
const CHUNK_BYTES: usize = 1024;
/// The start of every member: the magic number and the deflate method.
const MAGIC: [u8; 3] = [0x1f, 0x8b, 8];
/// Header, empty deflate stream and trailer.
const MIN_MEMBER_BYTES: u64 = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GzipError {
    /// An invalid header, invalid deflate data, a wrong checksum, or bytes after the last member.
    Corrupt,
    /// The body ended within a member.
    Truncated,
}

/// Decodes one body.
#[derive(Debug)]
pub(crate) struct GzipDecoder {
    /// The decoder of the current member. `None` before the first byte, and once bytes have been skipped.
    member: Option<GzDecoder<Vec<u8>>>,
    is_output_needed: bool,
    /// This many bytes are decoded to detect errors, even if the output is not needed.
    verify_bytes: u64,
    received_bytes: u64,
    /// `None` once bytes have been skipped.
    decoded_bytes: Option<u64>,
    /// The last four bytes received. At the end of a member, they hold its uncompressed length.
    tail: [u8; 4],
}

impl GzipDecoder {
    pub(crate) fn new(is_output_needed: bool, verify_bytes: u64) -> Self {
        Self {
            member: None,
            is_output_needed,
            verify_bytes,
            received_bytes: 0,
            decoded_bytes: Some(0),
            tail: [0; 4],
        }
    }

    /// Decodes the next bytes of the body and passes the output to `read`, until `read` returns false.
    pub(crate) fn decode(
        &mut self,
        bytes: &[u8],
        mut read: impl FnMut(&[u8]) -> bool,
    ) -> Result<(), GzipError> {
        let mut offset = self.received_bytes;
        let magic = MAGIC.iter().skip(offset.min(MAGIC.len() as u64) as usize);
        if magic.zip(bytes).any(|(expected, byte)| expected != byte) {
            return Err(GzipError::Corrupt);
        }
        self.received_bytes += bytes.len() as u64;
        for byte in bytes
            .iter()
            .skip(bytes.len().saturating_sub(self.tail.len()))
        {
            self.tail.rotate_left(1);
            self.tail[3] = *byte;
        }
        for chunk in bytes.chunks(CHUNK_BYTES) {
            if !self.is_output_needed && offset >= self.verify_bytes {
                (self.member, self.decoded_bytes) = (None, None);
                break;
            }
            self.decode_chunk(chunk, &mut read)?;
            offset += chunk.len() as u64;
        }
        Ok(())
    }

    fn decode_chunk(
        &mut self,
        mut chunk: &[u8],
        read: &mut impl FnMut(&[u8]) -> bool,
    ) -> Result<(), GzipError> {
        let corrupt = |_| GzipError::Corrupt;
        while !chunk.is_empty() {
            let member = self
                .member
                .get_or_insert_with(|| GzDecoder::new(Vec::new()));
            let consumed = member.write(chunk).map_err(corrupt)?;
            if consumed == 0 {
                // A decoder accepts nothing after its trailer, so the next member starts here.
                member.try_finish().map_err(corrupt)?;
                self.member = None;
                continue;
            }
            chunk = chunk.get(consumed..).unwrap_or_default();
            member.flush().map_err(corrupt)?;
            let output = member.get_mut();
            if let Some(decoded_bytes) = &mut self.decoded_bytes {
                *decoded_bytes += output.len() as u64;
            }
            if self.is_output_needed && !output.is_empty() {
                self.is_output_needed = read(output);
            }
            output.clear();
        }
        Ok(())
    }

    /// Verifies the last member. An empty body is valid: a watch may end without an event.
    pub(crate) fn finish(&mut self) -> Result<(), GzipError> {
        if (1..MIN_MEMBER_BYTES).contains(&self.received_bytes) {
            return Err(GzipError::Truncated);
        }
        let Some(mut member) = self.member.take() else {
            return Ok(());
        };
        // The decoder signals a complete trailer only by accepting no further bytes.
        match member.write(&[0]) {
            Ok(0) => member.try_finish().map_err(|_| GzipError::Corrupt),
            _ => Err(GzipError::Truncated),
        }
    }

    /// Uncompressed size of a complete body. If bytes were skipped, this is the uncompressed size of the last member
    /// modulo 4 GiB.
    pub(crate) fn uncompressed_bytes(&self) -> u64 {
        self.decoded_bytes
            .unwrap_or(u32::from_le_bytes(self.tail).into())
    }
}

#[cfg(test)]
mod tests;
