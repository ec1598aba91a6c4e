//! `WaitForControlledPodsRunning` for an operator's kind. The test acts as the operator.

use kperf_control_plane::Client;
use kperf_tests::{ProcessOutput, kperf};
use serde_json::{Value, json};

fn pod_template(image: &str) -> Value {
    json!({"spec": {"containers": [{"name": "c", "image": image}]}})
}

/// Creates an object that specifies two pods with the image `new`, waits, deletes the object, and waits again.
fn run(kind: &str, images: &[&str], timeout: &str) -> ProcessOutput {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "nodes=2,pods=0"]);
    let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
    let plural = format!("{}s", kind.to_lowercase());
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let definition = json!({"metadata": {"name": format!("{plural}.example.com")}, "spec": {"group": "example.com",
        "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
        "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}]}});
    let definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    client
        .post(definitions, &definition)
        .unwrap()
        .error_for_status()
        .unwrap();

    let owner = json!({"apiVersion": "example.com/v1", "kind": kind, "metadata": {"name": "{{.Name}}", "labels": {"a": "b"}},
        "spec": {"replicas": 2, "template": pod_template("new")}});
    kperf.write("owner.yaml", &owner.to_string());
    let wait = |params: Value| json!({"measurements": [{"method": "WaitForControlledPodsRunning", "identifier": "w", "params": params}]});
    let scale = |replicas: u32| {
        json!({"phases": [{"namespaceRange": {"min": 1, "max": 1}, "replicasPerNamespace": replicas,
        "tuningSet": "q", "objectBundle": [{"basename": "o", "objectTemplatePath": "owner.yaml"}]}]})
    };
    let start = json!({"action": "start", "apiVersion": "example.com/v1", "kind": kind, "labelSelector": "a = b", "operationTimeout": timeout});
    let gather = wait(json!({"action": "gather"}));
    let mut steps = vec![wait(start), scale(1), gather.clone()];
    if images == ["new", "new"] {
        steps.extend([scale(0), gather]);
    }
    let config =
        json!({"name": "t", "tuningSets": [{"name": "q", "qpsLoad": {"qps": 50}}], "steps": steps});
    kperf.write("config.yaml", &config.to_string());

    let mut program = kperf.start(&[
        "run",
        "config.yaml",
        "--kubeconfig",
        sim.kubeconfig(),
        "--keep",
    ]);
    let metadata = program.wait_until("the owner", || {
        let list = client
            .get(&format!("/apis/example.com/v1/{plural}"))
            .unwrap()
            .json();
        list.pointer("/items/0/metadata")
            .cloned()
            .ok_or_else(|| list.to_string())
    });
    let reference = json!({"apiVersion": "example.com/v1", "kind": kind, "name": metadata["name"], "uid": metadata["uid"], "controller": true});
    let pods = format!(
        "/api/v1/namespaces/{}/pods",
        metadata["namespace"].as_str().unwrap()
    );
    for image in images {
        let mut pod = pod_template(image);
        pod["metadata"] = json!({"generateName": "p-", "ownerReferences": [reference]});
        client
            .post(&pods, &pod)
            .unwrap()
            .error_for_status()
            .unwrap();
    }
    let output = program.wait();
    if output.code == Some(0) {
        assert_eq!(client.get(&pods).unwrap().json()["items"], json!([]));
    }
    output
}

/// An operator's `StatefulSet` need not have the status of the built-in kind.
#[test]
fn waits_for_pods_controlled_by_custom_resources() {
    for kind in ["Trainer", "StatefulSet"] {
        run(kind, &["new", "new"], "1m").assert_exit_code(0);
    }
}

#[test]
fn missing_or_outdated_pods_fail_the_test() {
    for images in [&["new"][..], &["new", "old"]] {
        let output = run("Trainer", images, "3s").assert_exit_code(3);
        assert!(
            output.text().contains("1 of 1 Trainers were missing pods"),
            "{}",
            output.stdout
        );
    }
}
