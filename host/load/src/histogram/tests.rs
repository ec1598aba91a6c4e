use hdrhistogram::{
    Histogram,
    serialization::{Serializer as _, V2DeflateSerializer},
};

use std::iter;

use super::*;

/// Boundary values, followed by pseudo-random values between 1 µs and 1 h.
fn values(count: usize) -> Vec<u64> {
    let mut state = 7_u64;
    let values = iter::repeat_with(|| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        let unit = (state >> 40) as f64 / (1_u64 << 24) as f64;
        (3.6e9_f64.powf(unit) * 1e3) as u64
    });
    let extremes = [
        0,
        99,
        63,
        64,
        131_071,
        131_072,
        HIGHEST_NS,
        4_000_000_000_000,
    ];
    extremes.into_iter().chain(values).take(count).collect()
}

fn reference(values: &[u64]) -> Histogram<u64> {
    let mut reference = Histogram::<u64>::new_with_bounds(LOWEST_NS, HIGHEST_NS, DIGITS).unwrap();
    for value in values {
        reference.saturating_record(*value);
    }
    reference
}

fn file(reference: &Histogram<u64>) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut serializer = V2DeflateSerializer::new();
    serializer.serialize(reference, &mut bytes).unwrap();
    bytes
}

#[test]
fn every_number_is_that_of_an_hdrhistogram() {
    for count in [0, 1, 2, 8, 100, 50_000] {
        let values = values(count);
        let reference = reference(&values);
        let ours: TimeHistogram = values.into_iter().collect();
        assert_eq!(ours.len(), reference.len());
        assert_eq!((ours.min(), ours.max()), (reference.min(), reference.max()));
        for (ours, reference) in [
            (ours.mean(), reference.mean()),
            (ours.stdev(), reference.stdev()),
        ] {
            assert!(
                (ours - reference).abs() <= reference * 1e-9,
                "{ours} {reference}"
            );
        }
        for permille in 1..=1000 {
            let q = f64::from(permille) / 1e3;
            let expected = reference.value_at_quantile(q).min(reference.max());
            let expected = (count > 0).then_some(expected);
            assert_eq!(ours.quantile(q), expected, "{q} of {count}");
        }
        assert_eq!(encode(&ours), file(&reference), "{count}");
        assert_eq!(decode(&file(&reference)).unwrap(), ours);
    }
}

#[test]
fn every_bucket_is_where_hdrhistogram_has_it() {
    let reference = reference(&[]);
    assert_eq!(reference.distinct_values(), usize::from(BUCKETS));
    let mut value = 0;
    for bucket in (0..BUCKETS).map(Bucket::numbered) {
        assert_eq!(bucket.lowest(), value);
        assert_eq!(bucket.highest(), reference.highest_equivalent(value));
        assert_eq!(bucket.middle(), reference.median_equivalent(value));
        assert_eq!(
            (Bucket::of(value), Bucket::of(bucket.highest())),
            (bucket, bucket)
        );
        value = reference.next_non_equivalent(value);
    }
    assert_eq!(Bucket::of(u64::MAX), Bucket::numbered(u16::MAX));
}

#[test]
fn parts_add_up_to_the_whole() {
    let all = values(10_000);
    let mut sum = TimeHistogram::default();
    // Record enough samples to switch to per-bucket counts, then a few that are stored individually.
    let (single, many) = all.split_at(10);
    let mut log = TimeLog::default();
    for part in [many, single] {
        for _ in 0..20 {
            part.iter().for_each(|value| log.record(*value));
        }
        log.move_to(&mut sum);
        log.move_to(&mut sum);
    }
    let mut whole: TimeHistogram = all.into_iter().collect();
    for doubled in [2, 4] {
        let half = whole.clone();
        whole.add(&half);
        assert_eq!(whole.len(), doubled * 10_000);
    }
    let four = whole.clone();
    (0..4).for_each(|_| whole.add(&four));
    assert_eq!(sum, whole);
    let mut single = TimeHistogram::default();
    for value in values(100) {
        single.record(value);
    }
    assert_eq!(single, values(100).into_iter().collect());
}

#[test]
fn histograms_of_others_are_read_too() {
    let mut other = Histogram::<u64>::new_with_bounds(1, 1 << 40, 2).unwrap();
    for value in [1, 5_000_000, 7_000_000] {
        other.record(value).unwrap();
    }
    let read = decode(&file(&other)).unwrap();
    assert_eq!(read.len(), 3);
    assert!(read.quantile(0.5).unwrap().abs_diff(5_000_000) < 50_000);
}

#[test]
fn hostile_bytes_are_an_error() {
    let whole = values(300).into_iter().collect();
    let file = encode(&whole);
    for cut in 0..file.len() {
        // Truncated input is rejected, unless only bytes after the last count are missing.
        let read = decode(&file[..cut]);
        assert!(
            read.is_err() || read.unwrap() == whole,
            "truncated at {cut}"
        );
    }
    for bytes in [&b""[..], b"%%%", b"\0\0\0", b"\x1c\x84\x93\x14\0\0\0\0"] {
        assert!(decode(bytes).is_err(), "{bytes:?}");
    }
}
