//! The RBAC permissions that the user needs to create and delete a runner group. The user must also hold every
//! permission that is granted to the runners.

use kperf_cluster::{access::rbac_preflight::Permission, api::Cluster};

use super::plan_file::PermissionScope;
use crate::{
    error::LaunchError,
    manifest_fragments::RBAC,
    permissions::{self, CONFIG_MAPS, LIFECYCLE_VERBS, ROLE_BINDINGS, ROLES, SERVICE_ACCOUNTS},
};

const PURPOSE: &str = "a runner group";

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

/// Checks the user's permissions in the load's namespaces, other than the group's own namespace.
pub(crate) async fn check_load_namespaces(
    cluster: &Cluster,
    namespace: &str,
    scope: &PermissionScope,
) -> Result<(), LaunchError> {
    let other_namespaces = scope.namespaces.iter().filter(|name| *name != namespace);
    let required: Vec<(&[Permission], &str)> = other_namespaces
        .map(|name| (&[ROLES, ROLE_BINDINGS][..], name.as_str()))
        .collect();
    permissions::check(cluster, PURPOSE, &required).await
}

/// Checks that the user can let the runners watch for commands.
pub(crate) async fn check_watch(cluster: &Cluster, namespace: &str) -> Result<(), LaunchError> {
    let required = [Permission::new(&["watch"], "", "configmaps", true)];
    permissions::check(cluster, PURPOSE, &[(&required, namespace)]).await
}

pub async fn check_permissions(
    cluster: &Cluster,
    namespace: &str,
    cluster_wide: bool,
) -> Result<(), LaunchError> {
    let required = required_permissions(cluster_wide);
    permissions::check(cluster, PURPOSE, &[(&required, namespace)]).await
}
