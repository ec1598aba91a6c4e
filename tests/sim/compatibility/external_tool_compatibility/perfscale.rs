//! perfscale's files, with the behaviour of KubeVirt's controllers and of Prometheus.

use std::sync::{Arc, Mutex};

use kperf_control_plane::Client;
use kperf_tests::{kperf, report_assertions::metric};
use serde_json::json;

use super::http_mock::{Action, serve};

const VMIS: &str = "/apis/kubevirt.io/v1/namespaces/guests/virtualmachineinstances";

/// virt-controller sets the phase Failed if the pod of a deleted VMI is gone before virt-handler has reported.
#[test]
fn deleted_vmi_that_ends_as_failed_is_no_failure() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects=nodes=2,pods=0,kubevirt=true"]);
    let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
    let vmi = json!({"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachineInstance",
        "metadata": {"name": "guest-{{.replica}}", "finalizers": ["example.com/test"]}, "spec": {"domain": {"devices": {}}}});
    kperf.write("vmi.yaml", &vmi.to_string());
    let workload = json!({"name": "guests", "type": "steady-state", "count": 1, "churn": 1, "timeout": "8s",
        "minChurnSleep": "1s", "object": {"templateFile": "vmi.yaml", "inputVars": {"namespace": "guests"}}});
    kperf.write("workload.yaml", &workload.to_string());
    let mut run = kperf.start(&[
        "run",
        "workload.yaml",
        "--output=json=r.json",
        "--kubeconfig",
        sim.kubeconfig(),
    ]);
    let mut failed = 0;
    kperf_tests::eventually("the deletion of all VMIs", || {
        let list = client.get(VMIS).unwrap().json();
        let vmis = list["items"].as_array().cloned().unwrap_or_default();
        for vmi in vmis
            .iter()
            .filter(|vmi| vmi["status"]["phase"] == "Succeeded")
        {
            let path = format!("{VMIS}/{}", vmi["metadata"]["name"].as_str().unwrap());
            for patch in [
                json!({"status": {"phase": "Failed"}}),
                json!({"metadata": {"finalizers": null}}),
            ] {
                client
                    .merge_patch(&path, &patch)
                    .unwrap()
                    .error_for_status()
                    .unwrap();
            }
            failed += 1;
        }
        (failed > 1 && vmis.is_empty())
            .then_some(())
            .ok_or(run.stderr())
    });
    let _ = run.wait().assert_exit_code(0);
    let report = kperf.json("r.json");
    assert!(metric(&report, "creation_rate", &[("cycle", "1")]).is_some());
    for distribution in report["distributions"].as_array().unwrap() {
        let name = distribution["name"].as_str().unwrap();
        assert!(
            !name.ends_with("_failed") && !name.ends_with("_succeeded"),
            "{name}"
        );
    }
}

#[test]
fn timeout_names_the_awaited_condition_and_the_cause() {
    let kperf = kperf!();
    let condition = |kind, message| json!({"type": kind, "status": "False", "message": message});
    let conditions = [
        condition("Ready", "not yet scheduled"),
        condition("PodScheduled", "the claim is missing"),
    ];
    // No controller replaces the status of a VMI without a valid spec.
    let vmi = json!({"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachineInstance",
        "metadata": {"name": "guest"}, "status": {"phase": "Unknown", "conditions": conditions}});
    kperf.write("vmi.yaml", &vmi.to_string());
    let workload = json!({"name": "guests", "type": "burst", "count": 1, "timeout": "1s",
        "object": {"templateFile": "vmi.yaml", "inputVars": {"namespace": "guests"}}});
    kperf.write("workload.yaml", &workload.to_string());
    let _ = kperf
        .run(&[
            "run",
            "workload.yaml",
            "--output=json=r.json",
            "--sim=nodes=0,pods=0,kubevirt=true",
        ])
        .assert_exit_code(3);
    let findings = kperf.json("r.json")["findings"].to_string();
    for expected in [
        "the run waited for `/status/phase one-of",
        "guest: the claim is missing",
    ] {
        assert!(findings.contains(expected), "{findings}");
    }
}

/// `increase` cannot see the requests between the start of its range and the first scrape in it.
#[test]
fn audit_reaches_back_to_the_scrape_before_its_window() {
    let bodies = Arc::new(Mutex::new(Vec::new()));
    let received = Arc::clone(&bodies);
    let url = serve(move |request| {
        received.lock().unwrap().push(request.body.clone());
        let data = json!({"resultType": "vector", "result": [{"metric": {}, "value": [1, "1"]}]});
        Action::Respond(200, json!({"status": "success", "data": data}).to_string())
    });
    let kperf = kperf!();
    let input = json!({"prometheusScrapeInterval": 20_000_000_000_u64, "thresholdExpectations": {"CREATE-pods-count": {"value": 5}}});
    kperf.write("input.json", &input.to_string());
    let audit = format!(
        "audit --prometheus={url} --queries=input.json --start=1767225600 --end=1767225900"
    );
    let _ = kperf
        .run(&Vec::from_iter(audit.split(' ')))
        .assert_exit_code(0);
    let bodies = bodies.lock().unwrap();
    let query = bodies.iter().find(|body| body.contains("CREATE")).unwrap();
    assert!(
        query.contains("%5B320s%5D") && query.contains("time=1767225900"),
        "{query}"
    );
}
