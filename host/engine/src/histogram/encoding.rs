//! Serialises histograms in the compressed HdrHistogram V2 format, which every HdrHistogram library reads.

use std::io::Write as _;

use flate2::{Compression, Decompress, FlushDecompress, Status, write::ZlibEncoder};
use hdrhistogram::{Histogram, serialization::Deserializer};

use super::{BUCKET_COUNT, Bucket, DIGITS, HIGHEST_NS, LOWEST_NS, TimeHistogram};

/// Magic number of HdrHistogram's V2 format. The second hexadecimal digit from the right is the word size, always 1.
const V2: u32 = 0x1c84_9313;
/// Magic number of the compressed V2 format.
const V2_DEFLATE: u32 = 0x1c84_9314;
/// Length of the header, which precedes the counts.
const HEADER_BYTES: usize = 40;
const MAX_COUNT_BYTES: usize = 9;
/// Maximum size of an uncompressed histogram.
const MAX_UNCOMPRESSED_BYTES: usize = HEADER_BYTES + BUCKET_COUNT as usize * MAX_COUNT_BYTES;

#[must_use]
pub fn encode(histogram: &TimeHistogram) -> Vec<u8> {
    let counts = encode_counts(histogram);
    let mut uncompressed = Vec::with_capacity(HEADER_BYTES + counts.len());
    // The header: cookie, length of the counts, normalising index offset, and significant digits.
    for word in [V2, counts.len() as u32, 0, u32::from(DIGITS)] {
        uncompressed.extend(word.to_be_bytes());
    }
    // The header continues with the bounds and the ratio for the conversion to floating-point values.
    for long in [LOWEST_NS, HIGHEST_NS, 1.0_f64.to_bits()] {
        uncompressed.extend(long.to_be_bytes());
    }
    uncompressed.extend(counts);
    // The second word is the compressed length, which is filled in below.
    let mut encoded = [V2_DEFLATE, 0].map(u32::to_be_bytes).concat();
    let mut zlib = ZlibEncoder::new(&mut encoded, Compression::default());
    if let Err(error) = zlib
        .write_all(&uncompressed)
        .and_then(|()| zlib.finish().map(drop))
    {
        // Writing into memory cannot fail.
        tracing::error!(%error, "cannot encode histogram");
        return Vec::new();
    }
    let compressed_len = (encoded.len() - 8) as u32;
    if let Some(length) = encoded.get_mut(4..8) {
        length.copy_from_slice(&compressed_len.to_be_bytes());
    }
    encoded
}

/// Writes the count of each bucket. A run of two or more empty buckets is written as its negative length.
fn encode_counts(histogram: &TimeHistogram) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut next = 0;
    for (bucket, count) in histogram.counts() {
        match i64::from(bucket.index() - next) {
            0 => {}
            1 => put_zig_zag(&mut bytes, 0),
            empty => put_zig_zag(&mut bytes, -empty),
        }
        put_zig_zag(&mut bytes, count.cast_signed());
        next = bucket.index() + 1;
    }
    if histogram.is_empty() {
        put_zig_zag(&mut bytes, 0);
    }
    bytes
}

/// Appends a number in ZigZag LEB128. HdrHistogram's variant has a special ninth byte, which our 48-bit counts never need.
fn put_zig_zag(bytes: &mut Vec<u8>, value: i64) {
    let mut rest = (value << 1 ^ value >> 63).cast_unsigned();
    while rest >= 0x80 {
        bytes.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    bytes.push(rest as u8);
}

#[derive(Debug, thiserror::Error)]
#[error("invalid HdrHistogram V2 data: {0}")]
pub struct DecodeError(String);

/// Decodes any HdrHistogram V2, compressed or not.
pub fn decode(bytes: &[u8]) -> Result<TimeHistogram, DecodeError> {
    if let Ok(histogram) = decode_exact(bytes) {
        return Ok(histogram);
    }
    let hdr_histogram: Histogram<u64> = Deserializer::new()
        .deserialize(&mut &*bytes)
        .map_err(|error| DecodeError(format!("{error:?}")))?;
    let values = hdr_histogram.iter_recorded();
    Ok(TimeHistogram::from_counts(values.map(|value| {
        (
            Bucket::from_ns(value.value_iterated_to()),
            value.count_at_value(),
        )
    })))
}

/// Decodes the output of [`encode`]. Rejects histograms with other bounds, because their values would have to be
/// rounded.
pub fn decode_exact(bytes: &[u8]) -> Result<TimeHistogram, String> {
    let corrupt = || "the histogram is truncated or corrupt".to_owned();
    let (header, compressed) = bytes.split_first_chunk::<8>().ok_or_else(corrupt)?;
    let length = (compressed.len() as u32).to_be_bytes();
    if *header != *[V2_DEFLATE.to_be_bytes(), length].as_flattened() {
        return Err(corrupt());
    }
    let mut uncompressed = Vec::with_capacity(MAX_UNCOMPRESSED_BYTES);
    let inflated = Decompress::new(true).decompress_vec(
        compressed,
        &mut uncompressed,
        FlushDecompress::Finish,
    );
    if !matches!(inflated, Ok(Status::StreamEnd)) {
        return Err(corrupt());
    }
    let mut entries = vec![(0, 0); uncompressed.len()];
    let (len, _) = read_counts(&uncompressed, &mut entries)?;
    let counts = entries.iter().take(len);
    Ok(TimeHistogram::from_counts(counts.map(|(bucket, count)| {
        (Bucket::from_index(*bucket as u16), *count)
    })))
}

/// Reads the buckets and counts of a V2 histogram into `entries`, in ascending order. Returns the number of entries and
/// the sum of the counts. `entries` needs one more slot than the histogram has buckets.
fn read_counts(uncompressed: &[u8], entries: &mut [(u32, u64)]) -> Result<(usize, u64), String> {
    let buckets = u64::from(BUCKET_COUNT);
    let corrupt = || "the histogram is truncated or corrupt".to_owned();
    let (header, counts) = uncompressed
        .split_first_chunk::<HEADER_BYTES>()
        .ok_or_else(corrupt)?;
    let word = |position: usize| {
        let bytes = header
            .get(position..position + 4)
            .and_then(|word| word.try_into().ok());
        bytes.map_or(0, u32::from_be_bytes)
    };
    let long = |position: usize| (u64::from(word(position)) << 32) | u64::from(word(position + 4));
    let (cookie, length, offset, digits) = (word(0), word(4), word(8), word(12));
    let (lowest, highest) = (long(16), long(24));
    if cookie != V2 || offset != 0 || length as usize != counts.len() {
        return Err(corrupt());
    }
    if (lowest, highest, digits) != (LOWEST_NS, HIGHEST_NS, u32::from(DIGITS)) {
        return Err(format!(
            "the histogram covers {lowest} to {highest} ns with {digits} significant digits; a lossless merge requires \
             {LOWEST_NS} to {HIGHEST_NS} ns with {DIGITS} digits"
        ));
    }
    let (mut len, mut bucket, mut sum) = (0_usize, 0_u64, 0_u64);
    let mut bytes = counts.iter();
    loop {
        // A positive number is the count of a bucket; a negative number is the length of a run of empty buckets. The
        // CPU cannot predict the sign, so this loop is branchless: both kinds are stored, and the next number
        // overwrites a run length. Nearly all numbers fit in one byte.
        while let Some(byte) = bytes.as_slice().first().filter(|byte| **byte < 0x80) {
            bytes.next();
            // ZigZag encodes a count `n` as `2n`, and a run of `n` empty buckets as `2n - 1`.
            let (half, is_run) = (u64::from(byte >> 1), u64::from(byte & 1));
            let slot = entries.get_mut(len).ok_or_else(corrupt)?;
            *slot = (bucket as u32, half);
            len += usize::from(half != 0) & (is_run ^ 1) as usize;
            // The first mask has all bits set for a count, and the second for a run.
            sum = sum.saturating_add(half & is_run.wrapping_sub(1));
            bucket += 1 + (half & is_run.wrapping_neg());
        }
        if bucket > buckets {
            return Err(corrupt());
        }
        let Some((value, rest)) = read_zig_zag(bytes.as_slice()) else {
            break;
        };
        bytes = rest.iter();
        if value > 0 {
            let slot = entries.get_mut(len).ok_or_else(corrupt)?;
            *slot = (bucket as u32, value.unsigned_abs());
            len += 1;
        }
        sum = sum.checked_add(value.max(0) as u64).ok_or_else(corrupt)?;
        bucket = bucket
            .checked_add(if value < 0 { value.unsigned_abs() } else { 1 })
            .filter(|bucket| *bucket <= buckets)
            .ok_or_else(corrupt)?;
    }
    if bytes.as_slice().is_empty() {
        Ok((len, sum))
    } else {
        Err(corrupt())
    }
}

/// Reads a ZigZag LEB128 number of at most nine bytes, and returns it with the remaining bytes. The ninth byte holds
/// eight bits of the number, the other bytes seven. Returns `None` if the number is incomplete.
fn read_zig_zag(bytes: &[u8]) -> Option<(i64, &[u8])> {
    let mut value = 0_u64;
    for (index, byte) in bytes.iter().enumerate() {
        let is_last = index + 1 == MAX_COUNT_BYTES;
        let bits = if is_last { *byte } else { byte & 0x7f };
        value |= u64::from(bits) << (7 * index);
        if is_last || byte & 0x80 == 0 {
            let signed = (value >> 1) as i64 ^ -((value & 1) as i64);
            return Some((signed, bytes.get(index + 1..).unwrap_or_default()));
        }
    }
    None
}
