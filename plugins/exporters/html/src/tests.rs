//! Tests the plugin through its host-facing interface.

mod charts;
mod network;

use kperf_sdk::{report, report::labels, testing};

use super::*;

fn histogram(ms: u64) -> report::Histogram {
    let quantiles = [0.0, 0.5, 0.75, 0.9, 0.95, 0.99, 0.999, 0.9999, 1.0];
    report::Histogram {
        count: 100,
        percentiles_ns: report::Quantiles::new(&quantiles.map(|q| (q, (q * 1e6) as u64 * ms))),
        ..report::Histogram::default()
    }
}

fn series(name: &str, sent: u64, failed: u64) -> report::Series {
    report::Series {
        name: name.to_owned(),
        sent,
        succeeded: sent - failed,
        failed,
        response_time: histogram(5),
        service_time: histogram(4),
        ..report::Series::default()
    }
}

/// Builds a ten-second run with no responses in the fifth and sixth seconds.
fn stalled_report() -> Report {
    let intervals = (0..10_u32).map(|index| report::Interval {
        phase: "load".to_owned(),
        index,
        start_unix_us: u64::from(index) * 1_000_000,
        length_ns: 1_000_000_000,
        counters: report::counts([("intended", 100)]),
        series: if matches!(index, 4 | 5) {
            Vec::new()
        } else {
            vec![series("LIST <pods>", 100, 0)]
        },
    });
    Report {
        ended: "completed".to_owned(),
        answer: report::Answer {
            outcome: "missed".to_owned(),
            message: "a threshold failed".to_owned(),
            ..Default::default()
        },
        verdict: "certified".to_owned(),
        start: "2026-01-02T03:04:05Z".to_owned(),
        length_ns: 10_000_000_000,
        overall: series("overall", 1000, 120),
        series: vec![series("LIST <pods>", 1000, 120)],
        intervals: intervals.collect(),
        thresholds: vec![report::Threshold {
            expression: "response p99 < 1s".to_owned(),
            measured: Some(2.5),
            limit: 1.0,
            unit: "seconds".to_owned(),
            passed: false,
            reason: String::new(),
            cause: None,
            implicit: false,
        }],
        ..Report::default()
    }
}

fn metric(name: &str, value: f64, unit: &str, pairs: &[(&str, &str)]) -> report::Metric {
    report::Metric {
        labels: labels(pairs.iter().copied()),
        ..report::Metric::new(name, value, unit)
    }
}

#[track_caller]
fn assert_contains(page: &str, parts: &[&str]) {
    let page = page.replace('\u{a0}', " ");
    for part in parts {
        assert!(page.contains(part), "{part}: {page}");
    }
}

fn render_html(report: Report, runs: Vec<Report>) -> String {
    testing::reset();
    let context = BeginContext {
        run_id: "r".to_owned(),
        sink: "out".to_owned(),
        sink_kind: "file".to_owned(),
        labels: Vec::new(),
    };
    let exporter = Html::begin(context, Config::default()).unwrap();
    if runs.is_empty() {
        exporter.finish(report).unwrap();
    } else {
        exporter.compare(report, runs).unwrap();
    }
    String::from_utf8(testing::sink("out").unwrap()).unwrap()
}

#[test]
fn shows_result_thresholds_and_warnings_before_charts() {
    let mut report = stalled_report();
    report.overall.errors = report::counts([("http/429", 120)]);
    let page = render_html(report, Vec::new());
    let position = |text: &str| page.find(text).unwrap_or_else(|| panic!("{text}: {page}"));
    assert!(position("<h2>FAIL</h2>") < position("A threshold failed"));
    assert!(position("A threshold failed") < position("response p99 &lt; 1s</code></span><b>2.50"));
    assert!(position("Too Many Requests") < position("stalled from 4 s to 6 s"));
    assert!(position("The server stalled") < position("<svg"));
}

#[test]
fn escapes_untrusted_text_and_loads_no_external_resources() {
    let mut report = stalled_report();
    report.description = "<script>alert(1)</script>".to_owned();
    let page = render_html(report, Vec::new());
    assert!(!page.contains("<script>alert"), "{page}");
    assert!(page.contains("LIST &lt;pods&gt;"), "{page}");
    for external_reference in ["src=", "@import", "url(", "fetch("] {
        assert!(!page.contains(external_reference), "{external_reference}");
    }
    assert!(page.len() < 50_000, "{}", page.len());
}

#[test]
fn stall_duration_equals_max_response_time() {
    let mut report = stalled_report();
    // The stall starts in the middle of the fourth second, and the first responses after it took three seconds.
    report.intervals[3].series[0].succeeded = 50;
    report.intervals[6].series[0].response_time.max_ns = 3_000_000_000;
    let stalls = stalls::detect(&report);
    let expected = stalls::Span {
        start: 3.5,
        end: 6.5,
    };
    assert_eq!(stalls, [expected]);
}

#[test]
fn renders_server_metrics_as_tables() {
    let webhook_labels = [("webhook", "slow.example.com"), ("type", "validating")];
    let p99 = [&webhook_labels[..], &[("quantile", "0.99")]].concat();
    let mut report = stalled_report();
    report.metrics = vec![
        metric("server_webhook_time", 3.0, "seconds", &webhook_labels),
        metric("server_webhook_calls", 4.0, "requests", &webhook_labels),
        metric("server_webhook_latency", 0.5, "seconds", &webhook_labels),
        metric("server_webhook_latency", 0.9, "seconds", &p99),
        metric("server_storage_size", f64::from(1 << 20), "bytes", &[]),
    ];
    let html = render_html(report, Vec::new()).replace('\u{a0}', " ");
    let row = "<td>validating, slow.example.com</td><td data-value=\"3\">3.00 s</td>\
               <td data-value=\"4\">4</td><td data-value=\"0.9\">900 ms</td>";
    assert!(html.contains(row), "{html}");
    assert!(html.contains("1.00 MiB"), "{html}");
    assert!(!html.contains("Priority levels"), "{html}");
}

#[test]
fn slow_server_is_not_reported_as_saturated_load_generator() {
    let mut report = stalled_report();
    report.thresholds.clear();
    report.verdict = "invalid".to_owned();
    report.facts.record_self_check(
        report::Check::Dropped,
        report::LoadGeneratorStatus::Saturated,
    );
    report.findings.push(report::Finding {
        severity: "error".to_owned(),
        code: "self-check/dropped".to_owned(),
        message: "all clients were busy".to_owned(),
        ..Default::default()
    });
    let page = render_html(report, Vec::new());
    assert!(page.contains("all clients were busy"));
    assert!(!page.contains("Load generator: saturated"));
}

#[test]
fn title_names_simulator_for_simulated_runs() {
    let simulated = |description: &str| Report {
        description: description.to_owned(),
        environment: labels([(report::SIMULATOR_KEY, "true")]),
        ..stalled_report()
    };
    let title = " against the simulator</title>";
    assert!(render_html(simulated(""), Vec::new()).contains(title));
    assert!(render_html(simulated("nightly"), Vec::new()).contains(&format!("nightly{title}")));
    assert!(render_html(stalled_report(), vec![simulated(""), stalled_report()]).contains(title));
    assert!(!render_html(stalled_report(), Vec::new()).contains("the simulator"));
}

#[test]
fn result_uses_the_words_of_the_terminal_summary() {
    for (outcome, word) in [
        ("passed", "PASS"),
        ("missed", "FAIL"),
        ("no-answer", "INCONCLUSIVE"),
        ("measured", "COMPLETED"),
        ("unreachable", "ERROR"),
        ("from-a-later-release", "ERROR"),
        ("", "ERROR"),
    ] {
        let mut report = stalled_report();
        report.thresholds.clear();
        report.answer.outcome = outcome.to_owned();
        let page = render_html(report, Vec::new());
        assert_contains(&page, &[&format!("<h2>{word}</h2>")]);
    }
}

#[test]
fn threshold_without_samples_or_with_saturated_generator_is_not_evaluated() {
    let mut no_samples = stalled_report();
    no_samples.thresholds[0].measured = None;
    let mut saturated = stalled_report();
    saturated.verdict = "invalid".to_owned();
    saturated.thresholds[0].set_cause(report::ThresholdCause::GeneratorSaturated);
    for report in [no_samples, saturated] {
        let page = render_html(report, Vec::new());
        assert_contains(&page, &[">NOT EVALUATED</span>"]);
        assert!(!page.contains(">FAIL</span>"), "{page}");
    }
}

#[test]
fn headline_is_first_sentence_without_plugin_name() {
    let mut report = released_report("2026-12-26", "search");
    report.findings.clear();
    report.answer.message = "search: `a` < b. Bottleneck: etcd".to_owned();
    let parts = [
        r#""headline"><code>a</code> &lt; b</p>"#,
        ">Bottleneck: etcd</p>",
    ];
    assert_contains(&render_html(report, Vec::new()), &parts);
}

#[test]
fn tiles_show_throughput_percentiles_error_rate_and_duration() {
    let tile = |label: &str, value: &str| format!("<dt>{label}</dt><dd><strong>{value}<");
    let page = render_html(stalled_report(), Vec::new());
    for (label, value) in [
        ("Throughput", "88 req/s"),
        ("p50", "2.50 ms"),
        ("p99", "4.95 ms"),
        ("Error rate", "12%"),
        ("Duration", "10 s"),
    ] {
        assert_contains(&page, &[&tile(label, value)]);
    }
}

/// Reads a report from `tests/data/released`.
fn released_report(release: &str, name: &str) -> Report {
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");
    let path = format!("{root}/tests/data/released/{release}/reports/{name}.json");
    kperf_sdk::serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
}

#[test]
fn comparison_shows_its_latency_breakdown() {
    let labels = [("load", "overall"), ("component", "etcd")];
    let comparison = Report {
        metrics: vec![
            metric("baseline_latency", 0.01, "seconds", &labels),
            metric("added_latency", 0.03, "seconds", &labels),
        ],
        ..Report::default()
    };
    assert_contains(
        &render_html(comparison, vec![stalled_report()]),
        &[
            "overall: +30.0 ms per request",
            "aria-label=\"etcd 10.0 ms\"",
            "aria-label=\"etcd 40.0 ms\"",
            "<h2>Mean latency by component: overall</h2>",
        ],
    );
}
