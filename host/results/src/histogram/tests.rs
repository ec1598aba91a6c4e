use std::io::Write as _;

use flate2::{Compression, write::ZlibEncoder};
use hdrhistogram::{
    Histogram,
    serialization::{Serializer as _, V2DeflateSerializer},
};
use kperf_load::histogram::{BUCKETS, DIGITS, HIGHEST_NS, LOWEST_NS};

use super::*;

fn checked(deflated: &[u8], count: u64) -> Result<TimeHistogram, String> {
    let times = report::Histogram {
        count,
        hdr_v2_deflate_base64: STANDARD.encode(deflated),
        ..report::Histogram::default()
    };
    check(&times)?;
    Ok(decoded(&times).unwrap())
}

#[test]
fn every_cut_and_every_flipped_bit_is_an_error_or_the_same() {
    let whole: TimeHistogram = (1..=300).map(|at: u64| at.pow(4)).collect();
    let bytes = histogram::encode(&whole);
    assert_eq!(checked(&bytes, 300), Ok(whole.clone()));
    for cut in 0..bytes.len() {
        assert!(checked(&bytes[..cut], 300).is_err(), "truncated to {cut}");
    }
    for bit in 0..bytes.len() * 8 {
        let mut bytes = bytes.clone();
        bytes[bit / 8] ^= 1 << (bit % 8);
        let read = checked(&bytes, 300);
        assert!(read.is_err() || read == Ok(whole.clone()), "bit {bit}");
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
fn crafted_histograms_do_not_get_out_of_hand() {
    // A count of 3, two empty buckets, a count of 1, a single empty bucket written as a count of zero, and a count of 64.
    let read = checked(&crafted(&[6, 3, 2, 0, 0x80, 1]), 68).unwrap();
    let counts = read
        .counts()
        .map(|(bucket, count)| (bucket.number(), count));
    assert!(counts.eq([(0, 3), (3, 1), (5, 64)]));
    let largest = [0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];
    let smallest = [0xff; 9];
    let buckets = usize::from(BUCKETS);
    for (what, counts) in [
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
        let error = checked(&crafted(&counts), 1).unwrap_err();
        assert!(error.contains("truncated or corrupt"), "{what}: {error}");
    }
    assert!(checked(&crafted(&vec![2; buckets]), buckets as u64).is_ok());
}

#[test]
fn histograms_that_would_lose_something_are_refused() {
    let mut other = Histogram::<u64>::new_with_bounds(1, 1 << 30, 2).unwrap();
    other.saturating_record(5);
    let mut bytes = Vec::new();
    let mut serializer = V2DeflateSerializer::new();
    serializer.serialize(&other, &mut bytes).unwrap();
    let error = checked(&bytes, 1).unwrap_err();
    assert!(error.contains("lossless merge"), "{error}");

    let one = histogram::encode(&[5].into_iter().collect());
    let error = checked(&one, 2).unwrap_err();
    assert!(error.contains("buckets sum to 1"), "{error}");
}
