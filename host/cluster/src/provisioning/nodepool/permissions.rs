//! The RBAC permissions that the user needs to add and delete a pool.

use super::names::NAMESPACE;
use crate::{access::rbac_preflight::Permission, run_preview::Intents};

const CORE: &str = "";
const RBAC: &str = "rbac.authorization.k8s.io";
const APF: &str = "flowcontrol.apiserver.k8s.io";
const READ_WRITE: &[&str] = &["create", "update", "patch", "watch", "list", "get"];
/// Verbs for objects that are applied and deleted by name.
const BY_NAME: &[&str] = &["create", "get", "patch", "delete"];
/// Verbs for objects that are applied, and deleted by label.
const BY_LABEL: &[&str] = &["create", "list", "patch", "deletecollection"];

/// The rules of KWOK's ClusterRole. Users can grant only permissions that they hold.
pub(super) const KWOK: &[Permission] = &[
    Permission::cluster_wide(READ_WRITE, CORE, "events"),
    Permission::cluster_wide(&["watch", "list", "get"], CORE, "nodes"),
    Permission::cluster_wide(&["update", "patch"], CORE, "nodes/status"),
    Permission::cluster_wide(
        &["watch", "list", "get", "delete", "update", "patch"],
        CORE,
        "pods",
    ),
    Permission::cluster_wide(&["update", "patch"], CORE, "pods/status"),
    Permission::cluster_wide(READ_WRITE, "coordination.k8s.io", "leases"),
];

/// What `add` and `delete` send. The namespaced objects of all pools are in [`NAMESPACE`].
const LIFECYCLE: &[Permission] = &[
    Permission::cluster_wide(BY_NAME, CORE, "namespaces"),
    Permission::cluster_wide(BY_NAME, RBAC, "clusterroles"),
    Permission::cluster_wide(BY_NAME, RBAC, "clusterrolebindings"),
    Permission::cluster_wide(BY_NAME, APF, "flowschemas"),
    Permission::cluster_wide(BY_NAME, APF, "prioritylevelconfigurations"),
    Permission::cluster_wide(BY_LABEL, CORE, "nodes"),
    Permission::in_namespace(BY_LABEL, CORE, "configmaps"),
    Permission::in_namespace(BY_LABEL, CORE, "serviceaccounts"),
    Permission::in_namespace(BY_LABEL, "apps", "statefulsets"),
    Permission::in_namespace(&["get"], CORE, "configmaps"),
    Permission::in_namespace(&["get"], "apps", "statefulsets"),
    Permission::in_namespace(&["deletecollection"], CORE, "pods"),
    // These lists show whether the shared objects are still in use.
    Permission::cluster_wide(&["list"], APF, "flowschemas"),
    Permission::in_namespace(&["list"], CORE, "secrets"),
    Permission::in_namespace(&["list"], "apps", "deployments"),
    Permission::in_namespace(&["list"], "batch", "jobs"),
];

/// Adds the permissions for a pool to a preview.
pub fn add_intents(intents: &mut Intents) {
    intents.add_host_permissions(LIFECYCLE, NAMESPACE);
    intents.add_host_permissions(KWOK, NAMESPACE);
}
