use super::*;

fn latency(count: u64, missing: u64) -> Latency {
    Latency {
        count,
        missing,
        min_ns: 1_000_000_000,
        p50_ns: 1_000_000_000,
        p90_ns: 1_000_000_000,
        p95_ns: 1_000_000_000,
        p99_ns: 1_000_000_000,
        max_ns: 1_000_000_000,
        mean_ns: 1e9,
    }
}

fn violation(metric: &str, limit: &str, latency: &Latency) -> Option<String> {
    violation_with_samples(metric, limit, latency, latency.count)
}

/// `samples` objects took one second, including objects whose creation and condition arrived in the same event.
fn violation_with_samples(
    metric: &str,
    limit: &str,
    latency: &Latency,
    samples: u64,
) -> Option<String> {
    let threshold = serde_json::json!({
        "conditionType": "Ready", "metric": metric, "threshold": limit,
    });
    evaluate(
        "podLatency",
        &serde_json::from_value(threshold).unwrap(),
        latency,
        &vec![1_000_000_000; samples as usize],
    )
}

#[test]
fn falls_back_to_api_timestamps_when_receive_times_are_equal() {
    assert_eq!(
        violation_with_samples("P99", "1s", &latency(98, 2), 100),
        None
    );
    assert_eq!(violation_with_samples("Max", "1s", &latency(0, 3), 3), None);
    assert!(violation_with_samples("P99", "999ms", &latency(98, 2), 100).is_some());
    let stamp = |received_ns, seconds: u64| Stamp {
        received_ns,
        api_unix_us: seconds * 1_000_000,
        exact: true,
    };
    let created = stamp(5, 10);
    assert_eq!(elapsed_ns(&created, &stamp(7, 12), false), Some(2));
    assert_eq!(
        elapsed_ns(&created, &stamp(5, 12), false),
        Some(2_000_000_000)
    );
    assert_eq!(elapsed_ns(&created, &stamp(5, 0), false), None);
    let inexact = Stamp {
        exact: false,
        ..stamp(5, 12)
    };
    assert_eq!(elapsed_ns(&created, &inexact, false), None);
    assert_eq!(
        elapsed_ns(&inexact, &stamp(7, 15), false),
        Some(3_000_000_000)
    );
    assert_eq!(elapsed_ns(&created, &inexact, true), Some(2_000_000_000));
}

#[test]
fn computes_nearest_rank_percentiles() {
    let latency = super::summarise(&[3, 1, 2, 4], 5);
    let quantiles = (latency.min_ns, latency.p50_ns, latency.p99_ns);
    assert_eq!(quantiles, (1, 2, 4));
    assert_eq!((latency.missing, latency.mean_ns), (1, 2.5));
}

#[test]
fn threshold_passes_only_if_missing_samples_cannot_exceed_it() {
    assert_eq!(violation("P99", "1s", &latency(100, 0)), None);
    assert_eq!(violation("P99", "1s", &latency(99, 1)), None);
    assert_eq!(violation("P99", "1s", &latency(150, 1)), None);
    assert_eq!(violation("P50", "1s", &latency(1000, 1)), None);
    assert_eq!(violation("Min", "1s", &latency(1, 99)), None);
    assert_eq!(
        violation("P99", "1s", &latency(98, 2)).unwrap(),
        "podLatency: cannot confirm that P99 of Ready is within its threshold of 1s: no latency sample for 2 of 100 objects"
    );
    assert!(violation("Max", "1s", &latency(99, 1)).is_some());
    assert!(violation("P99", "1s", &latency(0, 0)).is_some());
    assert_eq!(
        violation("Avg", "999ms", &latency(1, 0)).unwrap(),
        "podLatency: Avg of Ready is 1.00s, above its threshold of 999ms"
    );
}

#[test]
fn latency_from_whole_seconds_has_bounds() {
    const MS: u64 = 1_000_000;
    let stamp = |received_ms, seconds: u64, exact| Stamp {
        received_ns: received_ms * MS,
        api_unix_us: seconds * 1_000_000,
        exact,
    };
    let mut samples = super::Samples::default();
    let ready = stamp(9000, 10, true);
    // Observed; arrived together, without and with a create request; first observed after a pause.
    samples.add(0, &stamp(8950, 10, true), &ready, false);
    samples.add(0, &stamp(9000, 10, true), &ready, false);
    samples.add(8900 * MS, &stamp(9000, 9, true), &ready, false);
    samples.add(0, &stamp(8950, 6, false), &ready, false);
    assert_eq!(samples.lower_bounds_ns, [50, 0, 0, 3000].map(|ms| ms * MS));
    assert_eq!(
        samples.upper_bounds_ns,
        [1000, 1000, 100, 5000].map(|ms| ms * MS)
    );
}

#[test]
fn upper_bound_starts_at_the_create_request() {
    let stamp = |received_ns| Stamp {
        received_ns,
        api_unix_us: 1,
        exact: true,
    };
    let mut samples = Samples::default();
    samples.add(1, &stamp(10), &stamp(56), false);
    assert_eq!(
        (samples.values_ns, samples.upper_bounds_ns),
        (vec![46], vec![55])
    );
}
