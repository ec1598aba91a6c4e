//! Finds the objects that the server deletes together with others: the custom resources of a CRD, and the dependents of an
//! owner. Dependents are searched only in the namespaces of deleted objects, because a search lists every kind.

use std::collections::{BTreeSet, HashSet};

use serde_json::Value;

use super::{AffectedObject, Effect, Evidence, Inspector};
use crate::api::{
    Scope,
    json_accessors::{array_items, string_or_empty},
    server_warnings::MATCH_ALL,
};

const CRDS: &str = "customresourcedefinitions.apiextensions.k8s.io";
const MAX_NAMESPACES: usize = 4;

impl Inspector {
    /// Skips the kinds that cannot be listed. The result may repeat objects of `affected`.
    pub(super) async fn dependents(&self, affected: &[AffectedObject]) -> Vec<AffectedObject> {
        let mut deleted = BTreeSet::new();
        let (mut definitions, mut namespaces) = (BTreeSet::new(), BTreeSet::new());
        for object in affected {
            if object.effect != Effect::Delete || object.evidence != Evidence::Addressed {
                continue;
            }
            deleted.insert((&*object.resource, &*object.namespace, &*object.name));
            if &*object.resource == CRDS {
                definitions.insert(&*object.name);
            }
            if !object.namespace.is_empty() {
                namespaces.insert(&*object.namespace);
            }
        }
        if deleted.is_empty() {
            return Vec::new();
        }
        let mut candidates: Vec<(AffectedObject, Value)> = Vec::new();
        for resource in self
            .query(self.cluster.resources())
            .await
            .unwrap_or_default()
        {
            let name = resource.to_string();
            let scopes = if definitions.contains(&*name) {
                let all_namespaces = "";
                vec![all_namespaces]
            } else if resource.namespaced
                && resource.supports("delete")
                && resource.plural != "events"
            {
                namespaces.iter().copied().take(MAX_NAMESPACES).collect()
            } else {
                continue;
            };
            for namespace in scopes {
                let scope = Scope::namespace(namespace).labels(MATCH_ALL);
                let listed = self
                    .query(self.cluster.list_metadata(&resource, &scope))
                    .await;
                let objects = listed.unwrap_or_default().into_iter();
                candidates
                    .extend(objects.map(|metadata| (to_dependent(&name, &metadata), metadata)));
            }
        }
        // Each pass follows the owner references one level further, as from a Deployment to its ReplicaSets and then their pods.
        let (mut dependents, mut deleted_uids) = (Vec::new(), HashSet::new());
        loop {
            let is_deleted = |(object, metadata): &mut (AffectedObject, Value)| {
                definitions.contains(&*object.resource)
                    || deleted.contains(&(&*object.resource, &*object.namespace, &*object.name))
                    || is_orphaned(metadata, &deleted_uids)
            };
            let found: Vec<_> = candidates.extract_if(.., is_deleted).collect();
            if found.is_empty() {
                return dependents;
            }
            for (object, metadata) in found {
                deleted_uids.insert(string_or_empty(&metadata["uid"]));
                dependents.push(object);
            }
        }
    }
}

fn to_dependent(resource: &str, metadata: &Value) -> AffectedObject {
    AffectedObject {
        evidence: Evidence::Dependent,
        effect: Effect::Delete,
        resource: resource.to_owned(),
        namespace: string_or_empty(&metadata["namespace"]),
        name: string_or_empty(&metadata["name"]),
    }
}

/// The garbage collector deletes an object once all its owners are gone.
fn is_orphaned(metadata: &Value, deleted_uids: &HashSet<String>) -> bool {
    let mut owners = array_items(&metadata["ownerReferences"]);
    owners.len() > 0 && owners.all(|owner| deleted_uids.contains(&string_or_empty(&owner["uid"])))
}
