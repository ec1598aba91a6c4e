//! Finds the objects that are deleted with the run's namespaces, CRDs and custom resources, as far as they matter for the
//! order. Loads and controllers create them without a record.
//!
//! The run's namespaces and CRDs are its *containers*, and the objects in them are their *contents*. A *support object* is one
//! that a controller may consist of, such as a Deployment. Finalizers may need it, so the cleanup deletes it last.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, HashSet},
    sync::Arc,
    time::Duration,
};

use serde_json::Value;
use tokio::time::Instant;

use super::{
    inventory::Inventory,
    label_search::{discover, fold_metadata, map_concurrently, retry_until},
    listed_object::{ListedObject, Status, add_dependents, owners_of_finalizer_objects},
    listing::Cleaner,
    targets::{MAX_LISTED_NAMESPACES, Target},
    wave::is_support_kind,
};
use crate::{
    access::{ledger::WHOLE_CLUSTER, load_objects::Containers, run_id::RUN_LABEL},
    api::{ApiFailure, Code, Resource, Scope, count_objects, server_warnings::MATCH_ALL},
    server_metrics::is_extension_group,
};

/// The search includes kinds that are unrelated to the run and may be permanently unavailable.
const RETRY_PERIOD: Duration = Duration::from_secs(5);

/// The listed objects of one kind, by the namespace of the list request.
type Contents = BTreeMap<String, Vec<ListedObject>>;

/// Selects the contents that the cleanup deletes or awaits itself.
#[derive(Clone, Debug, Default)]
pub(super) struct ContentFilter {
    /// Only those that still exist.
    pub(super) containers: Containers,
    /// The namespaces that belong to no run. They are listed only if the run has a CRD.
    pub(super) shared_namespaces: BTreeSet<String>,
    /// Where to search for the dependents of the run's custom resources.
    dependent_namespaces: BTreeSet<String>,
    /// The run's objects and their dependents, including those that are gone.
    run_uids: HashSet<String>,
    finalizer_owner_uids: HashSet<String>,
    /// Without a finalizer, the order does not matter, and all contents go with their CRD or namespace.
    has_finalizers: bool,
}

impl ContentFilter {
    /// Returns whether an object is in one of the run's namespaces, or is the run's object in one of its CRDs.
    pub(super) fn contains(&self, resource: &Resource, object: &ListedObject) -> bool {
        self.containers.namespaces.contains(&object.namespace)
            || (self.containers.defines(resource)
                && (object.is_of_run() || object.is_owned_only_by(&self.run_uids)))
    }

    /// Selects the objects that start finalizers, and the objects of loads, for which a finalizer may wait.
    pub(super) fn selects(&self, resource: &Resource, object: &ListedObject) -> bool {
        let is_contained = self.contains(resource, object);
        let starts_finalizers =
            object.has_finalizer || self.finalizer_owner_uids.contains(&object.uid);
        // `is_selectable` means that the object has the run label.
        let may_be_from_load = object.owner_uids.is_empty()
            && (object.is_selectable || is_extension_group(&resource.group));
        (starts_finalizers && (is_contained || object.is_owned_only_by(&self.run_uids)))
            || (self.has_finalizers && is_contained && may_be_from_load)
    }

    /// Returns the namespaces of the list requests for a kind.
    fn scopes(&self, resource: &Resource) -> BTreeSet<String> {
        let mut namespaces = &self.containers.namespaces | &self.dependent_namespaces;
        if !resource.namespaced {
            namespaces.retain(|namespace| namespace == WHOLE_CLUSTER);
        }
        if self.containers.defines(resource) || namespaces.len() > MAX_LISTED_NAMESPACES {
            return BTreeSet::from([WHOLE_CLUSTER.to_owned()]);
        }
        namespaces
    }

    /// Adds the listed contents and their dependents to the run's UIDs, and records their finalizers.
    fn add_ownership(&mut self, kinds: &[(Resource, Contents)]) {
        let mut objects = Vec::new();
        for (resource, contents) in kinds {
            for object in contents.values().flatten() {
                if self.contains(resource, object) {
                    self.run_uids.insert(object.uid.clone());
                }
                objects.push(object);
            }
        }
        add_dependents(&mut self.run_uids, &objects);
        objects.retain(|object| self.run_uids.contains(&object.uid));
        self.has_finalizers |= objects.iter().any(|object| object.has_finalizer);
        self.finalizer_owner_uids
            .extend(owners_of_finalizer_objects(&objects));
    }
}

impl Cleaner {
    /// Adds the kinds with selected contents to the inventory. The search lists every kind, so it is skipped if neither a
    /// load nor a controller can have created an object.
    pub(super) async fn search_contents(&mut self, inventory: &mut Inventory, deadline: Instant) {
        // Dependents outside the run's CRDs and namespaces matter only if their finalizers may need a support object.
        let has_support =
            (inventory.objects()).any(|(kind, _)| is_support_kind(&kind.target.resource));
        let filter = Arc::make_mut(&mut self.contents);
        filter.containers = inventory.existing_containers();
        for (kind, object) in inventory.objects() {
            filter.has_finalizers |= object.has_finalizer;
            filter.run_uids.insert(object.uid.clone());
            if has_support && is_extension_group(&kind.target.resource.group) {
                filter.dependent_namespaces.insert(object.namespace.clone());
            }
        }
        let may_have_contents = !filter.containers.definitions.is_empty()
            || (!filter.containers.is_empty()
                && (self.objects.loads.may_create || filter.has_finalizers));
        if !may_have_contents && filter.dependent_namespaces.is_empty() {
            return;
        }
        if !filter.containers.definitions.is_empty() {
            let shared = self.list_shared_namespaces(deadline).await;
            Arc::make_mut(&mut self.contents).shared_namespaces = shared;
        }
        let Some(kinds) = self.list_all_contents(has_support, deadline).await else {
            inventory.unsearched.clone_from(&inventory.containers);
            return;
        };
        Arc::make_mut(&mut self.contents).add_ownership(&kinds);
        inventory.unsearched = Containers::default();
        for (resource, mut contents) in kinds {
            for namespace in self.contents.scopes(&resource) {
                if !contents.contains_key(WHOLE_CLUSTER) && !contents.contains_key(&namespace) {
                    inventory
                        .unsearched
                        .extend(inventory.containers.around(&resource, &namespace));
                }
            }
            contents.retain(|_, objects| {
                objects
                    .iter()
                    .any(|object| self.contents.selects(&resource, object))
            });
            if !contents.is_empty() {
                let kind = inventory.add(Target::new(Arc::new(resource)));
                kind.target.content_scopes.extend(contents.into_keys());
            }
        }
    }

    /// Returns the namespaces that belong to no run. Other runs do not label the objects in their own namespaces, so only the
    /// namespace shows whose they are. After a failure the result is empty, because any namespace may be of another run.
    async fn list_shared_namespaces(&self, deadline: Instant) -> BTreeSet<String> {
        let namespaces = Resource {
            version: "v1".to_owned(),
            ..Resource::unresolved("", "namespaces")
        };
        let scope = Scope::default().labels(format!("{MATCH_ALL},!{RUN_LABEL}"));
        let add = |names: &mut BTreeSet<String>, metadata: &Value| {
            names.extend(metadata["name"].as_str().map(str::to_owned));
        };
        let list = || fold_metadata(&self.cluster, &namespaces, &scope, deadline, add);
        retry_until(retry_deadline(deadline), list)
            .await
            .unwrap_or_default()
    }

    /// Returns `None` if the discovery fails.
    async fn list_all_contents(
        &mut self,
        has_support: bool,
        deadline: Instant,
    ) -> Option<Vec<(Resource, Contents)>> {
        let discovery = retry_until(retry_deadline(deadline), || {
            discover(&self.cluster, deadline)
        });
        let discovered = discovery.await.ok()?;
        let (defined, others): (Vec<_>, Vec<_>) = (discovered.resources.into_iter())
            .partition(|resource| self.contents.containers.defines(resource));
        // The objects in the run's CRDs may have no label, so only this search shows where their dependents can be.
        let mut kinds = self.until(deadline).search_kinds(defined).await;
        if has_support {
            let objects = kinds
                .iter()
                .flat_map(|(_, contents)| contents.values().flatten());
            let namespaces = objects.map(|object| object.namespace.clone());
            Arc::make_mut(&mut self.contents)
                .dependent_namespaces
                .extend(namespaces);
        }
        kinds.extend(self.until(deadline).search_kinds(others).await);
        Some(kinds)
    }

    async fn search_kinds(&self, resources: Vec<Resource>) -> Vec<(Resource, Contents)> {
        let searches = map_concurrently(resources, |resource| {
            let cleaner = self.clone();
            async move {
                let contents = cleaner.search_kind(&resource).await;
                (resource, contents)
            }
        });
        searches.await
    }

    async fn search_kind(&self, resource: &Resource) -> Contents {
        let mut contents = Contents::new();
        for namespace in self.contents.scopes(resource) {
            let list = || self.list_contents(resource, &namespace);
            match retry_until(retry_deadline(self.deadline), list).await {
                Ok(objects) if namespace == WHOLE_CLUSTER => {
                    return Contents::from([(namespace, objects)]);
                }
                Ok(objects) => drop(contents.insert(namespace, objects)),
                Err(failure) if failure.code == Code::Forbidden => {}
                Err(_) => break,
            }
        }
        contents
    }

    /// Returns the objects in the run's namespaces and CRDs, and the possible dependents of the run's objects.
    pub(super) async fn list_contents(
        &self,
        resource: &Resource,
        namespace: &str,
    ) -> Result<Vec<ListedObject>, ApiFailure> {
        let add = |objects: &mut Vec<_>, metadata: &Value| {
            let object = self.to_listed(resource, metadata);
            let may_be_dependent = !self.contents.dependent_namespaces.is_empty()
                && !object.owner_uids.is_empty()
                && !self.start.is_after(object.creation_second);
            if may_be_dependent
                || self
                    .contents
                    .containers
                    .contains(resource, &object.namespace)
            {
                objects.push(object);
            }
        };
        // The selector identifies these optional requests in an audit log.
        let scope = Scope::namespace(namespace).labels(MATCH_ALL);
        match fold_metadata(&self.cluster, resource, &scope, self.deadline, add).await {
            // The kind no longer exists.
            Err(failure) if failure.code == Code::NotFound => Ok(Vec::new()),
            result => result,
        }
    }

    /// Returns the number of objects of each kind, such as `2 configmaps (waiting for finalizer example.io/guard)`.
    pub(super) async fn describe_contents(&self, namespace: &str) -> Vec<String> {
        let mut resources = discover(&self.cluster, self.deadline)
            .await
            .unwrap_or_default()
            .resources;
        resources.retain(|resource| resource.namespaced);
        let mut kinds = map_concurrently(resources, |resource| {
            let (cleaner, namespace) = (self.clone(), namespace.to_owned());
            async move {
                let objects = cleaner.list_contents(&resource, &namespace).await;
                (resource.to_string(), objects.unwrap_or_default())
            }
        })
        .await;
        kinds.retain(|(_, objects)| !objects.is_empty());
        kinds.sort_by_key(|(resource, objects)| (Reverse(objects.len()), resource.clone()));
        let describe = |(resource, objects): (String, Vec<ListedObject>)| {
            let count = count_objects(objects.len() as u64, &resource);
            let terminating = objects
                .iter()
                .filter(|object| object.status == Status::Terminating);
            match terminating.max_by_key(|object| object.has_finalizer) {
                Some(blocked) => format!("{count} ({})", blocked.reason),
                None => count,
            }
        };
        kinds.into_iter().map(describe).collect()
    }
}

fn retry_deadline(deadline: Instant) -> Instant {
    deadline.min(Instant::now() + RETRY_PERIOD)
}
