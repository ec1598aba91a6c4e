//! Lists pods once and then watches them, so that a round does not load the API server under test.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, value::RawValue};
use tokio::{task::JoinSet, time::timeout};

use super::pod::Pod;
use crate::api::{Cluster, Scope, transport::MAX_BODY_BYTES};

const LIST_TIMEOUT: Duration = Duration::from_secs(10);
/// Limits how long a dead connection goes unnoticed.
const WATCH_TIMEOUT: Duration = Duration::from_secs(300);

pub(super) struct PodCache {
    cluster: Cluster,
    uri: String,
    /// By name. An empty UID marks a deleted pod, which stays until its last events have been returned.
    pods: Arc<Mutex<BTreeMap<String, Pod>>>,
    watch: JoinSet<()>,
}

#[derive(Deserialize)]
struct PodList<'a> {
    metadata: Value,
    #[serde(borrow)]
    items: Option<Vec<&'a RawValue>>,
}

impl PodCache {
    pub(super) fn new(cluster: &Cluster, scope: Scope) -> Self {
        let query = form_urlencoded::Serializer::new(String::new())
            .append_pair("labelSelector", &scope.label_selector)
            .append_pair("fieldSelector", &scope.field_selector)
            .finish();
        Self {
            cluster: cluster.clone().with_timeout(LIST_TIMEOUT),
            uri: format!("/api/v1/namespaces/{}/pods?{query}", scope.namespace),
            pods: Arc::default(),
            watch: JoinSet::new(),
        }
    }

    /// Returns the pods with their events since the previous call. Sends a request only if no watch is open.
    pub(super) async fn list(&mut self) -> Result<Vec<Pod>, String> {
        let needs_watch = self.watch.is_empty() || self.watch.try_join_next().is_some();
        if needs_watch {
            let started = self.list_and_watch().await;
            started.map_err(|error| format!("cannot list the pods: {error}"))?;
        }
        let mut listed = Vec::new();
        self.pods.lock().retain(|_, pod| {
            let exists = !pod.uid.is_empty();
            pod.is_running &= exists;
            listed.push(pod.clone());
            pod.events.clear();
            exists
        });
        Ok(listed)
    }

    async fn list_and_watch(&mut self) -> Result<(), tower::BoxError> {
        // Version 0 is served from the watch cache instead of etcd.
        let uri = format!("{}&resourceVersion=0", self.uri);
        let body = self.cluster.get_path(&uri, MAX_BODY_BYTES).await?;
        let list: PodList<'_> = serde_json::from_slice(&body)?;
        let mut pods = self.pods.lock();
        // Known pods that the list lacks were deleted while no watch was open.
        let mut deleted = pods.clone();
        for item in list.items.into_iter().flatten() {
            let listed = upsert(&mut pods, &serde_json::from_str(item.get())?);
            deleted.remove(&listed.name);
        }
        deleted.values_mut().for_each(|pod| pod.uid.clear());
        pods.append(&mut deleted);

        let version = list.metadata["resourceVersion"].as_str().unwrap_or("0");
        let uri = format!("{}&watch=true&resourceVersion={version}", self.uri);
        let (cluster, pods) = (self.cluster.clone(), Arc::clone(&self.pods));
        let on_event = move |event: &Value| match event["type"].as_str() {
            Some("ADDED" | "MODIFIED") => _ = upsert(&mut pods.lock(), &event["object"]),
            Some("DELETED") => upsert(&mut pods.lock(), &event["object"]).uid.clear(),
            _ => {}
        };
        self.watch.spawn(async move {
            let result = timeout(WATCH_TIMEOUT, cluster.watch(&uri, &on_event)).await;
            tracing::debug!(uri, ?result, "the watch of observed pods ended");
        });
        Ok(())
    }
}

/// The first version of a pod is its baseline, so earlier restarts are not events.
fn upsert<'a>(pods: &'a mut BTreeMap<String, Pod>, object: &Value) -> &'a mut Pod {
    let pod = Pod::from_json(object);
    pods.entry(pod.name.clone())
        .and_modify(|known| known.update(pod.clone()))
        .or_insert(pod)
}
