//! Tests the report of a network benchmark.

use super::*;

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
    let html = render_html(report.clone(), Vec::new()).replace('\u{a0}', " ");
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
    for part in ["cpu, test tcp_bw", "cpu, test tcp_lat", "30%", "60%"] {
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
fn network_summary_notes_single_samples_and_unmeasured_pairs() {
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
    let mut stopped = report.clone();
    stopped.metrics.push(metric("cancelled_samples", "c", 1.0));
    let stopped = render_html(stopped, Vec::new());
    assert!(
        stopped.contains("1 of 2 worker pairs were cancelled"),
        "{stopped}"
    );
    report.metrics.pop();
    let none_measured = render_html(report, Vec::new());
    assert!(
        none_measured.contains("No worker pair could be measured"),
        "{none_measured}"
    );
    assert!(!none_measured.contains("Each value"), "{none_measured}");
}
