//! Decides which batch to delete next, and when to wait.
//!
//! A *batch* is a set of objects of one kind that are deleted together. Each batch belongs to a [`Wave`], and the waves are
//! deleted in order. *Support objects* are the objects that a controller may consist of, such as a Deployment or a Secret.
//!
//! The API does not show what a finalizer needs. The rule assumes that it may need any support object and any older object,
//! and that it may wait for newer objects to go. So a pending finalizer holds back all later batches, with two exceptions:
//!
//! - After a stall, the newer objects follow.
//! - After half of the timeout, everything but the support objects follows. A run that may have installed a controller retains
//!   its whole set-up instead, so that a later cleanup can still succeed.
//!
//! A deletion that is still rejected after a stall has the same effect as half of the timeout. Objects that have only Kubernetes'
//! own finalizers hold back the next wave until they stall.

use std::{
    collections::{HashMap, HashSet},
    time::Duration,
};

use tokio::time::Instant;

use super::{
    batch::{Batch, BatchKey, Batcher},
    inventory::Inventory,
    label_search::is_transient,
    listed_object::{CreationOrder, ListedObject, Status},
    wave::{Wave, is_container, is_controller_kind},
};

/// A batch has stalled if none of its objects has gone for this long. A rejected deletion is retried for as long, because
/// the removal of a webhook takes effect with a delay.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(5);
/// The garbage collector discovers a new CRD within 30 s. A dependent that is not terminating after this time may have
/// a new owner, or the cluster may have no garbage collector.
const GARBAGE_COLLECTOR_TIMEOUT: Duration = Duration::from_secs(45);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Request the deletion of the objects with these UIDs.
    Delete(BatchKey, HashSet<String>),
    /// Retry what has failed, and list the remaining objects again.
    Wait,
    /// Nothing is left, or waiting cannot help.
    End,
}

/// A batch whose deletion has started, or a kind that cannot be listed.
struct Blocker {
    wave: Wave,
    has_finalizers: bool,
    /// `None` if the age of the objects is unknown, as for the contents of a CRD or a namespace.
    oldest: Option<CreationOrder>,
    is_stalled: bool,
    /// Whether the server keeps rejecting the requests, so that waiting cannot help.
    is_rejected: bool,
}

/// What all blockers of a step have in common.
#[derive(Clone, Copy, Debug)]
struct Situation {
    is_past_half_time: bool,
    /// Whether the support objects may include a controller.
    has_controller: bool,
}

/// What a blocker means for a batch that is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    /// The batch waits until the earlier wave is gone.
    AwaitsWave,
    /// The batch waits, because the finalizer may need its objects.
    AwaitsFinalizer,
    /// The batch has support objects, which wait for the finalizer without a limit.
    SupportsFinalizer,
    /// The batch does not depend on the blocker.
    Independent,
    /// The batch proceeds, because the stalled blocker may be waiting for it.
    FollowsStall,
    /// The batch proceeds, because waiting has not helped.
    FollowsTimeout,
}

pub(super) struct Order {
    batcher: Batcher,
    /// The size of each batch whose deletion has started, and when that size last changed.
    progress: HashMap<BatchKey, (usize, Instant)>,
    half_time: Instant,
    /// Whether the latest step has held back a batch.
    pub(super) retains_objects: bool,
}

impl Order {
    pub(super) fn new(half_time: Instant) -> Self {
        Self {
            batcher: Batcher::default(),
            progress: HashMap::new(),
            half_time,
            retains_objects: false,
        }
    }

    /// Selects the first due batch that no blocker holds back. Also records the progress of the earlier batches, to detect stalls.
    pub(super) fn next_step(&mut self, inventory: &Inventory, now: Instant) -> Step {
        let batches = self.batcher.batches(inventory);
        let situation = Situation {
            is_past_half_time: now >= self.half_time,
            has_controller: batches.iter().any(|batch| {
                batch.is_support && is_due(batch) && is_controller_kind(&batch.key.resource)
            }),
        };
        let mut blockers = unlisted_kinds(inventory, situation);
        self.progress
            .retain(|key, _| batches.iter().any(|batch| batch.key == *key));
        self.retains_objects = false;
        for batch in &batches {
            let is_held = |blocker: &Blocker| blocker.holds_back(batch, situation);
            if is_due(batch) && !blockers.iter().any(is_held) {
                self.progress.remove(&batch.key);
                let due = batch
                    .objects
                    .iter()
                    .filter(|object| object.status == Status::Due);
                return Step::Delete(
                    batch.key.clone(),
                    due.map(|object| object.uid.clone()).collect(),
                );
            }
            self.retains_objects |= is_due(batch);
            blockers.extend(self.blocker(batch, now));
        }
        let has_objects = inventory.objects().next().is_some();
        let may_progress = has_objects && blockers.iter().any(|blocker| !blocker.is_rejected);
        if may_progress || inventory.has_temporary_gaps() {
            Step::Wait
        } else {
            Step::End
        }
    }

    /// Returns `None` if there is nothing to wait for in the batch.
    fn blocker(&mut self, batch: &Batch<'_>, now: Instant) -> Option<Blocker> {
        let started: Vec<&ListedObject> = (batch.objects.iter().copied())
            .filter(|object| object.status != Status::Due)
            // In the last wave, the owner of an observed dependent still exists, so waiting cannot help.
            .filter(|object| object.status != Status::Observed || batch.key.wave != Wave::Remainder)
            .collect();
        let oldest = started.iter().map(|object| object.creation_order()).min()?;
        let (size, since) = self.progress.entry(batch.key.clone()).or_insert((0, now));
        if *size != started.len() {
            (*size, *since) = (started.len(), now);
        }
        let all_are =
            |is_match: fn(Status) -> bool| started.iter().all(|object| is_match(object.status));
        if all_are(|status| status == Status::Observed) && now >= *since + GARBAGE_COLLECTOR_TIMEOUT
        {
            return None;
        }
        let is_stalled = now >= *since + STALL_TIMEOUT;
        Some(Blocker {
            wave: batch.key.wave,
            has_finalizers: batch.key.has_finalizers,
            oldest: (!is_container(&batch.key.resource)).then_some(oldest),
            is_stalled,
            is_rejected: is_stalled && all_are(Status::is_rejected),
        })
    }
}

impl Blocker {
    fn holds_back(&self, batch: &Batch<'_>, situation: Situation) -> bool {
        match self.effect_on(batch, situation) {
            Effect::AwaitsWave | Effect::AwaitsFinalizer | Effect::SupportsFinalizer => true,
            Effect::Independent | Effect::FollowsStall | Effect::FollowsTimeout => false,
        }
    }

    fn effect_on(&self, batch: &Batch<'_>, situation: Situation) -> Effect {
        if batch.key.wave < self.wave {
            // Only a kind that cannot be listed blocks from a later wave. Its unknown objects do not hold back the finalizers
            // of known objects.
            Effect::Independent
        } else if self.has_finalizers {
            self.effect_of_finalizer(batch, situation)
        } else {
            self.effect_of_deletion(batch, situation)
        }
    }

    /// Objects without a finalizer may wait for a later wave, as a PersistentVolumeClaim waits for its pods.
    fn effect_of_deletion(&self, batch: &Batch<'_>, situation: Situation) -> Effect {
        if batch.key.wave == self.wave || self.wave >= Wave::Namespaces {
            Effect::Independent
        } else if self.is_stalled {
            Effect::FollowsStall
        } else if situation.is_past_half_time {
            Effect::FollowsTimeout
        } else {
            Effect::AwaitsWave
        }
    }

    fn effect_of_finalizer(&self, batch: &Batch<'_>, situation: Situation) -> Effect {
        let wave = batch.key.wave;
        let is_newer = self.oldest.is_some_and(|oldest| batch.oldest > oldest);
        let is_overdue = situation.is_past_half_time || self.is_rejected;
        let is_retained_for_controller =
            situation.has_controller && wave > Wave::Measurement && !batch.has_undeletable_contents;
        if batch.is_support {
            Effect::SupportsFinalizer
        } else if self.is_stalled && is_newer && wave <= Wave::Setup {
            Effect::FollowsStall
        } else if is_overdue && !is_retained_for_controller {
            Effect::FollowsTimeout
        } else {
            Effect::AwaitsFinalizer
        }
    }
}

/// Returns whether the batch has an object whose deletion has not been requested.
fn is_due(batch: &Batch<'_>) -> bool {
    batch
        .objects
        .iter()
        .any(|object| object.status == Status::Due)
}

/// A kind that cannot be listed may have finalizers, so it holds back the CRDs, the namespaces and the support objects. It
/// does so beyond half of the timeout, or after a denial, only if the run may have installed a controller for that kind.
fn unlisted_kinds(inventory: &Inventory, situation: Situation) -> Vec<Blocker> {
    let Situation {
        is_past_half_time,
        has_controller,
    } = situation;
    let blocker = |is_rejected| Blocker {
        wave: Wave::Definitions,
        has_finalizers: true,
        oldest: None,
        is_stalled: true,
        is_rejected,
    };
    // A CRD that is kept to protect foreign objects may have objects of the run that cannot be listed. Waiting cannot help.
    let has_retained_kind = has_controller && inventory.ownership.has_unlisted_objects;
    inventory
        .gaps()
        .filter(|(kind, namespace, gap)| {
            let is_contained = inventory
                .containers
                .contains(&kind.target.resource, namespace);
            (has_controller && gap.is_in_ledger && !is_contained)
                || (is_transient(&gap.failure) && !is_past_half_time)
        })
        .map(|(_, _, gap)| blocker(!is_transient(&gap.failure)))
        .chain(has_retained_kind.then(|| blocker(true)))
        .collect()
}

#[cfg(test)]
mod tests;
