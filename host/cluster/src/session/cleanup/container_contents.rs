//! Finds the objects with finalizers in the run's namespaces and CRDs. Loads and controllers create them without a
//! record, and their finalizers may need an object that is deleted before the namespace or the CRD.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use serde_json::Value;
use tokio::time::Instant;

use super::{
    label_search::{MATCH_ALL, deletable_resources, fold_metadata, map_concurrently, retry_until},
    listed_object::{ListedObject, owners_of_finalizer_objects},
    listing::Cleaner,
};
use crate::api::{ApiFailure, Code, Resource, Scope};

/// With more namespaces, each kind is listed once for the whole cluster.
const MAX_NAMESPACES: usize = 16;
/// The search includes kinds that are unrelated to the run and may be permanently unavailable.
const RETRY_PERIOD: Duration = Duration::from_secs(5);

/// The objects of one kind in the run's namespaces and CRDs, by the namespace of the list request.
type Contents = BTreeMap<String, Vec<ListedObject>>;

impl Cleaner {
    /// Returns the kinds that have objects with finalizers or their owners, and the namespaces in which to list them.
    /// Skips the kinds that cannot be listed, because their objects are still deleted with the namespace or the CRD.
    pub(super) async fn search_contents(
        &mut self,
        deadline: Instant,
    ) -> Vec<(Resource, BTreeSet<String>)> {
        let searcher = Self {
            deadline,
            ..self.clone()
        };
        let discovery = retry_until(searcher.retry_deadline(), || {
            deletable_resources(&searcher.cluster, deadline)
        });
        let kinds = map_concurrently(discovery.await.unwrap_or_default(), |resource| {
            let searcher = searcher.clone();
            async move {
                let contents = searcher.search_kind(&resource).await;
                (resource, contents)
            }
        })
        .await;
        let objects = kinds
            .iter()
            .flat_map(|(_, contents)| contents.values().flatten());
        Arc::make_mut(&mut self.owner_uids).extend(owners_of_finalizer_objects(objects));
        let mut found = Vec::new();
        for (resource, mut contents) in kinds {
            contents.retain(|_, objects| {
                objects
                    .iter()
                    .any(|object| self.needs_ordered_deletion(object))
            });
            if !contents.is_empty() {
                found.push((resource, contents.into_keys().collect()));
            }
        }
        found
    }

    async fn search_kind(&self, resource: &Resource) -> Contents {
        let is_defined = self.containers.defines(resource);
        let mut contents = Contents::new();
        if !is_defined && !resource.namespaced {
            return contents;
        }
        let namespaces = if is_defined || self.containers.namespaces.len() > MAX_NAMESPACES {
            BTreeSet::from([String::new()])
        } else {
            self.containers.namespaces.clone()
        };
        for namespace in namespaces {
            let listed = retry_until(self.retry_deadline(), || {
                self.list_contents(resource, &namespace)
            });
            let Ok(objects) = listed.await else { break };
            contents.insert(namespace, objects);
        }
        contents
    }

    fn retry_deadline(&self) -> Instant {
        self.deadline.min(Instant::now() + RETRY_PERIOD)
    }

    pub(super) fn needs_ordered_deletion(&self, object: &ListedObject) -> bool {
        object.has_finalizer || self.owner_uids.contains(&object.uid)
    }

    pub(super) async fn list_contents(
        &self,
        resource: &Resource,
        namespace: &str,
    ) -> Result<Vec<ListedObject>, ApiFailure> {
        let is_defined = self.containers.defines(resource);
        let add = |objects: &mut Vec<_>, metadata: &Value| {
            let namespace = metadata["namespace"].as_str().unwrap_or_default();
            if is_defined || self.containers.namespaces.contains(namespace) {
                objects.push(ListedObject::new(&self.run, metadata));
            }
        };
        // The selector identifies these optional requests in an audit log.
        let scope = Scope::namespace(namespace).labels(MATCH_ALL);
        match fold_metadata(&self.cluster, resource, &scope, self.deadline, add).await {
            Err(failure) if failure.code == Code::Forbidden => Ok(Vec::new()),
            result => result,
        }
    }
}
