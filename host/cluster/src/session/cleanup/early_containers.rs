//! Selects the CRDs and namespaces that are deleted before the objects that a finalizer may need. Their deletion removes
//! objects that the cleanup cannot list or delete, and prevents an operator from recreating objects.
//!
//! The more a container is known to hold, the later it is deleted, because other finalizers may need its contents.

use std::collections::{BTreeSet, HashSet};

use super::{
    batch::{Batch, FinalizerLocation},
    inventory::Inventory,
    listed_object::{ListedObject, add_dependents},
    stage::Stage,
};
use crate::{access::load_objects::Containers, api::Resource};

/// The CRDs or namespaces of one early deletion.
pub(super) struct EarlyDeletion {
    pub(super) batch: Batch,
    /// Whether the cleanup may stop waiting for them, because they may have no finalizers at all.
    pub(super) is_speculative: bool,
}

/// The state of the cleanup on which the selection depends.
pub(super) struct Selector<'a> {
    pub(super) inventory: &'a Inventory,
    /// The run's CRDs and namespaces.
    pub(super) containers: &'a Containers,
    /// The batches whose deletion was not yet requested.
    pub(super) pending: &'a [Batch],
    pub(super) requested_uids: &'a HashSet<String>,
    /// Whether speculative deletions have ended.
    pub(super) skips_speculative: bool,
}

impl Selector<'_> {
    /// Returns the containers to delete before `next`, because the user may not delete an object with a finalizer in
    /// them. Without `next`, returns only CRDs, and namespaces that have no other objects.
    pub(super) fn with_denied_deletions(&self, next: Option<&Batch>) -> Option<EarlyDeletion> {
        let mut early = Containers::default();
        for (resource, object) in self.objects_with_unstarted_finalizers() {
            if self.inventory.lacks_delete_permission(resource) {
                add_container_of(&mut early, self.containers, resource, &object.namespace);
            }
        }
        if early.is_empty() || next.is_some_and(Batch::precedes_containers) {
            return None;
        }
        let pending_namespaces = namespaces_of(&mut self.pending.iter());
        let mut batch = self
            .select(Stage::Definitions, &early.definitions)
            .or_else(|| {
                self.select(
                    Stage::Namespaces,
                    &(&early.namespaces - &pending_namespaces),
                )
            });
        if next.is_some_and(|next| next.finalizers == FinalizerLocation::None) {
            let without_operator = &early.namespaces - &self.operator_namespaces();
            batch = batch
                .or_else(|| self.select(Stage::Namespaces, &without_operator))
                .or_else(|| self.select_with_operator(&early.namespaces));
        }
        Some(EarlyDeletion {
            batch: batch?,
            is_speculative: false,
        })
    }

    /// Returns the containers to delete before `next`, because their deletion may start a finalizer. This applies to most
    /// namespaces of a user who cannot list every kind.
    pub(super) fn with_possible_finalizers(&self, next: &Batch) -> Option<EarlyDeletion> {
        // A webhook or an APIService is more likely to block the deletion than to be needed by a finalizer.
        if next.precedes_containers() || next.extends_api_server() {
            return None;
        }
        let early = self.find_with_possible_finalizers();
        // Unlike a namespace, a CRD waits for nothing but its own objects.
        if let Some(batch) = self.select(Stage::Definitions, &early.definitions) {
            return Some(EarlyDeletion {
                batch,
                is_speculative: false,
            });
        }
        Some(EarlyDeletion {
            batch: self.select_speculative(&early.namespaces, next)?,
            is_speculative: true,
        })
    }

    /// Returns whether a later call of [`Self::with_possible_finalizers`] may select a namespace.
    pub(super) fn has_speculative_namespaces(&self) -> bool {
        let namespaces = self.find_with_possible_finalizers().namespaces;
        !self.skips_speculative && self.select(Stage::Namespaces, &namespaces).is_some()
    }

    /// Deleting a namespace early protects only the objects outside of it.
    fn select_speculative(&self, namespaces: &BTreeSet<String>, next: &Batch) -> Option<Batch> {
        // A known finalizer may need objects in the namespace that cannot be listed.
        let starts_finalizers = next.finalizers != FinalizerLocation::None;
        if self.skips_speculative || starts_finalizers || namespaces.is_empty() {
            return None;
        }
        // They go together, because any of them may contain an unknown operator that the others need.
        let without_operator = namespaces - &self.operator_namespaces();
        if !next.namespaces.is_subset(&without_operator)
            && let Some(batch) = self.select(Stage::Namespaces, &without_operator)
        {
            return Some(batch);
        }
        // Until its parts are due, the operator may have to finalize the dependents of the deleted objects.
        let is_operator_due =
            next.may_be_operator_part() || !self.pending.iter().any(Batch::may_be_operator_part);
        let mut protected = self
            .pending
            .iter()
            .filter(|batch| !batch.extends_api_server());
        if is_operator_due && !namespaces_of(&mut protected).is_subset(namespaces) {
            return self.select_with_operator(&(namespaces - &without_operator));
        }
        None
    }

    /// The operator may serve the conversion webhook of a CRD, without which no namespace can be emptied.
    fn select_with_operator(&self, namespaces: &BTreeSet<String>) -> Option<Batch> {
        let namespaces = self.select(Stage::Namespaces, namespaces)?;
        self.select(Stage::Definitions, &self.containers.definitions)
            .or(Some(namespaces))
    }

    /// Omits the containers whose deletion was already requested.
    fn select(&self, stage: Stage, names: &BTreeSet<String>) -> Option<Batch> {
        if names.is_empty() {
            return None;
        }
        let batches = Batch::group(self.inventory, &|resource, object| {
            Stage::of(resource) == stage
                && names.contains(&object.name)
                && !self.requested_uids.contains(&object.uid)
        });
        batches.into_iter().next()
    }

    fn find_with_possible_finalizers(&self) -> Containers {
        let mut found = self.inventory.unsearched_containers.clone();
        for state in self.inventory.kinds.values() {
            for namespace in state.unlisted_namespaces() {
                add_container_of(
                    &mut found,
                    self.containers,
                    &state.target.resource,
                    namespace,
                );
            }
        }
        for (resource, object) in self.objects_with_unstarted_finalizers() {
            found.add(resource, &object.name);
            add_container_of(&mut found, self.containers, resource, &object.namespace);
        }
        found
    }

    /// Returns the objects with finalizers and their owners, unless a pending batch will delete them.
    fn objects_with_unstarted_finalizers(&self) -> Vec<(&Resource, &ListedObject)> {
        let mut scheduled = HashSet::new();
        for batch in self.pending {
            scheduled.extend(batch.uids.iter().cloned());
        }
        add_dependents(&mut scheduled, &self.inventory.listed_objects());
        let owner_uids = self.inventory.owners_of_finalizer_objects();
        self.inventory
            .objects()
            .filter(|(_, object)| object.has_finalizer || owner_uids.contains(&object.uid))
            .filter(|(_, object)| !object.terminating && !scheduled.contains(&object.uid))
            .collect()
    }

    /// Returns the namespaces of the possible parts of an operator.
    fn operator_namespaces(&self) -> BTreeSet<String> {
        let batches = Batch::group(self.inventory, &|_, object| !object.terminating);
        namespaces_of(&mut batches.iter().filter(|batch| batch.may_be_operator_part()))
    }
}

fn namespaces_of(batches: &mut dyn Iterator<Item = &Batch>) -> BTreeSet<String> {
    let mut namespaces = BTreeSet::new();
    for batch in batches {
        namespaces.extend(batch.namespaces.iter().cloned());
    }
    namespaces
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
