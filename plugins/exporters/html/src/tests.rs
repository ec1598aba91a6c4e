//! Tests the plugin through its host-facing interface.

use kperf_sdk::{report, report::labels, testing};

use super::*;

fn times(ms: u64) -> report::Histogram {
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
        response_time: times(5),
        service_time: times(4),
        ..report::Series::default()
    }
}

/// Builds a ten-second run with no responses in the fifth and sixth seconds.
fn stalled() -> Report {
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

fn page(report: Report, runs: Vec<Report>) -> String {
    testing::reset();
    let context = BeginContext {
        run_id: "r".to_owned(),
        sink: "out".to_owned(),
        sink_kind: "file".to_owned(),
        labels: Vec::new(),
    };
    let html = Html::begin(context, Config::default()).unwrap();
    if runs.is_empty() {
        html.finish(report).unwrap();
    } else {
        html.compare(report, runs).unwrap();
    }
    String::from_utf8(testing::sink("out").unwrap()).unwrap()
}

#[test]
fn the_answer_comes_first_and_says_what_happened() {
    let mut report = stalled();
    report.overall.errors = report::counts([("http/429", 120)]);
    let page = page(report, Vec::new());
    let at = |text: &str| page.find(text).unwrap_or_else(|| panic!("{text}: {page}"));
    assert!(at("A threshold failed") < at("response p99 &lt; 1s: 2.50\u{a0}s"));
    assert!(at("Too Many Requests") < at("stalled from 4 s to 6 s"));
    assert!(at("The server stalled") < at("<svg"));
}

#[test]
fn nothing_is_loaded_and_nothing_from_outside_is_markup() {
    let mut report = stalled();
    report.description = "<script>alert(1)</script>".to_owned();
    let page = page(report, Vec::new());
    assert!(!page.contains("<script>alert"), "{page}");
    assert!(page.contains("LIST &lt;pods&gt;"), "{page}");
    for outside in ["src=", "@import", "url(", "fetch("] {
        assert!(!page.contains(outside), "{outside}");
    }
    // Colours are CSS variables, to support light and dark mode.
    assert!(
        page.contains("var(--line0)") && !page.contains("#0100"),
        "{page}"
    );
    assert!(page.len() < 150_000, "{}", page.len());
}

#[test]
fn compared_runs_are_drawn_over_each_other() {
    let run = |side: &str| Report {
        labels: labels([("side", side), ("file", &*format!("{side}/1"))]),
        ..stalled()
    };
    let comparison = Report {
        answer: report::Answer {
            outcome: "missed".to_owned(),
            message: "regression: load p99 +12 %".to_owned(),
        },
        thresholds: stalled().thresholds,
        ..Report::default()
    };
    let page = page(comparison, vec![run("before"), run("after")]);
    for part in [
        ">Regression: load p99 +12 %</h2>",
        ">before</span>",
        ">after/1</td>",
    ] {
        assert!(page.contains(part), "{part}: {page}");
    }
}

#[test]
fn the_short_rest_of_a_phase_is_no_peak() {
    let mut report = stalled();
    let mut rest = report.intervals[0].clone();
    rest.length_ns = 5_000_000;
    report.intervals.push(rest);
    let figures = figures::of(&[report]);
    let rates = figures.iter().find(|one| one.title == "Throughput (req/s)");
    let points = &rates.unwrap().lines[0].points;
    assert_eq!(points.len(), 10);
    assert!(points.iter().all(|(_, rate)| *rate <= 100.0), "{points:?}");
}

#[test]
fn a_pause_is_as_long_as_the_longest_wait() {
    let mut report = stalled();
    // The stall starts in the middle of the fourth second, and the first responses after it took three seconds.
    report.intervals[3].series[0].succeeded = 50;
    report.intervals[6].series[0].response_time.max_ns = 3_000_000_000;
    let pauses = pauses::of(&report);
    let pause = pauses::Span {
        begin: 3.5,
        end: 6.5,
    };
    assert_eq!(pauses, [pause]);
}

#[test]
fn the_servers_numbers_stand_in_tables() {
    let of_webhook = [("webhook", "slow.example.com"), ("type", "validating")];
    let p99 = [&of_webhook[..], &[("quantile", "0.99")]].concat();
    let metric = |name: &str, value, unit: &str, pairs: &[(&str, &str)]| report::Metric {
        name: name.to_owned(),
        value,
        unit: unit.to_owned(),
        labels: labels(pairs.iter().copied()),
    };
    let mut report = stalled();
    report.metrics = vec![
        metric("server_webhook_time", 3.0, "seconds", &of_webhook),
        metric("server_webhook_calls", 4.0, "requests", &of_webhook),
        metric("server_webhook_latency", 0.5, "seconds", &of_webhook),
        metric("server_webhook_latency", 0.9, "seconds", &p99),
        metric("server_storage_size", f64::from(1 << 20), "bytes", &[]),
    ];
    let shown = page(report, Vec::new()).replace('\u{a0}', " ");
    let row = "<td>validating, slow.example.com</td><td data-value=\"3\">3.00 s</td>\
               <td data-value=\"4\">4</td><td data-value=\"0.9\">900 ms</td>";
    assert!(shown.contains(row), "{shown}");
    assert!(shown.contains("1.00 MiB"), "{shown}");
    assert!(!shown.contains("Priority levels"), "{shown}");
}

#[test]
fn a_server_that_does_not_keep_up_is_not_the_load_generators_fault() {
    let mut report = stalled();
    report.thresholds.clear();
    report.verdict = "invalid".to_owned();
    report.findings.push(report::Finding {
        severity: "error".to_owned(),
        code: "self-check/dropped".to_owned(),
        message: "all clients were busy".to_owned(),
    });
    let page = page(report, Vec::new());
    assert!(page.contains("all clients were waiting for the server"));
    assert!(!page.contains("Load generator: saturated"));
}

#[test]
fn a_simulator_is_named_in_every_title() {
    let simulated = |description: &str| Report {
        description: description.to_owned(),
        environment: labels([("target", "the simulator in this process")]),
        ..stalled()
    };
    let title = " against the simulator</title>";
    assert!(page(simulated(""), Vec::new()).contains(title));
    assert!(page(simulated("nightly"), Vec::new()).contains(&format!("nightly{title}")));
    assert!(page(stalled(), vec![simulated(""), stalled()]).contains(title));
    assert!(!page(stalled(), Vec::new()).contains("the simulator"));
}

#[test]
fn a_network_is_a_matrix_with_the_slowest_pair_in_the_answer() {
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
    let shown = page(report.clone(), Vec::new()).replace(['\u{a0}', '\u{202f}'], " ");
    for part in [
        "<h1>iperf3-tcp between 3 workers</h1>",
        "b → a is the slowest of 3 pairs: 10.0 ±0.5 Gbit/s",
        "The fastest pair is a → b: 20.0 ±0.5 Gbit/s. Each value is the mean bandwidth of 3 samples",
        "<th>&lt;c&gt;</th>",
    ] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
    for wrong in ["API server", "Load generator", "client_worker"] {
        assert!(!shown.contains(wrong), "{wrong}: {shown}");
    }
    let at = |name: &str| shown.rfind(&format!("<td>{name}</td>")).expect("a row");
    assert!(at("b → a") < at("a → &lt;c&gt;") && at("a → &lt;c&gt;") < at("a → b"));

    // A metric that the tool measured in two ways gets two columns.
    for (test, value) in [("tcp_bw", 30.0), ("tcp_lat", 60.0)] {
        let mut cpu = metric("cpu", "a", "b", value, "percent");
        cpu.labels.insert("test".to_owned(), test.to_owned());
        report.metrics.push(cpu);
    }
    let shown = page(report.clone(), Vec::new()).replace('\u{a0}', " ");
    for part in ["cpu, test tcp_bw", "cpu, test tcp_lat", "30 %", "60 %"] {
        assert!(shown.contains(part), "{part}: {shown}");
    }

    // The summary mentions a pair that could not be measured.
    report.metrics.retain(|one| one.value < 2e10);
    let shown = page(report, Vec::new());
    assert!(
        shown.contains("1 of 3 pairs could not be measured"),
        "{shown}"
    );
}

#[test]
fn a_network_is_compared_only_where_there_are_two_numbers() {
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
    let one = page(report.clone(), Vec::new());
    assert!(
        one.contains(">Each value is a single latency sample."),
        "{one}"
    );
    report.metrics.pop();
    let none = page(report, Vec::new());
    assert!(none.contains("No worker pair could be measured"), "{none}");
    assert!(!none.contains("Each value"), "{none}");
}

#[test]
fn an_incident_is_a_band_on_the_curves() {
    let metric = |name: &str, value| report::Metric {
        name: name.to_owned(),
        value,
        unit: "seconds".to_owned(),
        labels: report::Labels::new(),
    };
    let whole = Report {
        metrics: vec![metric("incident_begin", 3.0), metric("incident_end", 7.0)],
        ..stalled()
    };
    let figures = figures::of(&[whole]);
    let rates = figures
        .iter()
        .find(|figure| figure.title == "Throughput (req/s)")
        .unwrap();
    let marks = [(0.0, "before"), (3.0, "during"), (7.0, "after")];
    assert_eq!(rates.marks, marks.map(|(at, name)| (at, name.to_owned())));
    assert_eq!((rates.shaded[0].begin, rates.shaded[0].end), (3.0, 7.0));
}
