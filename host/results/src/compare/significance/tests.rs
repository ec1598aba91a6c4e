use super::*;
use crate::{
    compare::{Measure, samples::Sample},
    estimate::{Estimate, Uncertainty},
};

/// Each true value may be lower by `lag`.
fn samples(values: [f64; 3], lag: f64) -> Samples {
    let sample = |value: f64| {
        let estimate =
            Estimate::exact(value).widen(value - lag, value, Uncertainty::SendLag { seconds: lag });
        Sample::default().with_estimate(&estimate, true, true)
    };
    Samples(values.map(sample).to_vec())
}

fn test_p50(before: &Samples, after: &Samples) -> TestResult {
    test(
        before,
        after,
        Sampling::Independent(Stopping::Fixed),
        Criteria::new(Measure::P50, 0.025, None),
    )
}

#[test]
fn only_large_send_lag_masks_a_regression() {
    let with_lag = |lag| {
        test_p50(
            &samples([10.0, 11.0, 12.0], lag),
            &samples([10.0, 11.0, 12.1], 0.0),
        )
    };
    assert!(matches!(with_lag(0.1).verdict, Verdict::Inconclusive(_)));
    assert_eq!(
        with_lag(8.0).verdict,
        Verdict::Masked(crate::compare::Cause::SendLag)
    );
    // The values before the change may have been better by any factor.
    let unbounded = with_lag(12.0);
    assert_eq!(
        unbounded.verdict,
        Verdict::Masked(crate::compare::Cause::SendLag)
    );
    assert_eq!(unbounded.interval.unwrap().1, f64::INFINITY);
}

#[test]
fn equal_send_lag_on_both_sides_blocks_only_a_measured_regression() {
    let before = samples([10.0, 10.1, 10.2], 5.0);
    for (after, prevents_pass) in [([10.0, 10.1, 10.2], false), ([14.0, 14.1, 14.2], true)] {
        let verdict = test_p50(&before, &samples(after, 5.0)).verdict;
        assert_eq!(verdict.prevents_pass(), prevents_pass, "{verdict:?}");
    }
}

#[test]
fn regression_that_needs_equal_variances_asks_for_more_runs() {
    let result = test_p50(
        &samples([10.0, 10.02, 9.98], 0.0),
        &samples([11.0, 12.0, 13.0], 0.0),
    );
    assert_eq!(result.verdict, Verdict::Unconfirmed(Some(1)));
}
