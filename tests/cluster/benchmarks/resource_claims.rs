//! Dynamic resource allocation: the real scheduler allocates devices to the pods' claims.

use kperf_tests::{ProcessOutput, kperf, repo_root, report_assertions::distribution};
use serde_json::{Value, json};

use crate::{admin_kubeconfig, kwok_cluster};

const API: &str = "/apis/resource.k8s.io/v1";

/// Runs three pods that each claim one of the devices.
fn run_with_devices(devices: &[&str]) -> (ProcessOutput, Value) {
    let plane = kwok_cluster::lock_exclusive();
    let client = plane.client().unwrap();
    // The objects that a DRA driver would publish for its nodes.
    let expression = "device.driver == \"gpus.example.org\"";
    let class = json!({
        "apiVersion": "resource.k8s.io/v1", "kind": "DeviceClass", "metadata": {"name": "gpus"},
        "spec": {"selectors": [{"cel": {"expression": expression}}]},
    });
    let running_pods = format!("--set=CL2_RUNNING_PODS={}", devices.len());
    let devices = Vec::from_iter(devices.iter().map(|name| json!({ "name": name })));
    let slice = json!({
        "apiVersion": "resource.k8s.io/v1", "kind": "ResourceSlice", "metadata": {"name": "gpus"},
        "spec": {
            "driver": "gpus.example.org", "allNodes": true, "devices": devices,
            "pool": {"name": "all", "generation": 1, "resourceSliceCount": 1},
        },
    });
    let create = |resource: &str, object| {
        let response = client.post(&format!("{API}/{resource}"), object).unwrap();
        response.error_for_status().unwrap();
    };
    create("deviceclasses", &class);
    let kperf = kperf!();
    let config = repo_root().join("tests/data/resource-claims/config.yaml");
    let kubeconfig = admin_kubeconfig(&plane);
    let args = ["run", config.to_str().unwrap(), "--kubeconfig", &kubeconfig];
    let mut running =
        kperf.start(&[&args[..], &[&running_pods, "--output", "json=r.json"]].concat());
    // Publish the devices only after the tracker has received the claims. Otherwise, on a busy machine, it reads the
    // events for a claim's creation and allocation together, and the claim has no latency sample.
    running.wait_for_stderr("create 3, allocate 0");
    create("resourceslices", &slice);
    let output = running.wait();
    for resource in ["deviceclasses", "resourceslices"] {
        let response = client.delete(&format!("{API}/{resource}/gpus")).unwrap();
        response.error_for_status().unwrap();
    }
    kperf.assert_no_leftovers(&kubeconfig, Some(&output.run_id()));
    (output, kperf.json("r.json"))
}

#[test]
#[ignore = "needs a control plane"]
fn unallocated_claim_fails_the_threshold() {
    let (output, report) = run_with_devices(&["gpu-0", "gpu-1"]);
    let output = output.assert_exit_code(3);
    let findings = report["findings"].to_string();
    assert!(
        findings.contains("1 of 3 objects did not finish"),
        "{output:?}"
    );
}

#[test]
#[ignore = "needs a control plane"]
fn measures_resource_claim_allocation_latency() {
    let (output, report) = run_with_devices(&["gpu-0", "gpu-1", "gpu-2"]);
    let output = output.assert_exit_code(0);
    for name in ["claim_allocation", "pod_create_to_claim_create"] {
        let latency = &distribution(&report, name)["times"];
        assert_eq!(latency["count"], 3, "{name}: {latency:#}\n{output:?}");
    }
    let latency = &distribution(&report, "claim_allocation")["times"];
    assert!(latency["min_ns"].as_u64().unwrap() > 0, "{latency:#}");
}
