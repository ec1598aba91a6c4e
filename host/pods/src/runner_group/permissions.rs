//! The RBAC permissions that the user needs to create and delete a runner group. The user must also hold every
//! permission that is granted to the runners.

use kperf_cluster::{
    access::{grant::Grant, rbac_preflight::Permission},
    api::Cluster,
    run_preview::Intents,
};

use super::{plan_file::PermissionScope, spec::GroupSpec};
use crate::{
    error::LaunchError,
    manifest_fragments::RBAC,
    permissions::{self, CONFIG_MAPS, LIFECYCLE_VERBS, ROLE_BINDINGS, ROLES, SERVICE_ACCOUNTS},
};

const PURPOSE: &str = "a runner group";
/// Values of [`Permission::namespaced`].
const NAMESPACED: bool = true;
const CLUSTER_SCOPED: bool = false;
/// The runners get a Role in each namespace that the load uses.
const IN_LOAD_NAMESPACE: &[Permission] = &[ROLES, ROLE_BINDINGS];
/// The runners watch a ConfigMap for the launcher's commands.
const FOR_COMMANDS: &[Permission] = &[Permission::new(&["watch"], "", "configmaps", NAMESPACED)];

/// Returns the required permissions. `cluster_wide` is true if the load also uses namespaces other than the group's.
pub fn required_permissions(cluster_wide: bool) -> Vec<Permission> {
    let job_verbs = &["create", "get", "list", "deletecollection"];
    let cluster_scoped =
        |group, resource| Permission::new(LIFECYCLE_VERBS, group, resource, CLUSTER_SCOPED);
    let mut permissions = vec![
        CONFIG_MAPS,
        Permission::new(LIFECYCLE_VERBS, "", "secrets", NAMESPACED),
        Permission::new(job_verbs, "batch", "jobs", NAMESPACED),
        Permission::new(&["list", "deletecollection"], "", "pods", NAMESPACED),
        SERVICE_ACCOUNTS,
        ROLES,
        ROLE_BINDINGS,
        cluster_scoped("flowcontrol.apiserver.k8s.io", "flowschemas"),
    ];
    if cluster_wide {
        permissions.push(cluster_scoped(RBAC, "clusterroles"));
        permissions.push(cluster_scoped(RBAC, "clusterrolebindings"));
    }
    permissions
}

/// Adds the permissions for a group to a preview. `grants` are those of the runners' service account.
pub fn add_intents(
    intents: &mut Intents,
    namespace: &str,
    grants: &[Grant],
    accepts_commands: bool,
) {
    let scope = PermissionScope::from_grants(grants);
    intents.add_host_permissions(&required_permissions(scope.cluster_wide), namespace);
    for name in &scope.namespaces {
        intents.add_host_permissions(IN_LOAD_NAMESPACE, name);
    }
    grants.iter().for_each(|grant| intents.add_role_rule(grant));
    if accepts_commands {
        intents.add_host_permissions(FOR_COMMANDS, namespace);
    }
    // Without this permission, the group's namespace is merely left in place.
    let removal = Permission::new(&["get", "delete"], "", "namespaces", CLUSTER_SCOPED);
    intents.optional_mut().add_host_permissions(&[removal], "");
}

/// Checks the user's permissions to create the Roles that depend on the group's load.
pub(crate) async fn check_roles(cluster: &Cluster, spec: &GroupSpec) -> Result<(), LaunchError> {
    let scope = PermissionScope::from_grants(&spec.grants);
    let other_namespaces = scope
        .namespaces
        .iter()
        .filter(|name| **name != spec.namespace);
    let mut required: Vec<(&[Permission], &str)> = other_namespaces
        .map(|name| (IN_LOAD_NAMESPACE, name.as_str()))
        .collect();
    if spec.bundle.plan.accepts_commands() {
        required.push((FOR_COMMANDS, &spec.namespace));
    }
    permissions::check(cluster, PURPOSE, &required).await
}

pub async fn check_permissions(
    cluster: &Cluster,
    namespace: &str,
    cluster_wide: bool,
) -> Result<(), LaunchError> {
    let required = required_permissions(cluster_wide);
    permissions::check(cluster, PURPOSE, &[(&required, namespace)]).await
}
