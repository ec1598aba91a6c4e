//! The objects of one resource by namespace and name, and the recent history of changes.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    ops::Bound,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use parking_lot::{Mutex, RwLock};
use serde_json::Value;
use tokio::sync::watch;

use super::{
    encoded_items_cache::{CachedItems, ListChunks},
    object::Object,
};
use crate::resource_registry::Resource;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EventKind {
    Added,
    Modified,
    Deleted,
}

/// A change in the history. Its revision is `object.revision`.
#[derive(Clone, Debug)]
pub(crate) struct Event {
    pub(crate) kind: EventKind,
    /// The new state. For a deletion, the last state with the revision of the deletion.
    pub(crate) object: Arc<Object>,
    pub(crate) previous: Option<Arc<Object>>,
}

/// The decision of an update function.
#[derive(Debug)]
pub(crate) enum Change {
    /// Change neither the object nor its revision.
    Keep,
    Replace(Value),
    /// Delete the object. The value is its final state.
    Remove(Value),
}

#[derive(Clone, Debug)]
pub(crate) enum UpdateOutcome {
    Unchanged(Arc<Object>),
    Replaced(Arc<Object>),
    Removed(Arc<Object>),
}

impl UpdateOutcome {
    pub(crate) fn object(&self) -> &Arc<Object> {
        match self {
            Self::Unchanged(object) | Self::Replaced(object) | Self::Removed(object) => object,
        }
    }
}

/// The parts of the [`super::Store`] that are needed for a change.
#[derive(Clone, Copy)]
pub(super) struct Writer<'a> {
    pub(super) resource: &'a Resource,
    pub(super) revision: &'a AtomicU64,
    pub(super) history_events: usize,
}

impl Writer<'_> {
    fn next_revision(&self) -> u64 {
        self.revision.fetch_add(1, Ordering::SeqCst) + 1
    }
}

pub(crate) struct Query<'a> {
    /// `None` for all namespaces, or for a cluster-scoped resource.
    pub(crate) namespace: Option<&'a str>,
    /// The revision to read at; `None` for the current state.
    pub(crate) revision: Option<u64>,
    /// Continue after the object with this namespace and name.
    pub(crate) after: Option<(&'a str, &'a str)>,
    /// Maximum number of objects to return; 0 means no limit.
    pub(crate) limit: usize,
    pub(crate) matches: &'a dyn Fn(&Object) -> bool,
}

#[derive(Debug, Default)]
pub(crate) struct Page {
    pub(crate) items: Vec<Arc<Object>>,
    /// Revision of the whole list. All pages show the state at this revision.
    pub(crate) revision: u64,
    /// Number of objects after the last item, without applying the selector; 0 if the list is complete.
    pub(crate) remaining: usize,
}

#[derive(Debug, Default)]
struct Objects {
    namespaces: BTreeMap<Arc<str>, BTreeMap<Arc<str>, Arc<Object>>>,
    history: VecDeque<Event>,
    /// Changes up to this revision were removed from `history`.
    compacted: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Collection {
    objects: RwLock<Objects>,
    /// Encoded list items, by namespace.
    cached: Mutex<CachedItems>,
    changed: watch::Sender<u64>,
}

impl Collection {
    pub(crate) fn get(&self, namespace: &str, name: &str) -> Option<Arc<Object>> {
        self.objects
            .read()
            .namespaces
            .get(namespace)?
            .get(name)
            .cloned()
    }

    pub(crate) fn len(&self) -> usize {
        self.objects
            .read()
            .namespaces
            .values()
            .map(BTreeMap::len)
            .sum()
    }

    /// Receives the latest revision after each change.
    pub(crate) fn subscribe(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }

    pub(super) fn create(
        &self,
        writer: Writer<'_>,
        namespace: &str,
        name: &str,
        value: Value,
    ) -> Result<Arc<Object>, Arc<Object>> {
        let mut objects = self.objects.write();
        let in_namespace = match objects.namespaces.get_mut(namespace) {
            Some(map) => map,
            None => objects.namespaces.entry(namespace.into()).or_default(),
        };
        if let Some(existing) = in_namespace.get(name) {
            return Err(Arc::clone(existing));
        }
        let object = Arc::new(Object::new(writer.resource, writer.next_revision(), value));
        in_namespace.insert(name.into(), Arc::clone(&object));
        let event = Event {
            kind: EventKind::Added,
            object: Arc::clone(&object),
            previous: None,
        };
        self.record(&mut objects, writer, namespace, event);
        Ok(object)
    }

    pub(super) fn update<E>(
        &self,
        writer: Writer<'_>,
        namespace: &str,
        name: &str,
        mut change: impl FnMut(&Arc<Object>) -> Result<Change, E>,
    ) -> Result<Option<UpdateOutcome>, E> {
        loop {
            let Some(current) = self.get(namespace, name) else {
                return Ok(None);
            };
            // Call this without holding the lock, because a patch may be slow.
            let decision = change(&current)?;
            let (value, removed) = match decision {
                Change::Keep => return Ok(Some(UpdateOutcome::Unchanged(current))),
                Change::Replace(value) => (value, false),
                Change::Remove(value) => (value, true),
            };
            let mut objects = self.objects.write();
            // If another writer has changed or removed the object in the meantime, start again.
            let Some(in_namespace) = objects.namespaces.get_mut(namespace) else {
                continue;
            };
            if !in_namespace
                .get(name)
                .is_some_and(|stored| Arc::ptr_eq(stored, &current))
            {
                continue;
            }
            let object = Arc::new(Object::new(writer.resource, writer.next_revision(), value));
            let (kind, outcome) = if removed {
                in_namespace.remove(name);
                if in_namespace.is_empty() {
                    objects.namespaces.remove(namespace);
                }
                (
                    EventKind::Deleted,
                    UpdateOutcome::Removed(Arc::clone(&object)),
                )
            } else {
                in_namespace.insert(name.into(), Arc::clone(&object));
                (
                    EventKind::Modified,
                    UpdateOutcome::Replaced(Arc::clone(&object)),
                )
            };
            let event = Event {
                kind,
                object,
                previous: Some(current),
            };
            self.record(&mut objects, writer, namespace, event);
            return Ok(Some(outcome));
        }
    }

    fn record(&self, objects: &mut Objects, writer: Writer<'_>, namespace: &str, event: Event) {
        let revision = event.object.revision;
        objects.history.push_back(event);
        while objects.history.len() > writer.history_events {
            if let Some(dropped) = objects.history.pop_front() {
                objects.compacted = dropped.object.revision;
            }
        }
        self.cached.lock().invalidate(namespace);
        self.changed.send_replace(revision);
    }

    pub(crate) fn compact(&self) {
        let mut objects = self.objects.write();
        if let Some(last) = objects.history.back().map(|event| event.object.revision) {
            objects.compacted = last;
        }
        objects.history.clear();
    }

    /// The changes after `revision`, oldest first. If some of them have been compacted, returns the oldest available
    /// revision as the error.
    pub(crate) fn events_since(&self, revision: u64) -> Result<Vec<Event>, u64> {
        let objects = self.objects.read();
        if revision < objects.compacted {
            return Err(objects.compacted);
        }
        let start = objects
            .history
            .partition_point(|event| event.object.revision <= revision);
        Ok(objects.history.range(start..).cloned().collect())
    }

    /// All matching objects in their current state.
    pub(crate) fn list_current(
        &self,
        current_revision: &dyn Fn() -> u64,
        namespace: Option<&str>,
        matches: &dyn Fn(&Object) -> bool,
    ) -> Page {
        let query = Query {
            namespace,
            revision: None,
            after: None,
            limit: 0,
            matches,
        };
        // This cannot fail: only earlier revisions can be compacted.
        self.page(current_revision, &query).unwrap_or_default()
    }

    /// A page of objects at `query.revision`. If that revision has been compacted, returns the oldest available
    /// revision as the error.
    ///
    /// `current_revision` is a function, because it must be called while the lock is held.
    pub(crate) fn page(
        &self,
        current_revision: &dyn Fn() -> u64,
        query: &Query<'_>,
    ) -> Result<Page, u64> {
        let objects = self.objects.read();
        let current = current_revision();
        let revision = query.revision.unwrap_or(current).min(current);
        if revision < objects.compacted {
            return Err(objects.compacted);
        }
        // Undo all changes after `revision`: each object's first later change contains its previous state.
        let first_later = objects
            .history
            .partition_point(|event| event.object.revision <= revision);
        let mut previous_states: HashMap<(&str, &str), Option<&Arc<Object>>> = HashMap::new();
        for event in objects.history.range(first_later..) {
            previous_states
                .entry((event.object.namespace(), event.object.name()))
                .or_insert(event.previous.as_ref());
        }
        let mut page = Page {
            items: Vec::new(),
            revision,
            remaining: 0,
        };
        if previous_states.is_empty() {
            let objects = objects.range(query).map(|(_, _, object)| object);
            fill_page(&mut page, query, objects);
        } else {
            let mut state: BTreeMap<(&str, &str), &Arc<Object>> = objects
                .range(query)
                .filter(|(namespace, name, _)| !previous_states.contains_key(&(*namespace, *name)))
                .map(|(namespace, name, object)| ((namespace, name), object))
                .collect();
            state.extend(
                previous_states
                    .into_iter()
                    .filter_map(|(key, object)| Some((key, object?)))
                    .filter(|((namespace, name), _)| {
                        query
                            .namespace
                            .is_none_or(|selected| selected == *namespace)
                            && query.after.is_none_or(|after| (*namespace, *name) > after)
                    }),
            );
            fill_page(&mut page, query, state.into_values());
        }
        Ok(page)
    }

    /// All items in one or all namespaces in their current state, encoded. Chunks are shared between calls.
    pub(crate) fn encoded_items(
        &self,
        current_revision: &dyn Fn() -> u64,
        namespace: Option<&str>,
    ) -> (ListChunks, u64) {
        let objects = self.objects.read();
        let revision = current_revision();
        let mut cached = self.cached.lock();
        let chunks = match namespace {
            Some(namespace) => {
                cached.chunks(objects.namespaces.get_key_value(namespace).into_iter())
            }
            None => cached.chunks(objects.namespaces.iter()),
        };
        (chunks, revision)
    }
}

impl Objects {
    fn range<'a>(
        &'a self,
        query: &Query<'a>,
    ) -> impl Iterator<Item = (&'a str, &'a str, &'a Arc<Object>)> {
        let after = query.after;
        let namespaces: (Bound<&str>, Bound<&str>) = match (query.namespace, after) {
            (Some(namespace), _) => (Bound::Included(namespace), Bound::Included(namespace)),
            (None, Some((namespace, _))) => (Bound::Included(namespace), Bound::Unbounded),
            (None, None) => (Bound::Unbounded, Bound::Unbounded),
        };
        self.namespaces
            .range::<str, _>(namespaces)
            .flat_map(move |(namespace, objects)| {
                let from: Bound<&str> = match after {
                    Some((after_namespace, name)) if after_namespace == namespace.as_ref() => {
                        Bound::Excluded(name)
                    }
                    _ => Bound::Unbounded,
                };
                objects
                    .range::<str, _>((from, Bound::Unbounded))
                    .map(move |(name, object)| (namespace.as_ref(), name.as_ref(), object))
            })
    }
}

fn fill_page<'a>(
    page: &mut Page,
    query: &Query<'_>,
    mut objects: impl Iterator<Item = &'a Arc<Object>>,
) {
    for object in objects.by_ref() {
        if query.limit > 0 && page.items.len() == query.limit {
            page.remaining = 1 + objects.count();
            return;
        }
        if (query.matches)(object) {
            page.items.push(Arc::clone(object));
        }
    }
}

#[cfg(test)]
mod tests;
