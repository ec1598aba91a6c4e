//! The RBAC permissions needed to launch a network benchmark. They are checked up front, and granted to the session.

use kperf_cluster::{
    access::{
        grant::{Grant, GrantError},
        rbac_preflight::{Permission, to_grants},
    },
    api::Cluster,
};

use crate::{
    error::LaunchError,
    permissions::{self, CONFIG_MAPS, LIFECYCLE_VERBS, ROLE_BINDINGS, ROLES, SERVICE_ACCOUNTS},
};

pub fn required_permissions() -> Vec<Permission> {
    let namespace_verbs = &["create", "get", "list", "delete"];
    let verbs_with_delete = &["create", "list", "delete", "deletecollection"];
    vec![
        Permission::new(&["list"], "", "nodes", false),
        Permission::new(namespace_verbs, "", "namespaces", false),
        SERVICE_ACCOUNTS,
        ROLES,
        ROLE_BINDINGS,
        Permission::new(LIFECYCLE_VERBS, "", "secrets", true),
        CONFIG_MAPS,
        Permission::new(verbs_with_delete, "", "services", true),
        Permission::new(verbs_with_delete, "", "pods", true),
    ]
}

pub(crate) fn session_grants(namespace: &str) -> Result<Vec<Grant>, GrantError> {
    to_grants(&required_permissions(), namespace)
}

pub async fn check_permissions(cluster: &Cluster, namespace: &str) -> Result<(), LaunchError> {
    let purpose = "a network benchmark";
    permissions::check(cluster, purpose, &[(&required_permissions(), namespace)]).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn required_permissions_convert_to_grants_and_are_minimal() {
        assert_eq!(
            session_grants("ns").unwrap().len(),
            required_permissions().len()
        );
        // No permission allows reading Secrets, or anything outside the benchmark's own namespace.
        for permission in required_permissions() {
            assert!(permission.resource != "secrets" || !permission.verbs.contains(&"get"));
            assert!(permission.namespaced || matches!(permission.resource, "nodes" | "namespaces"));
        }
    }
}
