//! Dynamic resource allocation: the real scheduler allocates devices to the pods' claims.

use kperf_tests::{kperf, report::distribution, repository};
use serde_json::json;

use crate::{admin, played};

const API: &str = "/apis/resource.k8s.io/v1";

#[test]
fn claims_are_allocated_and_timed() {
    let Some(plane) = played::alone() else {
        return;
    };
    let client = plane.client().unwrap();
    // The objects that a DRA driver would publish for its nodes.
    let expression = "device.driver == \"gpus.example.org\"";
    let class = json!({
        "apiVersion": "resource.k8s.io/v1", "kind": "DeviceClass", "metadata": {"name": "gpus"},
        "spec": {"selectors": [{"cel": {"expression": expression}}]},
    });
    let devices = ["gpu-0", "gpu-1", "gpu-2"].map(|name| json!({ "name": name }));
    let slice = json!({
        "apiVersion": "resource.k8s.io/v1", "kind": "ResourceSlice", "metadata": {"name": "gpus"},
        "spec": {
            "driver": "gpus.example.org", "allNodes": true, "devices": devices,
            "pool": {"name": "all", "generation": 1, "resourceSliceCount": 1},
        },
    });
    let create = |resource: &str, object| {
        let answer = client.post(&format!("{API}/{resource}"), object).unwrap();
        answer.success().unwrap();
    };
    create("deviceclasses", &class);
    let kperf = kperf!();
    let config = repository().join("tests/data/claims/config.yaml");
    let kubeconfig = admin(&plane);
    let words = ["run", config.to_str().unwrap(), "--kubeconfig", &kubeconfig];
    let mut running = kperf.start(&[&words[..], &["--output", "json=r.json"]].concat());
    // Publish the devices later. Otherwise, on a busy machine, the events for a claim's creation and allocation arrive
    // together, and the claim has no latency sample.
    running.until("the scheduler has tried to schedule all three pods", || {
        let pods = client
            .get("/api/v1/pods?labelSelector=app%3Dclaims")
            .unwrap();
        let is_waiting = pods.text.matches("cannot allocate all claims").count() >= 3;
        is_waiting.then_some(()).ok_or(pods.text)
    });
    create("resourceslices", &slice);
    let ran = running.end();
    for resource in ["deviceclasses", "resourceslices"] {
        let gone = client.delete(&format!("{API}/{resource}/gpus")).unwrap();
        gone.success().unwrap();
    }
    let ran = ran.expect(0);
    kperf.assert_clean(&kubeconfig, Some(&ran.run_id()));
    let report = kperf.json("r.json");
    for name in ["claim_allocation", "pod_create_to_claim_create"] {
        let times = &distribution(&report, name)["times"];
        assert_eq!(times["count"], 3, "{name}: {times:#}");
    }
    let times = &distribution(&report, "claim_allocation")["times"];
    assert!(times["min_ns"].as_u64().unwrap() > 0, "{times:#}");
}
