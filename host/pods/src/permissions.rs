//! The RBAC permissions that the user needs for all kinds of pods, and the check for them.

use kperf_cluster::{
    access::rbac_preflight::{self, Permission},
    api::Cluster,
};

use crate::{error::LaunchError, manifest_fragments::RBAC};

/// Verbs needed for all kinds of objects. The cleanup lists objects by label, and deletes them as a collection.
pub(crate) const LIFECYCLE_VERBS: &[&str] = &["create", "list", "deletecollection"];

pub(crate) const SERVICE_ACCOUNTS: Permission =
    Permission::new(LIFECYCLE_VERBS, "", "serviceaccounts", true);
pub(crate) const ROLES: Permission = Permission::new(LIFECYCLE_VERBS, RBAC, "roles", true);
pub(crate) const ROLE_BINDINGS: Permission =
    Permission::new(LIFECYCLE_VERBS, RBAC, "rolebindings", true);
/// Includes `patch`, because the pods get this permission, and users can only grant permissions that they hold.
pub(crate) const CONFIG_MAPS: Permission = Permission::new(
    &["create", "get", "list", "patch", "deletecollection"],
    "",
    "configmaps",
    true,
);

/// Checks every permission with the API server, so that the error can list all that are missing. `purpose` appears in
/// the error.
pub(crate) async fn check(
    cluster: &Cluster,
    purpose: &'static str,
    required: &[(&[Permission], &str)],
) -> Result<(), LaunchError> {
    let mut missing = Vec::new();
    for (required_here, namespace) in required {
        let result = rbac_preflight::find_missing(cluster, required_here, namespace).await;
        missing.extend(result.map_err(LaunchError::api("cannot check RBAC permissions"))?);
    }
    if missing.is_empty() {
        Ok(())
    } else {
        Err(LaunchError::MissingPermissions { purpose, missing })
    }
}
