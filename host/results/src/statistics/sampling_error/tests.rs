//! The expected values are from SciPy and statsmodels.

use super::*;

fn ratios(after: [f64; 3]) -> SamplingError {
    let side = |values: [f64; 3]| Ratios {
        values: values.to_vec(),
        trials: vec![100.0; 3],
    };
    SamplingError::of_ratios(&side([0.0; 3]), &side(after)).unwrap()
}

#[test]
fn only_pooled_test_rejects_with_unequal_variances() {
    // One-sided p-values: 0.0371 for Welch's test, and 0.0129 for Student's test.
    let error = SamplingError::of_means(&[10.0, 10.02, 9.98], &[11.0, 12.0, 13.0], true).unwrap();
    assert!((error.margin(0.025) - 2.484_634).abs() < 1e-6);
    assert!(error.is_significant(2.0, 0.038) && !error.is_significant(2.0, 0.037));
    assert!(error.may_be_significant(2.0, 0.013) && !error.may_be_significant(2.0, 0.012));
}

#[test]
fn paired_test_removes_drift_at_half_the_significance_level() {
    let (a, b) = (
        [10.0, 13.0, 11.0, 16.0, 19.0],
        [11.1, 13.8, 12.2, 16.9, 20.0],
    );
    let margin = |is_paired| {
        SamplingError::of_means(&a, &b, is_paired)
            .unwrap()
            .margin(0.025)
    };
    assert!((margin(true) - 0.247_163).abs() < 1e-6);
    assert!(margin(false) > 5.0);
}

#[test]
fn agreeing_runs_use_score_test_for_counts() {
    // 27 failures against none, in 300 requests each, give z = 5.317.
    let margin = ratios([0.08, 0.09, 0.1]).margin(0.025);
    assert!((margin - 1.962_339 * 0.09 / 5.317_166).abs() < 1e-6);
}

#[test]
fn overdispersed_runs_use_welch_test() {
    // The chi-squared test gives p = 0.14 for the first runs, and p = 0.012 for the second.
    assert!(ratios([0.05, 0.09, 0.13]).is_significant(0.09, 0.001));
    let varying = ratios([0.03, 0.09, 0.15]);
    assert!((varying.margin(0.025) - 0.149_048).abs() < 1e-6);
    assert!(varying.may_be_significant(0.09, 0.001));
    assert!(!ratios([0.0, 0.0, 0.27]).may_be_significant(0.09, 0.001));
}
