//! A `kubevirt` job waits only for conditions that its VMs can still reach.

use kperf_tests::{
    kperf,
    report_assertions::{finding, metric},
};
use serde_json::{Value, json};

/// Creates two VMs and applies the operations in one job. Returns the report.
fn operate(strategy: &str, mut job: Value, operations: &[&str], exit_code: i32) -> Value {
    let kperf = kperf!();
    let vm = json!({"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachine", "metadata": {"name": "vm-{{.Replica}}"},
        "spec": {"runStrategy": strategy, "template": {"spec": {"domain": {"devices": {}}}}}});
    kperf.write("vm.yml", &vm.to_string());
    let create = json!({"name": "create", "namespace": "n", "waitWhenFinished": strategy == "Always",
        "objects": [{"objectTemplate": "vm.yml", "replicas": 2}]});
    let entry = |operation| json!({"kubeVirtOp": operation, "labelSelector": {"kube-burner.io/job": "create"}});
    job["objects"] = operations.iter().map(entry).collect();
    job["name"] = json!("operate");
    job["jobType"] = json!("kubevirt");
    job["maxWaitTimeout"] = json!("30s");
    kperf.write("config.yml", &json!({"jobs": [create, job]}).to_string());
    kperf
        .run(&["run", "config.yml", "--sim", "--output", "json=r.json"])
        .assert_exit_code(exit_code);
    kperf.json("r.json")
}

#[test]
fn vm_pause_then_unpause_succeeds_in_every_job_mode() {
    for job in [
        json!({}),
        json!({"objectWait": true}),
        json!({"executionMode": "parallel"}),
        json!({"jobIterations": 2}),
    ] {
        operate("Always", job, &["pause", "unpause"], 0);
    }
}

#[test]
fn vm_start_restart_pause_unpause_and_stop_succeed() {
    let operations = [
        "start", "restart", "pause", "unpause", "stop", "start", "pause", "stop",
    ];
    for strategy in ["Halted", "Manual"] {
        let report = operate(strategy, json!({"objectWait": true}), &operations, 0);
        // The API server only proxies these requests, so it need not have counted them.
        assert_eq!(
            metric(&report, "server_unscraped_share", &[]).unwrap_or_default(),
            0.0
        );
    }
}

/// The simulator has no migrations, and a halted VM cannot be paused.
#[test]
fn job_does_not_wait_for_failed_vm_operations() {
    for (strategy, operation) in [("Always", "migrate"), ("Halted", "pause")] {
        let report = operate(strategy, json!({}), &[operation], 3);
        assert!(finding(&report, "operation-failed").is_some());
        assert_eq!(finding(&report, "wait-timeout"), None);
    }
}
