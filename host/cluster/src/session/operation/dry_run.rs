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
//! | a new owner | the server deletes an object with its owner; allowed if the run may delete the object |
//! | a weaker Pod Security level | the namespace admits pods that it rejected before |

use serde_json::Value;

use super::Ready;
use crate::{
    access::{grant::Verb, run::changed_host_label},
    api::{
        ApiFailure, Code,
        json::{full_name, items_of},
        transport,
    },
    session::Session,
};

impl Session {
    /// Returns the same operation, pinned to the resource version that the dry run used. `before` is the current
    /// object.
    pub(super) async fn dry_run(&self, ready: Ready, before: &Value) -> Result<Ready, ApiFailure> {
        let trial = ready.prepared.dry_run();
        let answer = self.retried(|| self.cluster().send(&trial)).await?;
        let after = transport::parse(trial.series(), &answer)?;
        // The response is of a different kind, such as a Scale, which holds only a replica count and nothing else of
        // the object.
        if after["kind"] != ready.resource.kind.as_str() {
            return Ok(ready);
        }
        let object = full_name(&ready.namespace, &ready.name);
        let object = format!("{} {object}", ready.resource);
        if let Some(label) = changed_host_label(before, &after) {
            return Err(ApiFailure::own(
                Code::Denied,
                format!(
                    "the run is not allowed to change the label {label} of {object}; the host uses this label to find objects \
                     to delete, so no grant can allow it"
                ),
            ));
        }
        if has_new_owner(before, &after) {
            let (resource, namespace, name) = (&ready.resource, &ready.namespace, &ready.name);
            self.allow(Verb::Delete, resource, "", namespace, name)
                .map_err(|denied| ApiFailure {
                    message: format!(
                        "the write adds an owner reference to {object}, which would then be deleted with that owner: {}",
                        denied.message
                    ),
                    ..denied
                })?;
        }
        if ready.resource.is("", "namespaces") {
            self.keep_level(before, &after).await?;
        }
        let version = after["metadata"]["resourceVersion"].as_str();
        let pinned = version.and_then(|version| ready.prepared.at_version(version));
        match pinned {
            Some(prepared) => Ok(Ready {
                prepared,
                is_pinned: true,
                ..ready
            }),
            // The object was deleted after it was read, or its API has no resource versions.
            None => Err(ApiFailure::own(
                Code::Conflict,
                format!(
                    "cannot modify {object}: it has no resource version; check that it still exists"
                ),
            )),
        }
    }
}

fn has_new_owner(before: &Value, after: &Value) -> bool {
    let known = &before["metadata"]["ownerReferences"];
    items_of(&after["metadata"]["ownerReferences"])
        .any(|owner| items_of(known).all(|known| known["uid"] != owner["uid"]))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_owner_is_told_by_its_uid() {
        let owned = |uids: &[&str]| {
            let owners: Vec<Value> = uids
                .iter()
                .map(|uid| json!({"name": "x", "uid": uid}))
                .collect();
            json!({"metadata": {"ownerReferences": owners}})
        };
        let nobodys = json!({"metadata": {}});
        assert!(has_new_owner(&nobodys, &owned(&["a"])));
        assert!(has_new_owner(&owned(&["a"]), &owned(&["a", "b"])));
        assert!(!has_new_owner(&owned(&["a", "b"]), &owned(&["b"])));
        assert!(!has_new_owner(&owned(&["a"]), &nobodys));
    }
}
