//! Flows against a slow or stalled API server, and with very long statuses.

use std::fs;

use kperf_tests::{
    Kperf, kperf,
    report_assertions::{distribution, finding, metric},
    send_signal,
};
use serde_json::{Value, json};

const SIM: &str = "--sim=nodes=1,pods=0,configmaps=0";

/// Writes a flow of ConfigMaps that are ready at once.
fn write_flow(kperf: &Kperf, keys: &Value) {
    let mut file = json!({
        "operator": "maps", "rate": 20, "lifetime": "0s", "ready": {"field": "/metadata/uid"},
        "manifest": {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "map-$index"}},
    });
    let keys = keys.as_object().unwrap().clone();
    file.as_object_mut().unwrap().extend(keys);
    kperf.write("flow.yaml", &file.to_string());
}

#[track_caller]
fn run(kperf: &Kperf, command: &str, flags: &[&str], exit_code: i32) -> Value {
    let args = [command, "flow.yaml", "--server-metrics=off", "-o", "r.json"];
    let output = kperf.run(&[&args[..], flags].concat());
    let _ = output.assert_exit_code(exit_code);
    kperf.json("r.json")
}

#[test]
fn second_signal_keeps_the_answered_requests() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--audit-log=audit.log"]);
    write_flow(&kperf, &json!({"duration": "10m"}));
    let args = ["run", "flow.yaml", "--server-metrics=off", "-o", "r.json"];
    let mut flow = kperf.start(&[&args[..], &["--kubeconfig", sim.kubeconfig()]].concat());
    // The run deletes an object only after the response to its create.
    flow.wait_until("ten deletes", || {
        let log = fs::read_to_string(kperf.path("audit.log")).unwrap();
        let is_deleted = |index| log.contains(&format!("/configmaps/map-{index}"));
        (0..10).all(is_deleted).then_some(()).ok_or(log.clone())
    });
    send_signal(sim.id(), "STOP");
    // The backlog counts the requests in flight.
    flow.wait_for_stderr_line("a request in flight", |line| {
        line.contains("backlog") && !line.contains("backlog 0")
    });
    flow.interrupt();
    flow.wait_for_stderr_line("the first signal", |line| line.contains("interrupt again"));
    flow.interrupt();
    let report_path = kperf.path("r.json");
    flow.wait_until("the report", || {
        fs::metadata(&report_path)
            .map(drop)
            .map_err(|error| error.to_string())
    });
    send_signal(sim.id(), "CONT");
    let _ = flow.wait().assert_exit_code(130);
    let report = kperf.json("r.json");
    let mut phases = report["phases"].as_array().unwrap().iter();
    let creates = phases.find(|phase| phase["name"] == "create").unwrap();
    assert!(
        creates["overall"]["succeeded"].as_u64() >= Some(10),
        "{creates}"
    );
    // Most of the 12,000 planned objects were never created.
    let latency = distribution(&report, "create_to_ready");
    assert!(latency["times"]["count"].as_u64() >= Some(10), "{latency}");
    assert!(latency["missing"].as_u64() < Some(2000), "{latency}");
}

#[test]
fn search_names_the_client_limit_of_its_file() {
    let kperf = kperf!();
    write_flow(&kperf, &json!({"client": 1}));
    let flags = [
        SIM,
        "--sim-faults=latency=200ms",
        "--from=20",
        "--step=1s",
        // Only the first step runs. The next step would have the rate that one client just sustains.
        "--timeout=1s",
    ];
    let report = run(&kperf, "search", &flags, 3);
    let message = report["answer"]["message"].as_str().unwrap();
    assert!(message.contains("raise or remove `client`"), "{message}");
    assert!(!message.contains("CPU cores"), "{message}");
}

#[test]
fn slow_create_request_is_not_blamed_on_the_controller() {
    let kperf = kperf!();
    let keys = json!({"count": 1, "timeout": "200ms", "ready": {"condition": "Ready"}});
    write_flow(&kperf, &keys);
    let report = run(&kperf, "run", &[SIM, "--sim-faults=latency=400ms"], 3);
    let message = finding(&report, "objects-missing").unwrap();
    assert!(
        message.contains("the create request for map-0"),
        "{message}"
    );
}

#[test]
fn long_statuses_of_waiting_objects_fit_into_little_memory() {
    let kperf = kperf!();
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "notes.example.com"},
        "spec": {"group": "example.com", "scope": "Namespaced", "names": {"kind": "Note", "plural": "notes"}, "versions": [{
            "name": "v1", "served": true, "storage": true,
            "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}},
        }]},
    });
    let text = "$padding(100000)";
    let condition = json!({"type": "Ready", "status": "False", "reason": "Full", "message": text});
    let manifest = json!({
        "apiVersion": "example.com/v1", "kind": "Note", "metadata": {"name": "note-$index"},
        "status": {"message": text, "conditions": [condition]},
    });
    // The statuses add up to 20 MB. One client keeps them from arriving all at once.
    let keys = json!({
        "setup": [{"manifest": definition}], "manifest": manifest, "ready": {"condition": "Ready"},
        "count": 100, "rate": 0, "client": 1, "lifetime": null, "timeout": "1s",
    });
    write_flow(&kperf, &keys);
    let report = run(&kperf, "run", &[SIM, "--plugin-memory=16"], 3);
    assert_eq!(metric(&report, "objects_unfinished", &[]), Some(100.0));
    let message = finding(&report, "objects-missing").unwrap();
    assert!(message.contains("Ready False (Full: "), "{message}");

    kperf.write(
        "copy.json",
        &report
            .to_string()
            .replace(report["run_id"].as_str().unwrap(), "other"),
    );
    let _ = kperf.run(&["merge", "r.json", "copy.json", "-o", "merged.json"]);
    let labels = [("transition", "create_to_ready")];
    let merged = kperf.json("merged.json");
    assert_eq!(
        metric(&merged, "objects_without_times", &labels),
        Some(200.0)
    );
}

#[test]
fn duration_ends_a_flow_at_the_highest_rate() {
    let kperf = kperf!();
    write_flow(
        &kperf,
        &json!({"rate": 1e6, "duration": "200ms", "client": 1}),
    );
    let report = run(&kperf, "run", &[SIM, "--sim-faults=latency=50ms"], 3);
    let message = report["answer"]["message"].as_str().unwrap();
    assert!(
        message.contains("of 200000 objects were never created"),
        "{message}"
    );
}
