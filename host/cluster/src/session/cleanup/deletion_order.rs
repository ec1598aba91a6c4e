//! Decides which objects to delete next, and when to wait for finalizers.
//!
//! Objects with finalizers go first, because a finalizer may need any other object of the run. The others follow in
//! reverse order of creation. A kind is deleted as a whole, at the position of its oldest object: runs interleave
//! their kinds, and a wait after each object would take hours.

use std::{
    collections::{BTreeMap, HashSet},
    time::Duration,
};

use tokio::time::Instant;

use super::{
    inventory::Inventory,
    listed_object::{CreationOrder, ListedObject},
};
use crate::api::Resource;

/// If no finalizer completes for this long, the finalizers may be waiting for the deletion of newer objects.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// More workloads than this are part of the load, not of an operator.
const MAX_OPERATOR_WORKLOADS: usize = 20;

/// Objects of one kind that are deleted together.
#[derive(Debug)]
pub(super) struct Batch {
    pub(super) resource: Box<Resource>,
    /// As `NAMESPACE/NAME` or `NAME`.
    pub(super) names: HashSet<String>,
    has_finalizers: bool,
    oldest: CreationOrder,
}

impl Batch {
    fn is_workload(&self) -> bool {
        matches!(&*self.resource.group, "apps" | "batch") || self.resource.is("", "pods")
    }

    /// Without its controller, or the controller's permissions and credentials, a finalizer never completes.
    fn may_be_operator_part(&self) -> bool {
        match (&*self.resource.group, &*self.resource.plural) {
            ("apps", _) => self.names.len() <= MAX_OPERATOR_WORKLOADS,
            ("rbac.authorization.k8s.io", _) | ("", "secrets" | "serviceaccounts") => true,
            _ => false,
        }
    }

    /// Webhooks, admission policies, APF settings and the pods of a load must not outlive the run.
    fn affects_other_users(&self) -> bool {
        matches!(
            &*self.resource.group,
            "admissionregistration.k8s.io" | "flowcontrol.apiserver.k8s.io"
        ) || (self.is_workload() && !self.may_be_operator_part())
    }
}

#[derive(Debug)]
pub(super) enum Step {
    Delete(Batch),
    Wait,
    Done,
}

pub(super) struct DeletionOrder {
    /// The next batch is the last.
    pending: Vec<Batch>,
    /// The UIDs of all objects of the first listing.
    known_uids: HashSet<String>,
    /// The number of objects that are being finalized, and when it last changed.
    last_change: (usize, Instant),
    /// From then on, only the parts of an operator wait for finalizers.
    soft_deadline: Instant,
}

impl DeletionOrder {
    pub(super) fn new(inventory: &Inventory, soft_deadline: Instant) -> Self {
        let objects = || inventory.objects().map(|(_, object)| object);
        let known_uids: HashSet<String> = objects().map(|object| object.uid.clone()).collect();
        let used_namespaces: HashSet<&str> = objects().map(|object| &*object.namespace).collect();
        let mut batches = BTreeMap::new();
        for (resource, object) in inventory.objects() {
            // A controller would recreate a dependent object whose owner still exists.
            let is_dependent = object.owner_uids.iter().any(|uid| known_uids.contains(uid));
            let is_deleted_last = match Stage::of(resource) {
                Stage::Objects => false,
                Stage::Definitions => true,
                Stage::Namespaces => {
                    !object.has_finalizer || used_namespaces.contains(&*object.name)
                }
            };
            if object.terminating || is_dependent || is_deleted_last {
                continue;
            }
            // The finalizers of a load's objects may need the set-up's objects of the same kind.
            let is_recorded = object.has_finalizer.then_some(object.creation_ns.is_some());
            let batch = batches
                .entry((resource, is_recorded))
                .or_insert_with(|| Batch {
                    resource: Box::new(resource.clone()),
                    names: HashSet::new(),
                    has_finalizers: object.has_finalizer,
                    oldest: object.creation_order(),
                });
            batch.oldest = batch.oldest.min(object.creation_order());
            batch.names.insert(object.full_name());
        }
        let mut pending: Vec<Batch> = batches.into_values().collect();
        pending.sort_by_key(|batch| (batch.has_finalizers, batch.oldest));
        Self {
            pending,
            known_uids,
            last_change: (0, Instant::now()),
            soft_deadline,
        }
    }

    pub(super) fn next_step(&mut self, inventory: &Inventory) -> Step {
        let now = Instant::now();
        let finalizing = self.finalizing(inventory);
        if finalizing.len() != self.last_change.0 {
            self.last_change = (finalizing.len(), now);
        }
        let oldest = finalizing
            .iter()
            .map(|object| object.creation_order())
            .min();
        let is_late = now >= self.soft_deadline;
        let is_stalled = is_late || now >= self.last_change.1 + STALL_TIMEOUT;
        let is_newer = |batch: &Batch| Some(batch.oldest) > oldest;
        let has_operator = self.pending.iter().any(Batch::may_be_operator_part);
        let is_due = |batch: &Batch| {
            if oldest.is_none() {
                true
            } else if is_late {
                !has_operator
                    || batch.has_finalizers
                    || batch.affects_other_users()
                    || (is_newer(batch) && batch.is_workload())
            } else {
                is_stalled
                    && is_newer(batch)
                    && !batch.may_be_operator_part()
                    && !batch.resource.is("", "configmaps")
            }
        };
        match self.pending.iter().rposition(is_due) {
            Some(index) => Step::Delete(self.pending.remove(index)),
            None if self.pending.is_empty() && (oldest.is_none() || is_late) => Step::Done,
            None => Step::Wait,
        }
    }

    /// Returns the objects with finalizers that are terminating, or that the garbage collector is about to delete.
    fn finalizing<'a>(&self, inventory: &'a Inventory) -> Vec<&'a ListedObject> {
        let objects = || inventory.objects().map(|(_, object)| object);
        let mut gone: HashSet<&String> = self.known_uids.iter().collect();
        for object in objects() {
            gone.remove(&object.uid);
        }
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
