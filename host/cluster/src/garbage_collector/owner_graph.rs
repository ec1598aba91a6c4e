//! The owner references between objects, by UID.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::api::Resource;

#[derive(Clone, Debug, Default)]
pub(super) struct Dependent {
    pub(super) resource: Arc<Resource>,
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) uid: String,
    pub(super) owners: Vec<String>,
}

#[derive(Default)]
pub(super) struct OwnerGraph {
    /// The objects that have owners.
    objects: BTreeMap<String, Dependent>,
    /// The dependents of each owner.
    dependents: BTreeMap<String, BTreeSet<String>>,
    /// A dependent can appear after its owner's deletion, because each resource has its own watch.
    deleted: BTreeSet<String>,
}

impl OwnerGraph {
    /// Returns the object if it is garbage.
    pub(super) fn update(&mut self, object: Dependent) -> Option<Dependent> {
        self.objects.remove(&object.uid);
        if object.owners.is_empty() {
            return None;
        }
        if self.is_garbage(&object) {
            return Some(object);
        }
        for owner in &object.owners {
            self.dependents
                .entry(owner.clone())
                .or_default()
                .insert(object.uid.clone());
        }
        self.objects.insert(object.uid.clone(), object);
        None
    }

    /// Records a deletion, and returns the objects that have lost their last owner.
    pub(super) fn remove(&mut self, uid: &str) -> Vec<Dependent> {
        self.objects.remove(uid);
        self.deleted.insert(uid.to_owned());
        let dependents = self.dependents.remove(uid).unwrap_or_default();
        dependents
            .iter()
            .filter_map(|dependent| self.objects.get(dependent))
            .filter(|dependent| self.is_garbage(dependent))
            .cloned()
            .collect()
    }

    fn is_garbage(&self, object: &Dependent) -> bool {
        object
            .owners
            .iter()
            .all(|owner| self.deleted.contains(owner))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn object(uid: &str, owners: &[&str]) -> Dependent {
        Dependent {
            uid: uid.to_owned(),
            owners: owners.iter().map(|owner| (*owner).to_owned()).collect(),
            ..Dependent::default()
        }
    }

    #[test]
    fn object_is_garbage_once_all_current_owners_are_deleted() {
        let mut graph = OwnerGraph::default();
        assert!(graph.update(object("shared", &["a", "b"])).is_none());
        assert!(graph.update(object("released", &["b"])).is_none());
        assert!(graph.update(object("released", &[])).is_none());
        assert!(graph.remove("a").is_empty());
        let garbage = graph.remove("b");
        assert_eq!(
            Vec::from_iter(garbage.iter().map(|object| &object.uid)),
            ["shared"]
        );
        assert!(graph.update(object("late", &["a"])).is_some());
    }
}
