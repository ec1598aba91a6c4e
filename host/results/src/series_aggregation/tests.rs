use super::*;

fn times(values: impl IntoIterator<Item = u64>) -> Histogram {
    histogram(&values.into_iter().collect())
}

fn sum(parts: &[Histogram]) -> HistogramSum {
    let mut sum = HistogramSum::default();
    parts
        .iter()
        .for_each(|part| sum.add(part, &DecodeCache::default()));
    sum
}

#[test]
fn merged_histograms_equal_histogram_of_all_values() {
    let values = || (0..1_000_u64).map(|index| index.pow(3)).chain([u64::MAX]);
    let part = |remainder| times(values().filter(|value| value % 4 == remainder));
    let parts = [part(0), Histogram::default(), part(1), part(2), part(3)];
    assert_eq!(sum(&parts).finish(), times(values()));
    assert_eq!(sum(&parts[..2]).finish(), parts[0]);
    assert_eq!(sum(&[]).finish(), Histogram::default());
}

#[test]
fn merged_histogram_has_no_percentiles_if_an_input_lacks_buckets() {
    let without_buckets = |count, min_ns, max_ns, mean_ns| Histogram {
        count,
        min_ns,
        max_ns,
        mean_ns,
        ..Histogram::default()
    };
    let parts = [
        without_buckets(1, 20, 20, 20.0),
        times([30_000]),
        without_buckets(2, 10, 40, 25.0),
    ];
    let sum = sum(&parts).finish();
    assert_eq!((sum.count, sum.min_ns), (4, 10));
    assert!(sum.max_ns >= 30_000 && sum.percentiles_ns.0.is_empty());
    assert!((sum.mean_ns - (70.0 + parts[1].mean_ns) / 4.0).abs() < 1e-6);
}

#[test]
fn excess_error_classes_are_counted_as_other() {
    let mut counts = Counts::new();
    for name in 0..2 * MAX_COUNT_KEYS {
        add_counts(
            &mut counts,
            &kperf_report::counts([(format!("e{name}"), 1)]),
        );
    }
    assert_eq!(counts.len(), MAX_COUNT_KEYS + 1);
    assert_eq!(counts[OTHER_ERRORS], MAX_COUNT_KEYS as u64);
}
