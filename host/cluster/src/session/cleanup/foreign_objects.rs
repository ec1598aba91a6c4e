//! Finds the foreign objects that Kubernetes would delete with an object of the run: the custom resources of a CRD, and the pods
//! that a workload has adopted. The check directly precedes the deletion, because others create such objects at any time.
//!
//! An object is *foreign* if the run did not create it. To *retain* an object of the run is to exclude it from the cleanup.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use serde_json::Value;

use super::{
    adoption::{may_adopt, pods, replica_sets},
    inventory::Inventory,
    label_search::{discover, fold_metadata, retry_until, with_deadline},
    listed_object::{ListedObject, Status},
    listing::Cleaner,
    report::{MAX_NAMES_IN_MESSAGE, join_names},
    wave::is_definition,
};
use crate::{
    access::ledger::WHOLE_CLUSTER,
    api::{
        ApiFailure, Code, Resource, Scope,
        json_accessors::{array_items, string_or_empty},
        server_warnings::MATCH_ALL,
    },
};

/// Why an object must be retained, and the next step, by the object's UID.
type Reasons = BTreeMap<String, String>;

impl Cleaner {
    /// Retains those objects of a batch whose deletion would delete foreign objects. Returns whether there are any.
    pub(super) async fn protect_foreign_objects(
        &self,
        inventory: &mut Inventory,
        resource: &Resource,
        uids: &HashSet<String>,
    ) -> bool {
        let may_adopt = may_adopt(&resource.group, &resource.kind) && !self.objects.is_runner_group;
        let name = resource.to_string();
        let Some(kind) = inventory
            .kinds
            .get(&name)
            .filter(|_| may_adopt || is_definition(resource))
        else {
            return false;
        };
        let due: Vec<ListedObject> = (kind.listing.owned.values())
            .filter(|object| uids.contains(&object.uid) && !self.is_in_run_namespace(object))
            .cloned()
            .collect();
        let found = match may_adopt {
            true => self.find_adopters(&due).await,
            false => self.find_shared_definitions(inventory, &due).await,
        };
        let mut has_retained = false;
        for object in &due {
            let reason = match &found {
                Ok(reasons) => reasons.get(&object.uid).cloned(),
                Err(failure) => Some(describe_failure(failure)),
            };
            if let Some(reason) = reason {
                inventory.retain(&name, object, &reason);
                has_retained = true;
            }
        }
        has_retained
    }

    fn is_in_run_namespace(&self, object: &ListedObject) -> bool {
        self.contents
            .containers
            .namespaces
            .contains(&object.namespace)
            || self.objects.created_namespace(&object.namespace)
    }

    /// Returns the objects with their owner references.
    async fn list_selected(
        &self,
        resource: &Resource,
        namespace: &str,
        is_selected: impl Fn(&ListedObject) -> bool,
    ) -> Result<Vec<(ListedObject, Value)>, ApiFailure> {
        let add = |objects: &mut Vec<_>, metadata: &Value| {
            let object = self.to_listed(resource, metadata);
            if object.status != Status::Terminating && is_selected(&object) {
                objects.push((object, metadata["ownerReferences"].clone()));
            }
        };
        let scope = Scope::namespace(namespace).labels(MATCH_ALL);
        let list = || fold_metadata(&self.cluster, resource, &scope, self.deadline, &add);
        match retry_until(self.deadline, list).await {
            Err(failure) if failure.code == Code::NotFound => Ok(Vec::new()),
            result => result,
        }
    }

    /// Finds the owners of foreign ReplicaSets and pods in the namespaces of `workloads`.
    async fn find_adopters(&self, workloads: &[ListedObject]) -> Result<Reasons, ApiFailure> {
        let namespaces: BTreeSet<&String> = workloads
            .iter()
            .map(|workload| &workload.namespace)
            .collect();
        let mut dependents = Vec::new();
        for namespace in namespaces {
            for resource in [replica_sets(), pods()] {
                let listed = self
                    .list_selected(&resource, namespace, |object| !object.owner_uids.is_empty());
                let listed = match listed.await {
                    // A role for workloads need not include their pods.
                    Err(failure) if failure.code == Code::Forbidden => continue,
                    result => result?,
                };
                for (object, _) in listed {
                    dependents.push((format!("{resource} {}", object.full_name()), object));
                }
            }
        }
        let owners_by_uid: HashMap<&String, &Vec<String>> = (dependents.iter())
            .map(|(_, object)| (&object.uid, &object.owner_uids))
            .collect();
        let mut adopted = BTreeMap::<&String, Vec<&String>>::new();
        for (name, object) in &dependents {
            let predates_run = self.start.is_after(object.creation_second);
            let is_foreign = predates_run || (object.is_adopted && !object.is_of_run());
            if is_foreign {
                // A Deployment owns its pods through a ReplicaSet.
                let indirect =
                    (object.owner_uids.iter()).filter_map(|uid| owners_by_uid.get(uid).copied());
                for owner in indirect.flatten().chain(&object.owner_uids) {
                    adopted.entry(owner).or_default().push(name);
                }
            }
        }
        let describe = |(owner, names): (&String, Vec<&String>)| {
            let reason = format!(
                "it has adopted objects that the run did not create: {}; delete it with `kubectl delete --cascade=orphan`, \
                 and then delete its own pods",
                join_names(&names)
            );
            (owner.clone(), reason)
        };
        Ok(adopted.into_iter().map(describe).collect())
    }

    /// Finds the CRDs among `definitions` that have foreign custom resources.
    async fn find_shared_definitions(
        &self,
        inventory: &Inventory,
        definitions: &[ListedObject],
    ) -> Result<Reasons, ApiFailure> {
        let served = retry_until(self.deadline, || discover(&self.cluster, self.deadline)).await?;
        let mut run_uids = inventory.ownership.run_uids.clone();
        let mut reasons = Reasons::new();
        for definition in definitions {
            let mut resources = served.resources.iter();
            let Some(resource) = resources.find(|resource| resource.to_string() == definition.name)
            else {
                continue;
            };
            let kind = inventory.kinds.get(&definition.name);
            let may_be_foreign = |object: &ListedObject| {
                // Another client may have copied the run label to its own object.
                let is_copy =
                    kind.is_some_and(|kind| kind.listing.foreign.contains(&object.full_name()));
                !self.is_in_run_namespace(object) && (is_copy || !object.is_of_run())
            };
            let listed = match self
                .list_selected(resource, WHOLE_CLUSTER, may_be_foreign)
                .await
            {
                Ok(listed) => listed,
                Err(failure) => {
                    reasons.insert(definition.uid.clone(), describe_failure(&failure));
                    continue;
                }
            };
            let mut foreign = Vec::new();
            for (object, owners) in listed {
                // Further names would only cost requests.
                if foreign.len() < MAX_NAMES_IN_MESSAGE
                    && !run_uids.contains(&object.uid)
                    && !self
                        .is_garbage(&object.namespace, &owners, &mut run_uids)
                        .await
                {
                    foreign.push(object.full_name());
                }
            }
            if !foreign.is_empty() {
                let reason = format!(
                    "it has objects that the run did not create, such as {}; repeat the cleanup once they are gone",
                    join_names(&foreign)
                );
                reasons.insert(definition.uid.clone(), reason);
            }
        }
        Ok(reasons)
    }

    /// Returns whether the garbage collector will delete an object with these owner references, because each chain of owners
    /// ends in a deleted object or in one of `run_uids`. If so, adds the owners to that set.
    async fn is_garbage(
        &self,
        namespace: &str,
        owners: &Value,
        run_uids: &mut HashSet<String>,
    ) -> bool {
        let mut pending: Vec<Value> = array_items(owners).cloned().collect();
        if pending.is_empty() {
            return false;
        }
        let mut visited = HashSet::new();
        while let Some(reference) = pending.pop() {
            let uid = string_or_empty(&reference["uid"]);
            if run_uids.contains(&uid) || !visited.insert(uid) {
                continue;
            }
            let owner =
                match with_deadline(self.deadline, self.get_owner(namespace, &reference)).await {
                    Ok(owner) => owner,
                    Err(failure) if matches!(failure.code, Code::NotFound | Code::NoSuchKind) => {
                        continue;
                    }
                    Err(_) => return false,
                };
            let metadata = &owner["metadata"];
            // An owner that is terminating, or was replaced by an object of the same name, counts as deleted.
            if metadata["uid"] == reference["uid"] && metadata["deletionTimestamp"].is_null() {
                let owners = array_items(&metadata["ownerReferences"]);
                if owners.as_slice().is_empty() {
                    return false;
                }
                pending.extend(owners.cloned());
            }
        }
        run_uids.extend(visited);
        true
    }

    async fn get_owner(&self, namespace: &str, reference: &Value) -> Result<Value, ApiFailure> {
        let [version, kind, name] =
            ["apiVersion", "kind", "name"].map(|key| string_or_empty(&reference[key]));
        let resource = self.cluster.resolve_kind(&version, &kind).await?;
        let namespace = if resource.namespaced {
            namespace
        } else {
            WHOLE_CLUSTER
        };
        self.cluster.get(&resource, namespace, &name).await
    }
}

fn describe_failure(failure: &ApiFailure) -> String {
    format!(
        "the search for foreign objects failed: {failure}; resolve the error, or ask an administrator to repeat the cleanup"
    )
}
