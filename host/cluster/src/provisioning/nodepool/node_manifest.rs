//! Builds the manifest of a virtual node.

use serde_json::{Value, json};

use super::{
    names::{CONTROLLER_LABEL, POOL_LABEL, TAINT_KEY, TAINT_VALUE, TYPE_LABEL, TYPE_VALUE},
    spec::PoolSpec,
};

/// Builds the node at `index`. It matches kperf's nodes, plus a label for the controller that simulates it.
pub(super) fn manifest(spec: &PoolSpec, index: u32) -> Value {
    let name = spec.node_name(index);
    let mut labels = json!({
        "beta.kubernetes.io/arch": "amd64",
        "beta.kubernetes.io/os": "linux",
        "kubernetes.io/arch": "amd64",
        "kubernetes.io/hostname": name,
        "kubernetes.io/os": "linux",
        "kubernetes.io/role": "agent",
        "node-role.kubernetes.io/agent": "",
        "node.kubernetes.io/exclude-from-external-load-balancers": "true",
        // Without this label, the state of virtual nodes would affect the eviction rate for failed real nodes.
        "node.kubernetes.io/exclude-disruption": "true",
        "kubernetes.azure.com/managed": "false",
    });
    for (key, value) in &spec.node_labels {
        labels[key.as_str()] = json!(value);
    }
    // Set these labels last, so that user labels cannot override them: nodes are looked up by them.
    labels[TYPE_LABEL] = json!(TYPE_VALUE);
    labels[POOL_LABEL] = json!(spec.name);
    labels[CONTROLLER_LABEL] = json!(spec.controller_name(index));
    let mut object = json!({
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": name,
            "annotations": {
                "node.alpha.kubernetes.io/ttl": "0",
                "kwok.x-k8s.io/node": "fake",
                "kwok.x-k8s.io/manage": name,
            },
            "labels": labels,
        },
        "spec": {"taints": [{"key": TAINT_KEY, "value": TAINT_VALUE, "effect": "NoSchedule"}]},
        "status": status(spec),
    });
    if !spec.shared_provider_id.is_empty() {
        object["spec"]["providerID"] = json!(spec.shared_provider_id);
    }
    object
}

fn status(spec: &PoolSpec) -> Value {
    let capacity = json!({
        "cpu": spec.cpu.to_string(),
        "memory": format!("{}Gi", spec.memory_gib),
        "pods": spec.max_pods.to_string(),
    });
    json!({
        "allocatable": capacity,
        "capacity": capacity,
        "nodeInfo": {
            "architecture": "amd64", "bootID": "", "containerRuntimeVersion": "kwok", "kernelVersion": "",
            "kubeProxyVersion": "fake", "kubeletVersion": "fake", "machineID": "", "operatingSystem": "linux",
            "osImage": "", "systemUUID": "",
        },
    })
}

#[cfg(test)]
mod tests;
