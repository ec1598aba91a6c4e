//! Windows, aborts and presets in incidents, searches, operator files and third-party benchmarks.
//!
//! The runs that are aborted would otherwise last ten minutes or more. Thresholds on counts fail on any machine.

use kperf_tests::{ProcessOutput, kperf, plugin_build::scripted, report_assertions::finding};
use serde_json::{Value, json};

/// The time limit leaves room for only one step.
const ONE_LONG_STEP: [&str; 4] = ["search", "--from=5", "--step=600s", "--timeout=500s"];

fn load(name: &str, thresholds: Value) -> Value {
    json!({"name": name, "rate": 5, "requests": [{"request": {"path": "/api/v1/namespaces/default"}}], "thresholds": thresholds})
}

fn incident(during: u64, own: Value, thresholds: Value) -> Value {
    json!({
        "incident": "test", "periods": {"before": 8, "during": during, "after": 8},
        "loads": [load("reads", own)], "disruptions": [load("burst", json!([]))], "thresholds": thresholds,
    })
}

/// No controller makes these objects ready.
fn operator(threshold: &str) -> Value {
    json!({
        "operator": "test", "count": 5, "rate": 10, "timeout": "1h", "ready": {"condition": "Ready"},
        "manifest": {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "map-$index"}},
        "thresholds": [threshold],
    })
}

/// Runs the command with the file as its last argument. The report is null after a usage error.
#[track_caller]
fn run(command: &[&str], file: &Value, exit_code: i32) -> (ProcessOutput, Value) {
    let kperf = kperf!();
    kperf.write("f.yaml", &file.to_string());
    let output = kperf
        .run(&[command, &["f.yaml", "--sim", "--output=json=r.json"]].concat())
        .assert_exit_code(exit_code);
    (
        output,
        if exit_code == 2 {
            Value::Null
        } else {
            kperf.json("r.json")
        },
    )
}

#[track_caller]
fn result<'a>(report: &'a Value, expression: &str) -> &'a Value {
    let results = report["thresholds"].as_array().unwrap();
    let result = results
        .iter()
        .find(|result| result["expression"] == expression);
    result.unwrap_or_else(|| panic!("{expression}: {results:?}"))
}

#[track_caller]
fn assert_aborted_by(report: &Value, expression: &str) {
    assert_eq!(result(report, expression)["passed"], false);
    assert!(finding(report, "threshold/aborted").is_some());
    assert_eq!(report["ended"], "interrupted");
}

#[track_caller]
fn assert_step_aborted_by(report: &Value, expression: &str) {
    let metrics = report["metrics"].as_array().unwrap();
    let step = metrics
        .iter()
        .find(|metric| metric["name"] == "search_step")
        .unwrap();
    assert!(
        step["labels"]["reason"]
            .as_str()
            .unwrap()
            .contains(expression),
        "{step}"
    );
    assert_eq!(report["ended"], "completed");
}

#[test]
fn load_of_an_incident_aborts_it_during_the_disruption() {
    let own = json!([{"expression": "sent < 8", "abortOnFail": true}]);
    let file = incident(
        600,
        own,
        json!(["sent < 1000 over 1s", "kubernetes-api-slos"]),
    );
    let (_, report) = run(&["run"], &file, 3);
    assert_aborted_by(&report, r#"sent < 8 abort in "reads during""#);
    let in_window = result(&report, "sent < 1000 over 1s")["measured"]
        .as_f64()
        .unwrap();
    assert!(in_window < report["overall"]["sent"].as_f64().unwrap());
    let slo = result(
        &report,
        r#"api_call_latency{verb="GET",resource="namespaces"} p99 <= 1s"#,
    );
    assert!(slo["measured"].is_number());
}

#[test]
fn third_party_benchmark_is_aborted_although_it_returns_a_pass() {
    let plugin = scripted("benchmark");
    let command = ["run", "--plugin", plugin.to_str().unwrap(), "--config"];
    let abort = json!(["sent < 2 over 5s abort"]);
    for (own, of_run, suffix) in [
        (json!([]), abort.clone(), ""),
        (abort, json!([]), r#" in "probe reads""#),
    ] {
        let mut spec = load("reads", own);
        spec["duration"] = json!("1h");
        let step =
            json!({"op": "load", "name": "probe", "profile": {"version": 1, "specs": [spec]}});
        let (_, report) = run(&command, &json!({"steps": [step], "thresholds": of_run}), 3);
        assert_aborted_by(&report, &format!("sent < 2 over 5s abort{suffix}"));
    }
}

#[test]
fn unfinished_objects_and_bulk_requests_abort_an_operator_benchmark() {
    for threshold in ["create_to_ready p99 < 100ms abort", "sent < 2 abort"] {
        let (_, report) = run(&["run"], &operator(threshold), 3);
        assert_aborted_by(&report, threshold);
    }
}

#[test]
fn queued_objects_of_an_aborted_run_are_no_errors() {
    let command = [
        "run",
        "--set=count=900",
        "--set=rate=1",
        "--threshold=errors count == 0",
    ];
    let (_, report) = run(&command, &operator("sent < 1 abort"), 3);
    assert_eq!(result(&report, "errors count == 0")["passed"], true);
}

#[test]
fn each_phase_of_a_distributed_load_has_its_own_workflow_latency() {
    let plugin = scripted("benchmark");
    let workflow =
        json!({"name": "w", "steps": [{"name": "get", "path": "/api/v1/namespaces/default"}]});
    let specs = [2, 3].map(|total| json!({"total": total, "requests": [workflow], "thresholds": [format!("workflow count == {total}")]}));
    let step = json!({"op": "load", "name": "probe", "profile": {"version": 1, "specs": specs}});
    let command = [
        "run",
        "--local",
        "--plugin",
        plugin.to_str().unwrap(),
        "--config",
    ];
    let (_, report) = run(&command, &json!({"steps": [step]}), 0);
    assert_eq!(
        result(&report, r#"workflow count == 3 in "probe-2""#)["passed"],
        true
    );
}

#[test]
fn abort_ends_the_step_of_a_request_search() {
    let file = json!({"version": 1, "specs": [load("reads", json!(["sent < 2 abort"]))]});
    assert_step_aborted_by(&run(&ONE_LONG_STEP, &file, 3).1, "`sent < 2 abort`");
}

#[test]
fn abort_ends_the_step_of_an_operator_search() {
    let threshold = "create_to_ready max < 100ms abort";
    assert_step_aborted_by(&run(&ONE_LONG_STEP, &operator(threshold), 3).1, threshold);
}

#[test]
fn preset_fails_the_step_of_a_slow_server() {
    let file = json!({"version": 1, "specs": [load("reads", json!([]))], "thresholds": ["kubernetes-api-slos abort"]});
    let command = [&ONE_LONG_STEP[..], &["--sim-faults=latency=1500ms"]].concat();
    assert_step_aborted_by(&run(&command, &file, 3).1, "kubernetes-api-slos");
}

#[test]
fn rejects_typos_and_options_without_an_effect() {
    let none = || json!([]);
    for (command, file, expected) in [
        (
            "run",
            incident(8, none(), json!(["incident_recovry < 1s"])),
            "`incident_recovery`?",
        ),
        (
            "run",
            incident(8, json!(["respnse p99 < 1s"]), none()),
            "`response`?",
        ),
        (
            "run",
            incident(8, json!(["respnse p99 < 1s abort"]), none()),
            "`response`?",
        ),
        (
            "run",
            incident(8, none(), json!(["failed < 1 over 1ms"])),
            "--interval",
        ),
        ("run", operator("server_latncy < 1s"), "`server_latency`?"),
        (
            "run",
            operator("create_to_ready count > 1 over 5s"),
            "only for an upper limit",
        ),
        (
            "run",
            operator("controller_cpu < 1s abort"),
            "not available during",
        ),
        (
            "search",
            operator("create_to_redy p99 < 1s"),
            "`create_to_ready`?",
        ),
        (
            "search",
            operator("delete_to_gone p99 < 1s abort"),
            "not available during",
        ),
    ] {
        let text = run(&[command, "--dry-run"], &file, 2).0.text();
        assert!(text.contains(expected), "{expected}: {text}");
    }
}

#[test]
fn creations_without_a_response_abort_an_operator_benchmark() {
    let command = [
        "run",
        "--sim-faults=latency=3s",
        "--keep",
        "--interval=100ms",
        "--server-metrics=off",
    ];
    for threshold in [
        "create_to_ready max < 100ms abort",
        "api_call_latency max < 100ms abort",
    ] {
        let (_, report) = run(&command, &operator(threshold), 3);
        assert_aborted_by(&report, threshold);
        // A value from a response would include the whole latency.
        assert!(result(&report, threshold)["measured"].as_f64().unwrap() < 3.0);
    }
}

#[test]
fn name_of_a_measured_load_is_rejected_with_its_phases() {
    let command = ["run", r#"--threshold=errors count == 0 abort in "reads""#];
    let text = run(&command, &incident(8, json!([]), json!([])), 2)
        .0
        .text();
    assert!(text.contains(r#""reads during""#), "{text}");
}
