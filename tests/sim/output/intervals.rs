//! The intervals of a report cover all measured requests, and state how the load was sending.

use kperf_tests::{Kperf, ProcessOutput, kperf, plugin_build};
use serde_json::{Value, json};

fn run(kperf: &Kperf, command_line: &str) -> ProcessOutput {
    kperf.run(&Vec::from_iter(command_line.split(' ')))
}

/// Returns a counter of each interval of a phase.
#[track_caller]
fn counter(report: &Value, phase: &str, name: &str) -> Vec<u64> {
    let intervals = report["intervals"].as_array().unwrap().iter();
    let values: Option<Vec<u64>> = intervals
        .filter(|interval| interval["phase"] == phase)
        .map(|interval| interval["counters"][name].as_u64())
        .collect();
    let values = values.filter(|values| !values.is_empty());
    values.unwrap_or_else(|| panic!("the intervals of {phase} lack {name}"))
}

/// Asserts that a flag is 1 at first, and then stays 0.
#[track_caller]
fn assert_falls_once(values: &[u64]) {
    let mut changes = values.to_vec();
    changes.dedup();
    assert_eq!(changes, [1, 0], "{values:?}");
}

/// The server takes 500 ms for a response. The four clients of `overloaded` therefore send at most 8 of 100 req/s.
fn profile() -> Value {
    let path = "/api/v1/nodes/node-0";
    let get = json!([{"request": {"path": path}}]);
    let steps = json!([{"path": path}, {"think": "500ms"}, {"name": "again", "path": path}]);
    let workflow = json!([{"name": "flow", "steps": steps}]);
    json!({"version": 1, "specs": [
        {"name": "overloaded", "rate": 100, "duration": 2, "conns": 2, "client": 4, "requests": get},
        {"name": "healthy", "rate": 10, "duration": 2, "conns": 2, "client": 40, "requests": get},
        {"name": "closed", "duration": 4, "conns": 2, "client": 4, "requests": workflow},
    ]})
}

/// `processes` is the number of times that the whole profile was sent.
#[track_caller]
fn assert_states(report: &Value, processes: u64) {
    for (phase, is_open_loop) in [("overloaded", 1), ("healthy", 1), ("closed", 0)] {
        let values = counter(report, phase, "state_open_loop");
        assert!(values.iter().all(|value| *value == is_open_loop), "{phase}");
        assert_falls_once(&counter(report, phase, "state_sending"));
    }
    let backlog = counter(report, "overloaded", "state_backlog");
    assert!(backlog[0] >= 80 * processes, "{backlog:?}");
    assert_eq!(backlog.last(), Some(&0));
    for phase in ["healthy", "closed"] {
        assert_eq!(
            counter(report, phase, "state_backlog").iter().max(),
            Some(&0)
        );
    }
    let sending_ns: u64 = counter(report, "closed", "state_sending_ns").iter().sum();
    assert!(
        (3.5e9..4.5e9).contains(&(sending_ns as f64)),
        "{sending_ns}"
    );
    // An iteration takes at least 1.5 s.
    let first_iteration = counter(report, "closed", "state_first_iteration:flow");
    assert_eq!(first_iteration[..2], [1, 1]);
    assert_falls_once(&first_iteration);
}

const SLOW_SERVER: &str = "--sim=pods=0 --sim-faults latency=500ms --server-metrics=off";

#[test]
fn state_of_a_load_is_summed_over_threads_and_survives_merge() {
    let kperf = kperf!();
    kperf.write("p.yaml", &profile().to_string());
    let _ = run(
        &kperf,
        &format!("run p.yaml {SLOW_SERVER} --shards 2 -o a.json"),
    );
    let mut report = kperf.json("a.json");
    assert_states(&report, 1);

    report["run_id"] = "another".into();
    kperf.write("b.json", &report.to_string());
    let _ = run(
        &kperf,
        "merge a.json b.json -o merged.json -o pushgateway=r.prom",
    );
    assert_states(&kperf.json("merged.json"), 2);
    let totals = std::fs::read_to_string(kperf.path("r.prom")).unwrap();
    assert!(!totals.contains("state_") && !totals.contains("backlog_total"));
}

#[test]
fn state_of_a_load_is_summed_over_runners() {
    let kperf = kperf!();
    let group = json!({"count": 2, "loadProfile": profile()});
    kperf.write("g.yaml", &group.to_string());
    let command = format!("rg run --local 2 --runnergroup g.yaml {SLOW_SERVER} -o r.json");
    let _ = run(&kperf, &command);
    assert_states(&kperf.json("r.json"), 2);
}

/// Creates ConfigMaps in the bulk `create ConfigMaps`, and then deletes them.
fn run_bulks(kperf: &Kperf, flags: &str) -> Value {
    std::fs::copy(plugin_build::watch_propagation(), kperf.path("b.wasm")).unwrap();
    let command = format!("run --plugin ./b.wasm --sim=pods=0 -o r.json {flags}");
    let _ = run(kperf, &command).assert_exit_code(0);
    kperf.json("r.json")
}

#[test]
fn intervals_charts_and_stored_windows_include_bulks() {
    let kperf = kperf!();
    let flags = "--set objects=30 --set ratePerSecond=10 --set listRate=1 -o r.html";
    let report = run_bulks(&kperf, flags);
    for phase in ["create ConfigMaps", "delete ConfigMaps"] {
        for name in ["sent", "intended"] {
            assert_eq!(
                counter(&report, phase, name).iter().sum::<u64>(),
                30,
                "{name}"
            );
        }
        assert_falls_once(&counter(&report, phase, "state_sending"));
        assert_eq!(counter(&report, phase, "state_open_loop")[0], 1);
        // The actions that are queued but not due are no backlog.
        assert!(counter(&report, phase, "state_backlog")[0] < 10);
    }
    let html = std::fs::read_to_string(kperf.path("r.html")).unwrap();
    assert!(html.contains("</i>bulk operations</span>"));

    // The load alone sends at most 3 requests in a window.
    for (threshold, result) in [("sent<100", "PASS"), ("sent<10", "FAIL")] {
        let flag = format!("--threshold={threshold} over 2s");
        let merged = kperf.run(&["merge", "r.json", &flag]);
        assert!(
            merged.stdout.contains(&format!("RESULT: {result}")),
            "{merged:?}"
        );
    }
}

#[test]
fn pause_within_a_bulk_fails_live_and_stored_windows() {
    let kperf = kperf!();
    std::fs::copy(plugin_build::watch_propagation(), kperf.path("b.wasm")).unwrap();
    let threshold = "--threshold=achieved_rate > 0.01 over 1s";
    let command =
        "run --plugin=./b.wasm --sim=pods=0 --set=objects=2 --set=ratePerSecond=0.3 -o r.json";
    let live = kperf.run(&Vec::from_iter(command.split(' ').chain([threshold])));
    assert!(live.stdout.contains("RESULT: FAIL"), "{live:?}");
    let mut report = kperf.json("r.json");
    report["thresholds"] = Value::Array(Vec::new());
    kperf.write("stored.json", &report.to_string());
    let stored = kperf.run(&[
        "merge",
        "stored.json",
        "--threshold=achieved_rate > 0.02 over 1s",
    ]);
    assert!(
        stored.stdout.contains("FAIL  achieved_rate > 0.02"),
        "{stored:?}"
    );
}

/// 100 actions in flight complete at most 200 of the 400 that are due in each second.
#[test]
fn bulk_reports_its_backlog() {
    let flags = "--set objects=500 --set ratePerSecond=400 --sim-faults latency=500ms";
    let report = run_bulks(&kperf!(), flags);
    let values = |name| counter(&report, "create ConfigMaps", name);
    assert!(
        values("state_backlog")
            .iter()
            .any(|backlog| *backlog >= 100)
    );
    assert!(values("in_flight").iter().any(|actions| *actions >= 50));
    assert_eq!(values("state_backlog").last(), Some(&0));
    assert_eq!(values("intended").iter().sum::<u64>(), 500);
}

#[test]
fn intervals_include_the_runner_group_of_a_benchmark() {
    let kperf = kperf!();
    let command = "bench list_configmaps --local --runners 2 --sim=pods=0 --total 20 --configmap-amount 2 --size 1 -o r.json";
    let _ = run(&kperf, command).assert_exit_code(0);
    let report = kperf.json("r.json");
    let phases = report["phases"].as_array().unwrap().iter();
    let loads = Vec::from_iter(phases.filter(|phase| phase["settings"]["kind"] != "bulk"));
    assert!(!loads.is_empty());
    for load in loads {
        let sent = counter(&report, load["name"].as_str().unwrap(), "sent");
        assert_eq!(load["overall"]["sent"], sent.iter().sum::<u64>());
    }
}
