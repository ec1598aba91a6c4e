//! The objects that kubelets write, and the paths that they watch.

use kperf_formats::rfc3339;
use kperf_sdk::generator::prelude::*;

use crate::Node;

pub(crate) const NODES: &str = "/api/v1/nodes";
pub(crate) const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases";
/// Number of watches of a node without pods.
pub(crate) const BASE_WATCH_COUNT: u32 = 3;
/// Kubelets report at most this many images, which make up most of a Node object's size.
const IMAGE_COUNT: u32 = 50;
/// Placeholder for the node name.
const NAME_PLACEHOLDER: &str = "$name";

/// Builds the request bodies of a run.
pub(crate) struct ObjectBuilder {
    /// Common prefix of all node names.
    prefix: String,
    labels: Value,
    /// The JSON of a node, split at each occurrence of its name.
    node_parts: Vec<String>,
    /// Start of the phase, in nanoseconds since the Unix epoch. Plugins have no clock, so this is `None` until a
    /// response contains a timestamp.
    start_unix_ns: Option<u64>,
}

impl ObjectBuilder {
    pub(crate) fn new(run: &str, digest: u32) -> Self {
        // `kperf-host cleanup` finds the objects by this label.
        let labels = match run {
            "" => json!({}),
            run => json!({"kperf-host.io/run": run}),
        };
        Self {
            prefix: format!("kubelet-{digest:08x}"),
            node_parts: split_at_name(&node(&labels).to_string()),
            labels,
            start_unix_ns: None,
        }
    }

    pub(crate) fn name(&self, number: u32) -> String {
        format!("{}-{number}", self.prefix)
    }

    /// Derives the phase's start time from a server timestamp that was received `elapsed_ns` into the phase.
    pub(crate) fn sync_clock(&mut self, rfc3339: &str, elapsed_ns: u64) {
        if self.start_unix_ns.is_none() {
            let now_ns = rfc3339::parse_unix_ns(rfc3339);
            self.start_unix_ns = now_ns.map(|now_ns| now_ns.saturating_sub(elapsed_ns));
        }
    }

    fn unix_ns(&self, elapsed_ns: u64) -> u64 {
        self.start_unix_ns.unwrap_or_default() + elapsed_ns
    }

    /// Formats a timestamp with microsecond precision, which leases require.
    fn micro_time(&self, elapsed_ns: u64) -> String {
        let unix_us = self.unix_ns(elapsed_ns) / 1000;
        let seconds = rfc3339::format_seconds(u128::from(unix_us / 1_000_000));
        format!(
            "{}.{:06}Z",
            seconds.trim_end_matches('Z'),
            unix_us % 1_000_000
        )
    }

    pub(crate) fn node(&self, name: &str) -> String {
        self.node_parts.join(name)
    }

    pub(crate) fn status(&self, elapsed_ns: u64) -> String {
        let now = rfc3339::format_seconds(u128::from(self.unix_ns(elapsed_ns) / 1_000_000_000));
        let conditions =
            CONDITIONS.map(|(kind, ..)| json!({"type": kind, "lastHeartbeatTime": now}));
        json!({"status": {"conditions": conditions}}).to_string()
    }

    pub(crate) fn lease(&self, name: &str, node: &Node, elapsed_ns: u64) -> String {
        let mut lease = json!({
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": {"name": name, "namespace": "kube-node-lease", "labels": self.labels},
            "spec": {"holderIdentity": name, "leaseDurationSeconds": 40, "renewTime": self.micro_time(elapsed_ns)},
        });
        if !node.lease_version.is_empty() {
            lease["metadata"]["resourceVersion"] = json!(node.lease_version);
        }
        if !node.uid.is_empty() {
            let owner = json!({"apiVersion": "v1", "kind": "Node", "name": name, "uid": node.uid});
            lease["metadata"]["ownerReferences"] = json!([owner]);
        }
        lease.to_string()
    }

    pub(crate) fn renewal(&self, elapsed_ns: u64) -> String {
        json!({"spec": {"renewTime": self.micro_time(elapsed_ns)}}).to_string()
    }
}

/// Type, status and reason.
const CONDITIONS: [(&str, &str, &str); 4] = [
    ("MemoryPressure", "False", "KubeletHasSufficientMemory"),
    ("DiskPressure", "False", "KubeletHasNoDiskPressure"),
    ("PIDPressure", "False", "KubeletHasSufficientPID"),
    ("Ready", "True", "KubeletReady"),
];

fn split_at_name(node: &str) -> Vec<String> {
    node.split(NAME_PLACEHOLDER).map(str::to_owned).collect()
}

/// A node that controllers ignore as far as Kubernetes allows. Some fields are absent on purpose:
///
/// - The labels `kubernetes.io/os` and `kubernetes.io/arch`. DaemonSets such as kube-proxy tolerate every taint, but select nodes
///   by these labels.
/// - `spec.podCIDR`, although the node IPAM controller then allocates one. A preset range outside the cluster CIDR prevents
///   kube-controller-manager from starting, and a range shared with a real node is released when this node is deleted
///   (`pkg/controller/nodeipam/ipam/range_allocator.go`).
/// - `spec.providerID`, so that no cloud controller acts on a real instance.
fn node(labels: &Value) -> Value {
    let mut labels = labels.clone();
    labels["kubernetes.io/hostname"] = json!(NAME_PLACEHOLDER);
    labels["node.kubernetes.io/exclude-from-external-load-balancers"] = json!("true");
    // The nodes become NotReady after the load. If they counted as an outage, evictions from failed real nodes would slow or stop.
    labels["node.kubernetes.io/exclude-disruption"] = json!("true");
    // Many DaemonSets tolerate all taints of only one effect.
    let taints = ["NoSchedule", "NoExecute"]
        .map(|effect| json!({"key": "kperf-host.io/kubelets", "effect": effect}));
    let resources =
        json!({"cpu": "32", "memory": "256Gi", "ephemeral-storage": "100Gi", "pods": "110"});
    let images = (0..IMAGE_COUNT).map(|number| {
        let image = format!("registry.example/team-{}/image-{number}", number % 7);
        json!({
            "names": [format!("{image}@sha256:{number:064x}"), format!("{image}:v1.{number}.0")],
            "sizeBytes": 50_000_000 + number,
        })
    });
    let conditions = CONDITIONS.map(|(kind, status, reason)| {
        json!({"type": kind, "status": status, "reason": reason, "message": "simulated node: no kubelet is running"})
    });
    json!({
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": NAME_PLACEHOLDER, "labels": labels},
        "spec": {"taints": taints},
        "status": {
            "allocatable": resources,
            "capacity": resources,
            "addresses": [{"type": "Hostname", "address": NAME_PLACEHOLDER}],
            "conditions": conditions,
            "images": images.collect::<Vec<_>>(),
        },
    })
}

/// Returns the path of a node's watch by index: first the watches that every kubelet has, then one per ConfigMap and
/// Secret.
pub(crate) fn watch_path(name: &str, number: u32) -> String {
    let (collection, selector) = match number {
        0 => (NODES.to_owned(), format!("metadata.name%3D{name}")),
        1 => ("/api/v1/pods".to_owned(), format!("spec.nodeName%3D{name}")),
        // Headless services produce no environment variables in pods.
        2 => (
            "/api/v1/services".to_owned(),
            "spec.clusterIP%21%3DNone".to_owned(),
        ),
        object => {
            let kind = if object % 2 == 0 {
                "secrets"
            } else {
                "configmaps"
            };
            let collection = format!("/api/v1/namespaces/default/{kind}");
            (collection, format!("metadata.name%3D{name}-{object}"))
        }
    };
    format!(
        "{collection}?allowWatchBookmarks=true&fieldSelector={selector}&resourceVersion=0&watch=true"
    )
}
