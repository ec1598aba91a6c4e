//! Server faults (stalls, rejections, resets, truncated responses): the run finishes on time and counts the failures.

use kperf_tests::{Kperf, kperf};
use serde_json::Value;

fn run_with_faults(kperf: &Kperf, faults: &str, extra_args: &[&str]) -> Value {
    run_expecting_exit_code(0, kperf, faults, extra_args)
}

fn run_expecting_exit_code(code: i32, kperf: &Kperf, faults: &str, extra_args: &[&str]) -> Value {
    let mut arguments = vec![
        "run",
        "--sim",
        "--sim-faults",
        faults,
        "--output",
        "json=r.json",
        "--plugin",
        "stale_get",
    ];
    arguments.extend(extra_args);
    kperf.run(&arguments).assert_exit_code(code);
    kperf.json("r.json")
}

fn counter(report: &Value, name: &str) -> u64 {
    report["phases"][0]["counters"][name].as_u64().unwrap_or(0)
}

fn percentile(report: &Value, latency_kind: &str, name: &str) -> u64 {
    report["overall"][latency_kind]["percentiles_ns"][name]
        .as_u64()
        .unwrap()
}

fn assert_error_classes(report: &Value, allowed_prefixes: &[&str]) -> u64 {
    let errors = report["overall"]["errors"].as_object().unwrap();
    for key in errors.keys() {
        assert!(
            allowed_prefixes
                .iter()
                .any(|prefix| key.starts_with(prefix)),
            "unexpected error class in {errors:?}"
        );
    }
    errors.values().filter_map(Value::as_u64).sum()
}

/// Asserts that every arrival was scheduled and then either sent or counted as dropped. A busy machine may not reach
/// the last arrivals before the duration ends. Returns the number of requests sent, which must be at least half of
/// `arrivals`.
#[track_caller]
fn assert_all_scheduled(report: &Value, arrivals: u64) -> u64 {
    let sent = report["overall"]["sent"].as_u64().unwrap();
    assert_eq!(counter(report, "intended"), arrivals);
    assert_eq!(sent + counter(report, "dropped"), arrivals);
    assert!(
        sent >= arrivals / 2,
        "sent only {sent} of {arrivals} requests"
    );
    sent
}

/// In an open loop, a 1 s server stall delays every request that is scheduled during the stall.
#[test]
fn open_loop_response_time_includes_server_stall() {
    let kperf = kperf!();
    let report = run_with_faults(
        &kperf,
        "stall=1s@2s",
        &[
            "--rate",
            "500",
            "--duration",
            "5",
            "--client",
            "50",
            "--conns",
            "5",
        ],
    );
    let sent = assert_all_scheduled(&report, 2500);
    assert_eq!(report["overall"]["succeeded"], sent);
    let p99 = percentile(&report, "response_time", "p99");
    assert!(
        (800_000_000..3_000_000_000).contains(&p99),
        "response-time p99 is {p99} ns"
    );
    let service_p999 = percentile(&report, "service_time", "p99.9");
    assert!(
        service_p999 > 800_000_000,
        "service-time p99.9 is {service_p999} ns"
    );
    let findings = report["findings"].as_array().unwrap();
    let has_finding = |code: &str| findings.iter().any(|finding| finding["code"] == code);
    assert!(has_finding("self-check/clients-busy"), "{findings:?}");
    // When the server stalled, at most one request per client was in flight; the other requests were sent late.
    assert!(counter(&report, "late") >= 300, "{report:#}");
}

#[test]
fn goaway_is_not_an_error() {
    let kperf = kperf!();
    let report = run_with_faults(
        &kperf,
        "goaway=50",
        &[
            "--rate",
            "1000",
            "--duration",
            "10",
            "--client",
            "32",
            "--conns",
            "4",
        ],
    );
    assert_all_scheduled(&report, 10_000);
    assert_eq!(
        report["overall"]["failed"], 0,
        "{}",
        report["overall"]["errors"]
    );
    // The server sends GOAWAY after 50 requests, plus a few in flight. A busy machine does not send every scheduled
    // request.
    let min_count = (counter(&report, "sent") / 70).max(1);
    for name in ["goaways", "redials"] {
        let counters = &report["phases"][0]["counters"];
        assert!(counter(&report, name) >= min_count, "{counters}");
    }
}

#[test]
fn http_429_has_its_own_error_class() {
    let kperf = kperf!();
    let report = run_expecting_exit_code(
        3,
        &kperf,
        "429=0.2:1s",
        &["--total", "500", "--client", "4"],
    );
    let failed = assert_error_classes(&report, &["http/429"]);
    assert!(
        (50..=150).contains(&failed),
        "expected about 100 of 500 requests to fail, got {failed}"
    );
    assert_eq!(
        report["overall"]["succeeded"].as_u64().unwrap() + failed,
        500
    );
    assert_eq!(report["thresholds"][0]["implicit"], true);
}

#[test]
fn retried_request_honours_retry_after_and_is_counted_once() {
    let kperf = kperf!();
    let report = run_with_faults(
        &kperf,
        "429=0.2:1s",
        &[
            "--total",
            "40",
            "--client",
            "40",
            "--conns",
            "2",
            "--max-retries",
            "10",
        ],
    );
    assert_eq!(
        report["overall"]["succeeded"], 40,
        "{}",
        report["overall"]["errors"]
    );
    assert_eq!(report["overall"]["sent"], 40);
    assert!(counter(&report, "retries") >= 1);
    // The response time includes the Retry-After delay.
    assert!(percentile(&report, "response_time", "p100") >= 1_000_000_000);
}

#[test]
fn connection_resets_are_counted_as_connection_errors() {
    let kperf = kperf!();
    let report = run_with_faults(
        &kperf,
        "reset=0.02",
        &[
            "--total",
            "1000",
            "--client",
            "8",
            "--conns",
            "4",
            "--threshold=errors ratio < 50%",
        ],
    );
    let failed = assert_error_classes(&report, &["connection/"]);
    assert!(failed > 0);
    assert_eq!(
        report["overall"]["succeeded"].as_u64().unwrap() + failed,
        1000
    );
}

#[test]
fn truncated_bodies_are_failures() {
    // In HTTP/2 the server resets only the stream, which is not a connection error. In HTTP/1.1 it must close the
    // connection.
    for (extra_args, class) in [
        (&[][..], "http2-protocol/INTERNAL_ERROR"),
        (&["--disable-http2"], "connection/"),
    ] {
        let kperf = kperf!();
        let mut arguments = vec!["--total", "500", "--client", "4"];
        arguments.extend(extra_args);
        let report = run_expecting_exit_code(3, &kperf, "truncate=0.1", &arguments);
        let failed = assert_error_classes(&report, &[class]);
        assert!(
            failed > 10,
            "expected about 50 of 500 requests to fail, got {failed}"
        );
    }
}

#[test]
fn requests_to_stalled_server_time_out_at_deadline() {
    let kperf = kperf!();
    let report = run_expecting_exit_code(
        3,
        &kperf,
        "stall=30s@0s",
        &["--total", "4", "--client", "4", "--deadline", "1s"],
    );
    assert_eq!(report["overall"]["failed"], 4);
    assert_error_classes(&report, &["connection/request deadline exceeded"]);
}

/// 64 clients share one connection that allows 8 concurrent streams.
#[test]
fn max_concurrent_streams_does_not_deadlock() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--max-concurrent-streams", "8"]);
    kperf
        .run(&[
            "run",
            "--plugin",
            "stale_get",
            "--kubeconfig",
            sim.kubeconfig(),
            "--total",
            "2000",
            "--client",
            "64",
            "--conns",
            "1",
            "--output",
            "json=r.json",
        ])
        .assert_exit_code(0);
    assert_eq!(kperf.json("r.json")["overall"]["succeeded"], 2000);
}

/// When the server stops permanently, the run finishes on time and keeps its measurements.
#[test]
fn server_shutdown_does_not_hang_run() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let mut program = kperf.start_load(&[
        "run",
        "--plugin",
        "stale_get",
        "--kubeconfig",
        sim.kubeconfig(),
        "--rate",
        "100",
        "--duration",
        "5",
        "--client",
        "4",
        "--output",
        "json=r.json",
    ]);
    drop(sim);
    let _ = program.wait().assert_exit_code(3);
    let report = kperf.json("r.json");
    assert!(report["overall"]["succeeded"].as_u64().unwrap() > 50);
    assert!(assert_error_classes(&report, &["connection/"]) > 0);
}

#[test]
fn error_budget_does_not_hide_the_timeouts_of_a_server() {
    let kperf = kperf!();
    let steps = "[{name: flow, steps: [{path: /api/v1/nodes/node-1}]}]";
    kperf.write(
        "a.yaml",
        &format!("version: 1\nspecs: [{{total: 4, client: 4, requests: {steps}}}]"),
    );
    let faults = "--sim-faults=latency=3s,respond=500:get:nodes:1";
    let thresholds = [
        "--threshold=errors ratio < 50%",
        "--threshold=response max < 1m",
    ];
    let run = ["run", "a.yaml", "--sim=pods=0", faults, "-o", "r.json"];
    let _ = kperf
        .run(&[&run[..], &thresholds].concat())
        .assert_exit_code(3);
    let report = kperf.json("r.json");
    assert_eq!(report["overall"]["failed"], 1);
    assert_eq!(report["overall"]["response_time"]["count"], 4);
    assert_eq!(
        kperf_tests::report_assertions::distribution(&report, "workflow")["times"]["count"],
        4
    );
}
