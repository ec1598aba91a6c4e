//! Finds out why a namespace is still terminating. These requests are optional, so their failures are ignored.

use std::{cmp::Reverse, time::Duration};

use serde_json::Value;

use super::{
    label_search::{MATCH_ALL, deletable_resources, map_concurrently, with_deadline},
    listed_object::{ListedObject, namespace_conditions, namespace_deletion_status},
    listing::Cleaner,
};
use crate::api::{Code, ListLimits, Resource, Scope, count_objects};

/// The interval between two inspections during a cleanup, and the timeout of an inspection.
pub(super) const INSPECTION_PERIOD: Duration = Duration::from_secs(3);

impl Cleaner {
    pub(super) async fn inspect_namespace(
        &self,
        namespaces: &Resource,
        name: &str,
    ) -> Option<String> {
        let namespace = self.fetch_namespace(namespaces, name).await?;
        let status = namespace_deletion_status(&namespace);
        // The namespace controller sets the conditions only after it has requested the deletion of all objects.
        if !namespace_conditions(&namespace).is_empty() {
            return Some(status);
        }
        Some(match self.describe_contents(name).await.as_slice() {
            [] => status,
            contents => format!("{status}; it still contains {}", contents.join(", ")),
        })
    }

    /// A role may allow only one of `list` and `get`.
    async fn fetch_namespace(&self, namespaces: &Resource, name: &str) -> Option<Value> {
        let scope = Scope::default()
            .labels(MATCH_ALL)
            .fields(format!("metadata.name={name}"));
        let list = self.cluster.list(namespaces, &scope, ListLimits::default());
        match with_deadline(self.deadline, list).await {
            Err(failure) if failure.code == Code::Forbidden => {
                let get = self.cluster.get(namespaces, "", name);
                with_deadline(self.deadline, get).await.ok()
            }
            listed => listed.ok()?.pop(),
        }
    }

    /// Returns the number of objects of each kind, such as `2 configmaps (waiting for finalizer example.io/guard)`.
    async fn describe_contents(&self, namespace: &str) -> Vec<String> {
        let mut resources = deletable_resources(&self.cluster, self.deadline)
            .await
            .unwrap_or_default();
        resources.retain(|resource| resource.namespaced);
        let mut kinds = map_concurrently(resources, |resource| {
            let (cleaner, namespace) = (self.clone(), namespace.to_owned());
            async move {
                let objects = cleaner.list_contents(&resource, &namespace).await;
                (
                    resource.to_string(),
                    objects.ok().flatten().unwrap_or_default(),
                )
            }
        })
        .await;
        kinds.retain(|(_, objects)| !objects.is_empty());
        let describe = |(resource, objects): (String, Vec<ListedObject>)| {
            let count = count_objects(objects.len() as u64, &resource);
            let terminating = objects.iter().filter(|object| object.terminating);
            match terminating.max_by_key(|object| object.has_finalizer) {
                Some(blocked) => format!("{count} ({})", blocked.reason),
                None => count,
            }
        };
        kinds.sort_unstable_by(|a, b| (Reverse(a.1.len()), &a.0).cmp(&(Reverse(b.1.len()), &b.0)));
        kinds.into_iter().map(describe).collect()
    }
}
