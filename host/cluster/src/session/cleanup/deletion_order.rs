//! Decides which objects to delete next, and when to wait for finalizers.
//!
//! Objects with finalizers go first, because a finalizer may need any other object of the run. Their owners follow,
//! and then the other objects in reverse order of creation. Each decision uses the latest listing, because deletions
//! fail, and objects and finalizers appear late.

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
    time::Duration,
};

use tokio::time::Instant;

use super::{
    batch::{Batch, Finalizers},
    inventory::Inventory,
    listed_object::{ListedObject, owners_of_finalizer_objects},
};
use crate::{access::load_objects::Containers, api::Resource};

/// If no finalizer completes for this long, the finalizers may be waiting for the deletion of newer objects. A
/// rejected deletion is retried for as long, because the removal of a webhook takes effect with a delay.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// How often new objects with finalizers of one kind are deleted. An operator may recreate them for as long as it runs.
const MAX_FINALIZER_BATCHES: u32 = 3;

#[derive(Debug)]
pub(super) enum Step {
    Delete(Batch),
    /// List all kinds again, before the parts of an operator are deleted.
    Relist,
    /// Wait for finalizers, and repeat the deletions that have failed.
    Wait {
        retries: Vec<Batch>,
    },
    /// The server rejects a deletion, and the finalizers of those objects may need the remaining objects.
    Blocked,
    Done,
}

pub(super) struct DeletionOrder {
    containers: Arc<Containers>,
    /// The UIDs of all objects that any listing had.
    known_uids: HashSet<String>,
    /// The namespaces in which any listing had objects.
    used_namespaces: HashSet<String>,
    /// The UIDs of the objects whose deletion was requested.
    requested_uids: HashSet<String>,
    /// How many batches of a kind were deleted since all kinds were listed.
    batch_counts: BTreeMap<(String, Finalizers), u32>,
    has_relisted: bool,
    /// The number of objects whose finalizers are awaited, and when it last changed.
    last_change: (usize, Instant),
    /// From then on, only the parts of an operator wait for finalizers.
    soft_deadline: Instant,
}

impl DeletionOrder {
    pub(super) fn new(containers: Arc<Containers>, soft_deadline: Instant) -> Self {
        Self {
            containers,
            known_uids: HashSet::new(),
            used_namespaces: HashSet::new(),
            requested_uids: HashSet::new(),
            batch_counts: BTreeMap::new(),
            has_relisted: false,
            last_change: (0, Instant::now()),
            soft_deadline,
        }
    }

    pub(super) fn next_step(&mut self, inventory: &Inventory) -> Step {
        for (_, object) in inventory.objects() {
            self.known_uids.insert(object.uid.clone());
            self.used_namespaces.insert(object.namespace.clone());
        }
        let mut pending = self.pending_batches(inventory);
        let mut retries = self.failed_batches(inventory);
        let finalizing = self.finalizing(inventory, &[]).len();
        let awaited = self.finalizing(inventory, &retries);
        // Other failed deletions delay nothing, and the later stages retry them.
        let has_failed_deletion = awaited.len() > finalizing;
        retries.retain(|_| has_failed_deletion);

        let now = Instant::now();
        if awaited.len() != self.last_change.0 {
            self.last_change = (awaited.len(), now);
        }
        let is_stalled = now >= self.last_change.1 + STALL_TIMEOUT;
        let is_rejected = has_failed_deletion
            && finalizing == 0
            && is_stalled
            && retries
                .iter()
                .all(|batch| inventory.is_deletion_rejected(&batch.resource));
        let is_late = is_rejected || now >= self.soft_deadline;

        let oldest = awaited.iter().map(|object| object.creation_order()).min();
        let is_newer = |batch: &Batch| Some(batch.oldest) > oldest;
        let has_operator = pending.iter().any(Batch::may_be_operator_part);
        let is_due = |batch: &Batch| {
            if awaited.is_empty() || (has_failed_deletion && batch.is_admission_control()) {
                true
            } else if is_late {
                !has_operator
                    || batch.has_finalizers()
                    || batch.affects_other_users()
                    || (is_newer(batch) && batch.is_workload())
            } else {
                is_stalled
                    && is_newer(batch)
                    && !batch.may_be_operator_part()
                    && !batch.resource.is("", "configmaps")
            }
        };
        match pending.iter().rposition(is_due) {
            Some(index) => self.start_deletion(pending.swap_remove(index)),
            None if pending.is_empty() && (awaited.is_empty() || is_late) => Step::Done,
            None if is_rejected => Step::Blocked,
            None => Step::Wait { retries },
        }
    }

    fn start_deletion(&mut self, batch: Batch) -> Step {
        if batch.may_be_operator_part() && !batch.has_finalizers() && !self.has_relisted {
            self.has_relisted = true;
            self.batch_counts.clear();
            return Step::Relist;
        }
        let key = (batch.resource.to_string(), batch.finalizers);
        *self.batch_counts.entry(key).or_default() += 1;
        self.requested_uids.extend(batch.uids.iter().cloned());
        Step::Delete(batch)
    }

    /// Returns the batches whose deletion was not yet requested. The next batch is the last.
    fn pending_batches(&self, inventory: &Inventory) -> Vec<Batch> {
        let mut batches = Batch::group(
            inventory
                .objects()
                .filter(|(resource, object)| self.is_pending(resource, object)),
        );
        batches.retain(|batch| {
            let key = (batch.resource.to_string(), batch.finalizers);
            let count = self.batch_counts.get(&key).copied().unwrap_or_default();
            count == 0 || (batch.has_finalizers() && count < MAX_FINALIZER_BATCHES)
        });
        let owners = owners_of_finalizer_objects(inventory.objects().map(|(_, object)| object));
        batches.sort_by_cached_key(|batch| {
            let starts_finalizers = !batch.has_finalizers()
                && !batch.may_be_operator_part()
                && !batch.uids.is_disjoint(&owners);
            (batch.has_finalizers(), starts_finalizers, batch.oldest)
        });
        batches
    }

    fn is_pending(&self, resource: &Resource, object: &ListedObject) -> bool {
        // A controller would recreate a dependent object whose owner still exists.
        let is_dependent = object
            .owner_uids
            .iter()
            .any(|uid| self.known_uids.contains(uid));
        let is_deleted_last = match Stage::of(resource) {
            Stage::Objects => false,
            Stage::Definitions => true,
            Stage::Namespaces => {
                !object.has_finalizer || self.used_namespaces.contains(&object.name)
            }
        };
        let is_requested = object.terminating || self.requested_uids.contains(&object.uid);
        !(is_requested || is_dependent || is_deleted_last)
    }

    /// Returns the objects that are not terminating although their deletion was requested.
    fn failed_batches(&self, inventory: &Inventory) -> Vec<Batch> {
        let failed = inventory.objects().filter(|(resource, object)| {
            // Without the permission, only the deletion of the namespace or the CRD can remove the object.
            let needs_container_deletion = || {
                inventory.lacks_delete_permission(resource)
                    && (self.containers.namespaces.contains(&object.namespace)
                        || self.containers.defines(resource))
            };
            !object.terminating
                && self.requested_uids.contains(&object.uid)
                && !needs_container_deletion()
        });
        Batch::group(failed)
    }

    /// Returns the objects with finalizers that are terminating, or that the garbage collector is about to delete, as
    /// if the `deleted` batches were gone.
    fn finalizing<'a>(&self, inventory: &'a Inventory, deleted: &[Batch]) -> Vec<&'a ListedObject> {
        let objects = || inventory.objects().map(|(_, object)| object);
        let mut gone: HashSet<&String> = self.known_uids.iter().collect();
        for object in objects() {
            gone.remove(&object.uid);
        }
        gone.extend(deleted.iter().flat_map(|batch| &batch.uids));
        while let Some(orphans) = new_orphans(objects(), &gone) {
            gone.extend(orphans);
        }
        objects()
            .filter(|object| {
                object.has_finalizer && (object.terminating || gone.contains(&object.uid))
            })
            .collect()
    }
}

/// Returns the UIDs of the further objects whose owners are all gone, if there are any.
fn new_orphans<'a>(
    objects: impl Iterator<Item = &'a ListedObject>,
    gone: &HashSet<&String>,
) -> Option<Vec<&'a String>> {
    let orphans: Vec<&String> = objects
        .filter(|object| !object.owner_uids.is_empty() && !gone.contains(&object.uid))
        .filter(|object| object.owner_uids.iter().all(|uid| gone.contains(uid)))
        .map(|object| &object.uid)
        .collect();
    (!orphans.is_empty()).then_some(orphans)
}

/// CRDs are deleted after their objects, and namespaces last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Objects,
    Definitions,
    Namespaces,
}

impl Stage {
    pub(super) fn of(resource: &Resource) -> Self {
        if resource.is("", "namespaces") {
            Self::Namespaces
        } else if resource.is("apiextensions.k8s.io", "customresourcedefinitions") {
            Self::Definitions
        } else {
            Self::Objects
        }
    }
}
