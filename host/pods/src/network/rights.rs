//! The RBAC permissions needed to launch a network benchmark. They are checked up front, and granted to the session.

use kperf_cluster::{
    access::{
        grant::{Grant, GrantError},
        rights::{Right, grants},
    },
    api::Cluster,
};

use crate::{
    error::LaunchError,
    rights::{self, ACCOUNTS, CONFIG_MAPS, MADE, ROLE_BINDINGS, ROLES},
};

pub fn required_rights() -> Vec<Right> {
    let namespaces = &["create", "get", "list", "delete"];
    let one_by_one = &["create", "list", "delete", "deletecollection"];
    vec![
        Right::new(&["list"], "", "nodes", false),
        Right::new(namespaces, "", "namespaces", false),
        ACCOUNTS,
        ROLES,
        ROLE_BINDINGS,
        Right::new(MADE, "", "secrets", true),
        CONFIG_MAPS,
        Right::new(one_by_one, "", "services", true),
        Right::new(one_by_one, "", "pods", true),
    ]
}

pub(crate) fn session_grants(namespace: &str) -> Result<Vec<Grant>, GrantError> {
    grants(&required_rights(), namespace)
}

pub async fn check_rights(cluster: &Cluster, namespace: &str) -> Result<(), LaunchError> {
    let what = "a network benchmark";
    rights::check(cluster, what, &[(&required_rights(), namespace)]).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_right_can_be_granted() {
        assert_eq!(session_grants("ns").unwrap().len(), required_rights().len());
        // No permission allows reading Secrets, or anything outside the benchmark's own namespace.
        for right in required_rights() {
            assert!(right.resource != "secrets" || !right.verbs.contains(&"get"));
            assert!(right.namespaced || matches!(right.resource, "nodes" | "namespaces"));
        }
    }
}
