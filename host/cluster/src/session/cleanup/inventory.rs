//! The objects of a run that still exist, according to the latest lists.
//!
//! A *container* is a CRD or a namespace, whose deletion deletes the objects in it. A *gap* is a collection whose list has
//! failed. The *ledger* is the run's record of the collections in which it may have objects.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use super::{
    RunObjects,
    gap::Gap,
    label_search::is_transient,
    listed_object::{ListedObject, Status},
    listing::Listing,
    ownership::Ownership,
    targets::Target,
    terminating_namespaces::Abandonment,
    wave::is_container,
};
use crate::{
    access::{ledger::WHOLE_CLUSTER, load_objects::Containers},
    api::{ApiFailure, Code},
};

pub(super) const NAMESPACES: &str = "namespaces";
const DEFINITIONS: &str = "customresourcedefinitions.apiextensions.k8s.io";
/// How often the cleanup deletes new objects of a kind before it concludes that a controller recreates them.
const MAX_RECREATIONS: u32 = 3;

/// What the cleanup knows about the run's objects of one resource.
#[derive(Debug, Default)]
pub(super) struct Kind {
    pub(super) target: Target,
    /// Where the latest list has failed, this has the objects of an earlier list.
    pub(super) listing: Listing,
    /// The names of the run's objects that are gone.
    pub(super) deleted: BTreeSet<String>,
    /// Why the latest deletion failed.
    pub(super) deletion_error: Option<ApiFailure>,
    /// The UIDs of the objects that existed at the first deletion.
    original_uids: Option<HashSet<String>>,
    /// The number of deletions that included newer objects.
    recreations: u32,
}

impl Kind {
    /// Replaces the listing. An object that is no longer listed counts as deleted, unless the list of its namespace has failed.
    pub(super) fn update(&mut self, listing: Listing) {
        let previous = std::mem::replace(&mut self.listing, listing);
        self.reconcile_gaps(&previous);
        for (name, object) in previous.owned {
            let has_gap = self.listing.has_gap_in(&object.namespace);
            match self.listing.owned.get_mut(&name) {
                Some(current) if current.uid == object.uid => current.continue_from(&object),
                // A new object has the same name.
                Some(_) => {}
                None if has_gap => drop(self.listing.owned.insert(name, object)),
                None => drop(self.deleted.insert(name)),
            }
        }
        self.deleted
            .retain(|name| !self.listing.owned.contains_key(name));
    }

    /// Corrects the gaps of the current listing with what the previous listing has shown.
    fn reconcile_gaps(&mut self, previous: &Listing) {
        let Listing { gaps, listed, .. } = &mut self.listing;
        let occupied: HashSet<&str> = (previous.owned.values())
            .map(|object| object.namespace.as_str())
            .collect();
        gaps.retain(|namespace, gap| {
            // An attempt that the deadline cuts short does not replace an error, which is more informative.
            if let (Code::Timeout, Some(earlier)) = (gap.failure.code, previous.gaps.get(namespace))
            {
                *gap = earlier.clone();
            }
            // The cleanup loses the permission to list if it deletes the run's own RoleBinding. A collection that was empty
            // before the denial is therefore no gap.
            let was_empty = match namespace.as_str() {
                WHOLE_CLUSTER => occupied.is_empty(),
                name => !occupied.contains(name),
            };
            let stays_empty = gap.failure.code == Code::Forbidden
                && was_empty
                && (previous.listed.contains(namespace) || previous.listed.contains(WHOLE_CLUSTER));
            if stays_empty {
                listed.insert(namespace.clone());
            }
            !stays_empty
        });
    }

    /// Records the deletion of the objects with these UIDs. `failures` has the status of those in failed namespaces.
    pub(super) fn record_deletion(
        &mut self,
        uids: &HashSet<String>,
        failures: &BTreeMap<String, (Status, ApiFailure)>,
    ) {
        let objects = self.listing.owned.values();
        let original = self
            .original_uids
            .get_or_insert_with(|| objects.map(|object| object.uid.clone()).collect());
        let mut has_new_objects = false;
        for object in self.listing.owned.values_mut() {
            if uids.contains(&object.uid) && object.status != Status::Terminating {
                has_new_objects |= object.status == Status::Due && !original.contains(&object.uid);
                object.status = failures
                    .get(&object.namespace)
                    .map_or(Status::Requested, |(status, _)| *status);
            }
        }
        self.recreations += u32::from(has_new_objects);
        // A timeout does not replace an earlier error, which is more informative.
        if let Some((_, failure)) = failures.values().next()
            && (failure.code != Code::Timeout || self.deletion_error.is_none())
        {
            self.deletion_error = Some(failure.clone());
        }
    }

    /// Returns the reason why objects are not terminating although the cleanup has requested their deletion.
    pub(super) fn blocking_error(&self) -> Option<&ApiFailure> {
        let has_failed =
            |object: &ListedObject| !matches!(object.status, Status::Due | Status::Terminating);
        self.deletion_error
            .as_ref()
            .filter(|_| self.listing.owned.values().any(has_failed))
    }

    /// Returns whether the object is new, and the cleanup has concluded that a controller keeps recreating this kind.
    pub(super) fn is_recreated(&self, object: &ListedObject) -> bool {
        self.recreations >= MAX_RECREATIONS
            && object.status == Status::Due
            && self
                .original_uids
                .as_ref()
                .is_some_and(|uids| !uids.contains(&object.uid))
    }

    pub(super) fn has_temporary_gap(&self) -> bool {
        self.listing
            .gaps
            .values()
            .any(|gap| is_transient(&gap.failure))
    }

    /// Returns whether the run has used the kind where no deletion of a CRD or a namespace prevents new objects.
    pub(super) fn may_get_objects_outside(&self, containers: &Containers) -> bool {
        let mut scopes = self.target.scopes.iter();
        scopes.any(|(namespace, scope)| {
            (scope.is_in_ledger || !self.deleted.is_empty())
                && !containers.contains(&self.target.resource, namespace)
        })
    }

    /// Returns whether the cleanup waits for an object or a list of this kind.
    pub(super) fn is_awaited(&self) -> bool {
        self.listing
            .owned
            .values()
            .any(|object| object.status != Status::Due)
            || !self.listing.dependents.is_empty()
            || self.has_temporary_gap()
    }

    pub(super) fn is_container(&self) -> bool {
        is_container(&self.target.resource)
    }

    pub(super) fn is_unfinished(&self) -> bool {
        !self.listing.owned.is_empty()
            || !self.listing.dependents.is_empty()
            || self.has_temporary_gap()
    }
}

#[derive(Debug, Default)]
pub(super) struct Inventory {
    /// By the name of the resource, such as `deployments.apps`.
    pub(super) kinds: BTreeMap<String, Kind>,
    /// The run's CRDs and namespaces that any list has shown.
    pub(super) containers: Containers,
    /// The containers in which the search of their contents could not list every kind.
    pub(super) unsearched: Containers,
    /// The aggregated APIs that are down, as `VERSION.GROUP`, which is the name of their APIService.
    pub(super) unavailable_apis: BTreeSet<String>,
    /// The empty namespaces for whose removal the cleanup does not wait.
    pub(super) abandoned_namespaces: BTreeMap<String, Abandonment>,
    pub(super) ownership: Ownership,
    /// By resource, a failed list in a namespace that is now gone.
    pub(super) unverified: BTreeMap<String, ApiFailure>,
}

impl Inventory {
    /// Keeps the existing target if the kind is already known.
    pub(super) fn add(&mut self, target: Target) -> &mut Kind {
        let kind = self.kinds.entry(target.resource.to_string());
        kind.or_insert_with(|| Kind {
            target,
            ..Kind::default()
        })
    }

    pub(super) fn targets(&self, is_selected: impl Fn(&Kind) -> bool) -> Vec<Target> {
        let kinds = self.kinds.values().filter(|kind| is_selected(kind));
        kinds.map(|kind| kind.target.clone()).collect()
    }

    pub(super) fn objects(&self) -> impl Iterator<Item = (&Kind, &ListedObject)> {
        let kinds = self.kinds.values();
        kinds.flat_map(|kind| {
            kind.listing
                .owned
                .values()
                .map(move |object| (kind, object))
        })
    }

    /// See [`Listing::dependents`].
    pub(super) fn dependents(&self) -> impl Iterator<Item = (&Kind, &ListedObject)> {
        let kinds = self.kinds.values();
        kinds.flat_map(|kind| {
            kind.listing
                .dependents
                .iter()
                .map(move |object| (kind, object))
        })
    }

    pub(super) fn objects_and_dependents(&self) -> impl Iterator<Item = (&Kind, &ListedObject)> {
        self.objects().chain(self.dependents())
    }

    /// Returns the failed lists, with their namespaces.
    pub(super) fn gaps(&self) -> impl Iterator<Item = (&Kind, &String, &Gap)> {
        let kinds = self.kinds.values();
        kinds.flat_map(|kind| {
            kind.listing
                .gaps
                .iter()
                .map(move |(namespace, gap)| (kind, namespace, gap))
        })
    }

    /// Returns the UIDs of the objects of a kind whose deletion is worth a retry.
    pub(super) fn failed_deletions(&self, name: &str) -> HashSet<String> {
        let Some(kind) = self.kinds.get(name) else {
            return HashSet::new();
        };
        let objects = kind
            .listing
            .owned
            .values()
            .filter(|object| match object.status {
                Status::Requested | Status::Rejected => true,
                // An object in a container of the run is deleted with that container.
                Status::Forbidden => !self
                    .containers
                    .contains(&kind.target.resource, &object.namespace),
                Status::Due | Status::Observed | Status::Terminating => false,
            });
        objects.map(|object| object.uid.clone()).collect()
    }

    pub(super) fn has_temporary_gaps(&self) -> bool {
        self.kinds.values().any(Kind::has_temporary_gap)
    }

    pub(super) fn namespaces_mut(&mut self) -> impl Iterator<Item = &mut ListedObject> {
        let kind = self.kinds.get_mut(NAMESPACES);
        kind.into_iter()
            .flat_map(|kind| kind.listing.owned.values_mut())
    }

    /// Returns the CRDs and namespaces whose deletion may start finalizers that the cleanup cannot see.
    pub(super) fn containers_with_unlisted_objects(&self) -> Containers {
        let mut containers = self.unsearched.clone();
        for (kind, namespace, _) in self.gaps().filter(|(_, _, gap)| gap.is_in_ledger) {
            containers.extend(self.containers.around(&kind.target.resource, namespace));
        }
        containers
    }

    /// Returns the run's CRDs and namespaces that still exist. Another user may reuse the names of the others.
    pub(super) fn existing_containers(&self) -> Containers {
        let mut containers = Containers::default();
        for kind in self.kinds.values().filter(|kind| kind.is_container()) {
            for name in kind.listing.owned.keys() {
                containers.add(&kind.target.resource, name);
            }
        }
        containers
    }

    /// Call this after each list, once the ownership of the objects is established.
    pub(super) fn update_containers(&mut self, run: &RunObjects) {
        self.containers.extend(self.existing_containers());
        if let Some(namespaces) = self.kinds.get_mut(NAMESPACES) {
            let objects = &mut namespaces.listing.owned;
            objects.retain(|name, _| !self.abandoned_namespaces.contains_key(name));
            namespaces
                .deleted
                .retain(|name| !self.abandoned_namespaces.contains_key(name));
        }
        self.close_gaps_in_deleted_containers(run);
    }

    /// If a kind cannot be listed, only the deletion of its CRD or namespace shows that its objects are gone.
    fn close_gaps_in_deleted_containers(&mut self, run: &RunObjects) {
        let mut namespaces = self.containers.namespaces.clone();
        namespaces.extend(
            run.namespaces()
                .filter(|name| run.created_namespace(name))
                .cloned(),
        );
        let deleted = Containers {
            namespaces: self.filter_deleted(NAMESPACES, namespaces),
            definitions: self.filter_deleted(DEFINITIONS, self.containers.definitions.clone()),
        };
        for (name, kind) in &mut self.kinds {
            let (resource, listing) = (&kind.target.resource, &mut kind.listing);
            if listing.gaps.is_empty() {
                continue;
            }
            for (_, gap) in listing
                .gaps
                .extract_if(.., |namespace, _| deleted.contains(resource, namespace))
            {
                if gap.is_in_ledger && !deleted.defines(resource) {
                    self.unverified.insert(name.clone(), gap.failure);
                }
            }
            let gone = listing.owned.extract_if(.., |_, object| {
                deleted.contains(resource, &object.namespace)
            });
            kind.deleted.extend(gone.map(|(name, _)| name));
        }
    }

    /// Returns the names that a complete list of the kind no longer shows.
    fn filter_deleted(&self, kind: &str, mut names: BTreeSet<String>) -> BTreeSet<String> {
        let listing = self.kinds.get(kind).map(|kind| &kind.listing);
        names.retain(|name| {
            listing
                .is_some_and(|listing| listing.gaps.is_empty() && !listing.owned.contains_key(name))
        });
        names
    }
}
