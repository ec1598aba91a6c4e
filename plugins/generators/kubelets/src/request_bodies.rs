//! The objects that kubelets write. Field numbers are those of `generated.proto` in `k8s.io/api` and
//! `k8s.io/apimachinery`.

use kperf_formats::rfc3339;
use kperf_sdk::generator::prelude::*;

use crate::{Node, SECOND_NS, protobuf::Message};

pub(crate) const NODES: &str = "/api/v1/nodes";
pub(crate) const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases";
/// Kubelets report at most this many images, which make up most of a Node object's size.
const IMAGE_COUNT: u32 = 50;
const LEASE_DURATION_SECONDS: u64 = 40;
/// `ObjectMeta.labels`.
const LABELS: u64 = 11;
/// `NodeSpec.unschedulable`.
const UNSCHEDULABLE: u64 = 4;

/// Builds the request bodies of a run.
pub(crate) struct ObjectBuilder {
    /// Common prefix of all node names.
    prefix: String,
    run: String,
    /// The `NodeStatus` of every node, without addresses.
    node_status: Message,
    /// Start of the phase, in nanoseconds since the Unix epoch. Plugins have no clock, so this is `None` until a
    /// response contains a timestamp.
    start_unix_ns: Option<u64>,
}

impl ObjectBuilder {
    pub(crate) fn new(run: &str, digest: u32) -> Self {
        Self {
            prefix: format!("kubelet-{digest:08x}"),
            run: run.to_owned(),
            node_status: node_status(),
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

    /// An `ObjectMeta` with the label by which `kperf-host cleanup` finds the object.
    fn metadata(&self, name: &str) -> Message {
        let metadata = Message::new().string(1, name);
        match &*self.run {
            "" => metadata,
            run => metadata.entry(LABELS, "kperf-host.io/run", run),
        }
    }

    /// A node that controllers ignore as far as Kubernetes allows. Some fields are absent on purpose:
    ///
    /// - The labels `kubernetes.io/os` and `kubernetes.io/arch`. DaemonSets such as kube-proxy tolerate every taint, but select nodes
    ///   by these labels.
    /// - `spec.podCIDR`, although the node IPAM controller then allocates one. A preset range outside the cluster CIDR prevents
    ///   kube-controller-manager from starting, and a range shared with a real node is released when this node is deleted
    ///   (`pkg/controller/nodeipam/ipam/range_allocator.go`).
    /// - `spec.providerID`, so that no cloud controller acts on a real instance.
    pub(crate) fn node(&self, name: &str) -> Vec<u8> {
        let metadata = self
            .metadata(name)
            .entry(LABELS, "kubernetes.io/hostname", name)
            .entry(
                LABELS,
                "node.kubernetes.io/exclude-from-external-load-balancers",
                "true",
            )
            // The nodes become NotReady after the load. If they counted as an outage, evictions from failed real nodes would slow or stop.
            .entry(LABELS, "node.kubernetes.io/exclude-disruption", "true");
        // Many DaemonSets tolerate all taints of only one effect.
        let taint = |effect| {
            Message::new()
                .string(1, "kperf-host.io/kubelets")
                .string(3, effect)
        };
        // Autoscalers ignore taints, but by default count only schedulable nodes as capacity. Without the matching taint, the
        // node lifecycle controller would patch every node.
        let cordon = Message::new()
            .string(1, "node.kubernetes.io/unschedulable")
            .string(3, "NoSchedule");
        let spec = Message::new()
            .integer(UNSCHEDULABLE, 1)
            .message(5, &taint("NoSchedule"))
            .message(5, &taint("NoExecute"))
            .message(5, &cordon);
        let address = Message::new().string(1, "Hostname").string(2, name);
        let status = self.node_status.clone().message(5, &address);
        let node = Message::new()
            .message(1, &metadata)
            .message(2, &spec)
            .message(3, &status);
        node.to_body("v1", "Node")
    }

    pub(crate) fn status(&self, elapsed_ns: u64) -> Vec<u8> {
        let now = rfc3339::format_seconds(u128::from(self.unix_ns(elapsed_ns) / SECOND_NS));
        let order = CONDITIONS.map(|(kind, ..)| json!({"type": kind}));
        let conditions =
            CONDITIONS.map(|(kind, ..)| json!({"type": kind, "lastHeartbeatTime": now}));
        let status = json!({"$setElementOrder/conditions": order, "conditions": conditions});
        json!({"status": status}).to_string().into_bytes()
    }

    pub(crate) fn lease(&self, name: &str, node: &Node, elapsed_ns: u64) -> Vec<u8> {
        let mut metadata = self
            .metadata(name)
            .string(3, "kube-node-lease")
            .string(6, &node.lease_version);
        if !node.uid.is_empty() {
            let owner = Message::new()
                .string(1, "Node")
                .string(3, name)
                .string(4, &node.uid)
                .string(5, "v1");
            metadata = metadata.message(13, &owner);
        }
        let unix_ns = self.unix_ns(elapsed_ns);
        let renew_time = Message::new()
            .integer(1, unix_ns / SECOND_NS)
            .integer(2, unix_ns % SECOND_NS / 1000 * 1000);
        let spec = Message::new()
            .string(1, name)
            .integer(2, LEASE_DURATION_SECONDS)
            .message(4, &renew_time);
        let lease = Message::new().message(1, &metadata).message(2, &spec);
        lease.to_body("coordination.k8s.io/v1", "Lease")
    }

    pub(crate) fn renewal(&self, elapsed_ns: u64) -> Vec<u8> {
        let patch = json!({"spec": {"renewTime": self.micro_time(elapsed_ns)}});
        patch.to_string().into_bytes()
    }
}

/// Type, status and reason.
const CONDITIONS: [(&str, &str, &str); 4] = [
    ("MemoryPressure", "False", "KubeletHasSufficientMemory"),
    ("DiskPressure", "False", "KubeletHasNoDiskPressure"),
    ("PIDPressure", "False", "KubeletHasSufficientPID"),
    ("Ready", "True", "KubeletReady"),
];

fn node_status() -> Message {
    let mut status = Message::new();
    // Autoscalers add up the cores and the memory of all nodes, for replica counts and for cluster limits.
    for (resource, amount) in [
        ("cpu", "1"),
        ("memory", "1Gi"),
        ("ephemeral-storage", "100Gi"),
        ("pods", "110"),
    ] {
        let quantity = Message::new().string(1, amount);
        let entry = Message::new().string(1, resource).message(2, &quantity);
        // `capacity` and `allocatable`.
        status = status.message(1, &entry).message(2, &entry);
    }
    for (kind, value, reason) in CONDITIONS {
        let condition = Message::new()
            .string(1, kind)
            .string(2, value)
            .string(5, reason)
            .string(6, "simulated node: no kubelet is running");
        status = status.message(4, &condition);
    }
    for number in 0..IMAGE_COUNT {
        let name = format!("registry.example/team-{}/image-{number}", number % 7);
        let image = Message::new()
            .string(1, &format!("{name}@sha256:{number:064x}"))
            .string(1, &format!("{name}:v1.{number}.0"))
            .integer(2, 50_000_000 + u64::from(number));
        status = status.message(8, &image);
    }
    status
}
