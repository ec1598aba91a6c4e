//! Finds the objects with finalizers that are deleted with the run's namespaces, CRDs and custom resources. Loads and
//! controllers create them without a record, and their finalizers may need an object of the run.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use serde_json::Value;
use tokio::time::Instant;

use super::{
    early_containers::add_container_of,
    inventory::Inventory,
    label_search::{MATCH_ALL, deletable_resources, fold_metadata, map_concurrently, retry_until},
    listed_object::{ListedObject, add_dependents, owners_of_finalizer_objects},
    listing::Cleaner,
};
use crate::{
    access::load_objects::Containers,
    api::{ApiFailure, Code, Resource, Scope},
    server_metrics::is_extension_group,
};

/// With more namespaces, each kind is listed once for the whole cluster.
const MAX_NAMESPACES: usize = 16;
/// The search includes kinds that are unrelated to the run and may be permanently unavailable.
const RETRY_PERIOD: Duration = Duration::from_secs(5);

/// The listed objects of one kind, by the namespace of the list request.
type Contents = BTreeMap<String, Vec<ListedObject>>;

pub(super) struct SearchResult {
    /// The kinds that have objects with finalizers or their owners, and the namespaces in which to list them.
    pub(super) kinds: Vec<(Resource, BTreeSet<String>)>,
    /// The run's CRDs and namespaces in which a kind could not be listed.
    pub(super) unsearched: Containers,
}

impl Cleaner {
    /// Extends the search to the dependents of the run's custom resources.
    pub(super) fn extend_search_scope(&mut self, inventory: &Inventory) {
        for (resource, object) in inventory.objects() {
            Arc::make_mut(&mut self.run_uids).insert(object.uid.clone());
            if is_extension_group(&resource.group) {
                Arc::make_mut(&mut self.dependent_namespaces).insert(object.namespace.clone());
            }
        }
    }

    pub(super) async fn search_contents(
        &mut self,
        has_operator: bool,
        deadline: Instant,
    ) -> SearchResult {
        let discovery = retry_until(retry_deadline(deadline), || {
            deletable_resources(&self.cluster, deadline)
        });
        let Ok(resources) = discovery.await else {
            return SearchResult {
                kinds: Vec::new(),
                unsearched: Containers::clone(&self.containers),
            };
        };
        let (defined, others): (Vec<_>, Vec<_>) = resources
            .into_iter()
            .partition(|resource| self.containers.defines(resource));
        // The objects in the run's CRDs have no label, so only this search shows where their dependents can be.
        let mut kinds = self.search_kinds(defined, deadline).await;
        if has_operator {
            let objects = kinds
                .iter()
                .flat_map(|(_, contents)| contents.values().flatten());
            Arc::make_mut(&mut self.dependent_namespaces)
                .extend(objects.map(|object| object.namespace.clone()));
        }
        kinds.extend(self.search_kinds(others, deadline).await);
        self.record_ownership(&kinds);
        let unsearched = self.find_unsearched(&kinds);
        let mut found = Vec::new();
        for (resource, mut contents) in kinds {
            contents.retain(|_, objects| {
                objects
                    .iter()
                    .any(|object| self.needs_ordered_deletion(&resource, object))
            });
            if !contents.is_empty() {
                found.push((resource, contents.into_keys().collect()));
            }
        }
        SearchResult {
            kinds: found,
            unsearched,
        }
    }

    fn find_unsearched(&self, kinds: &[(Resource, Contents)]) -> Containers {
        let mut unsearched = Containers::default();
        for (resource, contents) in kinds
            .iter()
            .filter(|(_, contents)| !contents.contains_key(""))
        {
            for namespace in self.search_scopes(resource) {
                if !contents.contains_key(&namespace) {
                    add_container_of(&mut unsearched, &self.containers, resource, &namespace);
                }
            }
        }
        unsearched
    }

    /// Extends `run_uids` and `finalizer_owner_uids`.
    fn record_ownership(&mut self, kinds: &[(Resource, Contents)]) {
        let objects = || {
            kinds.iter().flat_map(|(resource, contents)| {
                contents
                    .values()
                    .flatten()
                    .map(move |object| (resource, object))
            })
        };
        let run_uids = Arc::make_mut(&mut self.run_uids);
        let contained = objects()
            .filter(|(resource, object)| self.containers.contains(resource, &object.namespace));
        run_uids.extend(contained.map(|(_, object)| object.uid.clone()));
        let mut objects: Vec<&ListedObject> = objects().map(|(_, object)| object).collect();
        add_dependents(run_uids, &objects);
        objects.retain(|object| run_uids.contains(&object.uid));
        Arc::make_mut(&mut self.finalizer_owner_uids).extend(owners_of_finalizer_objects(&objects));
    }

    /// Returns the namespaces of the list requests for a kind.
    fn search_scopes(&self, resource: &Resource) -> BTreeSet<String> {
        let mut namespaces = &self.containers.namespaces | &self.dependent_namespaces;
        if !resource.namespaced {
            namespaces.retain(String::is_empty);
        }
        if self.containers.defines(resource) || namespaces.len() > MAX_NAMESPACES {
            return BTreeSet::from([String::new()]);
        }
        namespaces
    }

    async fn search_kinds(
        &self,
        resources: Vec<Resource>,
        deadline: Instant,
    ) -> Vec<(Resource, Contents)> {
        let searcher = Self {
            deadline,
            ..self.clone()
        };
        let searches = map_concurrently(resources, |resource| {
            let searcher = searcher.clone();
            async move {
                let contents = searcher.search_kind(&resource).await;
                (resource, contents)
            }
        });
        searches.await
    }

    async fn search_kind(&self, resource: &Resource) -> Contents {
        let mut contents = Contents::new();
        for namespace in self.search_scopes(resource) {
            let listed = retry_until(retry_deadline(self.deadline), || {
                self.list_contents(resource, &namespace)
            });
            match listed.await {
                Ok(Some(objects)) if namespace.is_empty() => {
                    return Contents::from([(namespace, objects)]);
                }
                Ok(objects) => contents.extend(objects.map(|objects| (namespace, objects))),
                // The kind no longer exists.
                Err(failure) if failure.code == Code::NotFound => {
                    return Contents::from([(String::new(), Vec::new())]);
                }
                Err(_) => break,
            }
        }
        contents
    }

    pub(super) fn needs_ordered_deletion(
        &self,
        resource: &Resource,
        object: &ListedObject,
    ) -> bool {
        let is_of_run = self.containers.contains(resource, &object.namespace)
            || object.is_owned_only_by(&self.run_uids);
        is_of_run && (object.has_finalizer || self.finalizer_owner_uids.contains(&object.uid))
    }

    /// Returns the objects in the run's namespaces and CRDs, and the possible dependents of the run's objects.
    /// Returns `None` if the list is forbidden.
    pub(super) async fn list_contents(
        &self,
        resource: &Resource,
        namespace: &str,
    ) -> Result<Option<Vec<ListedObject>>, ApiFailure> {
        let add = |objects: &mut Vec<_>, metadata: &Value| {
            let object = ListedObject::new(&self.run, metadata);
            let may_be_dependent = !self.dependent_namespaces.is_empty()
                && !object.owner_uids.is_empty()
                && !self.start.is_after(object.creation_second);
            if may_be_dependent || self.containers.contains(resource, &object.namespace) {
                objects.push(object);
            }
        };
        // The selector identifies these optional requests in an audit log.
        let scope = Scope::namespace(namespace).labels(MATCH_ALL);
        match fold_metadata(&self.cluster, resource, &scope, self.deadline, add).await {
            Err(failure) if failure.code == Code::Forbidden => Ok(None),
            result => result.map(Some),
        }
    }
}

fn retry_deadline(deadline: Instant) -> Instant {
    deadline.min(Instant::now() + RETRY_PERIOD)
}
