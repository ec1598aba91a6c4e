//! Selects the CRDs and namespaces that are deleted before the parts of an operator. Their deletion removes objects that
//! the cleanup cannot list or delete, and prevents an operator from recreating objects.

use std::collections::BTreeSet;

use super::{
    batch::Batch, deletion_order::Stage, inventory::Inventory,
    listed_object::owners_of_finalizer_objects,
};
use crate::{access::load_objects::Containers, api::Resource};

/// Returns the next of the run's `containers` to delete. Call this only after all other deletions that start a
/// finalizer have completed.
pub(super) fn next_batch(inventory: &Inventory, containers: &Containers) -> Option<Batch> {
    let early = find_with_possible_finalizers(inventory, containers);
    let select = |stage: Stage, names: &BTreeSet<String>| {
        let is_selected = |resource: &Resource, name: &String| {
            Stage::of(resource) == stage && names.contains(name)
        };
        let batches = Batch::group(inventory, |resource, object| {
            is_selected(resource, &object.name)
        });
        batches.into_iter().next()
    };
    let operator_namespaces = operator_namespaces(inventory);
    let without_operator = &early.namespaces - &operator_namespaces;
    select(Stage::Definitions, &early.definitions)
        .or_else(|| select(Stage::Namespaces, &without_operator))
        .or_else(|| {
            // An early deletion retains nothing if the whole operator is in these namespaces.
            let retains_part = !operator_namespaces.is_subset(&early.namespaces);
            select(Stage::Namespaces, &early.namespaces).filter(|_| retains_part)
        })
}

/// Returns the containers whose deletion starts a finalizer, or whose contents are unknown.
fn find_with_possible_finalizers(inventory: &Inventory, containers: &Containers) -> Containers {
    let mut found = inventory.unsearched.clone();
    for state in inventory.kinds.values() {
        for namespace in state.unlisted_namespaces() {
            add_container_of(&mut found, containers, &state.target.resource, namespace);
        }
    }
    let owner_uids =
        owners_of_finalizer_objects(inventory.objects_and_dependents().map(|(_, object)| object));
    for (resource, object) in inventory.objects() {
        if object.has_finalizer || owner_uids.contains(&object.uid) {
            found.add(resource, &object.name);
            add_container_of(&mut found, containers, resource, &object.namespace);
        }
    }
    found
}

/// Adds the run's CRD of the kind, or else its namespaces. An empty `namespace` stands for all of them.
pub(super) fn add_container_of(
    found: &mut Containers,
    containers: &Containers,
    resource: &Resource,
    namespace: &str,
) {
    if containers.defines(resource) {
        found.definitions.insert(resource.to_string());
    } else if resource.namespaced && namespace.is_empty() {
        found.namespaces.clone_from(&containers.namespaces);
    } else {
        let name = containers.namespaces.get(namespace);
        found.namespaces.extend(name.cloned());
    }
}

/// Returns the namespaces of the possible parts of an operator. Cluster-scoped parts have an empty name.
fn operator_namespaces(inventory: &Inventory) -> BTreeSet<String> {
    let mut parts = Batch::group(inventory, |_, object| !object.terminating);
    parts.retain(Batch::may_be_operator_part);
    inventory
        .objects()
        .filter(|(_, object)| parts.iter().any(|batch| batch.uids.contains(&object.uid)))
        .map(|(_, object)| object.namespace.clone())
        .collect()
}
