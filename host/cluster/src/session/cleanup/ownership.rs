//! Removes the objects from the inventory that the cleanup must not delete. This depends on their owners and namespaces, so it
//! follows the lists of all kinds.

use std::collections::{BTreeSet, HashSet};

use super::{
    LeftoverObject, RunObjects,
    inventory::{Inventory, NAMESPACES},
    listed_object::{ListedObject, Status, add_dependents},
};
use crate::access::field_managers::Creator;

#[derive(Debug, Default)]
pub(super) struct Ownership {
    /// The run's objects and their dependents, including those that are gone.
    pub(super) run_uids: HashSet<String>,
    /// The namespaces in which the run has had parts of a runner group.
    pub(super) runner_namespaces: BTreeSet<String>,
    /// The run's objects whose deletion would delete foreign objects, each with a message that names these.
    pub(super) retained: Vec<(LeftoverObject, String)>,
    /// The retained objects and their dependents.
    retained_uids: HashSet<String>,
    /// Whether a retained CRD may have objects of the run that cannot be listed.
    pub(super) has_unlisted_objects: bool,
}

impl Inventory {
    /// Call this after each list.
    pub(super) fn establish_ownership(&mut self, run: &RunObjects) {
        let mut ownership = std::mem::take(&mut self.ownership);
        let mut dependents = Vec::new();
        for (_, object) in self.objects() {
            if object.creator != Creator::Other && !ownership.run_uids.contains(&object.uid) {
                ownership.run_uids.insert(object.uid.clone());
                if object.is_part_of_runner_group && !object.namespace.is_empty() {
                    ownership.runner_namespaces.insert(object.namespace.clone());
                }
            }
            if !object.owner_uids.is_empty() && !object.is_adopted {
                dependents.push(object);
            }
        }
        add_dependents(&mut ownership.run_uids, &dependents);
        if !ownership.retained_uids.is_empty() {
            let objects: Vec<_> = self
                .objects_and_dependents()
                .map(|(_, object)| object)
                .collect();
            add_dependents(&mut ownership.retained_uids, &objects);
        }
        let namespaces = self.run_namespaces(&ownership.run_uids);
        let is_of_run = |object: &ListedObject| {
            // The owner may be gone already. The cleanup only waits for a terminating object.
            let is_awaited_dependent = !object.owner_uids.is_empty()
                && (object.status == Status::Terminating || run.is_runner_group);
            ownership.run_uids.contains(&object.uid)
                || namespaces.contains(&object.namespace)
                || run.created_namespace(&object.namespace)
                || is_awaited_dependent
        };
        for kind in self.kinds.values_mut() {
            let listing = &mut kind.listing;
            for (name, object) in listing.owned.extract_if(.., |_, object| !is_of_run(object)) {
                if object.owner_uids.is_empty() || object.is_adopted {
                    listing.foreign.insert(name);
                }
            }
            listing
                .owned
                .retain(|_, object| !ownership.retained_uids.contains(&object.uid));
            listing
                .dependents
                .retain(|object| !ownership.retained_uids.contains(&object.uid));
        }
        self.ownership = ownership;
    }

    fn run_namespaces(&self, run_uids: &HashSet<String>) -> BTreeSet<String> {
        let listed = self
            .kinds
            .get(NAMESPACES)
            .into_iter()
            .flat_map(|kind| &kind.listing.owned);
        let own = listed.filter(|(_, namespace)| run_uids.contains(&namespace.uid));
        own.map(|(name, _)| name)
            .chain(&self.containers.namespaces)
            .cloned()
            .collect()
    }

    /// Excludes an object of the run, and its dependents, from the cleanup. `reason` includes the next step.
    pub(super) fn retain(&mut self, resource: &str, object: &ListedObject, reason: &str) {
        let leftover = LeftoverObject {
            resource: resource.to_owned(),
            namespace: object.namespace.clone(),
            name: object.name.clone(),
            reason: "kept to protect foreign objects".to_owned(),
            is_blocker: true,
        };
        let message = format!("kept {resource} {}, because {reason}", object.full_name());
        self.ownership.retained.push((leftover, message));
        self.ownership.retained_uids.insert(object.uid.clone());
        let unlisted = self.containers_with_unlisted_objects();
        self.ownership.has_unlisted_objects |= unlisted.definitions.contains(&object.full_name());
        self.containers.definitions.remove(&object.full_name());
    }
}
