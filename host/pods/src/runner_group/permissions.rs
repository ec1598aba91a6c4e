//! The RBAC permissions that the user needs to create and delete a runner group. The user must also hold every
//! permission that is granted to the runners.

use std::collections::BTreeSet;

use kperf_cluster::{access::rbac_preflight::Permission, api::Cluster, run_preview::Intents};

use super::plan_file::PermissionScope;
use crate::{
    error::LaunchError,
    manifest_fragments::RBAC,
    permissions::{self, CONFIG_MAPS, LIFECYCLE_VERBS, ROLE_BINDINGS, ROLES, SERVICE_ACCOUNTS},
};

const PURPOSE: &str = "a runner group";
const IN_LOAD_NAMESPACE: &[Permission] = &[ROLES, ROLE_BINDINGS];
const FOR_COMMANDS: &[Permission] = &[Permission::new(&["watch"], "", "configmaps", true)];

/// Returns the required permissions. `cluster_wide` is true if the load also uses namespaces other than the group's.
pub fn required_permissions(cluster_wide: bool) -> Vec<Permission> {
    let job_verbs = &["create", "get", "list", "deletecollection"];
    let mut permissions = vec![
        CONFIG_MAPS,
        Permission::new(job_verbs, "batch", "jobs", true),
        Permission::new(&["list", "deletecollection"], "", "pods", true),
        SERVICE_ACCOUNTS,
        ROLES,
        ROLE_BINDINGS,
        Permission::new(
            LIFECYCLE_VERBS,
            "flowcontrol.apiserver.k8s.io",
            "flowschemas",
            false,
        ),
    ];
    if cluster_wide {
        permissions.push(Permission::new(
            LIFECYCLE_VERBS,
            RBAC,
            "clusterroles",
            false,
        ));
        permissions.push(Permission::new(
            LIFECYCLE_VERBS,
            RBAC,
            "clusterrolebindings",
            false,
        ));
    }
    permissions
}

/// Adds the permissions for a group to a preview. `scopes` has the namespaces of the load, and an empty name if the load
/// is cluster-wide.
pub fn add_intents(
    intents: &mut Intents,
    namespace: &str,
    scopes: &BTreeSet<String>,
    accepts_commands: bool,
) {
    intents.add_host_permissions(&required_permissions(scopes.contains("")), namespace);
    for scope in scopes.iter().filter(|scope| !scope.is_empty()) {
        intents.add_host_permissions(IN_LOAD_NAMESPACE, scope);
    }
    if accepts_commands {
        intents.add_host_permissions(FOR_COMMANDS, namespace);
    }
    let removal = Permission::new(&["get", "delete"], "", "namespaces", false);
    intents.optional_mut().add_host_permissions(&[removal], "");
}

/// Checks the user's permissions in the load's namespaces, other than the group's own namespace.
pub(crate) async fn check_load_namespaces(
    cluster: &Cluster,
    namespace: &str,
    scope: &PermissionScope,
) -> Result<(), LaunchError> {
    let other_namespaces = scope.namespaces.iter().filter(|name| *name != namespace);
    let required: Vec<(&[Permission], &str)> = other_namespaces
        .map(|name| (IN_LOAD_NAMESPACE, name.as_str()))
        .collect();
    permissions::check(cluster, PURPOSE, &required).await
}

/// Checks that the user can let the runners watch for commands.
pub(crate) async fn check_watch(cluster: &Cluster, namespace: &str) -> Result<(), LaunchError> {
    permissions::check(cluster, PURPOSE, &[(FOR_COMMANDS, namespace)]).await
}

pub async fn check_permissions(
    cluster: &Cluster,
    namespace: &str,
    cluster_wide: bool,
) -> Result<(), LaunchError> {
    let required = required_permissions(cluster_wide);
    permissions::check(cluster, PURPOSE, &[(&required, namespace)]).await
}
