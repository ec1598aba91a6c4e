//! Unquoted values in inline manifests are converted only where the field cannot be a string.

use std::fs;

use kperf_tests::kperf;
use serde_json::{Value, json};

const POD: &str = "{apiVersion: v1, kind: Pod, metadata: {name: pod-$unique, labels: {readOnly: yes}}, spec: {\
    containers: [{name: app, image: app, args: [0400], volumeMounts: [{name: keys, mountPath: /keys, readOnly: yes}]}], \
    volumes: [{name: keys, secret: {secretName: keys, defaultMode: 0400}}]}}";

/// `file` must create one pod, in addition to the pod of its `setup`.
#[track_caller]
fn assert_pods_are_converted(file: &str) {
    let kperf = kperf!();
    kperf.write(
        "test.yaml",
        &format!("setup: [{{manifest: &pod {POD}}}]\n{file}"),
    );
    let sim = kperf.start_sim(&["--objects", "nodes=1,pods=10", "--audit-log", "audit.log"]);
    let output = kperf.run(&[
        "run",
        "test.yaml",
        &format!("--kubeconfig={}", sim.kubeconfig()),
    ]);
    let pods: Vec<Value> = fs::read_to_string(kperf.path("audit.log"))
        .unwrap()
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok())
        .filter(|event| !event["requestURI"].to_string().contains("dryRun"))
        .map(|mut event| event["requestObject"].take())
        .filter(|object| object["kind"] == "Pod")
        .collect();
    assert_eq!(pods.len(), 2, "{output:?}");
    for pod in pods {
        let container = &pod["spec"]["containers"][0];
        assert_eq!(pod["spec"]["volumes"][0]["secret"]["defaultMode"], 256);
        assert_eq!(container["volumeMounts"][0]["readOnly"], true);
        assert_eq!(container["args"], json!(["0400"]));
        assert_eq!(pod["metadata"]["labels"]["readOnly"], "yes");
    }
}

#[test]
fn converts_manifests_of_profiles() {
    assert_pods_are_converted(
        "version: 1\nspecs: [{total: 1, requests: [{request: {verb: create, manifest: *pod}}]}]",
    );
}

#[test]
fn converts_manifests_of_benchmark_files() {
    assert_pods_are_converted(
        "operator: kubelet\ncount: 1\nrate: 10\nmanifest: *pod\nready: {condition: Ready}",
    );
}
