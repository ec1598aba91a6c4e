//! Virtual nodes: Node objects whose kubelet kwok simulates.

use anyhow::Context as _;
use serde_json::{Value, json};

use crate::Client;

/// The name of a virtual node. It matches the simulator's naming, so that one profile works with both.
pub(crate) fn name(index: u32) -> String {
    format!("node-{index}")
}

/// Creates `count` virtual nodes.
pub(crate) fn create(client: &Client, count: u32) -> anyhow::Result<()> {
    for index in 0..count {
        client
            .post("/api/v1/nodes", &node(&name(index)))?
            .error_for_status()
            .with_context(|| format!("cannot create the virtual node {}", name(index)))?;
    }
    Ok(())
}

pub(crate) fn count_ready(client: &Client) -> anyhow::Result<usize> {
    let nodes = client.get("/api/v1/nodes")?.error_for_status()?.json();
    let items = nodes["items"].as_array().into_iter().flatten();
    Ok(items.filter(|node| is_ready(node)).count())
}

fn is_ready(node: &Value) -> bool {
    node["status"]["conditions"]
        .as_array()
        .into_iter()
        .flatten()
        .any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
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
