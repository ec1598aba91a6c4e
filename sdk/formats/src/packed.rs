//! Documents of a report that are too long for it, or no text: benchmarks pack them, exporters unpack them.

use std::io::{self, BufWriter, Read as _, Write};

use base64::{engine::general_purpose::STANDARD, read::DecoderReader, write::EncoderStringWriter};
use flate2::{Compression, read::GzDecoder, write::GzEncoder};

/// The label of a packed document, and its value.
pub const LABEL: &str = "encoding";
pub const ENCODING: &str = "gzip+base64";

/// A few megabytes of gzip can hold gigabytes.
const MOST_BYTES: u64 = 512 << 20;

/// The text of a document with what `write` writes.
pub fn pack(write: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> io::Result<String> {
    let text = EncoderStringWriter::new(&STANDARD);
    let mut gzip = BufWriter::new(GzEncoder::new(text, Compression::new(3)));
    write(&mut gzip)?;
    Ok(gzip.into_inner()?.finish()?.into_inner())
}

pub fn unpack(text: &str, to: &mut impl Write) -> io::Result<()> {
    let gzip = GzDecoder::new(DecoderReader::new(text.as_bytes(), &STANDARD));
    match io::copy(&mut gzip.take(MOST_BYTES), to)? {
        MOST_BYTES => Err(io::Error::other("a packed document has 512 MiB or more")),
        _ => Ok(()),
    }
}
