//! The requests, waits and latencies of a `kubevirt` job.

use std::time::Duration;

use kperf_control_plane::Client;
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

/// With this behaviour of virt-api, the other tests show that kperf-host sends client-go's header.
#[test]
fn vm_subresources_need_a_wildcard_in_accept() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects=nodes=0,pods=0,kubevirt=true"]);
    let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
    let path = "/apis/subresources.kubevirt.io/v1/namespaces/default/virtualmachines/missing/start";
    for (accept, status) in [("application/json", 406), ("application/json, */*", 404)] {
        let headers = [("accept", accept), ("content-type", "application/json")];
        let response = client.open("PUT", path, &headers, Some(b"{}"), Duration::from_secs(60));
        assert_eq!(response.unwrap().status, status, "{accept}");
    }
}

#[test]
fn vmi_latency_of_a_start_excludes_the_age_of_the_vm() {
    for (aggregates, baseline, includes_pause) in [
        (false, "", false),
        (true, "", true),
        (true, "vmiPending", false),
    ] {
        let kperf = kperf!();
        let vm = json!({"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachine", "metadata": {"name": "vm"},
            "spec": {"runStrategy": "Halted", "template": {"spec": {"domain": {"devices": {}}}}}});
        kperf.write("vm.yml", &vm.to_string());
        let create = json!({"name": "create", "namespace": "n", "waitWhenFinished": false, "jobPause": "2s",
            "metricsAggregate": aggregates, "objects": [{"objectTemplate": "vm.yml"}]});
        let start = json!({"name": "start", "jobType": "kubevirt",
            "objects": [{"kubeVirtOp": "start", "labelSelector": {"kube-burner.io/job": "create"}}]});
        let global = json!({"measurements": [{"name": "vmiLatency", "baselinePhase": baseline}]});
        kperf.write(
            "config.yml",
            &json!({"global": global, "jobs": [create, start]}).to_string(),
        );
        let command = "run config.yml --sim=nodes=1,pods=0,kubevirt=true --set=reportObjects=true --output=json=r.json";
        let _ = kperf
            .run(&Vec::from_iter(command.split(' ')))
            .assert_exit_code(0);
        let report = kperf.json("r.json");
        let mut documents = report["documents"].as_array().unwrap().iter();
        let vmis = documents.find(|document| document["name"] == "vmiLatencyMeasurement");
        let vmis: Value = serde_json::from_str(vmis.unwrap()["text"].as_str().unwrap()).unwrap();
        assert_eq!(vmis[0]["vmName"], "vm");
        // The pause lies between the creation of the VM and that of its VMI.
        let until_created_ms = vmis[0]["vmiCreatedLatency"].as_u64().unwrap();
        assert_eq!(
            until_created_ms > 0,
            includes_pause,
            "{aggregates}, {baseline}: {vmis}"
        );
    }
}
