use serde_json::json;

use super::*;
use crate::api::json_accessors::is_node_ready;

#[test]
fn node_manifest_matches_kperf() {
    let mut spec = PoolSpec::new("example");
    spec.shared_provider_id = "cloud://x".into();
    spec.node_labels.insert("team".into(), "blue".into());
    let node = manifest(&spec, 7);
    assert_eq!(
        node,
        json!({
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {
                "name": "example-7",
                "annotations": {
                    "node.alpha.kubernetes.io/ttl": "0",
                    "kwok.x-k8s.io/node": "fake",
                    "kwok.x-k8s.io/manage": "example-7",
                },
                "labels": {
                    "beta.kubernetes.io/arch": "amd64",
                    "beta.kubernetes.io/os": "linux",
                    "kubernetes.io/arch": "amd64",
                    "kubernetes.io/os": "linux",
                    "kubernetes.io/hostname": "example-7",
                    "kubernetes.io/role": "agent",
                    "node-role.kubernetes.io/agent": "",
                    "node.kubernetes.io/exclude-from-external-load-balancers": "true",
                    "node.kubernetes.io/exclude-disruption": "true",
                    "kubernetes.azure.com/managed": "false",
                    "type": "kperf-virtualnodes",
                    "alpha.kperf.io/nodepool": "example",
                    "kperf-host.io/nodepool-controller": "example-0",
                    "team": "blue",
                },
            },
            "spec": {
                "taints": [{"key": "kperf.io/nodepool", "value": "fake", "effect": "NoSchedule"}],
                "providerID": "cloud://x",
            },
            "status": {
                "allocatable": {"cpu": "8", "memory": "16Gi", "pods": "110"},
                "capacity": {"cpu": "8", "memory": "16Gi", "pods": "110"},
                "nodeInfo": {
                    "architecture": "amd64", "bootID": "", "containerRuntimeVersion": "kwok",
                    "kernelVersion": "", "kubeProxyVersion": "fake", "kubeletVersion": "fake",
                    "machineID": "", "operatingSystem": "linux", "osImage": "", "systemUUID": "",
                },
            },
        })
    );
}

#[test]
fn node_is_ready_only_if_ready_condition_is_true() {
    let node_with_status =
        |status: &str| json!({"status": {"conditions": [{"type": "Ready", "status": status}]}});
    assert!(is_node_ready(&node_with_status("True")));
    assert!(!is_node_ready(&node_with_status("Unknown")));
    assert!(!is_node_ready(&json!({})));
}
