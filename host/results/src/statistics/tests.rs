use super::*;

#[test]
fn t_critical_matches_published_tables() {
    for (df, t) in [
        (1, 12.706),
        (2, 4.303),
        (4, 2.776),
        (10, 2.228),
        (11, 2.201),
        (15, 2.131),
        (20, 2.086),
        (30, 2.042),
        (60, 2.000),
        (120, 1.980),
        (1_000_000, 1.960),
    ] {
        let actual = t_critical(df, 0.025);
        assert!(
            (actual - t).abs() < 0.000_6,
            "df {df}: got {actual}, expected {t}"
        );
    }
}

#[test]
fn t_survival_matches_published_tables() {
    for (df, t, expected) in [
        (1, 31.821, 0.01),
        (2, 6.965, 0.01),
        (3, 5.841, 0.005),
        (8, 2.896, 0.01),
        (8, -2.896, 0.99),
        (8, 0.0, 0.5),
        (9, 3.250, 0.005),
    ] {
        let actual = t_survival(t, df);
        assert!((actual - expected).abs() < 1e-5, "{df} {t}: {actual}");
    }
}

#[test]
fn estimates_mean_and_confidence_interval() {
    // Five samples with a standard deviation of √2.5: the half-width is t(4) · √2.5 / √5.
    let e = estimate(&[1.0, 2.0, 3.0, 4.0, 5.0]).unwrap();
    assert_eq!((e.samples, e.mean, e.min, e.max), (5, 3.0, 1.0, 5.0));
    assert!((e.ci95.unwrap() - 1.963_24).abs() < 1e-4, "{e:?}");
    let e = estimate(&[9.9, 10.1]).unwrap();
    assert!((e.ci95.unwrap() - 1.270_62).abs() < 1e-4, "{e:?}");
}

#[test]
fn mean_difference_uses_welch_confidence_interval() {
    // Variances of 2.5 and 10 with five samples each give squared errors of 0.5 and 2, and so 2.5² / (0.5²/4 + 2²/4) = 5.88
    // degrees of freedom, rounded down to 5.
    let a = [1.0, 2.0, 3.0, 4.0, 5.0];
    let b = [2.0, 4.0, 6.0, 8.0, 10.0];
    let d = mean_difference(&a, &b, 1.0).unwrap();
    assert_eq!(d.value, -3.0);
    assert!(
        (d.ci95.unwrap() - 2.570_582 * 2.5_f64.sqrt()).abs() < 1e-6,
        "{d:?}"
    );
    assert_eq!(d.is_significant(), Some(false));
    // Half of `b` equals `a`, so the interval is the one for two equal sets of samples.
    let d = mean_difference(&a, &b, 0.5).unwrap();
    assert_eq!(d.value, 0.0);
    assert!((d.ci95.unwrap() - 2.306_004).abs() < 1e-6, "{d:?}");
    assert_eq!(
        mean_difference(&[1.0], &b, 1.0).unwrap().is_significant(),
        None
    );
    assert_eq!(mean_difference(&[], &b, 1.0), None);
    let d = mean_difference(&[2.0, 2.0], &[1.0, 1.0], 1.0).unwrap();
    assert_eq!((d.ci95, d.is_significant()), (Some(0.0), Some(true)));
}

#[test]
fn estimate_handles_empty_single_and_constant_samples() {
    assert_eq!(estimate(&[7.0]).unwrap().ci95, None);
    assert_eq!(estimate(&[]), None);
    assert_eq!(estimate(&[7.0, 7.0, 7.0]).unwrap().ci95, Some(0.0));
}
