//! Loads with very many request types, as in clusters with many custom resources.

use std::{fmt::Write as _, thread::sleep, time::Duration};

use kperf_tests::{kperf, process_memory::peak_kib};
use serde_json::json;

/// Each entry has its own series, and 16 threads send requests.
#[test]
fn profile_with_1500_distinct_requests_uses_bounded_memory() {
    const ENTRIES: usize = 1500;
    let kperf = kperf!();
    let mut profile =
        String::from("version: 1\nspecs:\n- total: 6000\n  conns: 16\n  client: 16\n  requests:\n");
    for number in 0..ENTRIES {
        writeln!(
            profile,
            "  - {{shares: 1, staleGet: {{version: v1, resource: nodes, name: node-{number}}}}}"
        )
        .unwrap();
    }
    kperf.write("p.yaml", &profile);
    kperf
        .run(&["validate", "p.yaml"])
        .assert_exit_code(0)
        .assert_stderr_contains(&["1500 request entries"]);

    let args = ["run", "p.yaml", "--sim=nodes=1500", "--shards=16"];
    let mut program = kperf.start(&[&args[..], &["--output", "json=r.json"]].concat());
    let mut peak = 0;
    while let Some(kib) = peak_kib(program.id()) {
        peak = kib;
        sleep(Duration::from_millis(20));
    }
    let _ = program.wait().assert_exit_code(0);
    let report = kperf.json("r.json");
    assert_eq!(report["overall"]["succeeded"], 6000);
    // The overall histogram is the sum of the histograms of all series.
    assert_eq!(report["overall"]["response_time"]["count"], 6000);
    // About 1 entry in 50 is never picked in 6000 requests.
    let series = report["series"].as_array().unwrap().len();
    assert!((1400..=ENTRIES).contains(&series), "{series}");
    assert!(peak < 800 << 10, "{peak} KiB");
}

#[test]
fn replays_audit_log_with_many_custom_resources() {
    const KINDS: usize = 300;
    let kperf = kperf!();
    let mut log = String::new();
    for kind in 0..KINDS {
        let uri = format!("/apis/example.com/v1/kinds{kind}?limit=500");
        let time = format!("2026-01-02T03:04:05.{kind:03}000Z");
        let event = json!({
            "kind": "Event", "apiVersion": "audit.k8s.io/v1", "level": "Metadata", "auditID": uri,
            "stage": "ResponseComplete", "requestURI": uri, "verb": "list", "user": {"username": "me"},
            "requestReceivedTimestamp": time, "stageTimestamp": time,
        });
        writeln!(log, "{event}").unwrap();
    }
    kperf.write("audit.log", &log);
    let output = kperf.run(&["run", "audit.log", "--sim", "--output", "json=r.json"]);
    // The simulator serves none of these resources.
    output.assert_stderr_contains(&["300 requests"]);
    let report = kperf.json("r.json");
    assert_eq!(report["overall"]["sent"], KINDS);
    assert_eq!(report["series"].as_array().unwrap().len(), KINDS);
}
