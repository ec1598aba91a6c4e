//! Names, labels and defaults that others rely on: kperf's, unless they would clash.

use serde_json::Value;

use crate::api::ApiFailure;

/// Namespace of the controllers of all pools.
pub const NAMESPACE: &str = "virtualnodes-kperf-io";
/// On every virtual node, with the value [`TYPE`].
pub const TYPE_LABEL: &str = "type";
pub const TYPE: &str = "kperf-virtualnodes";
/// On everything of a pool, with the pool's name.
pub const POOL_LABEL: &str = "alpha.kperf.io/nodepool";
/// Keeps real pods off virtual nodes; effect `NoSchedule`.
pub const TAINT_KEY: &str = "kperf.io/nodepool";
pub const TAINT_VALUE: &str = "fake";
/// On a node: the pod of the controller that plays it. kperf's nodes do not have this label.
pub const CONTROLLER_LABEL: &str = "kperf-host.io/nodepool-controller";
/// On a pool's record: a token by which one of two runs that claim the same pool knows that the other one got it.
pub(super) const CLAIM_ANNOTATION: &str = "kperf-host.io/nodepool-claim";
/// On a pool's record: the run that claimed it. Not the label of what a run creates, as a clean-up deletes such objects
/// one by one: a pool goes as a whole, in an order of its own, with its record last.
pub(super) const CLAIM_RUN_LABEL: &str = "kperf-host.io/nodepool-run";
/// On everything in the namespace, as kperf's releases have it.
pub(super) const MANAGED_LABEL: &str = "virtualnodes.kperf.io/managed";
/// Tells objects of kperf-host from those that others made under the same name.
pub(super) const OWNER_LABEL: &str = "app.kubernetes.io/managed-by";
pub(super) const OWNER: &str = "kperf-host";
/// Priority level for the requests of all pools' controllers, kperf's too.
pub(super) const PRIORITY_LEVEL: &str = "custom-system";

/// Default image of the controllers: the version that kperf pins.
pub const KWOK_IMAGE: &str = "registry.k8s.io/kwok/kwok:v0.7.0";
/// Default number of nodes for a controller, which could renew the leases of many more.
pub const NODES_PER_CONTROLLER: u32 = 1000;
/// Keeps a slip of the finger from making a million nodes.
pub(super) const MAX_NODES: u32 = 100_000;

/// Selects everything of a pool that kperf-host made.
pub(super) fn ours_of(pool: &str) -> String {
    format!("{POOL_LABEL}={pool},{OWNER_LABEL}={OWNER}")
}

/// Selects the nodes of a pool that kperf-host made.
pub fn nodes_of(pool: &str) -> String {
    format!("{POOL_LABEL}={pool},{CONTROLLER_LABEL}")
}

/// Name of a pool's objects that are in no namespace. kperf uses the pool's bare name, which may be that of a system
/// role.
pub(super) fn cluster_wide(pool: &str) -> String {
    format!("kperf-nodepool-{pool}")
}

/// Kinds of which a pool has one object without namespace, named [`cluster_wide`].
pub(super) const CLUSTER_WIDE: [(&str, &str); 3] = [
    ("flowcontrol.apiserver.k8s.io/v1", "FlowSchema"),
    ("rbac.authorization.k8s.io/v1", "ClusterRoleBinding"),
    ("rbac.authorization.k8s.io/v1", "ClusterRole"),
];

/// True if kperf-host made the object.
pub(super) fn is_ours(object: &Value) -> bool {
    object["metadata"]["labels"][OWNER_LABEL] == OWNER
}

/// True if kperf-host made the object for this pool.
pub(super) fn is_of(pool: &str, metadata: &Value) -> bool {
    let labels = &metadata["labels"];
    labels[OWNER_LABEL] == OWNER && labels[POOL_LABEL] == pool
}

/// True if kperf-host made the node for this pool.
pub(super) fn is_node_of(pool: &str, metadata: &Value) -> bool {
    let labels = &metadata["labels"];
    labels[POOL_LABEL] == pool && labels[CONTROLLER_LABEL].is_string()
}

pub(super) fn is_unserved(failure: &ApiFailure) -> bool {
    failure.code == crate::api::Code::NoSuchKind
}
