use hdrhistogram::serialization::{Serializer, V2DeflateSerializer};

use super::*;

/// Builds a histogram as the host reports it.
pub(crate) fn report_histogram(values_ns: &[u64]) -> report::Histogram {
    let mut hdr = Histogram::<u64>::new_with_bounds(1, 3_600_000_000_000, 3).unwrap();
    for value_ns in values_ns {
        hdr.record(*value_ns).unwrap();
    }
    let mut hdr_v2_deflate = Vec::new();
    V2DeflateSerializer::new()
        .serialize(&hdr, &mut hdr_v2_deflate)
        .unwrap();
    let quantiles = [0.0, 0.5, 0.9, 0.99, 1.0].map(|q| (q, hdr.value_at_quantile(q)));
    report::Histogram {
        count: hdr.len(),
        min_ns: hdr.min(),
        max_ns: hdr.max(),
        mean_ns: hdr.mean(),
        stddev_ns: hdr.stdev(),
        percentiles_ns: report::Quantiles::new(&quantiles),
        hdr_v2_deflate_base64: STANDARD.encode(hdr_v2_deflate),
    }
}

#[test]
fn bucket_upper_bounds_are_inclusive() {
    let latency = Latency::from_histogram(
        &report_histogram(&[1_000_000, 1_000_000, 1_100_000, 5_000_000_000]),
        &[0.001, 0.01],
    )
    .unwrap();
    let cumulative: Vec<(f64, u64)> = latency.cumulative().collect();
    assert_eq!(cumulative, [(0.001, 2), (0.01, 3), (f64::INFINITY, 4)]);
    assert_eq!(latency.count(), 4);
    assert!(
        (latency.sum_seconds() - 5.0031).abs() < 0.005,
        "{}",
        latency.sum_seconds()
    );
}

#[test]
fn empty_histogram_has_zero_bucket_counts() {
    let latency = Latency::from_histogram(&report_histogram(&[]), &[0.1]).unwrap();
    assert_eq!(
        latency.cumulative().collect::<Vec<_>>(),
        [(0.1, 0), (f64::INFINITY, 0)]
    );
}

#[test]
fn merging_latencies_sums_buckets_and_keeps_latest_quantiles() {
    let mut sum = Latency::default();
    sum.add(&Latency::from_histogram(&report_histogram(&[1_000_000]), &[0.01, 1.0]).unwrap());
    sum.add(
        &Latency::from_histogram(
            &report_histogram(&[100_000_000, 2_000_000_000]),
            &[0.01, 1.0],
        )
        .unwrap(),
    );
    sum.add(&Latency::from_histogram(&report_histogram(&[]), &[0.01, 1.0]).unwrap());
    assert_eq!(
        sum.cumulative().collect::<Vec<_>>(),
        [(0.01, 1), (1.0, 2), (f64::INFINITY, 3)]
    );
    let (q, slowest) = *sum.quantiles().last().unwrap();
    assert_eq!(q, 1.0);
    assert!((slowest - 2.0).abs() < 0.01);
}

#[test]
fn invalid_histogram_encoding_returns_error() {
    let valid = report_histogram(&[1, 2, 3]);
    for broken in [
        String::new(),
        "////////".to_owned(),
        "no base64".to_owned(),
        valid.hdr_v2_deflate_base64.get(..12).unwrap().to_owned(),
    ] {
        let histogram = report::Histogram {
            hdr_v2_deflate_base64: broken,
            ..valid.clone()
        };
        assert_eq!(
            Latency::from_histogram(&histogram, &[0.1])
                .unwrap_err()
                .code,
            "invalid-report"
        );
    }
    let wrong_count = report::Histogram { count: 4, ..valid };
    assert!(
        Latency::from_histogram(&wrong_count, &[0.1])
            .unwrap_err()
            .message
            .contains("count is 4")
    );
}
