use super::*;

#[test]
fn percentiles_use_nearest_rank() {
    let latencies = Latencies::new(
        (1..=100)
            .rev()
            .map(|second| second * 1_000_000_000)
            .collect(),
    );
    assert_eq!(
        latencies.percentiles(),
        [
            [0.0, 1.0],
            [0.5, 50.0],
            [0.9, 90.0],
            [0.95, 95.0],
            [0.99, 99.0],
            [1.0, 100.0]
        ]
    );
}

#[test]
fn percentiles_handle_single_sample_and_empty_input() {
    let single = Latencies::new(vec![5_000_000]);
    assert_eq!(single.percentiles(), PERCENTILES.map(|p| [p, 0.005]));
    assert!(Latencies::new(Vec::new()).percentiles().is_empty());
}

#[test]
fn merged_latencies_are_sorted() {
    let (low, high) = (Latencies::new(vec![1, 9]), Latencies::new(vec![5]));
    assert_eq!(Latencies::merge([&low, &high].into_iter()).0, [1, 5, 9]);
}

#[test]
fn reads_percentiles_from_histogram() {
    let histogram = report::Histogram {
        count: 10,
        min_ns: 1_000,
        max_ns: 9_000,
        mean_ns: 5_000.0,
        stddev_ns: 1.0,
        percentiles_ns: report::Quantiles::new(&[
            (0.0, 1_000),
            (0.5, 5_000),
            (0.75, 6_000),
            (0.9, 7_000),
            (0.95, 8_000),
            (0.99, 8_500),
            (0.999, 8_900),
            (1.0, 9_000),
        ]),
        hdr_v2_deflate_base64: String::new(),
    };
    assert_eq!(
        histogram_percentiles(&histogram),
        [
            [0.0, 1e-6],
            [0.5, 5e-6],
            [0.9, 7e-6],
            [0.95, 8e-6],
            [0.99, 8.5e-6],
            [1.0, 9e-6]
        ]
    );
    let empty = report::Histogram {
        count: 0,
        ..histogram
    };
    assert!(histogram_percentiles(&empty).is_empty());
}
