//! Validates a write with a server-side dry run if it may touch protected metadata of an object outside the run's
//! namespaces.
//!
//! Only the server knows the result of a patch. The result of the dry run is therefore compared with the current
//! object, and the write is then sent with a precondition on that resource version. The following changes are denied,
//! because they would let a run that may modify an object delete it, or give pods access to the nodes:
//!
//! | change | effect |
//! | --- | --- |
//! | a host label | the host deletes objects by label: at the end of a run, or with a node pool or runner group |
//! | a new owner | the server deletes an object with its owner; allowed if the run may delete the object, or created both |
//! | a weaker Pod Security level | the namespace admits pods that it rejected before |

use serde_json::Value;

use super::PreparedOperation;
use crate::{
    access::{grant::Verb, run_id::changed_host_label},
    api::{
        ApiFailure, Code, Resource,
        json_accessors::{array_items, full_name, string_or_empty},
        transport,
    },
    session::Session,
};

impl Session {
    /// Returns the same operation, pinned to the resource version that the dry run used. `before` is the current
    /// object.
    pub(super) async fn dry_run(
        &self,
        operation: PreparedOperation,
        before: &Value,
    ) -> Result<PreparedOperation, ApiFailure> {
        let request = operation.request.dry_run();
        let response = self.retry(|| self.cluster().send(&request)).await?;
        let after = transport::parse_json(request.series(), &response)?;
        // The response is of a different kind, such as a Scale, which holds only a replica count and nothing else of
        // the object.
        if after["kind"] != operation.resource.kind.as_str() {
            return Ok(operation);
        }
        let object = full_name(&operation.namespace, &operation.name);
        let object = format!("{} {object}", operation.resource);
        if let Some(label) = changed_host_label(before, &after) {
            return Err(ApiFailure::new(
                Code::Denied,
                format!(
                    "the run is not allowed to change the label {label} of {object}; kperf-host uses this label to find objects \
                     to delete, so no grant can allow it"
                ),
            ));
        }
        let owners = new_owners(before, &after);
        if !owners.is_empty() && !self.has_created_all(&operation, before, &owners).await {
            let (resource, namespace, name) =
                (&operation.resource, &operation.namespace, &operation.name);
            self.authorize_resource(Verb::Delete, resource, "", namespace, name)
                .map_err(|denied| ApiFailure {
                    message: format!(
                        "adding an owner reference to {object} requires permission to delete the object, unless the run created both the object and its owner: {}",
                        denied.message
                    ),
                    ..denied
                })?;
        }
        if operation.resource.is("", "namespaces") {
            self.check_level_not_weakened(before, &after).await?;
        }
        let version = after["metadata"]["resourceVersion"].as_str();
        let pinned = version.and_then(|version| operation.request.with_resource_version(version));
        match pinned {
            Some(request) => Ok(PreparedOperation {
                request,
                is_pinned: true,
                ..operation
            }),
            // The object was deleted after it was read, or its API has no resource versions.
            None => Err(ApiFailure::new(
                Code::Conflict,
                format!(
                    "cannot modify {object}: it has no resource version; check that it still exists"
                ),
            )),
        }
    }

    /// Returns whether the server created the object and all `owners` for this run, as their UIDs show.
    async fn has_created_all(
        &self,
        operation: &PreparedOperation,
        object: &Value,
        owners: &[&Value],
    ) -> bool {
        let has_created = |resource: &Resource, namespace: &str, reference: &Value| {
            let [name, uid] = ["name", "uid"].map(|key| string_or_empty(&reference[key]));
            let timing = self.timings().get(resource, namespace, &name, &uid);
            !uid.is_empty() && timing.is_some()
        };
        if !has_created(
            &operation.resource,
            &operation.namespace,
            &object["metadata"],
        ) {
            return false;
        }
        for owner in owners {
            let [api_version, kind] =
                ["apiVersion", "kind"].map(|key| string_or_empty(&owner[key]));
            let Ok(resource) = self.resource(&api_version, &kind).await else {
                return false;
            };
            // A namespaced owner is in the namespace of its dependent.
            let namespace = if resource.namespaced {
                operation.namespace.as_str()
            } else {
                ""
            };
            if !has_created(&resource, namespace, owner) {
                return false;
            }
        }
        true
    }
}

fn new_owners<'a>(before: &Value, after: &'a Value) -> Vec<&'a Value> {
    let old_owners = &before["metadata"]["ownerReferences"];
    array_items(&after["metadata"]["ownerReferences"])
        .filter(|owner| array_items(old_owners).all(|old_owner| old_owner["uid"] != owner["uid"]))
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn detects_new_owner_reference_by_uid() {
        let owned = |uids: &[&str]| {
            let owners: Vec<Value> = uids
                .iter()
                .map(|uid| json!({"name": "x", "uid": uid}))
                .collect();
            json!({"metadata": {"ownerReferences": owners}})
        };
        let has_new_owner = |before: &Value, after: &Value| !new_owners(before, after).is_empty();
        let unowned = json!({"metadata": {}});
        assert!(has_new_owner(&unowned, &owned(&["a"])));
        assert!(has_new_owner(&owned(&["a"]), &owned(&["a", "b"])));
        assert!(!has_new_owner(&owned(&["a", "b"]), &owned(&["b"])));
        assert!(!has_new_owner(&owned(&["a"]), &unowned));
    }
}
