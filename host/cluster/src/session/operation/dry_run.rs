//! Changes of objects outside the run's namespaces that may touch metadata by which others act: tried without effect
//! first.
//!
//! Only the server knows what a patch comes to. So a dry run asks it, and the answer is compared with the object as it
//! was. The change is then sent for that very version of the object. These changes are refused, since by them a run
//! that may change an object could delete it, or bring pods to the nodes:
//!
//! | change | what it would do |
//! | --- | --- |
//! | a label of the host | the host deletes by its labels: at the end of a run, with a node pool or a runner group |
//! | a new owner | the server deletes an object with its owner; allowed with the right to delete the object |
//! | a weaker Pod Security level | pods get into the namespace that were kept out |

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
    /// Returns the same change, pinned to the version of the object on which it was tried. `before` is the object as it
    /// was.
    pub(super) async fn dry_run(&self, ready: Ready, before: &Value) -> Result<Ready, ApiFailure> {
        let trial = ready.prepared.dry_run();
        let answer = self.retried(|| self.cluster().send(&trial)).await?;
        let after = transport::parse(trial.series(), &answer)?;
        // The answer is of another kind, such as a Scale: a number, and nothing else of the object.
        if after["kind"] != ready.resource.kind.as_str() {
            return Ok(ready);
        }
        let object = full_name(&ready.namespace, &ready.name);
        let object = format!("{} {object}", ready.resource);
        if let Some(label) = changed_host_label(before, &after) {
            return Err(ApiFailure::own(
                Code::Denied,
                format!(
                    "the run may not change the label {label} of {object}: by it the host finds what to delete, so no \
                     grant allows it"
                ),
            ));
        }
        if has_new_owner(before, &after) {
            let (resource, namespace, name) = (&ready.resource, &ready.namespace, &ready.name);
            self.allow(Verb::Delete, resource, "", namespace, name)
                .map_err(|denied| ApiFailure {
                    message: format!(
                        "the change gives {object} an owner, with which it would be deleted: {}",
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
            // The object is gone since it was looked at, or its API counts no versions.
            None => Err(ApiFailure::own(
                Code::Conflict,
                format!(
                    "{object} has no version that could be changed; look whether it is still there"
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
