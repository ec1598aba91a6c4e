//! When a threshold aborts the load.

use super::*;

#[test]
fn failures_count_as_slow_unless_an_error_threshold_limits_them() {
    let latency = "response p99 < 1s over 1s abort";
    for (failed, expressions, aborts) in [
        (0, &[latency][..], false),
        (30, &[latency], true),
        (30, &[latency, "errors ratio < 5%"], false),
        (30, &[latency, "\"get\" errors ratio < 5%"], false),
        (30, &[latency, "\"list\" errors ratio < 5%"], true),
        (30, &["response p99 < 1s abort"], true),
        (30, &["response mean < 1s abort"], true),
        (30, &["response p50 < 1s abort"], false),
        (30, &["response p99 < 1s abort", "errors ratio < 5%"], false),
        // These failures exceed 1% at first, but not significantly.
        (6, &["response p99 < 1s abort"], false),
    ] {
        let specs = Vec::from_iter(
            expressions
                .iter()
                .flat_map(|text| ThresholdSpec::parse(text)),
        );
        let mut monitor = Monitor::new(&specs, SECOND);
        let load = [healthy(3), seconds(1, 100 - failed, failed, 10), healthy(3)].concat();
        let has_aborted = load
            .iter()
            .any(|interval| monitor.observe(interval, &kind_of, true));
        assert_eq!(has_aborted, aborts, "{failed} {expressions:?}");
    }
}

#[test]
fn latency_threshold_aborts_if_every_request_fails() {
    let load = [seconds(5, 0, 50, 0)];
    assert_eq!(aborted_after("response p99 < 1s abort", &load), Some(1));
}

#[test]
fn window_aborts_as_soon_as_it_fails() {
    let load = [healthy(20), seconds(50, 96, 4, 10)];
    let (report, aborted) = run("errors ratio < 1% over 10s abort", &load);
    assert_eq!(aborted, Some(23));
    assert_eq!(report.findings[0].code, "threshold/aborted");
    assert_eq!(report.thresholds[0].measured, Some(0.012));
    assert_eq!(
        aborted_after("errors ratio < 1% over 10s abort after 40s", &load),
        Some(40)
    );
}

#[test]
fn delayed_abort_reports_the_worst_window() {
    let load = [seconds(1, 0, 100, 10), seconds(5, 92, 8, 10)];
    let (report, aborted) = run("errors ratio < 1% over 1s abort after 2s", &load);
    assert_eq!(aborted, Some(2));
    assert_eq!(report.thresholds[0].measured, Some(1.0));
    assert!(report.findings[0].message.contains("the run after 2"));
}

#[test]
fn partial_window_aborts_only_on_a_count() {
    let load = [seconds(1, 0, 3, 10), healthy(30)];
    assert_eq!(
        aborted_after("errors ratio < 1% over 10s abort", &load),
        None
    );
    assert!(result("errors ratio < 1% over 10s", &load).passed);
    assert_eq!(
        aborted_after("errors count < 3 over 10s abort", &load),
        Some(1)
    );
    assert_eq!(aborted_after("sent >= 900 over 10s abort", &load), None);
}

#[test]
fn whole_run_aborts_only_on_a_significant_failure() {
    let unlucky_start = [seconds(1, 0, 3, 10), healthy(30)];
    assert_eq!(
        aborted_after("errors ratio < 1% abort", &unlucky_start),
        None
    );
    assert_eq!(
        aborted_after("errors count == 0 abort", &unlucky_start),
        Some(1)
    );
    assert_eq!(aborted_after("sent == 3003 abort", &unlucky_start), None);
    assert_eq!(
        aborted_after("errors ratio < 1% abort", &[seconds(30, 80, 20, 10)]),
        Some(1)
    );
    let slow_start = [seconds(1, 3, 0, 900), healthy(30)];
    assert_eq!(
        aborted_after("response p99 < 100ms abort", &slow_start),
        None
    );
    assert_eq!(
        aborted_after("response p99 < 5ms abort", &[healthy(30)]),
        Some(1)
    );
    assert_eq!(
        aborted_after("achieved_rate > 200 abort", &[healthy(30)]),
        Some(10)
    );
}

#[test]
fn earlier_pause_does_not_prevent_an_abort_without_a_window() {
    let mut paused = seconds(1, 100, 0, 450);
    paused[0].max_send_lag = Duration::from_millis(400);
    let start = [healthy(3), paused, healthy(5)];
    let threshold = "response p99 < 100ms abort";
    assert_eq!(aborted_after(threshold, &start), None);
    assert!(aborted_after(threshold, &[start.concat(), seconds(3, 100, 0, 300)]).is_some());
}

#[test]
fn objects_abort_once_the_failure_is_certain_or_significant() {
    for (expression, slow, fast, planned, aborts) in [
        ("ready p99 < 1s abort", 1, 0, 99, true),
        ("ready p99 < 1s abort", 1, 0, 100, false),
        ("ready p99 < 1s abort", 10, 10, 100_000, true),
        ("ready p99 < 1s abort after 1m", 10, 0, 10, false),
        ("ready p50 < 1s abort", 10, 11, 21, false),
        ("ready max < 1s abort", 1, 50, 1000, true),
        ("ready mean < 1s abort", 4, 0, 10, false),
        ("ready mean < 1s abort", 6, 0, 10, true),
        ("gone max < 1s abort", 1, 0, 1, false),
    ] {
        let mut monitor = Monitor::new(&[ThresholdSpec::parse(expression).unwrap()], SECOND);
        let values_ns = [vec![2_000_000_000; slow], vec![1_000_000; fast]].concat();
        let progress = ObjectProgress {
            name: "ready",
            labels: &kperf_report::Labels::new(),
            times: values_ns.into_iter().collect(),
            unfinished: 0,
            planned,
            pause: Duration::ZERO,
        };
        assert_eq!(
            monitor.observe_objects(&progress, SECOND),
            aborts,
            "{expression}: {progress:?}"
        );
    }
}
