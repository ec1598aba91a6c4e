use std::io::Write as _;

use flate2::{Compression, write::ZlibEncoder};
use hdrhistogram::{
    Histogram,
    serialization::{Serializer as _, V2DeflateSerializer},
};
use kperf_engine::histogram::{BUCKET_COUNT, DIGITS, HIGHEST_NS, LOWEST_NS};

use super::*;

fn validate(deflated: &[u8], count: u64) -> Result<TimeHistogram, String> {
    let times = report::Histogram {
        count,
        hdr_v2_deflate_base64: STANDARD.encode(deflated),
        ..report::Histogram::default()
    };
    decode_validated(&times)?;
    Ok(decode(&times).unwrap())
}

#[test]
fn truncation_and_bit_flips_never_decode_to_wrong_data() {
    let original: TimeHistogram = (1..=300).map(|index: u64| index.pow(4)).collect();
    let bytes = histogram::encode(&original);
    assert_eq!(validate(&bytes, 300), Ok(original.clone()));
    for len in 0..bytes.len() {
        assert!(validate(&bytes[..len], 300).is_err(), "truncated to {len}");
    }
    for bit in 0..bytes.len() * 8 {
        let mut bytes = bytes.clone();
        bytes[bit / 8] ^= 1 << (bit % 8);
        let result = validate(&bytes, 300);
        assert!(
            result.is_err() || result == Ok(original.clone()),
            "bit {bit}"
        );
    }
}

/// A V2 histogram with the engine's bounds and these encoded counts.
fn crafted(counts: &[u8]) -> Vec<u8> {
    const V2: u32 = 0x1c84_9313;
    let mut plain: Vec<u8> = [V2, counts.len() as u32, 0, u32::from(DIGITS)]
        .iter()
        .flat_map(|word| word.to_be_bytes())
        .collect();
    for long in [LOWEST_NS, HIGHEST_NS, 1.0_f64.to_bits()] {
        plain.extend(long.to_be_bytes());
    }
    plain.extend(counts);
    let mut zlib = ZlibEncoder::new(Vec::new(), Compression::default());
    zlib.write_all(&plain).unwrap();
    let zlib = zlib.finish().unwrap();
    let head = [V2 + 1, zlib.len() as u32].map(u32::to_be_bytes);
    [head.as_flattened(), &zlib].concat()
}

#[test]
fn rejects_crafted_histograms_that_overflow() {
    // A count of 3, two empty buckets, a count of 1, a single empty bucket written as a count of zero, and a count of 64.
    let decoded = validate(&crafted(&[6, 3, 2, 0, 0x80, 1]), 68).unwrap();
    let counts = decoded
        .counts()
        .map(|(bucket, count)| (bucket.index(), count));
    assert!(counts.eq([(0, 3), (3, 1), (5, 64)]));
    let largest = [0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];
    let smallest = [0xff; 9];
    let buckets = usize::from(BUCKET_COUNT);
    for (case, counts) in [
        ("one bucket too many", vec![2; buckets + 1]),
        ("twice the number of buckets", vec![2; 2 * buckets]),
        (
            "run of empty buckets too long",
            [&[0x7f; 500][..], &[2]].concat(),
        ),
        ("maximum run length", smallest.to_vec()),
        ("run lengths overflow", [smallest, smallest].concat()),
        (
            "total count overflows",
            [largest, largest, largest].concat(),
        ),
        ("truncated varint", vec![2, 0x80]),
    ] {
        let error = validate(&crafted(&counts), 1).unwrap_err();
        assert!(error.contains("truncated or corrupt"), "{case}: {error}");
    }
    assert!(validate(&crafted(&vec![2; buckets]), buckets as u64).is_ok());
}

#[test]
fn rejects_incompatible_value_range_and_wrong_sample_count() {
    let mut other = Histogram::<u64>::new_with_bounds(1, 1 << 30, 2).unwrap();
    other.saturating_record(5);
    let mut bytes = Vec::new();
    let mut serializer = V2DeflateSerializer::new();
    serializer.serialize(&other, &mut bytes).unwrap();
    let error = validate(&bytes, 1).unwrap_err();
    assert!(error.contains("lossless merge"), "{error}");

    let single = histogram::encode(&[5].into_iter().collect());
    let error = validate(&single, 2).unwrap_err();
    assert!(error.contains("buckets sum to 1"), "{error}");
}
