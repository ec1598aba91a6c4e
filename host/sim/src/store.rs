//! The object store: all objects with their history, and the global revision counter.
//!
//! A [`Collection`] holds the objects of one resource and has its own lock. Writers take the next resourceVersion from
//! the [`Store`]'s counter while they hold that lock. So revisions within a collection always increase, and a reader
//! that holds the lock sees all changes up to the counter's value.

mod collection;
mod continue_token;
mod dependents;
mod encoded_items_cache;
mod object;

use std::{
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use parking_lot::{Mutex, RwLock};
use tokio::sync::mpsc;

pub(crate) use collection::{Change, Collection, Event, EventKind, Page, Query, UpdateOutcome};
pub(crate) use continue_token::ContinueToken;
pub(crate) use dependents::Dependent;
pub(crate) use object::Object;

use self::dependents::Dependents;
use crate::{
    controllers::Kind,
    json_accessors::str_or_empty,
    kubernetes_version::Version,
    name_generation::Uids,
    resource_registry::{Registry, Resource},
};

/// A change that controllers may have to react to.
#[derive(Clone, Debug)]
pub(crate) struct ChangeNotification {
    pub(crate) resource: Arc<Resource>,
    pub(crate) object: Arc<Object>,
    pub(crate) kind: EventKind,
    /// The objects that a deleted object owned.
    pub(crate) dependents: Vec<Dependent>,
}

/// The complete state of the server.
#[derive(Debug)]
pub(crate) struct Store {
    /// The Kubernetes version that the server and its nodes report.
    pub(crate) version: Version,
    pub(crate) uids: Uids,
    revision: AtomicU64,
    registry: RwLock<Arc<Registry>>,
    /// Number of changes that each collection retains, for watches and paginated lists.
    history_events: usize,
    dependents: Mutex<Dependents>,
    /// Receives changes of the kinds in [`Kind`], and deletions of owners.
    subscriber: Mutex<Option<mpsc::UnboundedSender<ChangeNotification>>>,
}

impl Store {
    pub(crate) fn new(history_events: usize, version: Version) -> Self {
        Self {
            version,
            uids: Uids::default(),
            revision: AtomicU64::new(1),
            registry: RwLock::new(Arc::new(Registry::builtin())),
            history_events,
            dependents: Mutex::default(),
            subscriber: Mutex::new(None),
        }
    }

    pub(crate) fn revision(&self) -> u64 {
        self.revision.load(Ordering::SeqCst)
    }

    pub(crate) fn registry(&self) -> Arc<Registry> {
        Arc::clone(&self.registry.read())
    }

    pub(crate) fn update_registry(&self, change: impl FnOnce(&Registry) -> Registry) {
        let mut registry = self.registry.write();
        *registry = Arc::new(change(&registry));
    }

    pub(crate) fn resource(
        &self,
        group: &str,
        version: &str,
        plural: &str,
    ) -> Option<Arc<Resource>> {
        self.registry.read().find(group, version, plural)
    }

    /// Subscribes to all changes that controllers may have to react to.
    pub(crate) fn subscribe(&self, sender: mpsc::UnboundedSender<ChangeNotification>) {
        *self.subscriber.lock() = Some(sender);
    }

    /// Deletes the history. Older watches and continue tokens then get 410.
    pub(crate) fn compact(&self) {
        for resource in self.registry().resources() {
            resource.collection.compact();
        }
    }

    /// Stores a new object. If the name is taken, returns the existing object.
    pub(crate) fn create(
        &self,
        resource: &Arc<Resource>,
        namespace: &str,
        name: &str,
        value: serde_json::Value,
    ) -> Result<Arc<Object>, Arc<Object>> {
        let object = resource
            .collection
            .create(self.writer(resource), namespace, name, value)?;
        self.notify(resource, &object, EventKind::Added);
        Ok(object)
    }

    /// Updates an object with a function of its current state. The function is called again after a conflict with a
    /// concurrent writer.
    pub(crate) fn update<E>(
        &self,
        resource: &Arc<Resource>,
        namespace: &str,
        name: &str,
        change: impl FnMut(&Arc<Object>) -> Result<Change, E>,
    ) -> Result<Option<UpdateOutcome>, E> {
        let outcome = resource
            .collection
            .update(self.writer(resource), namespace, name, change)?;
        match &outcome {
            Some(UpdateOutcome::Replaced(object)) => {
                self.notify(resource, object, EventKind::Modified)
            }
            Some(UpdateOutcome::Removed(object)) => {
                self.notify(resource, object, EventKind::Deleted)
            }
            Some(UpdateOutcome::Unchanged(_)) | None => {}
        }
        Ok(outcome)
    }

    /// Like [`Self::update`], for a function that cannot fail.
    pub(crate) fn update_infallible(
        &self,
        resource: &Arc<Resource>,
        namespace: &str,
        name: &str,
        mut change: impl FnMut(&Object) -> Change,
    ) -> Option<UpdateOutcome> {
        let Ok::<_, Infallible>(outcome) =
            self.update(resource, namespace, name, |object| Ok(change(object)));
        outcome
    }

    fn writer<'a>(&'a self, resource: &'a Resource) -> collection::Writer<'a> {
        collection::Writer {
            resource,
            revision: &self.revision,
            history_events: self.history_events,
        }
    }

    /// All objects with a reference to this owner.
    pub(crate) fn dependents(&self, uid: &str) -> Vec<Dependent> {
        self.dependents.lock().get(uid)
    }

    /// Orphans the dependents of an object, so that they are not deleted with it.
    pub(crate) fn orphan(&self, uid: &str) {
        let _ = self.dependents.lock().take(uid);
    }

    fn notify(&self, resource: &Arc<Resource>, object: &Arc<Object>, kind: EventKind) {
        if resource.is("apiextensions.k8s.io", "customresourcedefinitions") {
            let spec = &object.value["spec"];
            let (group, plural) = (
                str_or_empty(&spec["group"]),
                str_or_empty(&spec["names"]["plural"]),
            );
            self.update_registry(|registry| match kind {
                EventKind::Deleted => registry.without_custom(group, plural),
                EventKind::Added | EventKind::Modified => registry.with_custom(&object.value),
            });
        }
        let dependents = {
            let mut index = self.dependents.lock();
            match kind {
                EventKind::Added | EventKind::Modified => {
                    index.add(resource, object);
                    Vec::new()
                }
                EventKind::Deleted => {
                    index.remove(resource, object);
                    index.take(object.uid())
                }
            }
        };
        let has_controller = Kind::from_resource(resource).is_some();
        if (has_controller || !dependents.is_empty())
            && let Some(subscriber) = self.subscriber.lock().as_ref()
        {
            // Sending fails only when the server is stopping.
            let _ = subscriber.send(ChangeNotification {
                resource: Arc::clone(resource),
                object: Arc::clone(object),
                kind,
                dependents,
            });
        }
    }
}
