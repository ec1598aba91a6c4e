//! Audit logs as workload files.

use std::{fs, io::Write as _};

use flate2::{Compression, write::GzEncoder};
use kperf_tests::kperf;
use serde_json::json;

/// An audit log event in kube-apiserver's format.
fn event(start_ms: u64, end_ms: u64, verb: &str, uri: &str) -> String {
    let time = |ms: u64| format!("2026-01-02T03:04:{:02}.{:03}000Z", ms / 1000, ms % 1000);
    let event = json!({
        "kind": "Event", "apiVersion": "audit.k8s.io/v1", "level": "Metadata", "auditID": uri, "stage": "ResponseComplete",
        "requestURI": uri, "verb": verb, "user": {"username": "me"},
        "requestReceivedTimestamp": time(start_ms), "stageTimestamp": time(end_ms),
    });
    format!("{event}\n")
}

#[test]
fn replays_audit_log_with_recorded_timing() {
    let kperf = kperf!();
    let list = "/api/v1/pods?limit=5&resourceVersion=77";
    let lines = (0..50).map(|n| event(n * 20, n * 20 + 3, "list", list));
    let watch = "/api/v1/pods?resourceVersion=77&timeoutSeconds=400&watch=true";
    let other_events = [
        event(100, 700, "watch", watch),
        event(900, 901, "create", "/api/v1/namespaces/ns-1/pods"),
    ];
    // Some shells start a file with a byte order mark.
    let bom = std::iter::once("\u{feff}".to_owned());
    let log: String = bom.chain(lines).chain(other_events).collect();
    let mut compressed = GzEncoder::new(Vec::new(), Compression::default());
    compressed.write_all(log.as_bytes()).unwrap();
    let file = kperf.path("audit.log.gz");
    fs::write(&file, compressed.finish().unwrap()).unwrap();
    let file = file.to_str().unwrap();

    let validated = kperf.run(&["validate", file]).assert_exit_code(0);
    validated.assert_stderr_contains(&["a Kubernetes audit log", "51 requests", "1 x write ("]);
    let run = ["run", file, "--sim", "--output", "json=report.json"];
    kperf
        .run(&[&run[..], &["--rate", "10"]].concat())
        .assert_exit_code(2)
        .assert_stderr_contains(&["--rate", "--speed"]);
    kperf
        .run(&[&run[..], &["--speed", "0.5"]].concat())
        .assert_exit_code(0);
    let report = kperf.json("report.json");
    let phase = &report["phases"][0];
    let sent = |name: &str| {
        let series = phase["series"].as_array().unwrap();
        let matching = series
            .iter()
            .find(|series| series["name"].as_str().unwrap().starts_with(name));
        matching.map_or(0, |series| series["succeeded"].as_u64().unwrap())
    };
    assert_eq!(sent("LIST /api/v1/pods"), 50, "{phase:#}");
    assert_eq!(sent("WATCH /api/v1/pods"), 1);
    assert_eq!(sent("LIST /api/v1/namespaces?limit=1"), 1);
    // The last request was recorded a second after the first, which is two seconds at half speed.
    assert!(
        phase["length_ns"].as_u64().unwrap() >= 1_960_000_000,
        "{phase:#}"
    );
}

#[test]
fn trace_replay_is_not_blocked_by_long_watch() {
    let kperf = kperf!();
    let gets = (0..20).map(|n| format!("0.{:02} GET /api/v1/nodes/node-1\n", n + 10));
    let trace: String = ["0 GET /api/v1/pods?watch=true 1\n".to_owned()]
        .into_iter()
        .chain(gets)
        .collect();
    let file = kperf.write("trace.txt", &trace);
    let run = [
        "run",
        file.to_str().unwrap(),
        "--sim",
        "--output",
        "json=r.json",
    ];
    kperf.run(&run).assert_exit_code(0);
    let report = kperf.json("r.json");
    assert_eq!(report["overall"]["succeeded"], 21, "{report:#}");
    // With one client, all GET requests would have waited for the watch to end.
    assert_eq!(report["phases"][0]["settings"]["clients"], "1000");
}
