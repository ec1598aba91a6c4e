//! Decides which objects to delete next, and when to wait for finalizers.
//!
//! Objects with finalizers go first, because a finalizer may need any other object of the run. Their owners follow,
//! and then the other objects in reverse order of creation. Each decision uses the latest listing, because deletions
//! fail, and objects and finalizers appear late.

use std::{
    collections::{HashMap, HashSet},
    mem,
    sync::Arc,
    time::Duration,
};

use tokio::time::Instant;

use super::{
    batch::{Batch, FinalizerLocation, is_admission_control},
    blockers::{Blockers, Wait},
    early_containers::{EarlyDeletion, Selector},
    inventory::{Inventory, KindState},
    listed_object::{ListedObject, add_dependents},
    stage::Stage,
};
use crate::{access::load_objects::Containers, api::Resource};

/// If no finalizer completes for this long, the finalizers may be waiting for the deletion of newer objects. A
/// rejected deletion is retried for as long, because the removal of a webhook takes effect with a delay.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// The garbage collector discovers a new CRD within 30 s. A dependent that is not terminating after this time may have
/// a new owner, or the cluster may have no garbage collector.
const GARBAGE_COLLECTOR_TIMEOUT: Duration = Duration::from_secs(45);

/// How often a batch with finalizers is deleted, both before and after [`Step::Relist`]. An operator may recreate its
/// objects for as long as it runs.
const MAX_FINALIZER_BATCHES: u32 = 3;

#[derive(Debug)]
pub(super) enum Step {
    Delete(Batch),
    /// List all kinds again, before the parts of an operator are deleted.
    Relist,
    /// List the remaining objects again, after a CRD or a namespace is gone.
    Refresh,
    /// Wait for finalizers, and repeat the deletions and lists that have failed.
    Wait {
        retries: Vec<Batch>,
        has_error: bool,
    },
    /// The server rejects a deletion or a list, and the finalizers of those objects may need the remaining objects.
    Blocked,
    Done,
}

pub(super) struct DeletionOrder {
    containers: Arc<Containers>,
    /// The UIDs of the run's objects that any listing had.
    known_uids: HashSet<String>,
    /// Likewise for [`Inventory::dependents`].
    dependent_uids: HashSet<String>,
    /// The namespaces in which any listing had objects.
    used_namespaces: HashSet<String>,
    /// The UIDs of the objects whose deletion was requested.
    requested_uids: HashSet<String>,
    /// The CRDs and namespaces that are awaited like objects with finalizers, by UID, and whether their deletion was
    /// [speculative](EarlyDeletion::is_speculative).
    early_containers: HashMap<String, bool>,
    /// The UIDs of the dependents that are awaited only while they are terminating.
    uncollected_uids: HashSet<String>,
    /// How many batches of a kind were deleted since all kinds were listed.
    batch_counts: HashMap<(String, FinalizerLocation), u32>,
    has_relisted: bool,
    needs_refresh: bool,
    /// Whether the cleanup has returned to the normal order, because a namespace that was deleted speculatively
    /// may be waiting for the retained objects.
    skips_speculative: bool,
    /// The number of awaited objects and of webhooks that may block them, and when it last changed.
    last_change: (usize, Instant),
    /// From then on, only the parts of an operator wait for finalizers.
    soft_deadline: Instant,
}

impl DeletionOrder {
    pub(super) fn new(containers: Arc<Containers>, soft_deadline: Instant) -> Self {
        Self {
            containers,
            known_uids: HashSet::new(),
            dependent_uids: HashSet::new(),
            used_namespaces: HashSet::new(),
            requested_uids: HashSet::new(),
            early_containers: HashMap::new(),
            uncollected_uids: HashSet::new(),
            batch_counts: HashMap::new(),
            has_relisted: false,
            needs_refresh: false,
            skips_speculative: false,
            last_change: (0, Instant::now()),
            soft_deadline,
        }
    }

    pub(super) fn next_step(&mut self, inventory: &Inventory, now: Instant) -> Step {
        self.record_objects(inventory);
        let pending = self.pending_batches(inventory);
        let mut blockers = self.find_blockers(inventory, &pending, now);
        if now >= self.soft_deadline || blockers.wait == Wait::Rejected {
            self.skips_speculative = true;
            blockers = self.find_blockers(inventory, &pending, now);
        }
        if blockers.wait == Wait::Idle && mem::take(&mut self.needs_refresh) {
            return Step::Refresh;
        }
        let has_pending = !pending.is_empty();
        if let Some(step) = self.next_deletion(inventory, &pending, &blockers) {
            return step;
        }
        // The later stages delete without an order, so they start only if waiting is unlikely to help.
        let may_list_later = inventory
            .unlisted_kinds_outside(&self.containers)
            .any(KindState::has_transient_error);
        let may_progress = match blockers.wait {
            Wait::Idle => may_list_later && (blockers.has_operator || now < self.soft_deadline),
            Wait::Progressing | Wait::Stalled => true,
            Wait::Overdue => has_pending || may_list_later,
            Wait::Rejected => false,
        };
        if may_progress {
            self.ignore_uncollected_dependents(inventory, &blockers, now);
            Step::Wait {
                has_error: blockers.has_unlisted_objects || !blockers.retries.is_empty(),
                retries: blockers.retries,
            }
        } else if has_pending {
            Step::Blocked
        } else {
            Step::Done
        }
    }

    fn record_objects(&mut self, inventory: &Inventory) {
        let dependents = inventory.dependents().map(|(_, object)| object.uid.clone());
        self.dependent_uids.extend(dependents);
        for (_, object) in inventory.objects() {
            self.known_uids.insert(object.uid.clone());
            self.used_namespaces.insert(object.namespace.clone());
        }
    }

    /// Also updates `last_change`.
    fn find_blockers(
        &mut self,
        inventory: &Inventory,
        pending: &[Batch],
        now: Instant,
    ) -> Blockers {
        let mut retries = self.failed_batches(inventory);
        let running_finalizers = self.awaited_objects(inventory, &[]).len();
        let awaited = self.awaited_objects(inventory, &retries);
        // Other failed deletions delay nothing, and the later stages retry them.
        let has_failed_deletion = awaited.len() > running_finalizers;
        retries.retain(|_| has_failed_deletion);

        let possible_causes = inventory
            .objects()
            .filter(|(resource, _)| has_failed_deletion && is_admission_control(resource));
        let count = awaited.len() + possible_causes.count();
        if count != self.last_change.0 {
            self.last_change = (count, now);
        }
        let is_stalled = now >= self.last_change.1 + STALL_TIMEOUT;
        let is_rejected = |batch: &Batch| inventory.is_deletion_rejected(&batch.resource);
        let wait = if awaited.is_empty() {
            Wait::Idle
        } else if is_stalled && running_finalizers == 0 && retries.iter().all(is_rejected) {
            Wait::Rejected
        } else if now >= self.soft_deadline {
            Wait::Overdue
        } else if is_stalled {
            Wait::Stalled
        } else {
            Wait::Progressing
        };
        let oldest = awaited
            .iter()
            .filter(|object| !self.early_containers.contains_key(&object.uid))
            .map(|object| object.creation_order())
            .min();
        Blockers {
            wait,
            oldest,
            retries,
            has_unlisted_objects: inventory
                .unlisted_kinds_outside(&self.containers)
                .next()
                .is_some(),
            has_operator: pending.iter().any(Batch::may_be_operator_part),
        }
    }

    /// Returns the deletion of the next batch, or an earlier step that may start a finalizer that needs the batch.
    /// Returns `None` if nothing may be deleted now.
    fn next_deletion(
        &mut self,
        inventory: &Inventory,
        pending: &[Batch],
        blockers: &Blockers,
    ) -> Option<Step> {
        let selector = Selector {
            inventory,
            containers: &self.containers,
            pending,
            requested_uids: &self.requested_uids,
            skips_speculative: self.skips_speculative,
        };
        let allowed: Vec<&Batch> = pending
            .iter()
            .filter(|batch| blockers.allow_deletion_of(batch))
            .collect();
        let Some(next) = Batch::first(&allowed, selector.has_speculative_namespaces()) else {
            // A finalizer may be waiting for an object that the user may not delete.
            let may_unblock = blockers.wait == Wait::Overdue && !blockers.has_unlisted_objects;
            let early = may_unblock.then(|| selector.with_denied_deletions(None))??;
            return Some(self.start_early_deletion(early));
        };
        // Running finalizers, and those of unlisted objects, may need the contents of a container.
        let may_delete_containers = blockers.wait == Wait::Idle && !blockers.has_unlisted_objects;
        if may_delete_containers && let Some(early) = selector.with_denied_deletions(Some(next)) {
            return Some(self.start_early_deletion(early));
        }
        let deletes_operator =
            next.may_be_operator_part() && next.finalizers == FinalizerLocation::None;
        if deletes_operator && !self.has_relisted {
            self.has_relisted = true;
            self.batch_counts.clear();
            return Some(Step::Relist);
        }
        if may_delete_containers && let Some(early) = selector.with_possible_finalizers(next) {
            return Some(self.start_early_deletion(early));
        }
        Some(self.start_deletion(next.clone()))
    }

    fn start_early_deletion(&mut self, early: EarlyDeletion) -> Step {
        for uid in &early.batch.uids {
            self.early_containers
                .insert(uid.clone(), early.is_speculative);
        }
        self.needs_refresh = true;
        self.start_deletion(early.batch)
    }

    fn start_deletion(&mut self, batch: Batch) -> Step {
        let key = (batch.resource.to_string(), batch.finalizers);
        *self.batch_counts.entry(key).or_default() += 1;
        self.requested_uids.extend(batch.uids.iter().cloned());
        Step::Delete(batch)
    }

    /// Returns the batches whose deletion was not yet requested.
    fn pending_batches(&self, inventory: &Inventory) -> Vec<Batch> {
        let mut batches = Batch::group(inventory, &|resource, object| {
            self.is_pending(resource, object)
        });
        batches.retain(|batch| {
            let key = (batch.resource.to_string(), batch.finalizers);
            let count = self.batch_counts.get(&key).copied().unwrap_or_default();
            count == 0
                || (batch.finalizers != FinalizerLocation::None && count < MAX_FINALIZER_BATCHES)
        });
        batches
    }

    fn is_pending(&self, resource: &Resource, object: &ListedObject) -> bool {
        // A controller would recreate a dependent object whose owner still exists. A webhook cannot wait for its owner,
        // which may be retained.
        let is_dependent = !is_admission_control(resource)
            && object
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
        Batch::group(inventory, &|resource, object| {
            // Without the permission, the cleanup deletes the container of the object instead.
            let is_deleted_with_container = || {
                inventory.lacks_delete_permission(resource)
                    && self.containers.contains(resource, &object.namespace)
            };
            !object.terminating
                && self.requested_uids.contains(&object.uid)
                && !is_deleted_with_container()
        })
    }

    /// Returns the objects with finalizers that are terminating, or that the garbage collector is about to delete, and
    /// those that the deletion of the `failed` batches should have finalized.
    fn awaited_objects<'a>(
        &self,
        inventory: &'a Inventory,
        failed: &[Batch],
    ) -> Vec<&'a ListedObject> {
        let mut objects = inventory.listed_objects();
        let mut gone = &self.known_uids | &self.dependent_uids;
        for object in &objects {
            gone.remove(&object.uid);
        }
        gone.extend(failed.iter().flat_map(|batch| batch.uids.iter().cloned()));
        add_dependents(&mut gone, &objects);
        let is_collected =
            |uid: &String| gone.contains(uid) && !self.uncollected_uids.contains(uid);
        objects.retain(|object| {
            self.may_run_finalizers(object) && (object.terminating || is_collected(&object.uid))
        });
        objects
    }

    fn may_run_finalizers(&self, object: &ListedObject) -> bool {
        match self.early_containers.get(&object.uid) {
            None => object.has_finalizer,
            // If the server rejects the deletion of the namespace, a retained object may be the cause.
            Some(&is_speculative) if is_speculative && self.skips_speculative => {
                object.terminating && (object.has_finalizer || object.contains_custom_finalizers())
            }
            Some(_) => true,
        }
    }

    /// See [`GARBAGE_COLLECTOR_TIMEOUT`].
    fn ignore_uncollected_dependents(
        &mut self,
        inventory: &Inventory,
        blockers: &Blockers,
        now: Instant,
    ) {
        if now < self.last_change.1 + GARBAGE_COLLECTOR_TIMEOUT || !blockers.retries.is_empty() {
            return;
        }
        let awaited = self.awaited_objects(inventory, &[]);
        if awaited.iter().any(|object| object.terminating) {
            return;
        }
        let awaited: HashSet<&String> = awaited.iter().map(|object| &object.uid).collect();
        let dependents = inventory.dependents().map(|(_, object)| &object.uid);
        self.uncollected_uids
            .extend(dependents.filter(|uid| awaited.contains(uid)).cloned());
    }
}

#[cfg(test)]
mod tests;
