//! Stands in for the garbage collector of kube-controller-manager: deletes an object once all its owners are deleted.
//!
//! Like the original, it watches the metadata of every resource. It implements only the default propagation policy, `Background`.

mod owner_graph;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use parking_lot::Mutex;
use serde_json::Value;
use tokio::{sync::Notify, task::JoinSet, time::sleep};

use self::owner_graph::{Dependent, OwnerGraph};
use crate::api::{
    Cluster, DeleteOptions, Resource, Scope,
    json_accessors::{array_items, string_or_empty},
    server_warnings::MATCH_ALL,
};

const RETRY_DELAY: Duration = Duration::from_millis(100);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(30);
/// A new CRD appears in the discovery soon, unless it serves no version.
const MAX_DISCOVERY_ATTEMPTS: usize = 50;
/// A watch from this resource version starts with the existing objects.
const ANY_VERSION: &str = "0";

struct Collector {
    cluster: Cluster,
    graph: Mutex<OwnerGraph>,
    /// The names of the CRDs whose resources are not watched yet.
    new_definitions: Mutex<BTreeSet<String>>,
    has_new_definition: Notify,
}

/// Collects garbage until the future is dropped.
pub async fn run(cluster: Cluster) {
    let collector = Arc::new(Collector {
        cluster,
        graph: Mutex::default(),
        new_definitions: Mutex::default(),
        has_new_definition: Notify::new(),
    });
    let (mut watched, mut watches) = (BTreeSet::new(), JoinSet::new());
    loop {
        for _ in 0..MAX_DISCOVERY_ATTEMPTS {
            let resources = collector.cluster.resources().await.unwrap_or_default();
            for resource in resources.into_iter().filter(is_collectable) {
                if watched.insert(resource.to_string()) {
                    watches.spawn(Arc::clone(&collector).watch(Arc::new(resource)));
                }
            }
            collector
                .new_definitions
                .lock()
                .retain(|name| !watched.contains(name));
            if !watched.is_empty() && collector.new_definitions.lock().is_empty() {
                break;
            }
            sleep(RETRY_DELAY).await;
        }
        collector.has_new_definition.notified().await;
    }
}

/// The original ignores Events too.
fn is_collectable(resource: &Resource) -> bool {
    resource.supports("watch") && resource.supports("delete") && resource.plural != "events"
}

impl Collector {
    async fn watch(self: Arc<Self>, resource: Arc<Resource>) {
        let version = Mutex::new(ANY_VERSION.to_owned());
        let has_error_event = Mutex::new(false);
        let on_event = |event: &Value| {
            *has_error_event.lock() = event["type"] == "ERROR";
            let metadata = &event["object"]["metadata"];
            // An error, such as an expired version, has no resource version.
            *version.lock() = metadata["resourceVersion"]
                .as_str()
                .unwrap_or(ANY_VERSION)
                .to_owned();
            let garbage = match event["type"].as_str() {
                Some("ADDED" | "MODIFIED") => self.on_change(&resource, metadata),
                Some("DELETED") => self.graph.lock().remove(&string_or_empty(&metadata["uid"])),
                _ => Vec::new(),
            };
            for object in garbage {
                tokio::spawn(Arc::clone(&self).delete(object));
            }
        };
        let mut delay = RETRY_DELAY;
        loop {
            let uri = format!(
                "{}/{}?watch=true&allowWatchBookmarks=true&labelSelector={MATCH_ALL}&resourceVersion={}",
                resource.root(),
                resource.plural,
                version.lock()
            );
            let watched = self.cluster.watch_metadata(&uri, &on_event).await;
            let has_ended_in_error = std::mem::take(&mut *has_error_event.lock());
            let has_failed = has_ended_in_error || watched.is_err();
            // With an old etcd, the server ends every watch that starts with the existing objects. A list works with any etcd.
            if has_ended_in_error && let Some(listed) = self.relist(&resource).await {
                *version.lock() = listed;
            }
            delay = match has_failed {
                true => (2 * delay).min(MAX_RETRY_DELAY),
                false => RETRY_DELAY,
            };
            sleep(delay).await;
        }
    }

    /// Adds the existing objects to the graph, and returns the resource version of their list.
    async fn relist(self: &Arc<Self>, resource: &Arc<Resource>) -> Option<String> {
        let scope = Scope::default().labels(MATCH_ALL);
        let listed = self.cluster.list_metadata_and_version(resource, &scope);
        let (objects, version) = listed.await.ok()?;
        for object in (objects.iter()).flat_map(|metadata| self.on_change(resource, metadata)) {
            tokio::spawn(Arc::clone(self).delete(object));
        }
        Some(version)
    }

    /// Returns the object if it is garbage.
    fn on_change(&self, resource: &Arc<Resource>, metadata: &Value) -> Vec<Dependent> {
        let text = |key: &str| string_or_empty(&metadata[key]);
        if resource.is("apiextensions.k8s.io", "customresourcedefinitions") {
            self.new_definitions.lock().insert(text("name"));
            self.has_new_definition.notify_one();
        }
        // A terminating object needs no further request.
        let owners = array_items(&metadata["ownerReferences"])
            .filter(|_| metadata["deletionTimestamp"].is_null())
            .map(|owner| string_or_empty(&owner["uid"]));
        Vec::from_iter(self.graph.lock().update(Dependent {
            resource: Arc::clone(resource),
            namespace: text("namespace"),
            name: text("name"),
            uid: text("uid"),
            owners: owners.collect(),
        }))
    }

    async fn delete(self: Arc<Self>, object: Dependent) {
        let options = DeleteOptions {
            uid: Some(object.uid),
            ..DeleteOptions::default()
        };
        let deletion =
            self.cluster
                .delete(&object.resource, &object.namespace, &object.name, &options);
        if let Err(failure) = deletion.await {
            tracing::debug!("the garbage collector cannot delete an object: {failure}");
        }
    }
}
