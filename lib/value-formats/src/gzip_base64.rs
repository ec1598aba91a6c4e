//! The gzip and base64 encoding of large or binary report documents. Benchmarks pack documents, and exporters unpack
//! them.

use std::io::{self, BufWriter, Read as _, Write};

use base64::{engine::general_purpose::STANDARD, read::DecoderReader, write::EncoderStringWriter};
use flate2::{Compression, read::GzDecoder, write::GzEncoder};

/// The label that marks a packed document. Its value is [`ENCODING`].
pub const LABEL: &str = "encoding";
pub const ENCODING: &str = "gzip+base64";

/// Limits the unpacked size, because a few megabytes of gzip can expand to gigabytes.
const MAX_UNPACKED_BYTES: u64 = 512 << 20;

/// Compresses and encodes the bytes that `write` produces.
pub fn pack(write: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> io::Result<String> {
    let text = EncoderStringWriter::new(&STANDARD);
    let mut gzip = BufWriter::new(GzEncoder::new(text, Compression::new(3)));
    write(&mut gzip)?;
    Ok(gzip.into_inner()?.finish()?.into_inner())
}

pub fn unpack(text: &str, writer: &mut impl Write) -> io::Result<()> {
    let gzip = GzDecoder::new(DecoderReader::new(text.as_bytes(), &STANDARD));
    match io::copy(&mut gzip.take(MAX_UNPACKED_BYTES), writer)? {
        MAX_UNPACKED_BYTES => Err(io::Error::other(
            "a compressed document must be smaller than 512 MiB when decompressed",
        )),
        _ => Ok(()),
    }
}
