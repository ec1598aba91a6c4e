//! The RBAC permissions that the user needs to add and delete a pool.

use super::names::NAMESPACE;
use crate::{access::rbac_preflight::Permission, run_preview::Intents};

const RBAC: &str = "rbac.authorization.k8s.io";
const APF: &str = "flowcontrol.apiserver.k8s.io";
const READ_WRITE: &[&str] = &["create", "update", "patch", "watch", "list", "get"];
/// Verbs for objects that are applied and deleted by name.
const BY_NAME: &[&str] = &["create", "get", "patch", "delete"];
/// Verbs for objects that are applied, and deleted by label.
const BY_LABEL: &[&str] = &["create", "list", "patch", "deletecollection"];

/// The rules of KWOK's ClusterRole. Users can grant only permissions that they hold.
pub(super) const KWOK: &[Permission] = &[
    Permission::new(READ_WRITE, "", "events", false),
    Permission::new(&["watch", "list", "get"], "", "nodes", false),
    Permission::new(&["update", "patch"], "", "nodes/status", false),
    Permission::new(
        &["watch", "list", "get", "delete", "update", "patch"],
        "",
        "pods",
        false,
    ),
    Permission::new(&["update", "patch"], "", "pods/status", false),
    Permission::new(READ_WRITE, "coordination.k8s.io", "leases", false),
];

const LIFECYCLE: &[Permission] = &[
    Permission::new(BY_NAME, "", "namespaces", false),
    Permission::new(BY_NAME, RBAC, "clusterroles", false),
    Permission::new(BY_NAME, RBAC, "clusterrolebindings", false),
    Permission::new(BY_NAME, APF, "flowschemas", false),
    Permission::new(BY_NAME, APF, "prioritylevelconfigurations", false),
    Permission::new(BY_LABEL, "", "nodes", false),
    Permission::new(BY_LABEL, "", "configmaps", true),
    Permission::new(BY_LABEL, "", "serviceaccounts", true),
    Permission::new(BY_LABEL, "apps", "statefulsets", true),
    Permission::new(&["get"], "", "configmaps", true),
    Permission::new(&["get"], "apps", "statefulsets", true),
    Permission::new(&["deletecollection"], "", "pods", true),
    // These lists show whether the shared objects are still in use.
    Permission::new(&["list"], APF, "flowschemas", false),
    Permission::new(&["list"], "", "secrets", true),
    Permission::new(&["list"], "apps", "deployments", true),
    Permission::new(&["list"], "batch", "jobs", true),
];

/// Adds the permissions for a pool to a preview.
pub fn add_intents(intents: &mut Intents) {
    intents.add_host_permissions(LIFECYCLE, NAMESPACE);
    intents.add_host_permissions(KWOK, NAMESPACE);
}
