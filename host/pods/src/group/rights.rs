//! The RBAC permissions that the user needs to create and delete a runner group. The user must also hold every
//! permission that is granted to the runners.

use kperf_cluster::{access::rights::Right, api::Cluster};

use super::plan::Reach;
use crate::{
    error::LaunchError,
    manifest::RBAC,
    rights::{self, ACCOUNTS, CONFIG_MAPS, MADE, ROLE_BINDINGS, ROLES},
};

const WHAT: &str = "a runner group";

/// Returns the required permissions. `cluster_wide` is true if the load also uses namespaces other than the group's.
pub fn required_rights(everywhere: bool) -> Vec<Right> {
    let jobs = &["create", "get", "list", "deletecollection"];
    let mut rights = vec![
        CONFIG_MAPS,
        Right::new(jobs, "batch", "jobs", true),
        Right::new(&["list", "deletecollection"], "", "pods", true),
        ACCOUNTS,
        ROLES,
        ROLE_BINDINGS,
        Right::new(MADE, "flowcontrol.apiserver.k8s.io", "flowschemas", false),
    ];
    if everywhere {
        rights.push(Right::new(MADE, RBAC, "clusterroles", false));
        rights.push(Right::new(MADE, RBAC, "clusterrolebindings", false));
    }
    rights
}

/// Checks the user's permissions in the load's namespaces, other than the group's own namespace.
pub(crate) async fn check_reach(
    cluster: &Cluster,
    namespace: &str,
    reach: &Reach,
) -> Result<(), LaunchError> {
    let others = reach.namespaces.iter().filter(|place| *place != namespace);
    let places: Vec<(&[Right], &str)> = others
        .map(|place| (&[ROLES, ROLE_BINDINGS][..], place.as_str()))
        .collect();
    rights::check(cluster, WHAT, &places).await
}

pub async fn check_rights(
    cluster: &Cluster,
    namespace: &str,
    everywhere: bool,
) -> Result<(), LaunchError> {
    let rights = required_rights(everywhere);
    rights::check(cluster, WHAT, &[(&rights, namespace)]).await
}
