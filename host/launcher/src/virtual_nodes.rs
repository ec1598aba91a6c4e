//! Virtual nodes: Node objects whose kubelet kwok simulates.

use anyhow::Context as _;
use serde_json::{Value, json};

use crate::Connection;

/// The name of a virtual node. It matches the simulator's naming, so that one profile works with both.
pub fn node_name(index: u32) -> String {
    format!("node-{index}")
}

pub(crate) fn create(admin: &Connection, index: u32) -> anyhow::Result<()> {
    let name = node_name(index);
    admin
        .post("/api/v1/nodes", &node(&name))?
        .json()
        .with_context(|| format!("cannot create the virtual node {name}"))?;
    Ok(())
}

/// Whether every node meets `condition`.
pub(crate) fn all(admin: &Connection, condition: fn(&Value) -> bool) -> anyhow::Result<bool> {
    let nodes = admin.get("/api/v1/nodes")?.json()?;
    Ok(nodes["items"]
        .as_array()
        .into_iter()
        .flatten()
        .all(condition))
}

pub(crate) fn is_ready(node: &Value) -> bool {
    node["status"]["conditions"]
        .as_array()
        .into_iter()
        .flatten()
        .any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

/// A new node has the taint `not-ready` until the controller manager has seen it ready.
pub(crate) fn is_schedulable(node: &Value) -> bool {
    node["spec"]["taints"].as_array().is_none_or(Vec::is_empty)
}

/// A Node as in the kwok documentation, but without the taint: there are no real nodes for pods to prefer.
fn node(name: &str) -> Value {
    let resources = json!({ "cpu": "32", "memory": "256Gi", "pods": "110" });
    json!({
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": name,
            "annotations": {
                "kwok.x-k8s.io/node": "fake",
                "node.alpha.kubernetes.io/ttl": "0",
            },
            "labels": {
                "type": "kwok",
                "kubernetes.io/arch": "amd64",
                "kubernetes.io/hostname": name,
                "kubernetes.io/os": "linux",
                "kubernetes.io/role": "agent",
                "node-role.kubernetes.io/agent": "",
            },
        },
        "status": { "allocatable": resources, "capacity": resources },
    })
}
