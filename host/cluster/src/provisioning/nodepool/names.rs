//! Names, labels and defaults that other tools rely on. They are the same as kperf's, unless they would conflict.

use serde_json::Value;

pub use crate::access::run_id::POOL_LABEL;
use crate::api::ApiFailure;

/// The namespace of the controllers of all pools.
pub const NAMESPACE: &str = "virtualnodes-kperf-io";
/// A label on every virtual node, with the value [`TYPE_VALUE`].
pub const TYPE_LABEL: &str = "type";
pub const TYPE_VALUE: &str = "kperf-virtualnodes";
/// A `NoSchedule` taint that keeps real pods off virtual nodes.
pub const TAINT_KEY: &str = "kperf.io/nodepool";
pub const TAINT_VALUE: &str = "fake";
/// A node label that names the controller pod that simulates the node. kperf's nodes do not have this label.
pub const CONTROLLER_LABEL: &str = "kperf-host.io/nodepool-controller";
/// An annotation on a pool's record: a token that shows which of two runs won the claim to the pool.
pub(super) const CLAIM_ANNOTATION: &str = "kperf-host.io/nodepool-claim";
/// A label on a pool's record that names the run that claimed the pool. It differs from the label on objects that a run
/// creates, because cleanup deletes those one by one, whereas a pool is deleted as a whole, in a specific order, with
/// its record last.
pub(super) const CLAIM_RUN_LABEL: &str = "kperf-host.io/nodepool-run";
/// A label on every object in the namespace, as in kperf's releases.
pub(super) const MANAGED_LABEL: &str = "virtualnodes.kperf.io/managed";
/// Distinguishes kperf-host's objects from objects with the same name that other tools created.
pub(super) const OWNER_LABEL: &str = "app.kubernetes.io/managed-by";
pub(super) const OWNER: &str = "kperf-host";
/// The APF priority level for the controllers of all pools, including kperf's.
pub(super) const PRIORITY_LEVEL: &str = "custom-system";

/// The default controller image: the version that kperf pins.
pub const KWOK_IMAGE: &str = "registry.k8s.io/kwok/kwok:v0.7.0";
/// The default number of nodes per controller. A controller could renew the leases of many more.
pub const NODES_PER_CONTROLLER: u32 = 1000;
/// Prevents a typo from creating a million nodes.
pub(super) const MAX_NODES: u32 = 100_000;

/// Returns the label selector for all objects of a pool that kperf-host created.
pub(super) fn owned_selector(pool: &str) -> String {
    format!("{POOL_LABEL}={pool},{OWNER_LABEL}={OWNER}")
}

/// Returns the label selector for the nodes of a pool that kperf-host created.
pub fn node_selector(pool: &str) -> String {
    format!("{POOL_LABEL}={pool},{CONTROLLER_LABEL}")
}

/// Returns the name of a pool's cluster-scoped objects. kperf uses the pool's name without a prefix, which may collide
/// with a system role.
pub(super) fn cluster_object_name(pool: &str) -> String {
    format!("kperf-nodepool-{pool}")
}

/// The cluster-scoped kinds of which a pool has one object each, named by [`cluster_object_name`].
pub(super) const CLUSTER_SCOPED_KINDS: [(&str, &str); 3] = [
    ("flowcontrol.apiserver.k8s.io/v1", "FlowSchema"),
    ("rbac.authorization.k8s.io/v1", "ClusterRoleBinding"),
    ("rbac.authorization.k8s.io/v1", "ClusterRole"),
];

/// True if kperf-host created the object.
pub(super) fn is_owned(object: &Value) -> bool {
    object["metadata"]["labels"][OWNER_LABEL] == OWNER
}

/// True if kperf-host created the object for this pool.
pub(super) fn is_pool_object(pool: &str, metadata: &Value) -> bool {
    let labels = &metadata["labels"];
    labels[OWNER_LABEL] == OWNER && labels[POOL_LABEL] == pool
}

/// True if kperf-host created the node for this pool.
pub(super) fn is_pool_node(pool: &str, metadata: &Value) -> bool {
    let labels = &metadata["labels"];
    labels[POOL_LABEL] == pool && labels[CONTROLLER_LABEL].is_string()
}

pub(super) fn is_kind_not_served(failure: &ApiFailure) -> bool {
    failure.code == crate::api::Code::NoSuchKind
}
