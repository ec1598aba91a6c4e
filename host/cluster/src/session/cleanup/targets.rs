//! Derives from the ledger which kinds a cleanup lists, and in which namespaces.
//!
//! The *ledger* is the run's record of the collections in which it may have objects. Each entry names its writer, such as
//! the session (the set-up or a benchmark), a load or a runner. A *collection* is the objects of one resource in one
//! namespace. The *run label* marks the objects of the run.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{RunObjects, wave::is_namespace};
use crate::{
    access::ledger::{Creations, Entry, WHOLE_CLUSTER, Writer},
    api::Resource,
};

/// With more namespaces, a kind is listed once for the whole cluster, if the user has that permission.
pub(super) const MAX_LISTED_NAMESPACES: usize = 16;

/// One kind, and the lists that the cleanup sends for it.
#[derive(Clone, Debug, Default)]
pub(super) struct Target {
    pub(super) resource: Arc<Resource>,
    /// Where to list the objects of the run. [`WHOLE_CLUSTER`] sorts first, and makes the other lists unnecessary.
    pub(super) scopes: BTreeMap<String, ListScope>,
    /// Where the [search of the run's CRDs and namespaces](super::content_search) has found objects of this kind.
    pub(super) content_scopes: BTreeSet<String>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ListScope {
    /// Whether the run may have objects here according to its ledger. Otherwise the list is only a search.
    pub(super) is_in_ledger: bool,
    /// Whether to list all objects, because those of the session may have lost the run label.
    pub(super) is_unfiltered: bool,
}

#[derive(Default)]
pub(super) struct Targets {
    /// By the name of the resource, such as `deployments.apps`.
    pub(super) kinds: BTreeMap<String, Target>,
    /// The collections of the ledger whose kind the discovery does not show, as resource and namespace.
    pub(super) unresolved: Vec<(Arc<Resource>, String)>,
}

impl Target {
    pub(super) fn new(resource: Arc<Resource>) -> Self {
        Self {
            resource,
            ..Self::default()
        }
    }
}

/// Returns whether [`find`] needs the kinds of the server.
pub(super) fn needs_discovery(objects: &RunObjects) -> bool {
    objects.searches_all_kinds() || !objects.existing_namespaces.is_empty()
}

pub(super) fn find(objects: &RunObjects, discovered: &[Resource]) -> Targets {
    let mut targets = Targets::default();
    for entry in objects.ledger.entries_of(Writer::Session) {
        targets.add_session_entry(objects, &entry);
    }
    for resource in discovered {
        targets.add_searches(objects, &Arc::new(resource.clone()));
    }
    for entry in objects.ledger.entries() {
        let is_of_load = entry.writer != Writer::Session && objects.includes(entry.writer);
        // This is wider than `may_have_objects`. It includes a collection for which a runner had a grant, but which no runner
        // has reported as used. The cleanup still searches that collection, but does not mark it as `is_in_ledger`.
        let is_worth_listing = entry.creations >= Creations::Possible;
        if is_of_load && is_worth_listing {
            targets.add_load_entry(&entry, discovered);
        }
    }
    for target in targets.kinds.values_mut() {
        if target.scopes.len() > MAX_LISTED_NAMESPACES {
            target.scopes.entry(WHOLE_CLUSTER.to_owned()).or_default();
        }
    }
    targets
}

impl Targets {
    fn add_session_entry(&mut self, objects: &RunObjects, entry: &Entry<'_>) {
        let is_unfiltered = objects.may_lose_label
            && !is_namespace(entry.resource)
            && !objects.created_namespace(entry.namespace);
        // If the run label finds the objects, one list of the whole cluster can replace those of the namespaces.
        if !is_unfiltered {
            self.ensure_scope(entry.resource, WHOLE_CLUSTER);
        }
        *self.ensure_scope(entry.resource, entry.namespace) = ListScope {
            is_in_ledger: entry.may_have_objects,
            is_unfiltered,
        };
    }

    /// Adds the lists of a discovered kind that the ledger may not name.
    fn add_searches(&mut self, objects: &RunObjects, resource: &Arc<Resource>) {
        if objects.searches_all_kinds() {
            self.ensure_scope(resource, WHOLE_CLUSTER);
        }
        let has_scope = |namespace: &str| resource.namespaced || namespace == WHOLE_CLUSTER;
        if objects.includes(Writer::Runner) {
            // A collection has no entry if a runner's grant has a wildcard, or if a load used too many kinds to record.
            for namespace in objects.ledger.unnamed_collections(resource) {
                if has_scope(namespace) {
                    self.ensure_scope(resource, namespace).is_in_ledger = true;
                }
            }
        }
        for namespace in &objects.existing_namespaces {
            // A namespace is searched for the namespaced kinds, and `WHOLE_CLUSTER` for the cluster-scoped kinds.
            if resource.namespaced != (namespace == WHOLE_CLUSTER) {
                self.ensure_scope(resource, namespace);
            }
        }
    }

    fn add_load_entry(&mut self, entry: &Entry<'_>, discovered: &[Resource]) {
        let Resource {
            group,
            plural,
            version,
            ..
        } = &**entry.resource;
        // A runner's grant names no API version, so only the discovery can tell where to list its resource.
        let has_version = !version.is_empty();
        let resource = match discovered.iter().find(|found| found.is(group, plural)) {
            Some(found) => Arc::new(found.clone()),
            None if has_version => Arc::clone(entry.resource),
            None if entry.may_have_objects => {
                let collection = (Arc::clone(entry.resource), entry.namespace.to_owned());
                return self.unresolved.push(collection);
            }
            None => return,
        };
        let namespace = if resource.namespaced {
            entry.namespace
        } else {
            WHOLE_CLUSTER
        };
        self.ensure_scope(&resource, namespace).is_in_ledger |= entry.may_have_objects;
    }

    /// Adds a list of the resource in the namespace, unless there is one already, and returns its settings.
    fn ensure_scope(&mut self, resource: &Arc<Resource>, namespace: &str) -> &mut ListScope {
        let target = self.kinds.entry(resource.to_string());
        let target = target.or_insert_with(|| Target::new(Arc::clone(resource)));
        target.scopes.entry(namespace.to_owned()).or_default()
    }
}
