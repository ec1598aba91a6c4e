//! Thresholds on work that failed or did not finish.

use super::*;

#[test]
fn threshold_fails_if_most_objects_lack_a_latency() {
    let evaluate_expression = |expression: &str, measured: usize, missing| {
        let report = Report {
            distributions: vec![distribution("d", &[], &vec![MS; measured], missing)],
            ..Report::default()
        };
        evaluate(&report, &[ThresholdSpec::parse(expression).unwrap()]).remove(0)
    };
    for (expression, measured, missing, passed) in [
        ("d p90 <= 5s", 9, 1, true),
        ("d p25 <= 5s", 5, 5, true),
        ("d p25 <= 5s", 4, 6, false),
        ("d max <= 5s", 1, 9, false),
        ("d count >= 1", 1, 99, true),
    ] {
        let threshold = evaluate_expression(expression, measured, missing);
        assert_eq!(threshold.passed, passed, "{expression}, {missing} missing");
    }
    assert_eq!(
        evaluate_expression("d p99 <= 5s", 1, 99).reason,
        "99 % of the objects were not timed, so their latency is unknown"
    );
}

#[test]
fn latency_threshold_fails_if_most_requests_failed() {
    let mut report = sample_report();
    report.overall.failed = 1000;
    for (expression, passed) in [
        ("response p99 < 10s", false),
        ("response count >= 1", true),
        ("errors ratio >= 0", true),
    ] {
        let spec = ThresholdSpec::parse(expression).unwrap();
        let threshold = evaluate(&report, &[spec]).remove(0);
        assert_eq!(threshold.passed, passed, "{expression}");
        assert_eq!(threshold.reason.contains("50 % of the requests"), !passed);
    }
}

/// 1000 requests were sent and one failed. Each case: the number of dropped requests, the expression, the measured
/// value, and whether the threshold passes.
#[test]
fn dropped_requests_count_as_errors_and_missing_samples() {
    for (dropped, expression, measured, passed) in [
        (1_000, "errors ratio <= 5%", 0.5005, false),
        (1_000, "errors count <= 1", 1_001.0, false),
        (1_000, "\"GET /x\" errors ratio <= 50%", 0.75, false),
        (1_000, "response p99 <= 1s", 0.99, false),
        (1_000, "response max <= 1s", 0.999, false),
        (1_000, "response count >= 999", 999.0, true),
        (100, "response p50 <= 1s", 0.5, true),
        (100, "response p95 <= 1s", 0.95, false),
        (10, "errors ratio <= 0.1%", 0.001, true),
        (10, "response max <= 1s", 0.999, true),
    ] {
        let mut report = sample_report();
        let mut main_phase = phase(&[("dropped", dropped)], Vec::new());
        (main_phase.overall, main_phase.series) = (report.overall.clone(), report.series.clone());
        // Requests that another phase dropped do not count for these series.
        let mut other = phase(&[("dropped", 9_000)], Vec::new());
        other.overall.sent = 1;
        report.phases = if expression.starts_with('"') {
            vec![main_phase, other]
        } else {
            vec![main_phase]
        };
        let spec = ThresholdSpec::parse(expression).unwrap();
        let threshold = evaluate(&report, &[spec]).remove(0);
        let context = format!("{dropped} never sent: {expression}: {threshold:?}");
        assert!(
            (threshold.measured.unwrap() - measured).abs() < 1e-9,
            "{context}"
        );
        assert_eq!(threshold.passed, passed, "{context}");
        let is_explained = threshold
            .reason
            .contains("% of the scheduled requests were never sent");
        assert_eq!(
            is_explained,
            !passed && expression.starts_with("response"),
            "{context}"
        );
    }
}

#[test]
fn drops_count_only_against_the_workflows_of_their_phase() {
    let name = [("name", "wf")];
    let metrics = vec![
        metric("workflow_started", 40.0, "count", &name),
        metric("workflow_succeeded", 40.0, "count", &name),
        metric("workflow_error_ratio", 0.0, "ratio", &name),
    ];
    for (own_drops, passes) in [(0, true), (10, false)] {
        let mut phases = vec![
            phase(&[("dropped", own_drops)], metrics.clone()),
            phase(&[("dropped", 160)], Vec::new()),
        ];
        for phase in &mut phases {
            phase.overall.sent = 40;
        }
        let report = Report {
            phases,
            metrics: metrics.clone(),
            distributions: vec![distribution("workflow", &name, &[MS; 40], 0)],
            ..Report::default()
        };
        for expression in ["workflow_error_ratio < 1%", "workflow p99 < 1s"] {
            assert_eq!(first_passes(&report, &[expression]), passes, "{expression}");
        }
    }
}

fn first_passes(report: &Report, expressions: &[&str]) -> bool {
    let specs: Vec<_> = expressions
        .iter()
        .map(|expression| ThresholdSpec::parse(expression).unwrap())
        .collect();
    evaluate(report, &specs)[0].passed
}

#[test]
fn failures_count_as_slow_without_an_error_threshold() {
    let report = Report {
        overall: series("overall", &[MS; 80], 20),
        ..Report::default()
    };
    assert!(first_passes(&report, &["response p80 < 1s"]));
    assert!(!first_passes(&report, &["response p81 < 1s"]));
    assert!(first_passes(
        &report,
        &["response max < 1s", "errors ratio < 30%"]
    ));
}

#[test]
fn timeouts_below_the_limit_count_as_slow() {
    let mut overall = series("overall", &[[MS; 9].as_slice(), &[100 * MS]].concat(), 1);
    overall.succeeded = 9;
    let report = Report {
        overall,
        ..Report::default()
    };
    assert!(!first_passes(
        &report,
        &["response max < 1s", "errors ratio < 30%"]
    ));
    assert!(first_passes(&report, &["response p90 < 1s"]));
    // A timeout above the limit counts only once.
    assert!(first_passes(&report, &["response p90 < 50ms"]));
}

#[test]
fn unfinished_objects_add_to_the_slow_samples() {
    let times = [[MS; 8].as_slice(), &[2000 * MS]].concat();
    let report = Report {
        distributions: vec![distribution("d", &[], &times, 1)],
        metrics: vec![metric(
            "objects_without_times",
            1.0,
            "objects",
            &[("transition", "d")],
        )],
        ..Report::default()
    };
    for (expression, passed) in [
        ("d p80 < 1s", true),
        ("d p85 < 1s", false),
        ("d p90 < 5s", true),
        ("d max < 5s", false),
        ("d mean < 5s", false),
        ("d p99 > 1ms", true),
    ] {
        assert_eq!(first_passes(&report, &[expression]), passed, "{expression}");
    }
}

#[test]
fn server_latency_does_not_pass_if_most_requests_failed() {
    let threshold = "server_latency < 1s";
    for (failed, expressions, passes) in [
        (10, &[threshold][..], true),
        (80, &[threshold], false),
        (10, &["added_latency < 1s"], true),
        (80, &["added_latency < 1s"], false),
        (80, &[threshold, "errors ratio < 90%"], true),
    ] {
        let report = Report {
            overall: series("overall", &[MS; 20], failed),
            metrics: ["server_latency", "added_latency"]
                .map(|name| metric(name, 0.01, "seconds", &[]))
                .to_vec(),
            ..Report::default()
        };
        assert_eq!(first_passes(&report, expressions), passes, "{failed}");
    }
}

#[test]
fn watch_delivery_does_not_pass_if_watches_or_writes_failed() {
    for (writes, watches, reads, passes) in [
        (0, 0, 0, true),
        (1, 0, 0, true),
        (100, 0, 0, false),
        (0, 1, 0, false),
        (0, 25, 0, false),
        (0, 0, 10, true),
        (0, 0, 30, false),
    ] {
        let report = Report {
            series: vec![
                series("PATCH /x", &[MS; 300], writes),
                series("WATCH /x", &[MS; 4], watches),
                series("LIST /x", &[MS; 20], reads),
            ],
            distributions: vec![distribution("watch_delivery", &[], &[MS; 100], 0)],
            ..Report::default()
        };
        assert_eq!(first_passes(&report, &["watch_delivery p99 < 1s"]), passes);
    }
}

#[test]
fn failed_writes_do_not_excuse_missing_watch_events() {
    let report = Report {
        series: vec![series("PATCH /x", &[MS; 300], 100)],
        distributions: vec![distribution("watch_delivery", &[], &[MS; 100], 40)],
        ..Report::default()
    };
    let spec = ThresholdSpec::parse("watch_delivery p99 < 1s").unwrap();
    let status = run_result::ThresholdStatus::of(&evaluate(&report, &[spec])[0]);
    assert_eq!(status, run_result::ThresholdStatus::Failed);
}

#[test]
fn missing_watch_events_count_as_slow() {
    for (missing, threshold, passes) in [
        (0, "watch_delivery max < 1s", true),
        (10, "watch_delivery max < 1s", false),
        (10, "watch_delivery p99 < 1s", false),
        (10, "watch_delivery p50 < 1s", true),
    ] {
        let report = Report {
            series: vec![series("PATCH /x", &[MS; 300], 0)],
            distributions: vec![distribution("watch_delivery", &[], &[MS; 100], missing)],
            ..Report::default()
        };
        assert_eq!(first_passes(&report, &[threshold]), passes, "{threshold}");
    }
}
