//! `run --runners`, and the features that runner groups share with other runs.

use kperf_tests::{
    Kperf, ProcessOutput, kperf,
    report_assertions::{finding, metric, metrics},
};
use serde_json::Value;

const REQUESTS: &str = "requests: [{name: get, request: {path: /api/v1/namespaces/default}}]";

fn run(kperf: &Kperf, file: &str, flags: &[&str]) -> ProcessOutput {
    kperf.write("test.yaml", file);
    let run = [
        "run",
        "test.yaml",
        "--sim",
        "--local",
        "--runners=2",
        "--output=json=r.json",
    ];
    kperf.run(&[&run, flags].concat())
}

fn profile(schedule: &str) -> String {
    format!("{{version: 1, specs: [{{{schedule}, {REQUESTS}}}]}}")
}

fn measured(report: &Value, expression: &str) -> f64 {
    let mut thresholds = report["thresholds"].as_array().unwrap().iter();
    let threshold = thresholds.find(|threshold| threshold["expression"] == expression);
    let value = threshold.and_then(|threshold| threshold["measured"].as_f64());
    value.unwrap_or_else(|| panic!("{expression}: {:#}", report["thresholds"]))
}

#[test]
fn rates_totals_and_windows_are_those_of_the_whole_group() {
    let kperf = kperf!();
    let file = format!(
        "{{version: 1, specs: [{{name: flat, rate: 20, total: 21, {REQUESTS}}}, \
         {{name: ramp, stages: [{{duration: 2s, rate: 20}}], thresholds: [kubernetes-api-slos], {REQUESTS}}}]}}"
    );
    let flags = [
        "--label=a=b",
        "--max-backlog=77",
        "--threshold=response max < 1ns over 1s",
    ];
    let _ = run(&kperf, &file, &flags).assert_exit_code(3);
    let report = kperf.json("r.json");
    let phases = &report["phases"];
    assert_eq!(metric(&report, "runners", &[]), Some(2.0));
    assert_eq!(report["labels"]["a"], "b");
    assert_eq!(phases[0]["overall"]["sent"], 21);
    assert_eq!(phases[0]["settings"]["rate"], "20");
    assert_eq!(phases[0]["settings"]["max_backlog"], "154");
    assert_eq!(phases[1]["settings"]["rate"], "20");
    assert!(measured(&report, "response max < 1ns over 1s") > 0.0);
    let slo = r#"api_call_latency{verb="GET",resource="namespaces"} p99 <= 1s in "ramp""#;
    assert!(measured(&report, slo) > 0.0);

    run(&kperf, &profile("total: 1"), &[])
        .assert_exit_code(2)
        .assert_stderr_contains(&["less than one request for each runner"]);
}

/// Each runner alone would stay below the limit for an hour.
#[test]
fn group_aborts_on_the_sum_of_its_runners() {
    let kperf = kperf!();
    kperf.write(
        "g.yaml",
        &format!(
            "{{count: 2, loadProfile: {}}}",
            profile("rate: 1/h, duration: 2h")
        ),
    );
    let run = [
        "rg",
        "run",
        "--runnergroup=g.yaml",
        "--sim",
        "--local",
        "--threshold=sent < 2 abort",
        "--output=json=r.json",
    ];
    let _ = kperf.run(&run).assert_exit_code(3);
    let report = kperf.json("r.json");
    assert!(
        finding(&report, "threshold/aborted").is_some(),
        "{report:#}"
    );
    assert_eq!(measured(&report, "sent < 2 abort"), 2.0);
}

/// With 200 clients and a server capacity of 100 req/s, each request waits 2 s.
fn incident(during: &str) -> String {
    format!(
        "incident: storm\nperiods: {{before: 8s, during: {during}, after: 8s}}\n\
         loads: [{{name: reads, rate: 20, {REQUESTS}}}]\n\
         disruptions: [{{name: storm, client: 200, conns: 2, {REQUESTS}}}]"
    )
}

#[test]
fn incident_has_impact_and_diagnosis() {
    let kperf = kperf!();
    let output = run(&kperf, &incident("8s"), &["--sim-faults=capacity=100"]);
    assert!(
        output
            .text()
            .contains("reads: degraded during the incident"),
        "{output:?}"
    );
    let report = kperf.json("r.json");
    let phases = report["phases"].as_array().unwrap();
    let settings =
        |name: &str| &phases.iter().find(|phase| phase["name"] == name).unwrap()["settings"];
    assert_eq!(settings("reads during")["runners"], "2");
    assert_eq!(settings("reads during")["rate"], "20");
    assert_eq!(settings("storm")["clients"], "200");
    assert_eq!(finding(&report, "load/runners"), None);
    let mut components = metrics(&report, "added_latency").into_iter();
    assert!(
        components.any(|metric| metric["labels"]["component"] == "apiserver"),
        "{output:?}"
    );
}

#[test]
fn abort_ends_an_incident_and_its_runners_on_standby() {
    let kperf = kperf!();
    let _ = run(&kperf, &incident("10m"), &["--threshold=sent < 5 abort"]).assert_exit_code(3);
    let report = kperf.json("r.json");
    assert!(
        finding(&report, "threshold/aborted").is_some(),
        "{report:#}"
    );
    assert_eq!(finding(&report, "load/runners"), None);
}

#[test]
fn abort_ends_the_step_of_a_search() {
    let kperf = kperf!();
    kperf.write("test.yaml", &profile("rate: 10"));
    let search = [
        "search",
        "test.yaml",
        "--sim",
        "--local",
        "--runners=2",
        "--from=1",
        "--to=2",
        "--step=10m",
        "--threshold=response max < 1ns abort",
        "--output=json=r.json",
    ];
    let _ = kperf.run(&search).assert_exit_code(3);
    assert_eq!(kperf.json("r.json")["phases"][0]["ended"], "interrupted");
}

#[test]
fn small_shares_add_up_to_the_planned_load() {
    let kperf = kperf!();
    for requests in [1, 3] {
        let _ = run(
            &kperf,
            &profile(&format!("rate: 1, duration: {requests}")),
            &[],
        )
        .assert_exit_code(0);
        assert_eq!(
            kperf.json("r.json")["phases"][0]["counters"]["intended"],
            requests
        );
    }
}

#[test]
fn streaming_group_attributes_the_latency_of_named_requests() {
    let kperf = kperf!();
    let flags = [
        "--sim-faults=latency=50ms",
        "--threshold=errors count == 0 over 1s",
    ];
    let output = run(&kperf, &profile("rate: 20, total: 60"), &flags);
    let labels = [("load", "overall"), ("component", "apiserver")];
    let seconds = metric(&kperf.json("r.json"), "added_latency", &labels);
    assert!(seconds > Some(0.0), "{output:?}");
}

#[test]
fn implicit_limit_applies_to_the_failures_of_all_runners() {
    let kperf = kperf!();
    let file = profile("total: 200, maxRetries: 0");
    let faults = "--sim-faults=5xx=0.2,seed=7";
    run(&kperf, &file, &[faults]).assert_exit_code(3);
    let threshold = &kperf.json("r.json")["thresholds"][0];
    let reason = threshold["reason"].as_str().unwrap();
    assert!(reason.contains(" of 200 "), "{threshold}");
    run(&kperf, &file, &[faults, "--threshold=errors ratio < 90%"]).assert_exit_code(0);
}

#[test]
fn runners_share_the_watchers_and_hold_at_least_one_each() {
    for (watchers, expected) in [(5, 5), (1, 2)] {
        let kperf = kperf!();
        let config = format!("{{version: v1, resource: configmaps, watchers: {watchers}}}");
        let file = format!(
            "{{version: 1, specs: [{{duration: 3s, client: 20, requests: [{{shares: 1, plugin: watch, config: {config}}}]}}]}}"
        );
        let output = run(&kperf, &file, &[]);
        let sent = &kperf.json("r.json")["overall"]["sent"];
        assert_eq!(*sent, expected, "{}", output.text());
    }
}
