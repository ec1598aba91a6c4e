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

fn serialize(reference: &Histogram<u64>) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut serializer = V2DeflateSerializer::new();
    serializer.serialize(reference, &mut bytes).unwrap();
    bytes
}

#[test]
fn statistics_and_encoding_match_hdrhistogram() {
    for count in [0, 1, 2, 8, 100, 50_000] {
        let values = values(count);
        let reference = reference(&values);
        let actual: TimeHistogram = values.into_iter().collect();
        assert_eq!(actual.len(), reference.len());
        assert_eq!(
            (actual.min(), actual.max()),
            (reference.min(), reference.max())
        );
        for (actual, reference) in [
            (actual.mean(), reference.mean()),
            (actual.stdev(), reference.stdev()),
        ] {
            assert!(
                (actual - reference).abs() <= reference * 1e-9,
                "{actual} {reference}"
            );
        }
        for permille in 1..=1000 {
            let q = f64::from(permille) / 1e3;
            let expected = reference.value_at_quantile(q).min(reference.max());
            let expected = (count > 0).then_some(expected);
            assert_eq!(actual.quantile(q), expected, "{q} of {count}");
        }
        assert_eq!(encode(&actual), serialize(&reference), "{count}");
        assert_eq!(decode(&serialize(&reference)).unwrap(), actual);
    }
}

#[test]
fn bucket_bounds_match_hdrhistogram() {
    let reference = reference(&[]);
    assert_eq!(reference.distinct_values(), usize::from(BUCKET_COUNT));
    let mut value = 0;
    for bucket in (0..BUCKET_COUNT).map(Bucket::from_index) {
        assert_eq!(bucket.lowest(), value);
        assert_eq!(bucket.highest(), reference.highest_equivalent(value));
        assert_eq!(bucket.midpoint(), reference.median_equivalent(value));
        assert_eq!(
            (Bucket::from_ns(value), Bucket::from_ns(bucket.highest())),
            (bucket, bucket)
        );
        value = reference.next_non_equivalent(value);
    }
    assert_eq!(Bucket::from_ns(u64::MAX), Bucket::from_index(u16::MAX));
}

#[test]
fn buffered_merged_and_direct_recording_agree() {
    let samples = values(10_000);
    let mut sum = TimeHistogram::default();
    // Record enough samples to switch to per-bucket counts, then a few that are stored individually.
    let (few, many) = samples.split_at(10);
    let mut buffer = SampleBuffer::default();
    for part in [many, few] {
        for _ in 0..20 {
            part.iter().for_each(|value| buffer.record(*value));
        }
        buffer.drain_into(&mut sum);
        buffer.drain_into(&mut sum);
    }
    let mut expected: TimeHistogram = samples.into_iter().collect();
    for doubled in [2, 4] {
        let half = expected.clone();
        expected.add(&half);
        assert_eq!(expected.len(), doubled * 10_000);
    }
    let quadrupled = expected.clone();
    (0..4).for_each(|_| expected.add(&quadrupled));
    assert_eq!(sum, expected);
    let mut recorded = TimeHistogram::default();
    for value in values(100) {
        recorded.record(value);
    }
    assert_eq!(recorded, values(100).into_iter().collect());
}

#[test]
fn decodes_histograms_with_different_range_and_precision() {
    let mut other = Histogram::<u64>::new_with_bounds(1, 1 << 40, 2).unwrap();
    for value in [1, 5_000_000, 7_000_000] {
        other.record(value).unwrap();
    }
    let decoded = decode(&serialize(&other)).unwrap();
    assert_eq!(decoded.len(), 3);
    assert!(decoded.quantile(0.5).unwrap().abs_diff(5_000_000) < 50_000);
}

#[test]
fn rejects_truncated_and_invalid_encodings() {
    let histogram = values(300).into_iter().collect();
    let encoded = encode(&histogram);
    for len in 0..encoded.len() {
        // Truncated input is rejected, unless only bytes after the last count are missing.
        let decoded = decode(&encoded[..len]);
        assert!(
            decoded.is_err() || decoded.unwrap() == histogram,
            "truncated at {len}"
        );
    }
    for bytes in [&b""[..], b"%%%", b"\0\0\0", b"\x1c\x84\x93\x14\0\0\0\0"] {
        assert!(decode(bytes).is_err(), "{bytes:?}");
    }
}
