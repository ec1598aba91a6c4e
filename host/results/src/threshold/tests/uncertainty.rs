//! Thresholds on values that have bounds.

use super::*;

/// Ten seconds of an open loop whose requests take `service_ms`. The last 2 % were sent `lag_ms` late.
fn lagging_report(service_ms: u64, lag_ms: u64) -> Report {
    let service = [service_ms * 1_000_000; 1000];
    let mut response = service;
    response[980..].fill((service_ms + lag_ms) * 1_000_000);
    let mut overall = series("overall", &response, 0);
    overall.service_time = exact_histogram(&service);
    let lag = |name, ms: u64| metric(name, ms as f64 / 1e3, "seconds", &[]);
    let lags = vec![
        lag("send_lag_p50", 0),
        lag("send_lag_p99", lag_ms),
        lag("send_lag_max", lag_ms),
    ];
    let mut load = phase(&[], lags);
    (load.overall, load.length_ns) = (overall.clone(), 10_000_000_000);
    let late = kperf_report::Finding::error("self-check/send-lag", "late".to_owned());
    Report {
        verdict: "invalid".to_owned(),
        findings: vec![late],
        overall,
        phases: vec![load],
        metrics: vec![metric("server_cores_used", 0.5, "cores", &[])],
        distributions: vec![distribution("pod_startup", &[], &[1_000_000_000], 0)],
        ..Report::default()
    }
}

#[track_caller]
fn assert_statuses(report: &Report, cases: &[(&str, run_result::ThresholdStatus)]) {
    for (expression, expected) in cases {
        let result = &evaluate(report, &[ThresholdSpec::parse(expression).unwrap()])[0];
        let status = run_result::ThresholdStatus::of(result, report);
        assert_eq!(status, *expected, "{result:?}");
    }
}

#[test]
fn send_lag_voids_only_a_failure_that_it_explains() {
    use run_result::ThresholdStatus::{Failed, NotEvaluated, Passed};
    let mut report = lagging_report(100, 60);
    assert_statuses(
        &report,
        &[
            ("response p99 < 200ms", Passed),
            ("response p99 < 150ms", NotEvaluated),
            ("response max < 150ms", NotEvaluated),
            ("response p99 < 90ms", Failed),
            ("errors count == 0", Passed),
            ("succeeded == 1000", Passed),
            ("server_cores_used < 1", Passed),
        ],
    );
    // The server has not received the planned load. Pods do not depend on the load generator.
    report.phases[0].counters = counts([("dropped", 500)]);
    assert_statuses(
        &report,
        &[
            ("response p50 < 10s", NotEvaluated),
            ("response p99 < 90ms", Failed),
            ("errors ratio < 1%", NotEvaluated),
            ("errors ratio < 90%", NotEvaluated),
            ("server_cores_used < 1", NotEvaluated),
            ("server_cores_used < 0.1", Failed),
            ("pod_startup p99 < 5s", Passed),
        ],
    );
}

#[test]
fn brief_lag_does_not_excuse_requests_that_a_slow_server_kept_from_being_sent() {
    use run_result::ThresholdStatus::{Failed, NotEvaluated};
    let mut report = lagging_report(30, 100);
    (report.verdict, report.findings) = ("suspect".to_owned(), Vec::new());
    for (dropped, expected) in [(15, NotEvaluated), (300, Failed)] {
        report.phases[0].counters = counts([("dropped", dropped)]);
        assert_statuses(
            &report,
            &[
                ("errors ratio < 1%", expected),
                ("response p99 < 1s", expected),
            ],
        );
    }
}

#[test]
fn windows_do_not_pass_on_an_undelivered_load() {
    let window = "succeeded <= 200 over 1s";
    let spec = ThresholdSpec::parse(window).unwrap();
    // A merged report does not evaluate its windows again.
    for specs in [&[spec][..], &[]] {
        for (dropped, passes) in [(0, true), (500, false)] {
            let mut report = lagging_report(100, 60);
            report.phases[0].counters = counts([("dropped", dropped)]);
            report.thresholds = vec![Threshold {
                expression: window.to_owned(),
                measured: Some(100.0),
                passed: true,
                ..Threshold::default()
            }];
            add_results(&mut report, specs);
            assert_eq!(report.thresholds[0].passed, passes, "{dropped} dropped");
        }
    }
}

#[test]
fn untimed_objects_void_only_the_limits_that_they_could_exceed() {
    use run_result::ThresholdStatus::{Failed, NotEvaluated, Passed};
    let mut report = Report {
        length_ns: 10_000_000_000,
        distributions: vec![distribution("d", &[], &[1_000_000_000; 14], 6)],
        ..Report::default()
    };
    assert_statuses(
        &report,
        &[
            ("d p50 < 2s", Passed),
            ("d p99 < 2s", NotEvaluated),
            ("d p99 < 500ms", Failed),
            // No object can have taken longer than the run.
            ("d max < 1m", Passed),
        ],
    );
    report.metrics = vec![metric(
        "untimed_upper_bound",
        1.5,
        "seconds",
        &[("transition", "d")],
    )];
    assert_statuses(
        &report,
        &[("d p99 < 2s", Passed), ("d p99 < 1.2s", NotEvaluated)],
    );
}
