//! Server-side metrics scraped from the simulator.

use kperf_tests::{
    kperf,
    report_assertions::{assert_matches_schema, finding, metric, metrics},
};

const NODES: [(&str, &str); 2] = [("verb", "LIST"), ("resource", "nodes")];

#[test]
fn reports_server_metrics_alongside_client_metrics() {
    let kperf = kperf!();
    let output = kperf
        .run(&[
            "run",
            "--plugin",
            "quorum_list",
            "--set",
            "resource=nodes",
            "--set",
            "version=v1",
            "--sim",
            "--total",
            "300",
            "--output",
            "json=r.json",
        ])
        .assert_exit_code(0);
    // The median is in the first bucket of the server's histogram, so only its upper bound is known.
    for part in ["API server", "CPU cores used", "server-side  ", "≤ 5.00 ms"] {
        assert!(output.stdout.contains(part), "{part}:\n{}", output.stdout);
    }
    let report = kperf.json("r.json");
    assert_matches_schema(&report);
    assert_eq!(
        metric(&report, "server_requests", &NODES),
        Some(300.0),
        "{report:#}"
    );
    let p99 = [&NODES[..], &[("quantile", "0.99")]].concat();
    assert!(metric(&report, "server_latency", &p99).is_some());
    let bound = [("quantile", "0.5"), ("bound", "at-most")];
    let bound = [&NODES[..], &bound].concat();
    assert_eq!(metric(&report, "server_latency", &bound), Some(0.005));
    assert!(metric(&report, "server_cores", &[]).is_some_and(|cores| cores >= 1.0));
    // CPU time covers only the simulator's threads. Memory is not reported, because the client shares the process.
    assert!(metric(&report, "server_cpu", &[]).is_some_and(|seconds| seconds > 0.0));
    assert_eq!(metric(&report, "server_memory", &[]), None);
    for code in [
        "server/fewer-requests",
        "server/client-sees-more",
        "server/metrics-missing",
    ] {
        assert_eq!(finding(&report, code), None);
    }
}

#[test]
fn server_metrics_can_be_scraped_periodically_used_in_thresholds_or_disabled() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let run = |extra_args: &[&str]| {
        let load = [
            "run",
            "--plugin",
            "quorum_list",
            "--set",
            "resource=nodes",
            "--set",
            "version=v1",
            "--kubeconfig",
            sim.kubeconfig(),
            "--output",
            "json=r.json",
        ];
        let output = kperf
            .run(&[&load[..], extra_args].concat())
            .assert_exit_code(0);
        (output, kperf.json("r.json"))
    };
    let (output, report) = run(&[
        "--rate=200",
        "--duration=2s",
        "--server-metrics-interval=200ms",
    ]);
    assert_matches_schema(&report);
    output.assert_stderr_contains(&["server 127.0.0.1:", "/s served"]);
    // An idle machine produces ten intervals.
    let rates = metrics(&report, "server_interval_rate");
    assert!(rates.len() >= 3, "{rates:?}");
    // The simulator runs in a separate process here.
    assert!(metric(&report, "server_memory", &[("when", "max")]).is_some_and(|bytes| bytes > 1e6));
    let succeeded = report["overall"]["succeeded"].as_f64();
    assert_eq!(metric(&report, "server_requests", &NODES), succeeded);

    let (output, report) = run(&["--total=20", "--server-metrics=off"]);
    let has_server_table = output
        .stdout
        .lines()
        .any(|line| line.trim_start().starts_with("API server"));
    assert!(!has_server_table, "{}", output.stdout);
    assert_eq!(metric(&report, "server_cores", &[]), None);

    // Thresholds can use any metric, including server metrics. An undelivered load would void the threshold, so this load
    // has no duration at whose end requests could be dropped.
    let (_, report) = run(&[
        "--rate=50",
        "--total=20",
        "--threshold",
        "server-requests{verb=\"LIST\",resource=\"nodes\"} >= 20",
    ]);
    assert_eq!(report["thresholds"][0]["passed"], true, "{report:#}");
}

#[test]
fn server_metrics_count_requests_rejected_with_429() {
    let kperf = kperf!();
    kperf
        .run(&[
            "run",
            "--plugin",
            "quorum_list",
            "--sim",
            "--sim-faults",
            "429=0.3,seed=3",
            "--threshold=errors ratio < 90%",
            "--total",
            "200",
            "--output",
            "json=r.json",
        ])
        .assert_exit_code(0);
    let report = kperf.json("r.json");
    let client_429s = report["overall"]["errors"]["http/429"].as_f64().unwrap();
    let rejected = metric(&report, "server_rejected", &[]).unwrap();
    // A scrape of `/metrics` may have been rejected too.
    assert!(
        rejected >= client_429s && client_429s > 20.0,
        "{rejected} {client_429s}"
    );
}

#[test]
fn summary_omits_the_latency_of_other_clients() {
    let kperf = kperf!();
    kperf.write(
        "p.yaml",
        "version: 1\nspecs: [{total: 3, requests: [{request: {path: /version}}]}]",
    );
    kperf
        .run(&["run", "p.yaml", "--sim", "--output", "json=r.json"])
        .assert_exit_code(0);
    let mut report = kperf.json("r.json");
    let labels = serde_json::json!({"verb": "WATCH", "resource": "pods", "quantile": "0.5"});
    report["metrics"] = serde_json::json!([
        {"name": "server_requests", "value": 3, "unit": "requests", "labels": {"verb": "WATCH", "resource": "pods"}},
        {"name": "server_latency", "value": 60, "unit": "seconds", "labels": labels},
    ]);
    for (series, is_shown) in [
        ("GET /version", false),
        ("named", false),
        ("WATCH /api/v1/pods", true),
    ] {
        report["phases"][0]["series"][0]["name"] = series.into();
        kperf.write("r.json", &report.to_string());
        let output = kperf.run(&["report", "r.json"]).assert_exit_code(0);
        assert_eq!(
            output.stdout.contains("server-side  "),
            is_shown,
            "{series}: {output:?}"
        );
    }
}
