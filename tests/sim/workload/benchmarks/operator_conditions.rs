//! Operator files whose objects are ready or updated when a field or a child says so.

use kperf_tests::{
    kperf,
    report_assertions::{distribution, finding},
};
use serde_json::{Value, json};

/// Scales three Deployments from one replica to two.
#[track_caller]
fn run(ready: &Value, updated: &Value, timeout: &str, exit_code: i32) -> Value {
    let kperf = kperf!();
    let labels = json!({"app": "web-$index"});
    let file = json!({
        "operator": "test", "count": 3, "timeout": timeout, "ready": ready, "updated": updated,
        "update": {"spec": {"replicas": 2}},
        "manifest": {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web-$index"}, "spec": {
            "replicas": 1, "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "c", "image": "pause"}]}},
        }},
    });
    kperf.write("o.yaml", &file.to_string());
    kperf
        .run(&["run", "o.yaml", "--sim", "--output=json=r.json"])
        .assert_exit_code(exit_code);
    kperf.json("r.json")
}

fn ready_replicas(count: u64, child: Option<&str>) -> Value {
    let child = child.map(|kind| json!({"apiVersion": "apps/v1", "kind": kind}));
    json!({"field": "/status/readyReplicas", "equals": count, "child": child})
}

#[test]
fn measures_conditions_on_fields_and_children() {
    for child in [None, Some("ReplicaSet")] {
        let report = run(
            &ready_replicas(1, child),
            &ready_replicas(2, child),
            "1m",
            0,
        );
        for name in ["create_to_ready", "update_to_reconciled", "delete_to_gone"] {
            assert_eq!(distribution(&report, name)["times"]["count"], 3, "{name}");
        }
    }
}

#[test]
fn latency_of_a_child_can_abort() {
    let kperf = kperf!();
    let file = json!({
        "operator": "test", "count": 1, "timeout": "10m", "ready": ready_replicas(1, Some("StatefulSet")),
        "thresholds": ["create_to_ready max < 100ms abort"],
        "manifest": {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "web-$index"}},
    });
    kperf.write("o.yaml", &file.to_string());
    let output = kperf.run(&["run", "o.yaml", "--sim"]).assert_exit_code(3);
    assert!(output.text().contains("aborted the run"), "{output:?}");
}

#[test]
fn condition_that_held_before_the_update_fails() {
    let condition = ready_replicas(1, Some("ReplicaSet"));
    let report = run(&condition, &condition, "1m", 3);
    assert_eq!(distribution(&report, "update_to_reconciled")["missing"], 3);
    let message = finding(&report, "objects-missing").unwrap();
    assert!(message.contains("held before the update"), "{message}");
}

#[test]
fn object_without_the_child_is_not_ready() {
    let report = run(
        &ready_replicas(1, Some("StatefulSet")),
        &Value::Null,
        "3s",
        3,
    );
    let message = finding(&report, "objects-missing").unwrap();
    assert!(
        message.contains("no StatefulSet has an owner reference to web-"),
        "{message}"
    );
}
