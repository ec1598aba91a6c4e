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

/// The protobuf field numbers, each named after its message and its field.
mod field {
    pub(super) const OBJECT_METADATA: u64 = 1;
    pub(super) const OBJECT_SPEC: u64 = 2;
    pub(super) const OBJECT_STATUS: u64 = 3;

    pub(super) const META_NAME: u64 = 1;
    pub(super) const META_NAMESPACE: u64 = 3;
    pub(super) const META_RESOURCE_VERSION: u64 = 6;
    pub(super) const META_LABELS: u64 = 11;
    pub(super) const META_OWNER_REFERENCES: u64 = 13;

    pub(super) const OWNER_KIND: u64 = 1;
    pub(super) const OWNER_NAME: u64 = 3;
    pub(super) const OWNER_UID: u64 = 4;
    pub(super) const OWNER_API_VERSION: u64 = 5;

    pub(super) const NODE_SPEC_UNSCHEDULABLE: u64 = 4;
    pub(super) const NODE_SPEC_TAINTS: u64 = 5;
    pub(super) const TAINT_KEY: u64 = 1;
    pub(super) const TAINT_EFFECT: u64 = 3;

    pub(super) const NODE_STATUS_CAPACITY: u64 = 1;
    pub(super) const NODE_STATUS_ALLOCATABLE: u64 = 2;
    pub(super) const NODE_STATUS_CONDITIONS: u64 = 4;
    pub(super) const NODE_STATUS_ADDRESSES: u64 = 5;
    pub(super) const NODE_STATUS_IMAGES: u64 = 8;
    pub(super) const MAP_KEY: u64 = 1;
    pub(super) const MAP_VALUE: u64 = 2;
    pub(super) const QUANTITY_STRING: u64 = 1;
    pub(super) const CONDITION_TYPE: u64 = 1;
    pub(super) const CONDITION_STATUS: u64 = 2;
    pub(super) const CONDITION_REASON: u64 = 5;
    pub(super) const CONDITION_MESSAGE: u64 = 6;
    pub(super) const ADDRESS_TYPE: u64 = 1;
    pub(super) const ADDRESS_ADDRESS: u64 = 2;
    pub(super) const IMAGE_NAMES: u64 = 1;
    pub(super) const IMAGE_SIZE_BYTES: u64 = 2;

    pub(super) const LEASE_HOLDER_IDENTITY: u64 = 1;
    pub(super) const LEASE_DURATION: u64 = 2;
    pub(super) const LEASE_RENEW_TIME: u64 = 4;
    pub(super) const TIME_SECONDS: u64 = 1;
    pub(super) const TIME_NANOS: u64 = 2;
}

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
        let metadata = Message::new().string(field::META_NAME, name);
        match &*self.run {
            "" => metadata,
            run => metadata.entry(field::META_LABELS, "kperf-host.io/run", run),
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
            .entry(field::META_LABELS, "kubernetes.io/hostname", name)
            .entry(
                field::META_LABELS,
                "node.kubernetes.io/exclude-from-external-load-balancers",
                "true",
            )
            // The nodes become NotReady after the load. If they counted as an outage, evictions from failed real nodes would slow or stop.
            .entry(
                field::META_LABELS,
                "node.kubernetes.io/exclude-disruption",
                "true",
            );
        // Many DaemonSets tolerate all taints of only one effect.
        let taint = |effect| {
            Message::new()
                .string(field::TAINT_KEY, "kperf-host.io/kubelets")
                .string(field::TAINT_EFFECT, effect)
        };
        // Autoscalers ignore taints, but by default count only schedulable nodes as capacity. Without the matching taint, the
        // node lifecycle controller would patch every node.
        let cordon = Message::new()
            .string(field::TAINT_KEY, "node.kubernetes.io/unschedulable")
            .string(field::TAINT_EFFECT, "NoSchedule");
        let spec = Message::new()
            .integer(field::NODE_SPEC_UNSCHEDULABLE, 1)
            .message(field::NODE_SPEC_TAINTS, &taint("NoSchedule"))
            .message(field::NODE_SPEC_TAINTS, &taint("NoExecute"))
            .message(field::NODE_SPEC_TAINTS, &cordon);
        let address = Message::new()
            .string(field::ADDRESS_TYPE, "Hostname")
            .string(field::ADDRESS_ADDRESS, name);
        let status = self
            .node_status
            .clone()
            .message(field::NODE_STATUS_ADDRESSES, &address);
        let node = Message::new()
            .message(field::OBJECT_METADATA, &metadata)
            .message(field::OBJECT_SPEC, &spec)
            .message(field::OBJECT_STATUS, &status);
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
            .string(field::META_NAMESPACE, "kube-node-lease")
            .string(field::META_RESOURCE_VERSION, &node.lease_version);
        if !node.uid.is_empty() {
            let owner = Message::new()
                .string(field::OWNER_KIND, "Node")
                .string(field::OWNER_NAME, name)
                .string(field::OWNER_UID, &node.uid)
                .string(field::OWNER_API_VERSION, "v1");
            metadata = metadata.message(field::META_OWNER_REFERENCES, &owner);
        }
        let unix_ns = self.unix_ns(elapsed_ns);
        let renew_time = Message::new()
            .integer(field::TIME_SECONDS, unix_ns / SECOND_NS)
            .integer(field::TIME_NANOS, unix_ns % SECOND_NS / 1000 * 1000);
        let spec = Message::new()
            .string(field::LEASE_HOLDER_IDENTITY, name)
            .integer(field::LEASE_DURATION, LEASE_DURATION_SECONDS)
            .message(field::LEASE_RENEW_TIME, &renew_time);
        let lease = Message::new()
            .message(field::OBJECT_METADATA, &metadata)
            .message(field::OBJECT_SPEC, &spec);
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
        let quantity = Message::new().string(field::QUANTITY_STRING, amount);
        let entry = Message::new()
            .string(field::MAP_KEY, resource)
            .message(field::MAP_VALUE, &quantity);
        status = status
            .message(field::NODE_STATUS_CAPACITY, &entry)
            .message(field::NODE_STATUS_ALLOCATABLE, &entry);
    }
    for (kind, value, reason) in CONDITIONS {
        let condition = Message::new()
            .string(field::CONDITION_TYPE, kind)
            .string(field::CONDITION_STATUS, value)
            .string(field::CONDITION_REASON, reason)
            .string(
                field::CONDITION_MESSAGE,
                "simulated node: no kubelet is running",
            );
        status = status.message(field::NODE_STATUS_CONDITIONS, &condition);
    }
    for number in 0..IMAGE_COUNT {
        let name = format!("registry.example/team-{}/image-{number}", number % 7);
        let image = Message::new()
            .string(field::IMAGE_NAMES, &format!("{name}@sha256:{number:064x}"))
            .string(field::IMAGE_NAMES, &format!("{name}:v1.{number}.0"))
            .integer(field::IMAGE_SIZE_BYTES, 50_000_000 + u64::from(number));
        status = status.message(field::NODE_STATUS_IMAGES, &image);
    }
    status
}
