//! Assigns the objects of a cleanup to waves, and groups them into batches.
//!
//! A batch has the objects of one kind in one wave, and takes the position of its oldest object. Runs interleave their
//! kinds, so a wait after each object would take hours.
//!
//! - An object with an owner goes with that owner, and its finalizer counts as the owner's.
//! - A support object with a finalizer stays in the wave of the measurement or of the set-up.
//! - An object that cannot be listed or deleted, or that is recreated, goes with the run's CRD or namespace. Its finalizer counts
//!   as that of the CRD or namespace, which moves up to the set-up's wave, or to the support wave if it holds support objects.
//! - If the run has no finalizer at all, a load's objects in the run's CRDs and namespaces go with these.
//!
//! A [`Wave`] is a stage of the deletion. A *support object* is one that a controller may consist of, such as a Deployment or a
//! Secret; finalizers may need it, so it is deleted late. A *container* is a CRD or a namespace, whose deletion deletes its
//! objects. An object *goes with* another if the cleanup leaves it to the deletion of that other object.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, HashSet},
    sync::Arc,
};

use super::{
    inventory::{Inventory, Kind},
    listed_object::{CreationOrder, ListedObject, Status, owners_of_finalizer_objects},
    wave::{Wave, is_admission_kind, is_api_service, is_definition, is_namespace, is_support_kind},
};
use crate::{access::load_objects::Containers, api::Resource};

/// In a run without a set-up, more Deployments than this are the load and not a controller. Likewise for other `apps` kinds.
const MAX_SUPPORT_WORKLOADS: usize = 20;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct BatchKey {
    pub(super) wave: Wave,
    pub(super) resource: Arc<Resource>,
    /// Whether the deletion starts finalizers: those of the objects, of their dependents or of their contents.
    pub(super) has_finalizers: bool,
}

#[derive(Debug)]
pub(super) struct Batch<'a> {
    pub(super) key: BatchKey,
    pub(super) objects: Vec<&'a ListedObject>,
    pub(super) oldest: CreationOrder,
    /// Support objects with finalizers are in an earlier wave, but never overtake another finalizer.
    pub(super) is_support: bool,
    /// Whether the batch has a CRD or a namespace whose deletion is the only way to delete a known object.
    pub(super) has_undeletable_contents: bool,
}

/// What the order must remember about objects that are already gone.
#[derive(Debug, Default)]
pub(super) struct Batcher {
    /// The newest object with the set-up label. `None` if the run has no set-up, or is of a release without that label.
    end_of_setup: Option<CreationOrder>,
    support_namespaces: BTreeSet<String>,
}

/// The relations between the listed objects.
struct Relations<'a> {
    uids: HashSet<&'a str>,
    /// The UIDs of the owners of objects with finalizers.
    finalizer_owners: HashSet<String>,
    /// The CRDs and namespaces with objects that the cleanup cannot delete itself.
    with_undeletable_contents: Containers,
    /// Likewise, if those objects start finalizers.
    with_finalizers: Containers,
    with_unlisted_objects: Containers,
}

impl Batcher {
    /// Returns the batches in the order of their deletion: by wave, then those with finalizers, then the newest.
    pub(super) fn batches<'a>(&mut self, inventory: &'a Inventory) -> Vec<Batch<'a>> {
        let relations = Relations::new(inventory);
        self.remember(inventory, &relations);
        let mut batches = BTreeMap::new();
        for (kind, object) in inventory.objects_and_dependents() {
            if goes_with_container(inventory, kind, object) {
                continue;
            }
            let resource = &kind.target.resource;
            let has_finalizers = relations.starts_finalizers(resource, object);
            let wave = self.wave(inventory, &relations, kind, object);
            let key = BatchKey {
                wave,
                resource: Arc::clone(resource),
                has_finalizers,
            };
            let batch = batches.entry(key.clone()).or_insert_with(|| Batch {
                key,
                objects: Vec::new(),
                oldest: object.creation_order(),
                is_support: false,
                has_undeletable_contents: false,
            });
            batch.objects.push(object);
            batch.oldest = batch.oldest.min(object.creation_order());
            batch.is_support |= match wave {
                Wave::Measurement | Wave::Setup => self.is_support(kind, object),
                wave => matches!(wave, Wave::Support | Wave::SupportNamespaces),
            };
            batch.has_undeletable_contents |= relations
                .with_undeletable_contents
                .has(resource, &object.name);
        }
        let mut batches: Vec<Batch<'a>> = batches.into_values().collect();
        batches.sort_by_key(|batch| {
            (
                batch.key.wave,
                !batch.key.has_finalizers,
                Reverse(batch.oldest),
            )
        });
        batches
    }

    /// Updates the end of the set-up, and the namespaces that hold support objects.
    fn remember(&mut self, inventory: &Inventory, relations: &Relations<'_>) {
        // Controllers copy the label to the dependents of the set-up, also during the measurement.
        let setup = inventory
            .objects()
            .filter(|(_, object)| object.setup_position.is_some() && object.owner_uids.is_empty());
        let newest = setup.map(|(_, object)| object.creation_order()).max();
        self.end_of_setup = self.end_of_setup.max(newest);
        for (kind, object) in inventory.objects() {
            if !self.support_namespaces.contains(&object.namespace)
                && self.is_support(kind, object)
                && !relations.has_listed_owner(object)
                && !relations.starts_finalizers(&kind.target.resource, object)
            {
                self.support_namespaces.insert(object.namespace.clone());
            }
        }
    }

    /// A CRD or a namespace that stands in for an object with a finalizer is placed like any other object with a finalizer.
    fn wave(
        &self,
        inventory: &Inventory,
        relations: &Relations<'_>,
        kind: &Kind,
        object: &ListedObject,
    ) -> Wave {
        let resource = &kind.target.resource;
        let has_finalizers = relations.starts_finalizers(resource, object);
        // An APIService whose server is down blocks the deletion of every namespace.
        let is_down = is_api_service(resource) && inventory.unavailable_apis.contains(&object.name);
        if kind.is_recreated(object) {
            Wave::Remainder
        } else if is_admission_kind(resource) || is_down {
            Wave::Admission
        } else if relations.has_listed_owner(object) && object.status != Status::Terminating {
            // A controller would recreate the object while its owner exists.
            Wave::Remainder
        } else if is_namespace(resource) && self.support_namespaces.contains(&object.name) {
            // Only the deletion of the namespace starts its finalizers, which may need the other support objects.
            if has_finalizers {
                Wave::Support
            } else {
                Wave::SupportNamespaces
            }
        } else if is_namespace(resource) && !relations.with_finalizers.has(resource, &object.name) {
            Wave::Namespaces
        } else if is_definition(resource) && !has_finalizers {
            Wave::Definitions
        } else if self.is_support(kind, object) && !has_finalizers {
            Wave::Support
        } else if self.is_from_setup(object) {
            Wave::Setup
        } else {
            Wave::Measurement
        }
    }

    /// Compares the creation order instead of reading the set-up label: an update may have removed the label, and a controller
    /// may have created objects during the set-up.
    fn is_from_setup(&self, object: &ListedObject) -> bool {
        Some(object.creation_order()) <= self.end_of_setup
    }

    fn is_support(&self, kind: &Kind, object: &ListedObject) -> bool {
        let resource = &kind.target.resource;
        is_support_kind(resource)
            && match self.end_of_setup {
                Some(_) => object.setup_position.is_some() || self.is_from_setup(object),
                None => {
                    resource.group != "apps" || kind.listing.owned.len() <= MAX_SUPPORT_WORKLOADS
                }
            }
    }
}

impl<'a> Relations<'a> {
    fn new(inventory: &'a Inventory) -> Self {
        let objects: Vec<_> = inventory
            .objects_and_dependents()
            .map(|(_, object)| object)
            .collect();
        let mut relations = Self {
            uids: objects.iter().map(|object| object.uid.as_str()).collect(),
            finalizer_owners: owners_of_finalizer_objects(&objects),
            with_undeletable_contents: Containers::default(),
            with_finalizers: Containers::default(),
            with_unlisted_objects: inventory.containers_with_unlisted_objects(),
        };
        for (kind, object) in inventory.objects() {
            if goes_with_container(inventory, kind, object) {
                let resource = &kind.target.resource;
                let containers = inventory.containers.around(resource, &object.namespace);
                if relations.starts_finalizers(resource, object) {
                    relations.with_finalizers.extend(containers.clone());
                }
                relations.with_undeletable_contents.extend(containers);
            }
        }
        relations
    }

    fn has_listed_owner(&self, object: &ListedObject) -> bool {
        let mut owners = object.owner_uids.iter();
        owners.any(|uid| self.uids.contains(uid.as_str()))
    }

    fn starts_finalizers(&self, resource: &Resource, object: &ListedObject) -> bool {
        // A container that cannot be deleted does not start the finalizers that it may hold.
        let may_hold_finalizers = self.with_finalizers.has(resource, &object.name)
            || (self.with_unlisted_objects.has(resource, &object.name)
                && !object.status.is_rejected());
        object.has_finalizer
            || self.finalizer_owners.contains(&object.uid)
            || (may_hold_finalizers && !object.namespace_state.has_finished_finalizers)
    }
}

/// Returns whether the cleanup leaves an object to the deletion of its CRD or namespace.
fn goes_with_container(inventory: &Inventory, kind: &Kind, object: &ListedObject) -> bool {
    (object.status == Status::Forbidden || kind.is_recreated(object))
        && inventory
            .containers
            .contains(&kind.target.resource, &object.namespace)
}
