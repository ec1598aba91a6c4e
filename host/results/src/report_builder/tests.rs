use super::*;

#[test]
fn warns_that_percentiles_exclude_failed_requests() {
    let warning = |succeeded, failed| {
        let overall = report::Series {
            sent: succeeded + failed,
            succeeded,
            failed,
            ..report::Series::default()
        };
        error_ratio_finding(&overall).map(|finding| finding.message)
    };
    assert!(warning(10, 90).unwrap().starts_with("90.0 %"));
    assert_eq!(warning(999, 1), None);
    // A run without a successful request has a separate finding.
    assert_eq!(warning(0, 100), None);
    assert_eq!(warning(0, 0), None);
}

#[test]
fn reports_auth_failure_only_if_all_requests_get_401_or_403() {
    let finding_code = |succeeded, errors: &[(&str, u64)]| {
        let overall = report::Series {
            succeeded,
            errors: report::counts(errors.iter().copied()),
            ..report::Series::default()
        };
        auth_failure_finding(&overall).map(|finding| finding.code)
    };
    assert_eq!(
        finding_code(0, &[("http/401", 20)]).as_deref(),
        Some("target/unauthorized")
    );
    assert_eq!(
        finding_code(0, &[("http/403", 1)]).as_deref(),
        Some("target/forbidden")
    );
    assert_eq!(finding_code(1, &[("http/401", 20)]), None);
    assert_eq!(finding_code(0, &[("http/401", 20), ("http/429", 1)]), None);
    assert_eq!(finding_code(0, &[("http/404", 20)]), None);
    assert_eq!(finding_code(0, &[]), None);
}

#[test]
fn stream_wait_percentiles_include_requests_that_did_not_wait() {
    for (waited, expected) in [
        (0, [0, 0, 0]),
        (5, [0, 0, 2]),
        (20, [0, 2, 2]),
        (600, [2, 2, 2]),
    ] {
        let waits = std::iter::repeat_n(2_000_000_000, waited).collect();
        let seconds = stream_wait_metrics(&waits, 1000).map(|metric| metric.value.round() as u64);
        assert_eq!(seconds, expected, "{waited}");
    }
}
