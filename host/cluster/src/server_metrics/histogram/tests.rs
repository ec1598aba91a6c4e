use super::*;

fn buckets(counts: &[(&str, f64)]) -> Buckets {
    Buckets::from_counts(counts.iter().copied())
}

#[test]
fn quantiles_match_prometheus_histogram_quantile() {
    let latencies = buckets(&[
        ("+Inf", 100.0),
        ("0.1", 50.0),
        ("0.2", 90.0),
        ("0.005", 0.0),
    ]);
    // The expected values come from `histogram_quantile`.
    for (q, value, lower_bound, upper_bound) in [
        (0.5, 0.1, 0.005, 0.1),
        (0.25, 0.0525, 0.005, 0.1),
        (0.7, 0.15, 0.1, 0.2),
        (0.99, 0.2, 0.2, f64::INFINITY),
        (0.0, 0.005, 0.005, 0.1),
    ] {
        let estimate = latencies.quantile(q).unwrap();
        assert!((estimate.value - value).abs() < 1e-9, "{q}: {estimate:?}");
        assert_eq!(
            (estimate.lower_bound, estimate.upper_bound),
            (lower_bound, upper_bound),
            "{q}"
        );
    }
    assert_eq!(Buckets::default().quantile(0.5), None);
    assert_eq!(buckets(&[("+Inf", 0.0)]).quantile(0.5), None);
}

#[test]
fn quantile_in_first_or_last_bucket_is_reported_as_bound() {
    let latencies = buckets(&[("0.005", 90.0), ("0.025", 99.0), ("+Inf", 100.0)]);
    for (q, value, side) in [
        (0.01, 0.005, Some(BoundSide::AtMost)),
        (0.5, 0.005, Some(BoundSide::AtMost)),
        (0.99, 0.025, None),
        (1.0, 0.025, Some(BoundSide::Above)),
    ] {
        let estimate = latencies.quantile(q).unwrap();
        assert_eq!(
            (estimate.value, estimate.bound_side()),
            (value, side),
            "{q}"
        );
    }
    // A bound of 0 is exact, but the next bucket is not.
    let waits = buckets(&[("0", 60.0), ("0.005", 100.0), ("+Inf", 100.0)]);
    let side = |q| {
        waits
            .quantile(q)
            .map(|estimate| (estimate.value, estimate.bound_side()))
    };
    assert_eq!(side(0.5), Some((0.0, None)));
    assert_eq!(side(0.9), Some((0.005, Some(BoundSide::AtMost))));
}

#[test]
fn computes_histogram_delta_and_detects_reset() {
    let before = buckets(&[("0.1", 5.0), ("+Inf", 6.0)]);
    let after = buckets(&[("0.1", 7.0), ("+Inf", 9.0)]);
    let delta = after.since(&before).unwrap();
    assert_eq!(delta, buckets(&[("0.1", 2.0), ("+Inf", 3.0)]));
    assert_eq!(before.since(&after), None);
    assert_eq!(after.since(&Buckets::default()), Some(after.clone()));
}

#[test]
fn merging_histograms_retains_only_shared_bucket_bounds() {
    let mut sum = buckets(&[("0.1", 1.0), ("0.5", 2.0), ("+Inf", 3.0)]);
    sum.add(&buckets(&[("0.1", 10.0), ("0.9", 20.0), ("+Inf", 30.0)]));
    assert_eq!(sum, buckets(&[("0.1", 11.0), ("+Inf", 33.0)]));
    let mut empty = Buckets::default();
    empty.add(&sum);
    assert_eq!(empty, sum);
}
