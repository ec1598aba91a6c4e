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

#[test]
fn two_similar_runs_do_not_borrow_the_precision_of_a_long_baseline() {
    // Welch's test alone gives p = 0.0001, and Student's test p = 0.09.
    let baseline = [18.0, 19.0, 20.0, 21.0, 22.0].repeat(4);
    let error = SamplingError::of_means(&baseline, &[21.4, 21.5], false).unwrap();
    assert!(!error.is_significant(1.45, 0.05));
}

#[test]
fn errors_in_most_runs_call_for_more_runs() {
    let side = |failures: [u32; 5]| Ratios {
        values: failures.map(|count| f64::from(count) / 1000.0).to_vec(),
        trials: vec![1000.0; 5],
    };
    for (before, after, is_suspect) in [
        ([0, 0, 0, 0, 3], [30, 50, 90, 150, 300], true),
        ([0; 5], [0, 500, 500, 500, 500], true),
        ([0; 5], [0, 0, 0, 0, 500], false),
        ([0, 0, 100, 0, 200], [0, 250, 300, 0, 350], false),
    ] {
        let (before, after) = (side(before), side(after));
        let error = SamplingError::of_ratios(&before, &after).unwrap();
        let difference = after.mean() - before.mean();
        assert_eq!(error.may_be_significant(difference, 0.001), is_suspect);
    }
}
