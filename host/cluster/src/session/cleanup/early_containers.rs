//! Selects the CRDs and namespaces that are deleted before the objects that a finalizer may need. Their deletion removes
//! objects that the cleanup cannot list or delete, and prevents an operator from recreating objects.

use std::collections::{BTreeSet, HashSet};

use super::{
    batch::Batch,
    inventory::Inventory,
    listed_object::{ListedObject, owners_of_finalizer_objects},
    stage::Stage,
};
use crate::{access::load_objects::Containers, api::Resource};

/// Why a container is deleted early.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// The user may not delete an object in it whose deletion starts a finalizer.
    DeniedDeletion,
    /// Its deletion may start a finalizer. This applies to most namespaces of a user who cannot list every kind.
    PossibleFinalizer,
}

/// Returns the next of the run's `containers` to delete for this reason, without those in `requested_uids`. Call this
/// only after all other deletions that start a finalizer have completed.
pub(super) fn next_batch(
    reason: Reason,
    inventory: &Inventory,
    containers: &Containers,
    requested_uids: &HashSet<String>,
) -> Option<Batch> {
    let early = match reason {
        Reason::DeniedDeletion => find_with_denied_deletions(inventory, containers),
        Reason::PossibleFinalizer => find_with_possible_finalizers(inventory, containers),
    };
    if early.is_empty() {
        return None;
    }
    let select = |stage: Stage, names: &BTreeSet<String>| {
        let batches = Batch::group(inventory, &|resource, object| {
            Stage::of(resource) == stage
                && names.contains(&object.name)
                && !requested_uids.contains(&object.uid)
        });
        batches.into_iter().next()
    };
    let operator_namespaces = operator_namespaces(inventory);
    let without_operator = &early.namespaces - &operator_namespaces;
    let keeps_normal_order =
        reason == Reason::PossibleFinalizer && operator_namespaces.is_subset(&early.namespaces);
    let with_operator = || {
        let namespaces =
            select(Stage::Namespaces, &early.namespaces).filter(|_| !keeps_normal_order)?;
        // The operator may serve the conversion webhook of a CRD, without which no namespace can be emptied.
        select(Stage::Definitions, &containers.definitions).or(Some(namespaces))
    };
    select(Stage::Definitions, &early.definitions)
        .or_else(|| select(Stage::Namespaces, &without_operator))
        .or_else(with_operator)
}

fn find_with_denied_deletions(inventory: &Inventory, containers: &Containers) -> Containers {
    let mut found = Containers::default();
    for (resource, object) in objects_that_start_finalizers(inventory) {
        if inventory.lacks_delete_permission(resource) {
            add_container_of(&mut found, containers, resource, &object.namespace);
        }
    }
    found
}

fn find_with_possible_finalizers(inventory: &Inventory, containers: &Containers) -> Containers {
    let mut found = inventory.unsearched_containers.clone();
    for state in inventory.kinds.values() {
        for namespace in state.unlisted_namespaces() {
            add_container_of(&mut found, containers, &state.target.resource, namespace);
        }
    }
    for (resource, object) in objects_that_start_finalizers(inventory) {
        found.add(resource, &object.name);
        add_container_of(&mut found, containers, resource, &object.namespace);
    }
    found
}

fn objects_that_start_finalizers(
    inventory: &Inventory,
) -> impl Iterator<Item = (&Resource, &ListedObject)> {
    let owner_uids =
        owners_of_finalizer_objects(inventory.objects_and_dependents().map(|(_, object)| object));
    inventory
        .objects()
        .filter(move |(_, object)| object.has_finalizer || owner_uids.contains(&object.uid))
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
    let mut parts = Batch::group(inventory, &|_, object| !object.terminating);
    parts.retain(Batch::may_be_operator_part);
    inventory
        .objects()
        .filter(|(_, object)| parts.iter().any(|batch| batch.uids.contains(&object.uid)))
        .map(|(_, object)| object.namespace.clone())
        .collect()
}
