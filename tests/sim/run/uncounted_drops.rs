//! A replay that ends with more unsent requests than its plugin can list in time.

use kperf_tests::{kperf, report_assertions::finding};

const REPLAY: &str =
    "run trace.log --sim --client=1 --speed=1000 --duration=300ms --output=json=r.json";

/// One request per millisecond.
fn trace(requests: u32) -> String {
    let lines = (0..requests).map(|ms| format!("{} GET /version\n", f64::from(ms) / 1e3));
    lines.collect()
}

#[test]
fn lower_bound_of_dropped_requests_passes_no_threshold() {
    let kperf = kperf!();
    let thresholds = [
        "--threshold=errors count < 15000000",
        "--threshold=errors count < 15000000 over 1s",
    ];
    // When scaled, 20 million requests are due. The control is not scaled.
    let scaled = ["--scale-user=*=1000", "--plugin-memory=2048"];
    for (requests, scaling, exit_code) in [(10, &[][..], 0), (20_000, &scaled, 3)] {
        kperf.write("trace.log", &trace(requests));
        let args = [&Vec::from_iter(REPLAY.split(' ')), scaling, &thresholds].concat();
        let _ = kperf.run(&args).assert_exit_code(exit_code);
        let report = kperf.json("r.json");
        let is_counted = finding(&report, "self-check/uncounted-drops").is_none();
        assert_eq!(is_counted, scaling.is_empty());
        for index in 0..thresholds.len() {
            let threshold = &report["thresholds"][index];
            assert_eq!(threshold["passed"], is_counted, "{threshold}");
        }
        let table = kperf.run(&["report", "r.json", "--by=clients", "--column=errors count"]);
        let has_footnote = table
            .stdout
            .contains("not all dropped requests were counted");
        assert_eq!(has_footnote, !is_counted, "{}", table.stdout);
    }
}

/// An incident discards most self-check findings of its disruptions.
#[test]
fn uncounted_drops_of_a_disruption_affect_only_thresholds_that_include_it() {
    let kperf = kperf!();
    kperf.write("trace.log", &trace(20_000));
    kperf.write(
        "incident.yaml",
        r#"
incident: replay
loads: [{name: healthy, rate: 20, requests: [{shares: 1, request: {path: /version}}]}]
disruptions:
  - name: overloaded
    client: 1
    requests: [{shares: 1, plugin: replay, config: {log: trace.log, speed: 1000, scale_users: {"*": 1000}}}]
periods: {before: 8s, during: 8s, after: 8s}
thresholds:
  - errors count < 15000000
  - errors count < 15000000 in "overloaded"
  - errors count < 15000000 in "healthy during"
"#,
    );
    let args = [
        "run",
        "incident.yaml",
        "--sim",
        "--sim-faults=latency=5ms",
        "--plugin-memory=2048",
        "--output=json=r.json",
    ];
    let _ = kperf.run(&args).assert_exit_code(3);
    let report = kperf.json("r.json");
    assert!(finding(&report, "self-check/uncounted-drops").is_some());
    for (index, passes) in [false, false, true].into_iter().enumerate() {
        let threshold = &report["thresholds"][index];
        assert_eq!(threshold["passed"], passes, "{threshold}");
    }
}
