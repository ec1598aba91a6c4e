use super::*;

#[test]
fn only_large_send_lag_masks_a_regression() {
    let samples = |values: [f64; 3], lag_bias| {
        let mut samples = Samples::default();
        for value in values {
            samples.add(value, 0.0, lag_bias);
        }
        samples
    };
    let test_with_bias = |baseline_bias| {
        let before = samples([0.0, 0.1, 0.2], baseline_bias);
        let after = samples([0.0, 0.1, 0.21], 0.0);
        t_test(
            &before,
            &after,
            Sampling::Independent,
            Measure::P50,
            0.01,
            None,
        )
    };
    assert!(matches!(
        test_with_bias(0.01).verdict,
        Verdict::Inconclusive(_)
    ));
    assert_eq!(test_with_bias(2.0).verdict, Verdict::MaskedBySendLag);
    // With an infinite bias, the values before the change may have been better by any amount.
    let unbounded = test_with_bias(f64::INFINITY);
    assert_eq!(unbounded.verdict, Verdict::MaskedBySendLag);
    assert_eq!(unbounded.interval.unwrap().1, f64::INFINITY);
}
