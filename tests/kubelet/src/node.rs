//! Registers nodes and renews their leases.

use std::{
    collections::BTreeMap,
    net::Ipv4Addr,
    path::PathBuf,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, ensure};
use kperf_control_plane::Client;
use serde_json::{Value, json};

use crate::{
    ip_allocation::AddressBlock,
    kube_api::{self, PatchType},
};

const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases";

const SCHEDULABLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Configures a kubelet's nodes: their number, labels, taints and installed programs.
#[derive(Clone, Debug, Default)]
pub struct Nodes {
    pub(crate) count: u8,
    pub(crate) prefix: String,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) taints: Vec<Value>,
    pub(crate) programs: BTreeMap<String, PathBuf>,
}

impl Nodes {
    /// Nodes named `node-0`, `node-1`, …, assigned round-robin to the zones `zone-a`, `zone-b` and `zone-c`.
    pub fn new(count: u8) -> Self {
        Self {
            count,
            prefix: "node".to_owned(),
            ..Self::default()
        }
    }

    /// Sets the prefix of the node names.
    pub fn name_prefix(mut self, prefix: impl Into<String>) -> Self {
        self.prefix = prefix.into();
        self
    }

    /// Adds a label to all nodes.
    pub fn label(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.labels.insert(key.into(), value.into());
        self
    }

    /// Adds a `NoSchedule` taint to all nodes.
    pub fn taint(mut self, key: &str, value: &str) -> Self {
        let taint = json!({"key": key, "value": value, "effect": "NoSchedule"});
        self.taints.push(taint);
        self
    }

    /// Maps a command name to a binary, as if it were installed in every image. Other names are looked up in the test
    /// process's `PATH`.
    pub fn program(mut self, name: impl Into<String>, path: impl Into<PathBuf>) -> Self {
        self.programs.insert(name.into(), path.into());
        self
    }

    fn name(&self, index: u8) -> String {
        format!("{}-{index}", self.prefix)
    }
}

/// A registered node.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) address: Ipv4Addr,
}

pub(crate) fn register(
    client: &Client,
    nodes: &Nodes,
    block: &AddressBlock,
) -> anyhow::Result<Vec<Node>> {
    (0..nodes.count)
        .map(|index| {
            let node = Node {
                name: nodes.name(index),
                address: block.node_address(index)?,
            };
            let object = node_object(
                &node,
                nodes,
                ["zone-a", "zone-b", "zone-c"][usize::from(index % 3)],
            );
            let lease = json!({
                "apiVersion": "coordination.k8s.io/v1",
                "kind": "Lease",
                "metadata": {"name": node.name},
                "spec": {
                    "holderIdentity": node.name,
                    "leaseDurationSeconds": 40,
                    "renewTime": kube_api::now_micro(),
                },
            });
            for (path, object) in [(LEASES, &lease), ("/api/v1/nodes", &object)] {
                client
                    .post(path, object)?
                    .error_for_status()
                    .with_context(|| format!("cannot register node {}", node.name))?;
            }
            Ok(node)
        })
        .collect()
}

/// Waits until all nodes are schedulable. A new node is tainted until a controller sees that it is ready.
pub(crate) fn wait_until_schedulable(client: &Client, nodes: &[Node]) -> anyhow::Result<()> {
    let deadline = Instant::now() + SCHEDULABLE_TIMEOUT;
    for node in nodes {
        let path = format!("/api/v1/nodes/{}", node.name);
        loop {
            let object = client.get(&path)?.error_for_status()?.json();
            let is_tainted = kube_api::list(&object["spec"]["taints"])
                .iter()
                .any(|taint| taint["key"] == "node.kubernetes.io/not-ready");
            if !is_tainted {
                break;
            }
            ensure!(
                Instant::now() < deadline,
                "node {} still has the not-ready taint; check that the controller manager is running",
                node.name
            );
            thread::sleep(Duration::from_millis(100));
        }
    }
    Ok(())
}

pub(crate) fn renew_leases(client: &Client, nodes: &[Node]) -> anyhow::Result<()> {
    for node in nodes {
        let renewed = json!({"spec": {"renewTime": kube_api::now_micro()}});
        let path = format!("{LEASES}/{}", node.name);
        kube_api::patch(client, &path, PatchType::Merge, &renewed)?.error_for_status()?;
    }
    Ok(())
}

fn node_object(node: &Node, nodes: &Nodes, zone: &str) -> Value {
    let resources =
        json!({"cpu": "32", "memory": "256Gi", "ephemeral-storage": "100Gi", "pods": "110"});
    let mut labels = json!({
        "kubernetes.io/arch": "amd64",
        "kubernetes.io/hostname": node.name,
        "kubernetes.io/os": "linux",
        "topology.kubernetes.io/region": "region",
        "topology.kubernetes.io/zone": zone,
    });
    for (key, value) in &nodes.labels {
        labels[key.as_str()] = json!(value);
    }
    let now = kube_api::now();
    let condition = |kind: &str, status: &str, reason: &str| {
        json!({
            "type": kind, "status": status, "reason": reason,
            "lastHeartbeatTime": now, "lastTransitionTime": now,
        })
    };
    json!({
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": node.name, "labels": labels},
        "spec": {"taints": nodes.taints},
        "status": {
            "allocatable": resources,
            "capacity": resources,
            "addresses": [
                {"type": "InternalIP", "address": node.address},
                {"type": "Hostname", "address": node.name},
            ],
            "conditions": [
                condition("MemoryPressure", "False", "KubeletHasSufficientMemory"),
                condition("DiskPressure", "False", "KubeletHasNoDiskPressure"),
                condition("PIDPressure", "False", "KubeletHasSufficientPID"),
                condition("Ready", "True", "KubeletReady"),
            ],
        },
    })
}
