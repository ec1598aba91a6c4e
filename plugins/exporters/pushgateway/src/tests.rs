//! Tests complete pushes: their body, their delivery, and whether a real Pushgateway accepts them.

use std::collections::BTreeSet;

use kperf_sdk::{
    report,
    report::{Finding, Plugin, counts, labels},
    testing,
};
use kperf_test_support::Pushgateway as RealGateway;

use super::*;
use crate::latency_histogram::tests::report_histogram;

fn series(name: &str, values_ns: &[u64]) -> report::Series {
    report::Series {
        name: name.to_owned(),
        // Without a prefix, these labels would collide with the labels of the exporter or of Prometheus.
        labels: labels([
            ("le", "x"),
            ("phase", "y"),
            ("a-b", "1"),
            ("a.b", "2"),
            ("empty", ""),
        ]),
        response_time: report_histogram(values_ns),
        service_time: report_histogram(values_ns),
        sent: values_ns.len() as u64 + 3,
        succeeded: values_ns.len() as u64,
        failed: 3,
        received_bytes: 1_000,
        errors: counts([("http/429", 2), ("unknown/say \"no\"\\\n", 1)]),
        counters: counts([("watch_events", 7)]),
    }
}

fn metric(name: &str, unit: &str, value: f64) -> report::Metric {
    report::Metric {
        name: name.to_owned(),
        value,
        unit: unit.to_owned(),
        labels: labels([("phase", "z")]),
    }
}

const LIST: &str = "LIST /api/v1/pods?limit=500&timeout=1m0s";

fn phase(name: &str) -> report::Phase {
    report::Phase {
        name: name.to_owned(),
        start_unix_us: 1_700_000_000_000_000,
        length_ns: 2_500_000_000,
        overall: series("", &[]),
        series: vec![
            series(LIST, &[1_000_000, 30_000_000, 70_000_000_000]),
            series("GET /x", &[]),
        ],
        counters: counts([
            ("late", 4),
            ("dropped", 1),
            ("redials", 0),
            ("odd total", 1),
        ]),
        metrics: vec![
            metric("achieved_rate", "requests-per-second", 499.5),
            metric("requests", "total", 1.0),
            metric("nothing", "ratio", f64::NAN),
        ],
        ended: "completed".to_owned(),
        ..report::Phase::default()
    }
}

fn distribution(set: &str, values_ns: &[u64]) -> report::Distribution {
    report::Distribution {
        name: "pod_startup".to_owned(),
        labels: labels([("set", set)]),
        times: report_histogram(values_ns),
        missing: 2,
    }
}

fn threshold(expression: &str, measured: Option<f64>) -> report::Threshold {
    report::Threshold {
        expression: expression.to_owned(),
        measured,
        limit: 5.0,
        unit: "seconds".to_owned(),
        passed: false,
        reason: String::new(),
        cause: None,
        implicit: false,
    }
}

fn build_report() -> Report {
    Report {
        run_id: "run-1".to_owned(),
        host_version: "0.1.0".to_owned(),
        description: "two\nlines \"quoted\"".to_owned(),
        labels: labels([("run_id", "mine"), ("team", "a/b")]),
        start_unix_us: 1_700_000_000_500_000,
        length_ns: 5_000_000_000,
        server: "https://10.0.0.1:443".to_owned(),
        plugins: vec![Plugin {
            name: "quorum_list".to_owned(),
            version: "0.1.0".to_owned(),
            sha256: "ab".repeat(32),
            world: "generator".to_owned(),
        }],
        // Two phases have the same name, and the Pushgateway rejects duplicate samples.
        phases: vec![phase("spec-0"), phase("spec-1"), phase("spec-0")],
        overall: series("", &[]),
        metrics: vec![metric("cpu_per_request", "seconds", 2e-5)],
        distributions: vec![
            distribution("Stateless", &[1_500_000_000, 40_000_000_000]),
            distribution("", &[]),
        ],
        thresholds: vec![
            threshold("pod_startup p99 <= 5s", Some(40.0)),
            threshold("nothing p99 <= \"5s\"", None),
        ],
        verdict: "suspect".to_owned(),
        findings: vec![Finding {
            severity: "warning".to_owned(),
            code: "self-check/lag".to_owned(),
            message: "late".to_owned(),
            ..Default::default()
        }],
        ended: "completed".to_owned(),
        ..Report::default()
    }
}

fn context(sink_kind: &str) -> BeginContext {
    BeginContext {
        run_id: "run-1".to_owned(),
        sink: "gateway".to_owned(),
        sink_kind: sink_kind.to_owned(),
        labels: Vec::new(),
    }
}

fn start_exporter(sink_kind: &str, config: &Value) -> Pushgateway {
    Pushgateway::begin(
        context(sink_kind),
        kperf_sdk::config::parse(&config.to_string()).unwrap(),
    )
    .unwrap()
}

/// Exports a finished run and returns its only delivery.
fn final_delivery(config: &Value) -> Delivery {
    testing::reset();
    start_exporter("http", config)
        .finish(build_report())
        .unwrap();
    let mut deliveries = testing::deliveries("gateway");
    assert_eq!(deliveries.len(), 1);
    deliveries.remove(0)
}

fn pushed_text(config: &Value) -> String {
    String::from_utf8(final_delivery(config).body).unwrap()
}

fn assert_has_line(text: &str, line: &str) {
    assert!(
        text.lines().any(|actual| actual == line),
        "no line `{line}` in\n{text}"
    );
}

/// Checks the same rules as `promtool check metrics`, the syntax of the format, and that samples are unique.
fn check_format(text: &str) {
    let (mut families, mut samples) = (BTreeSet::new(), BTreeSet::new());
    let mut family = (String::new(), String::new());
    assert!(text.ends_with('\n') && !text.contains('\r'));
    for line in text.lines() {
        if let Some(help) = line.strip_prefix("# HELP ") {
            let name = help.split_once(' ').expect("a help text").0;
            assert!(
                name.starts_with("kperf_") && families.insert(name.to_owned()),
                "{line}"
            );
            family.0 = name.to_owned();
        } else if let Some(kind) = line.strip_prefix("# TYPE ") {
            let (name, kind) = kind.split_once(' ').unwrap();
            assert_eq!(name, family.0, "TYPE follows HELP of the same name");
            family.1 = kind.to_owned();
            assert_eq!(kind == "counter", name.ends_with("_total"), "{line}");
            let reserved = ["_sum", "_count", "_bucket"]
                .iter()
                .any(|suffix| name.ends_with(suffix));
            let info = name.ends_with("_info")
                && ![
                    "kperf_run_info",
                    "kperf_run_plugin_info",
                    "kperf_run_result_info",
                ]
                .contains(&name);
            assert!(!reserved && !info && !name.contains(':'), "{line}");
            assert!(
                name.bytes()
                    .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'_'),
                "{line}"
            );
        } else {
            let (sample, value) = line.rsplit_once(' ').unwrap();
            assert!(
                samples.insert(sample.to_owned()),
                "duplicate sample: {sample}"
            );
            let name = sample.split('{').next().unwrap();
            let suffix = name
                .strip_prefix(&family.0)
                .unwrap_or_else(|| panic!("{name} does not belong to family {}", family.0));
            let allowed: &[&str] = match family.1.as_str() {
                "histogram" => &["_bucket", "_sum", "_count"],
                "summary" => &["", "_sum", "_count"],
                _ => &[""],
            };
            assert!(allowed.contains(&suffix), "{line}");
            assert!(
                matches!(value, "NaN" | "+Inf" | "-Inf") || value.parse::<f64>().is_ok(),
                "{line}"
            );
        }
    }
}

#[test]
fn push_contains_the_thresholds_of_a_benchmark() {
    let mut report = build_report();
    report.plugins[0].world = "benchmark".to_owned();
    report.facts.benchmark_thresholds = vec![report::BenchmarkThreshold {
        name: None,
        status: report::CriterionStatus::Failed.to_string(),
        message: "too slow".to_owned(),
    }];
    testing::reset();
    start_exporter("http", &json!({})).finish(report).unwrap();
    let text = String::from_utf8(testing::deliveries("gateway").remove(0).body).unwrap();
    let line = "kperf_threshold_passed{threshold=\"benchmark threshold\"} 0";
    assert_has_line(&text, line);
}

#[test]
fn push_contains_all_metrics_in_valid_exposition_format() {
    let text = pushed_text(&json!({}));
    check_format(&text);
    let series_labels = format!(
        "phase=\"spec-1\",series=\"{LIST}\",label_a_b=\"1\",label_a_b_2=\"2\",label_le=\"x\",label_phase=\"y\""
    );
    for line in [
        "kperf_run_in_progress 0",
        "kperf_run_verdict{verdict=\"suspect\"} 1",
        "kperf_run_verdict{verdict=\"certified\"} 0",
        "kperf_run_findings{severity=\"warning\"} 1",
        "kperf_run_start_timestamp_seconds 1700000000.5",
        "kperf_run_duration_seconds 5",
        "kperf_run_cpu_per_request_seconds{label_phase=\"z\"} 0.00002",
        "kperf_phase_duration_seconds{phase=\"spec-1\"} 2.5",
        "kperf_phase_duration_seconds{phase=\"spec-0\"} 5",
        "kperf_phase_late_total{phase=\"spec-1\"} 4",
        "kperf_phase_late_total{phase=\"spec-0\"} 8",
        "kperf_phase_dropped_total{phase=\"spec-1\"} 1",
        "kperf_phase_achieved_rate_requests_per_second{phase=\"spec-1\",label_phase=\"z\"} 499.5",
        "kperf_phase_requests_total_value{phase=\"spec-1\",label_phase=\"z\"} 1",
        "kperf_phase_nothing_ratio{phase=\"spec-1\",label_phase=\"z\"} NaN",
        "kperf_objects_missing{distribution=\"pod_startup\",label_set=\"Stateless\"} 2",
        "kperf_object_time_seconds_bucket{distribution=\"pod_startup\",label_set=\"Stateless\",le=\"2.5\"} 1",
        "kperf_object_time_seconds_count{distribution=\"pod_startup\",label_set=\"Stateless\"} 2",
        "kperf_object_time_seconds_count{distribution=\"pod_startup\"} 0",
        "kperf_threshold_passed{threshold=\"pod_startup p99 <= 5s\"} 0",
        "kperf_threshold_passed{threshold=\"nothing p99 <= \\\"5s\\\"\"} 0",
        "kperf_threshold_limit{threshold=\"pod_startup p99 <= 5s\",unit=\"seconds\"} 5",
        "kperf_threshold_measured{threshold=\"pod_startup p99 <= 5s\",unit=\"seconds\"} 40",
    ] {
        assert_has_line(&text, line);
    }
    for (name, extra_labels, value) in [
        ("kperf_requests_total", ",result=\"success\"", "3"),
        ("kperf_requests_total", ",result=\"failure\"", "3"),
        ("kperf_request_errors_total", ",class=\"http/429\"", "2"),
        (
            "kperf_request_errors_total",
            ",class=\"unknown/say \\\"no\\\"\\\\\\n\"",
            "1",
        ),
        ("kperf_received_bytes_total", "", "1000"),
        ("kperf_series_events_total", ",event=\"watch_events\"", "7"),
        ("kperf_response_time_seconds_bucket", ",le=\"0.001\"", "1"),
        ("kperf_response_time_seconds_bucket", ",le=\"0.05\"", "2"),
        ("kperf_response_time_seconds_bucket", ",le=\"60\"", "2"),
        ("kperf_response_time_seconds_bucket", ",le=\"+Inf\"", "3"),
        ("kperf_service_time_seconds_count", "", "3"),
    ] {
        assert_has_line(
            &text,
            &format!("{name}{{{series_labels}{extra_labels}}} {value}"),
        );
    }
    assert!(text.contains("description=\"two\\nlines \\\"quoted\\\"\""));
    assert!(text.contains("label_run_id=\"mine\",label_team=\"a/b\""));
}

#[test]
fn summary_metrics_have_quantiles_and_different_names_than_histograms() {
    let summaries = pushed_text(&json!({ "latency": "summary" }));
    check_format(&summaries);
    let names = |text: &str| -> BTreeSet<String> {
        let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE "));
        types
            .filter(|line| line.ends_with(" histogram") || line.ends_with(" summary"))
            .map(str::to_owned)
            .collect()
    };
    assert_eq!(
        names(&summaries),
        [
            "kperf_object_time_summary_seconds summary",
            "kperf_response_time_summary_seconds summary",
            "kperf_service_time_summary_seconds summary"
        ]
        .map(str::to_owned)
        .into()
    );
    assert!(names(&pushed_text(&json!({}))).contains("kperf_response_time_seconds histogram"));
    assert!(summaries.contains(",quantile=\"0.99\"} "));
}

#[test]
fn push_uses_expected_method_path_and_content_type() {
    let put =
        final_delivery(&json!({ "job": "kperf/1", "grouping": { "zone": "a b", "empty": "" } }));
    assert_eq!(put.method, "PUT");
    assert_eq!(
        put.path,
        "/metrics/job@base64/a3BlcmYvMQ/empty@base64/=/zone/a%20b"
    );
    assert!(put.retry);
    let [header] = put.headers.as_slice() else {
        panic!("{:?}", put.headers)
    };
    assert_eq!(header.key, "content-type");
    assert_eq!(header.value, "text/plain; version=0.0.4; charset=utf-8");
    assert_eq!(final_delivery(&json!({ "method": "POST" })).method, "POST");
}

#[test]
fn adds_network_benchmark_to_grouping_key() {
    let path = |config: &Value| {
        let mut report = build_report();
        report.metrics.push(report::Metric {
            name: "network_success".to_owned(),
            value: 1.0,
            unit: String::new(),
            labels: labels([("client_worker", "a"), ("benchmark", "iperf3-tcp")]),
        });
        testing::reset();
        start_exporter("http", config).finish(report).unwrap();
        testing::deliveries("gateway").remove(0).path
    };
    assert_eq!(path(&json!({})), "/metrics/job/kperf/benchmark/iperf3-tcp");
    assert_eq!(
        path(&json!({ "grouping": { "zone": "z" } })),
        "/metrics/job/kperf/benchmark/iperf3-tcp/zone/z"
    );
    assert_eq!(
        path(&json!({ "grouping": { "benchmark": "nightly" } })),
        "/metrics/job/kperf/benchmark/nightly"
    );
    assert_eq!(final_delivery(&json!({})).path, "/metrics/job/kperf");
}

#[test]
fn rejected_push_reports_status_and_response_body() {
    testing::reset();
    testing::answer(
        400,
        b"text format parsing error in line 1: invalid metric name\n\x1b[2J",
    );
    let failure = start_exporter("http", &json!({}))
        .finish(build_report())
        .unwrap_err();
    assert_eq!(failure.code, "refused");
    assert!(failure.message.contains("400"), "{}", failure.message);
    assert!(
        failure.message.contains("invalid metric name"),
        "{}",
        failure.message
    );
    assert!(!failure.message.contains('\x1b'));
    testing::answer(307, b"");
    let failure = start_exporter("http", &json!({}))
        .finish(build_report())
        .unwrap_err();
    assert!(failure.message.contains("307"), "{}", failure.message);
    // Older Pushgateway versions respond with 202.
    testing::answer(202, b"");
    start_exporter("http", &json!({}))
        .finish(build_report())
        .unwrap();
}

fn interval(index: u32, values_ns: &[u64]) -> Interval {
    let mut series = series(LIST, values_ns);
    series
        .counters
        .insert("failed_iterations:flow".to_owned(), 1);
    Interval {
        phase: "spec-0".to_owned(),
        index,
        length_ns: 1_000_000_000,
        series: vec![series],
        counters: counts([("late", 1), ("in_flight", 5), ("state_backlog", 2)]),
        ..Interval::default()
    }
}

#[test]
fn interval_pushes_send_running_totals_and_tolerate_failures() {
    testing::reset();
    let mut exporter = start_exporter("http", &json!({ "perInterval": true }));
    testing::answer(503, b"");
    exporter.intervals(vec![interval(0, &[1_000_000])]).unwrap();
    exporter
        .intervals(vec![interval(1, &[1_000_000, 2_000_000]), interval(2, &[])])
        .unwrap();
    exporter.intervals(Vec::new()).unwrap();
    assert_eq!(
        testing::logs().len(),
        1,
        "expected one warning for the failed push"
    );
    exporter.finish(build_report()).unwrap();
    let deliveries = testing::deliveries("gateway");
    assert_eq!(
        deliveries
            .iter()
            .map(|delivery| delivery.retry)
            .collect::<Vec<_>>(),
        [false, false, true]
    );
    let second = String::from_utf8(deliveries[1].body.clone()).unwrap();
    check_format(&second);
    assert_has_line(&second, "kperf_run_in_progress 1");
    assert_has_line(&second, "kperf_phase_late_total{phase=\"spec-0\"} 3");
    assert!(
        !second.contains("in_flight") && !second.contains("backlog"),
        "a gauge has no total: {second}"
    );
    assert!(!second.contains("failed_iterations"), "{second}");
    assert!(
        second
            .lines()
            .any(|line| line.starts_with("kperf_response_time_seconds_count")
                && line.ends_with(" 3"))
    );
    assert_has_line(
        &String::from_utf8(deliveries[2].body.clone()).unwrap(),
        "kperf_run_in_progress 0",
    );
}

#[test]
fn intervals_are_not_pushed_by_default() {
    testing::reset();
    let mut exporter = start_exporter("http", &json!({}));
    exporter.intervals(vec![interval(0, &[1_000_000])]).unwrap();
    assert!(testing::deliveries("gateway").is_empty());
}

#[test]
fn file_output_matches_push_body() {
    let pushed = final_delivery(&json!({})).body;
    testing::reset();
    let mut exporter = start_exporter("file", &json!({ "perInterval": true }));
    exporter.intervals(vec![interval(0, &[1_000_000])]).unwrap();
    exporter.finish(build_report()).unwrap();
    assert_eq!(testing::sink("gateway"), Some(pushed));
    assert!(testing::deliveries("gateway").is_empty());
}

#[test]
fn undecodable_histogram_fails_export() {
    testing::reset();
    let mut report = build_report();
    report.phases[0].series[0]
        .response_time
        .hdr_v2_deflate_base64 = "AQID".to_owned();
    assert_eq!(
        start_exporter("http", &json!({}))
            .finish(report)
            .unwrap_err()
            .code,
        "invalid-report"
    );
}

/// Sends a delivery to the Pushgateway and returns the response status and body.
fn push(gateway: &RealGateway, delivery: &Delivery) -> (u16, String) {
    let headers: Vec<(&str, &str)> = delivery
        .headers
        .iter()
        .map(|header| (&*header.key, &*header.value))
        .collect();
    gateway
        .request(&delivery.method, &delivery.path, &headers, &delivery.body)
        .unwrap()
}

#[test]
#[ignore = "needs prometheus-pushgateway"]
fn real_pushgateway_accepts_all_config_variants() {
    let gateway = RealGateway::start().unwrap();
    // Send all pushes to the same Pushgateway, which would reject a metric whose type has changed.
    for config in [
        json!({}),
        json!({ "latency": "summary" }),
        json!({ "method": "POST", "buckets": [0.001, 1] }),
        json!({ "job": "a/b", "grouping": { "zone": "x y", "path": "/var/tmp", "empty": "", "dots": "..", "percent": "%2F" } }),
        json!({ "grouping": { "sign": "a?b#c&d+e=f;g,h:i@j" } }),
    ] {
        assert_eq!(
            push(&gateway, &final_delivery(&config)),
            (200, String::new()),
            "{config}"
        );
    }
    testing::reset();
    let mut exporter = start_exporter("http", &json!({ "perInterval": true }));
    exporter.intervals(vec![interval(0, &[1_000_000])]).unwrap();
    for delivery in testing::deliveries("gateway") {
        assert_eq!(push(&gateway, &delivery), (200, String::new()));
    }

    let (status, metrics) = gateway.request("GET", "/metrics", &[], b"").unwrap();
    assert_eq!(status, 200);
    assert!(metrics.contains("kperf_run_info{"));
    for label in [
        "job=\"a/b\"",
        "zone=\"x y\"",
        "path=\"/var/tmp\"",
        "dots=\"..\"",
        "percent=\"%2F\"",
        "sign=\"a?b#c&d+e=f;g,h:i@j\"",
    ] {
        assert!(
            metrics.contains(label),
            "{label} is missing from the Pushgateway's metrics"
        );
    }
    let buckets = metrics
        .lines()
        .filter(|line| line.starts_with("kperf_response_time_seconds_bucket{"));
    assert!(
        buckets
            .filter(|line| line.contains("le=\"0.001\""))
            .any(|line| line.ends_with(" 1"))
    );
}

#[test]
fn grouping_labels_never_overwrite_sample_labels() {
    let plain = pushed_text(&json!({}));
    let mut names = BTreeSet::new();
    for line in plain.lines().filter(|line| !line.starts_with('#')) {
        // No label value in this report contains `="`.
        for (index, _) in line.match_indices("=\"") {
            let name = line[..index].rsplit(['{', ',']).next().unwrap();
            names.insert(name.to_owned());
        }
    }
    assert!(names.contains("host_version") && names.contains("label_team"));
    for name in names {
        let json = json!({"grouping": {&name: "other"}});
        let config: Config = kperf_sdk::config::parse(&json.to_string()).unwrap();
        if let Err(failure) = Pushgateway::begin(context("http"), config) {
            assert!(failure.message.contains("would overwrite"), "{name}");
            continue;
        }
        let text = String::from_utf8(final_delivery(&json).body).unwrap();
        let is_renamed = |prefix: &str| text.contains(&format!("{prefix}_{name}=\""));
        assert!(is_renamed("label") || is_renamed("exported"), "{name}");
        for delimiter in ['{', ','] {
            assert!(!text.contains(&format!("{delimiter}{name}=\"")), "{name}");
        }
    }
}

#[test]
fn grouping_key_without_collision_leaves_samples_unchanged() {
    let plain = final_delivery(&json!({})).body;
    for (name, value) in [
        ("label_zone", "x"),
        ("quantile", "x"),
        ("label_team", "a/b"),
    ] {
        assert_eq!(
            final_delivery(&json!({"grouping": {name: value}})).body,
            plain,
            "{name}"
        );
    }
}

#[test]
fn renames_colliding_label_even_if_only_some_samples_have_it() {
    let grouping = json!({"grouping": {"label_set": "Stateless", "exported_label_set": "x"}});
    let text = String::from_utf8(final_delivery(&grouping).body).unwrap();
    assert!(
        text.contains(",exported_exported_label_set=\"Stateless\""),
        "{text}"
    );
}
