//! Tests the plugin through its host-facing interface.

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
        }],
        ..Report::default()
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
    assert!(position("A threshold failed") < position("response p99 &lt; 1s: 2.50\u{a0}s"));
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
    // Colours are CSS variables, to support light and dark mode.
    assert!(
        page.contains("var(--line0)") && !page.contains("#0100"),
        "{page}"
    );
    assert!(page.len() < 150_000, "{}", page.len());
}

#[test]
fn comparison_overlays_before_and_after_runs() {
    let run = |side: &str| Report {
        labels: labels([("side", side), ("file", &*format!("{side}/1"))]),
        ..stalled_report()
    };
    let comparison = Report {
        answer: report::Answer {
            outcome: "missed".to_owned(),
            message: "regression: load p99 +12 %".to_owned(),
        },
        thresholds: stalled_report().thresholds,
        ..Report::default()
    };
    let page = render_html(comparison, vec![run("before"), run("after")]);
    for part in [
        ">Regression: load p99 +12 %</h2>",
        ">before</span>",
        ">after/1</td>",
    ] {
        assert!(page.contains(part), "{part}: {page}");
    }
}

#[test]
fn throughput_chart_skips_short_final_interval() {
    let mut report = stalled_report();
    let mut partial = report.intervals[0].clone();
    partial.length_ns = 5_000_000;
    report.intervals.push(partial);
    let figures = chart_data::build(&[report]);
    let rates = figures
        .iter()
        .find(|figure| figure.title == "Throughput (req/s)");
    let points = &rates.unwrap().lines[0].points;
    assert_eq!(points.len(), 10);
    assert!(points.iter().all(|(_, rate)| *rate <= 100.0), "{points:?}");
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
    let metric = |name: &str, value, unit: &str, pairs: &[(&str, &str)]| report::Metric {
        name: name.to_owned(),
        value,
        unit: unit.to_owned(),
        labels: labels(pairs.iter().copied()),
    };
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
    report.findings.push(report::Finding {
        severity: "error".to_owned(),
        code: "self-check/dropped".to_owned(),
        message: "all clients were busy".to_owned(),
    });
    let page = render_html(report, Vec::new());
    assert!(page.contains("all clients were waiting for the server"));
    assert!(!page.contains("Load generator: saturated"));
}

#[test]
fn title_names_simulator_for_simulated_runs() {
    let simulated = |description: &str| Report {
        description: description.to_owned(),
        environment: labels([("target", "the simulator in this process")]),
        ..stalled_report()
    };
    let title = " against the simulator</title>";
    assert!(render_html(simulated(""), Vec::new()).contains(title));
    assert!(render_html(simulated("nightly"), Vec::new()).contains(&format!("nightly{title}")));
    assert!(render_html(stalled_report(), vec![simulated(""), stalled_report()]).contains(title));
    assert!(!render_html(stalled_report(), Vec::new()).contains("the simulator"));
}

#[test]
fn network_report_shows_matrix_and_slowest_pair() {
    let metric = |name: &str, client: &str, server: &str, value, unit: &str| report::Metric {
        name: format!("network_{name}"),
        value,
        unit: unit.to_owned(),
        labels: labels([
            ("benchmark", "iperf3-tcp"),
            ("client_worker", client),
            ("server_worker", server),
            ("traffic_path", "pod"),
        ]),
    };
    let pair = |client, server, gigabits: f64| {
        let bits = "bits-per-second";
        [
            metric("retransmits", client, server, 7.0, "count"),
            metric(
                "bandwidth_bits_per_second",
                client,
                server,
                gigabits * 1e9,
                bits,
            ),
            metric("bandwidth_bits_per_second_ci95", client, server, 5e8, bits),
            metric("samples", client, server, 3.0, "count"),
        ]
    };
    let mut report = Report {
        ended: "completed".to_owned(),
        environment: labels([("main_metric", "bandwidth_bits_per_second")]),
        metrics: [
            pair("a", "b", 20.0),
            pair("b", "a", 10.0),
            pair("a", "<c>", 15.0),
        ]
        .concat(),
        ..Report::default()
    };
    let html = render_html(report.clone(), Vec::new()).replace(['\u{a0}', '\u{202f}'], " ");
    for part in [
        "<h1>iperf3-tcp between 3 workers</h1>",
        "b → a is the slowest of 3 pairs: 10.0 ±0.5 Gbit/s",
        "The fastest pair is a → b: 20.0 ±0.5 Gbit/s. Each value is the mean bandwidth of 3 samples",
        "<th>&lt;c&gt;</th>",
    ] {
        assert!(html.contains(part), "{part}: {html}");
    }
    for unexpected in ["API server", "Load generator", "client_worker"] {
        assert!(!html.contains(unexpected), "{unexpected}: {html}");
    }
    let position = |name: &str| html.rfind(&format!("<td>{name}</td>")).expect("a row");
    assert!(
        position("b → a") < position("a → &lt;c&gt;")
            && position("a → &lt;c&gt;") < position("a → b")
    );

    // A metric that the tool measured in two ways gets two columns.
    for (test, value) in [("tcp_bw", 30.0), ("tcp_lat", 60.0)] {
        let mut cpu = metric("cpu", "a", "b", value, "percent");
        cpu.labels.insert("test".to_owned(), test.to_owned());
        report.metrics.push(cpu);
    }
    let html = render_html(report.clone(), Vec::new()).replace('\u{a0}', " ");
    for part in ["cpu, test tcp_bw", "cpu, test tcp_lat", "30 %", "60 %"] {
        assert!(html.contains(part), "{part}: {html}");
    }

    // The summary mentions a pair that could not be measured.
    report.metrics.retain(|metric| metric.value < 2e10);
    let html = render_html(report, Vec::new());
    assert!(
        html.contains("1 of 3 worker pairs could not be measured"),
        "{html}"
    );
}

#[test]
fn network_summary_handles_one_or_no_measured_pair() {
    let metric = |name: &str, server: &str, value| report::Metric {
        name: format!("network_{name}"),
        value,
        unit: "seconds".to_owned(),
        labels: labels([("client_worker", "a"), ("server_worker", server)]),
    };
    let mut report = Report {
        environment: labels([("main_metric", "latency")]),
        metrics: vec![
            metric("samples", "b", 1.0),
            metric("samples", "c", 0.0),
            metric("latency", "b", 0.5),
        ],
        ..Report::default()
    };
    let one_measured = render_html(report.clone(), Vec::new());
    assert!(
        one_measured.contains(">Each value is a single latency sample."),
        "{one_measured}"
    );
    report.metrics.pop();
    let none_measured = render_html(report, Vec::new());
    assert!(
        none_measured.contains("No worker pair could be measured"),
        "{none_measured}"
    );
    assert!(!none_measured.contains("Each value"), "{none_measured}");
}

#[test]
fn charts_highlight_incident_period() {
    let metric = |name: &str, value| report::Metric {
        name: name.to_owned(),
        value,
        unit: "seconds".to_owned(),
        labels: report::Labels::new(),
    };
    let report = Report {
        metrics: vec![metric("incident_begin", 3.0), metric("incident_end", 7.0)],
        ..stalled_report()
    };
    let figures = chart_data::build(&[report]);
    let rates = figures
        .iter()
        .find(|figure| figure.title == "Throughput (req/s)")
        .unwrap();
    let markers = [(0.0, "before"), (3.0, "during"), (7.0, "after")];
    assert_eq!(
        rates.markers,
        markers.map(|(position, name)| (position, name.to_owned()))
    );
    assert_eq!((rates.shaded[0].start, rates.shaded[0].end), (3.0, 7.0));
}
