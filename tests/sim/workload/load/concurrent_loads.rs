//! The profile key `loads`.

use kperf_tests::{Kperf, ProcessOutput, kperf, report_assertions::metric};
use serde_json::Value;

const PROFILE: &str = "\
version: 1
loads:
  - name: steady
    rate: 10
    duration: 4
    conns: 2
    contentType: protobuf
    requests: [{request: {path: /api/v1/nodes}}]
  - name: ramp
    as: tenant
    stages: [{duration: 4s, rate: 10}]
    requests: [{request: {path: /version, query: {n: $index}}}]
";

pub(crate) fn run(kperf: &Kperf, command: &str) -> ProcessOutput {
    kperf.run(&command.split(' ').collect::<Vec<_>>())
}

/// Checks a report of `runs` runs of [`PROFILE`].
fn assert_time_counts_once(report: &Value, runs: u64) {
    let [steady, ramp] = [0, 1].map(|index| &report["phases"][index]);
    assert_eq!(steady["counters"]["intended"], 40 * runs);
    assert_eq!(ramp["counters"]["intended"], 20 * runs);
    let seconds = |part: &Value| part["length_ns"].as_f64().unwrap() / 1e9;
    assert!(seconds(report) < (seconds(steady) + seconds(ramp)) * 0.9);
    let sent = metric(report, "achieved_rate", &[]).unwrap() * seconds(report);
    assert_eq!(Some(sent.round()), report["overall"]["sent"].as_f64());
}

#[test]
fn loads_overlap_and_have_their_own_settings() {
    let kperf = kperf!();
    kperf.write("p.yaml", PROFILE);
    let output = run(&kperf, "run p.yaml --sim --output json=a.json").assert_exit_code(0);
    assert!(
        output.text().contains("2 concurrent loads"),
        "{}",
        output.stdout
    );
    // The normal form has the same meaning.
    let shown = run(&kperf, "validate p.yaml --show").assert_exit_code(0);
    kperf.write("shown.yaml", &shown.stdout);
    run(&kperf, "run shown.yaml --sim --output json=b.json").assert_exit_code(0);
    for report in ["a.json", "b.json"].map(|file| kperf.json(file)) {
        assert_time_counts_once(&report, 1);
        for (index, conns, content_type) in [(0, "2", "protobuf"), (1, "1", "json")] {
            let settings = &report["phases"][index]["settings"];
            assert_eq!(settings["conns"], conns);
            assert_eq!(settings["content_type"], content_type);
        }
    }
    run(&kperf, "merge a.json b.json --output json=m.json").assert_exit_code(0);
    assert_time_counts_once(&kperf.json("m.json"), 2);
}

#[test]
fn runners_send_all_loads_concurrently() {
    let kperf = kperf!();
    kperf.write("p.yaml", PROFILE);
    run(
        &kperf,
        "run p.yaml --runners 2 --local --sim --output json=r.json",
    )
    .assert_exit_code(0);
    assert_time_counts_once(&kperf.json("r.json"), 1);
}

#[test]
fn abort_stops_all_loads() {
    let kperf = kperf!();
    let endless = PROFILE
        .replace("duration: 4", "duration: 4000")
        .replace("/nodes", "/nodes/missing-$index");
    kperf.write(
        "p.yaml",
        &format!("{endless}thresholds: [{{expression: errors ratio < 1%, abortOnFail: true}}]"),
    );
    run(&kperf, "run p.yaml --sim --output json=r.json").assert_exit_code(3);
    assert_eq!(kperf.json("r.json")["phases"][1]["ended"], "interrupted");
}

#[test]
fn rejects_ambiguous_loads() {
    let kperf = kperf!();
    for (old, new, command, message) in [
        ("loads:", "specs: []\nloads:", "run", "either `specs`"),
        ("ramp", "steady", "run", "loads[1].name"),
        ("version: 1", "", "run", "needs `version: 1`"),
        ("", "", "run --client 5", "multiple loads"),
        ("", "", "search", "a single load"),
    ] {
        kperf.write("p.yaml", &PROFILE.replacen(old, new, 1));
        let output = run(&kperf, &format!("{command} p.yaml --sim")).assert_exit_code(2);
        assert!(output.stderr.contains(message), "{}", output.stderr);
    }
}
