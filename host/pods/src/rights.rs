//! The RBAC permissions that the user needs for all kinds of pods, and the check for them.

use kperf_cluster::{
    access::rights::{self, Right},
    api::Cluster,
};

use crate::{error::LaunchError, manifest::RBAC};

/// Verbs needed for all kinds of objects. The cleanup lists objects by label, and deletes them as a collection.
pub(crate) const MADE: &[&str] = &["create", "list", "deletecollection"];

pub(crate) const ACCOUNTS: Right = Right::new(MADE, "", "serviceaccounts", true);
pub(crate) const ROLES: Right = Right::new(MADE, RBAC, "roles", true);
pub(crate) const ROLE_BINDINGS: Right = Right::new(MADE, RBAC, "rolebindings", true);
/// Includes `patch`, because the pods get this permission, and users can only grant permissions that they hold.
pub(crate) const CONFIG_MAPS: Right = Right::new(
    &["create", "get", "list", "patch", "deletecollection"],
    "",
    "configmaps",
    true,
);

/// Checks every permission with the API server, so that the error can list all that are missing. `purpose` appears in
/// the error.
pub(crate) async fn check(
    cluster: &Cluster,
    what: &'static str,
    places: &[(&[Right], &str)],
) -> Result<(), LaunchError> {
    let mut missing = Vec::new();
    for (rights, namespace) in places {
        let of_place = rights::missing(cluster, rights, namespace).await;
        missing.extend(of_place.map_err(LaunchError::api("cannot check RBAC permissions"))?);
    }
    if missing.is_empty() {
        Ok(())
    } else {
        Err(LaunchError::Rights { what, missing })
    }
}
