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
fn warns_that_the_latency_of_a_child_cannot_abort() {
    for (child, warns) in [(Some("ReplicaSet"), true), (None, false)] {
        let kperf = kperf!();
        let file = json!({
            "operator": "test", "count": 1, "timeout": "1s", "ready": ready_replicas(1, child),
            "thresholds": ["create_to_ready max < 1m abort"],
            "manifest": {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web-$index"}},
        });
        kperf.write("o.yaml", &file.to_string());
        let output = kperf.run(&["run", "o.yaml", "--sim"]);
        assert_eq!(
            output.stderr.contains("ends at a child"),
            warns,
            "{output:?}"
        );
        // A search has its own check, which must know every spelling of the name.
        let threshold = "--threshold=create-to-ready max < 1m abort";
        let mut file = file;
        file["thresholds"] = json!([]);
        kperf.write("o.yaml", &file.to_string());
        let output = kperf.run(&["search", "o.yaml", "--sim", "--dry-run", threshold]);
        let has_warning = output.text().contains("ends at a child");
        assert_eq!(has_warning, warns, "{output:?}");
    }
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
