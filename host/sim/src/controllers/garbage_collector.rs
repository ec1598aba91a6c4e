//! Garbage collection: deletes objects whose owner was deleted, and the contents of deleted namespaces.

use std::{sync::Arc, time::Duration};

use serde_json::{Value, json};
use tokio::time::Instant;

use super::{Kind, Worker, delay_queue::Task};
use crate::{
    json_accessors::has_items,
    resource_registry::Resource,
    store::{Change, Dependent},
    verbs::{self, delete_immediately},
};

/// Minimum interval between two checks of a namespace that still contains objects.
const MIN_RETRY_INTERVAL: Duration = Duration::from_millis(10);

impl Worker {
    /// Deletes an object whose owner is gone. If it has other owners, only the reference to this owner is removed.
    pub(super) fn collect_dependent(&mut self, dependent: &Dependent, owner_uid: &str) {
        let Dependent {
            resource,
            namespace,
            name,
        } = dependent;
        let Some(object) = resource.collection.get(namespace, name) else {
            return;
        };
        let is_owner = |owner: &Value| owner["uid"] == owner_uid;
        let owners = object.value["metadata"]["ownerReferences"].as_array();
        if !owners.is_some_and(|owners| owners.iter().any(is_owner)) {
            return;
        }
        if owners.is_some_and(|owners| owners.iter().all(is_owner)) {
            verbs::delete_with_defaults(&self.store, resource, namespace, name, object.uid());
        } else {
            self.store
                .update_infallible(resource, namespace, name, |current| {
                    let mut value = current.value.clone();
                    if let Some(owners) = value["metadata"]["ownerReferences"].as_array_mut() {
                        owners.retain(|owner| !is_owner(owner));
                    }
                    Change::Replace(value)
                });
        }
        if let Some(kind) = Kind::from_resource(resource) {
            self.observe(kind, namespace, name);
        }
    }

    /// Deletes everything in a namespace, and then the namespace itself. Retries while objects with finalizers remain.
    pub(super) fn empty_namespace(&mut self, task: &Task) {
        let mut objects_remain = false;
        let registry = self.store.registry();
        for resource in registry.resources().iter().filter(|r| r.namespaced) {
            objects_remain |= !self.delete_all_in_namespace(resource, &task.name);
        }
        let removed = self.write(Kind::Namespace, "", &task.name, |namespace| {
            let has_finalizers = has_items(&namespace.value["metadata"]["finalizers"]);
            if namespace.uid() != task.uid || objects_remain || has_finalizers {
                return Change::Keep;
            }
            let mut value = namespace.value.clone();
            value["spec"]["finalizers"] = json!([]);
            Change::Remove(value)
        });
        let still_exists = || {
            self.read(Kind::Namespace, "", &task.name)
                .is_some_and(|namespace| namespace.uid() == task.uid)
        };
        if removed.is_none() && still_exists() {
            let wait = self.config.delays.terminate.max(MIN_RETRY_INTERVAL);
            self.queue.push(Instant::now() + wait, task.clone());
        }
    }

    /// Deletes all objects of one resource in a namespace. True if none are left.
    fn delete_all_in_namespace(&mut self, resource: &Arc<Resource>, namespace: &str) -> bool {
        let page =
            resource
                .collection
                .list_current(&|| self.store.revision(), Some(namespace), &|_| true);
        let kind = Kind::from_resource(resource);
        let mut is_empty = true;
        for object in &page.items {
            let name = object.name();
            delete_immediately(&self.store, resource, namespace, name, object.uid());
            if let Some(kind) = kind {
                self.observe(kind, namespace, name);
            }
            is_empty = is_empty && resource.collection.get(namespace, name).is_none();
        }
        is_empty
    }
}
