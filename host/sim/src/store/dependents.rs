//! Finds objects by their owners in `metadata.ownerReferences`, for garbage collection.
//!
//! Objects without owners cost nothing here.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use super::object::Object;
use crate::{json_accessors::array_items, resource_registry::Resource};

/// An object with an owner reference.
#[derive(Clone, Debug)]
pub(crate) struct Dependent {
    pub(crate) resource: Arc<Resource>,
    pub(crate) namespace: String,
    pub(crate) name: String,
}

/// Resource, namespace and name, which identify an object.
type Key = (String, String, String);

/// Objects by the uid of their owner.
#[derive(Debug, Default)]
pub(super) struct Dependents(HashMap<String, BTreeMap<Key, Dependent>>);

fn owner_uids(object: &Object) -> impl Iterator<Item = &str> {
    array_items(&object.value["metadata"]["ownerReferences"])
        .filter_map(|owner| owner["uid"].as_str())
}

fn key(resource: &Resource, object: &Object) -> Key {
    (
        resource.qualified_name(),
        object.namespace().to_owned(),
        object.name().to_owned(),
    )
}

impl Dependents {
    pub(super) fn add(&mut self, resource: &Arc<Resource>, object: &Object) {
        for uid in owner_uids(object) {
            self.0.entry(uid.to_owned()).or_default().insert(
                key(resource, object),
                Dependent {
                    resource: Arc::clone(resource),
                    namespace: object.namespace().to_owned(),
                    name: object.name().to_owned(),
                },
            );
        }
    }

    pub(super) fn remove(&mut self, resource: &Resource, object: &Object) {
        for uid in owner_uids(object) {
            if let Some(dependents) = self.0.get_mut(uid) {
                dependents.remove(&key(resource, object));
                if dependents.is_empty() {
                    self.0.remove(uid);
                }
            }
        }
    }

    pub(super) fn get(&self, uid: &str) -> Vec<Dependent> {
        self.0
            .get(uid)
            .map(|dependents| dependents.values().cloned().collect())
            .unwrap_or_default()
    }

    /// Removes and returns the objects of an owner that was deleted.
    pub(super) fn take(&mut self, uid: &str) -> Vec<Dependent> {
        self.0
            .remove(uid)
            .map(|dependents| dependents.into_values().collect())
            .unwrap_or_default()
    }
}
