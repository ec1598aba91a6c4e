//! Finds the objects with finalizers in the run's namespaces and CRDs. Loads and controllers create them without a
//! record, and their finalizers may need an object that is deleted before the namespace or the CRD.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde_json::Value;
use tokio::time::Instant;

use super::{
    label_search::{MATCH_ALL, deletable_resources, fold_metadata, map_concurrently, retry_until},
    listed_object::{ListedObject, has_custom_finalizer},
    listing::Cleaner,
};
use crate::api::{ApiFailure, Code, Resource, Scope};

/// With more namespaces, each kind is listed once for the whole cluster.
const MAX_NAMESPACES: usize = 16;
/// The search includes kinds that are unrelated to the run and may be permanently unavailable.
const RETRY_PERIOD: Duration = Duration::from_secs(5);

impl Cleaner {
    /// Returns the kinds that have such objects, and the namespaces in which to list them. Skips the kinds that cannot
    /// be listed, because their objects are still deleted with the namespace or the CRD.
    pub(super) async fn search_contents(&self) -> Vec<(Resource, BTreeSet<String>)> {
        let discovery = retry_until(self.retry_deadline(), || {
            deletable_resources(&self.cluster, self.deadline)
        });
        let mut found = map_concurrently(discovery.await.unwrap_or_default(), |resource| {
            let cleaner = self.clone();
            async move {
                let namespaces = cleaner.search_kind(&resource).await;
                (resource, namespaces)
            }
        })
        .await;
        found.retain(|(_, namespaces)| !namespaces.is_empty());
        found
    }

    async fn search_kind(&self, resource: &Resource) -> BTreeSet<String> {
        let is_defined = self.containers.defines(resource);
        let mut found = BTreeSet::new();
        if !is_defined && !resource.namespaced {
            return found;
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
            if !objects.is_empty() {
                found.insert(namespace);
            }
        }
        found
    }

    fn retry_deadline(&self) -> Instant {
        self.deadline.min(Instant::now() + RETRY_PERIOD)
    }

    pub(super) async fn list_contents(
        &self,
        resource: &Resource,
        namespace: &str,
    ) -> Result<BTreeMap<String, ListedObject>, ApiFailure> {
        let is_defined = self.containers.defines(resource);
        let add = |objects: &mut BTreeMap<_, _>, metadata: &Value| {
            let namespace = metadata["namespace"].as_str().unwrap_or_default();
            if has_custom_finalizer(metadata)
                && (is_defined || self.containers.namespaces.contains(namespace))
            {
                let object = ListedObject::new(&self.run, metadata);
                objects.insert(object.full_name(), object);
            }
        };
        // The selector identifies these optional requests in an audit log.
        let scope = Scope::namespace(namespace).labels(MATCH_ALL);
        match fold_metadata(&self.cluster, resource, &scope, self.deadline, add).await {
            Err(failure) if failure.code == Code::Forbidden => Ok(BTreeMap::new()),
            result => result,
        }
    }
}
