//! Deletes a pool: first the nodes, then their pods, then the controllers, and finally the shared objects that no pool
//! uses any more.
//!
//! Nodes are deleted first, so that replacements for deleted pods cannot be scheduled on them. Pods are deleted without
//! a grace period, because no kubelet could terminate them, and by UID, so that a new pod with the same name on another
//! node is not affected.

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
    time::Duration,
};

use kperf_engine::StopSignal;
use serde_json::Value;
use tokio::{task::JoinSet, time::Instant};

use super::{
    PoolEvent, PoolOptions, Progress,
    error::PoolError,
    kwok_controller::spec_from_record,
    names::{
        CLUSTER_SCOPED_KINDS, MAX_NODES, NAMESPACE, POOL_LABEL, cluster_object_name,
        is_kind_not_served, is_owned, is_pool_node, is_pool_object, node_selector, owned_selector,
    },
    shared_objects,
    spec::check_name,
};
use crate::{
    api::{ApiFailure, Cluster, Code, DeleteOptions, Resource, Scope, backoff::Backoff},
    session::Session,
};

const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// The maximum interval between pod polls. A pod's node is only visible in the full Pod object.
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(3);
/// Time after the timeout for a last poll, which can name the objects that remain.
const LAST_POLL_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_CONCURRENT_POD_DELETES: usize = 50;
const DELETING_CONTROLLERS: &str = "deleting the controllers";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeleteSummary {
    /// True if any object of the pool existed.
    pub existed: bool,
    pub nodes: u64,
    /// The number of pods that were on the nodes.
    pub pods: u64,
}

/// Deletes a pool and waits until it is gone. Succeeds if the pool does not exist, and fails for a pool that kperf
/// created. Requires a tokio runtime.
pub async fn delete(
    cluster: &Cluster,
    name: &str,
    options: &PoolOptions,
    stop: &StopSignal,
    progress: Progress<'_>,
) -> Result<DeleteSummary, PoolError> {
    check_name(name)?;
    let deletion = PoolDeletion {
        session: Arc::new(Session::unmanaged(cluster.clone(), stop.clone())),
        name,
        options,
        progress,
        deadline: Instant::now() + options.timeout,
    };
    // The timeout also ends retries, and requests without a response.
    let result =
        tokio::time::timeout_at(deletion.deadline + LAST_POLL_TIMEOUT, deletion.run()).await;
    result.unwrap_or_else(|_| Err(deletion.timeout_error("its objects".to_owned())))
}

struct PoolDeletion<'a> {
    session: Arc<Session>,
    name: &'a str,
    options: &'a PoolOptions,
    progress: Progress<'a>,
    deadline: Instant,
}

impl PoolDeletion<'_> {
    async fn run(&self) -> Result<DeleteSummary, PoolError> {
        let mut node_names = self.recorded_node_names().await?;
        let had_record = !node_names.is_empty();
        let nodes = self.delete_nodes(&mut node_names).await?;
        let pods = if node_names.is_empty() {
            0
        } else {
            self.delete_pods(node_names).await?
        };
        let had_cluster_scoped = self.delete_cluster_scoped().await?;
        let had_controllers = self.delete_controllers().await?;
        let existed = had_record || had_cluster_scoped || had_controllers || nodes > 0;
        // Release the shared objects even if the pool does not exist: an earlier deletion may have been interrupted
        // before this step.
        shared_objects::release(&self.session).await?;
        Ok(DeleteSummary {
            existed,
            nodes,
            pods,
        })
    }

    async fn recorded_node_names(&self) -> Result<HashSet<String>, PoolError> {
        let record = self
            .session
            .get_opt("v1", "ConfigMap", NAMESPACE, self.name);
        let to_error = |failure| self.api_error("reading its ConfigMap", failure);
        let Some(record) = record.await.map_err(to_error)? else {
            return Ok(HashSet::new());
        };
        if !is_owned(&record) {
            return Err(self.not_owned_error(format!("ConfigMap {NAMESPACE}/{}", self.name)));
        }
        let nodes = spec_from_record(&record).map_or(0, |spec| spec.nodes.min(MAX_NODES));
        Ok((0..nodes)
            .map(|index| format!("{}-{index}", self.name))
            .collect())
    }

    /// Deletes the nodes, and adds their names to `names`. Fails if kperf created any of them.
    async fn delete_nodes(&self, names: &mut HashSet<String>) -> Result<u64, PoolError> {
        let action = "deleting nodes";
        let resource = self.resource("v1", "Node").await?;
        let pool_nodes = Scope::default().labels(format!("{POOL_LABEL}={}", self.name));
        let owned_nodes = Scope::default().labels(node_selector(self.name));
        let mut observed = HashSet::new();
        loop {
            let mut remaining = 0_u64;
            let mut unowned_node = None;
            self.session
                .for_each_metadata(&resource, &pool_nodes, |metadata| {
                    let name = metadata["name"].as_str().unwrap_or_default();
                    if is_pool_node(self.name, metadata) {
                        remaining += 1;
                        observed.insert(name.to_owned());
                    } else {
                        unowned_node.get_or_insert_with(|| name.to_owned());
                    }
                })
                .await
                .map_err(|failure| self.api_error(action, failure))?;
            if let Some(name) = unowned_node {
                return Err(self.not_owned_error(format!("node {name}")));
            }
            if remaining == 0 {
                names.extend(observed.iter().cloned());
                return Ok(observed.len() as u64);
            }
            self.report_progress(remaining, "node");
            self.delete_collection(&resource, &owned_nodes, action)
                .await?;
            self.wait_before_poll(remaining, "node").await?;
        }
    }

    /// Removes the names of nodes that do not belong to the pool. The record of a rejected or long-deleted pool may
    /// name a real node, whose pods must not be deleted.
    async fn exclude_unowned_nodes(&self, names: &mut HashSet<String>) -> Result<(), PoolError> {
        let resource = self.resource("v1", "Node").await?;
        self.session
            .for_each_metadata(&resource, &Scope::default(), |metadata| {
                if !is_pool_node(self.name, metadata) {
                    names.remove(metadata["name"].as_str().unwrap_or_default());
                }
            })
            .await
            .map_err(|failure| self.api_error("listing nodes", failure))
    }

    /// Deletes the pods that are bound to these nodes. Polls until none remain, because the scheduler may have been
    /// about to bind another pod.
    async fn delete_pods(&self, mut names: HashSet<String>) -> Result<u64, PoolError> {
        let action = "deleting pods";
        let resource = self.resource("v1", "Pod").await?;
        // Count by UID, because a pod that waits for a finalizer is listed more than once.
        let mut removed = HashSet::new();
        let mut backoff = Backoff::new(POLL_INTERVAL, MAX_POLL_INTERVAL);
        loop {
            self.exclude_unowned_nodes(&mut names).await?;
            let mut pods: BTreeMap<String, (String, String)> = BTreeMap::new();
            let bound = Scope::default().fields("spec.nodeName!=");
            self.session
                .for_each(&resource, &bound, |pod| {
                    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
                    if names.contains(pod["spec"]["nodeName"].as_str().unwrap_or_default()) {
                        let metadata = &pod["metadata"];
                        let namespaced_name =
                            (text(&metadata["namespace"]), text(&metadata["name"]));
                        pods.insert(text(&metadata["uid"]), namespaced_name);
                    }
                })
                .await
                .map_err(|failure| self.api_error(action, failure))?;
            if pods.is_empty() {
                return Ok(removed.len() as u64);
            }
            let remaining = pods.len() as u64;
            self.report_progress(remaining, "pod");
            removed.extend(pods.keys().cloned());
            self.force_delete_pods(&resource, pods).await?;
            self.wait_for(backoff.next_delay(), remaining, "pod")
                .await?;
        }
    }

    async fn force_delete_pods(
        &self,
        resource: &Arc<Resource>,
        pods: BTreeMap<String, (String, String)>,
    ) -> Result<(), PoolError> {
        let mut running: JoinSet<Result<(), ApiFailure>> = JoinSet::new();
        for (uid, (namespace, name)) in pods {
            if running.len() >= MAX_CONCURRENT_POD_DELETES
                && let Some(result) = running.join_next().await
            {
                self.check_pod_deletion(result)?;
            }
            let (session, resource) = (Arc::clone(&self.session), Arc::clone(resource));
            running.spawn(async move {
                let options = DeleteOptions {
                    grace_period_seconds: Some(0),
                    uid: Some(uid),
                    ..DeleteOptions::default()
                };
                let cluster = session.cluster();
                session
                    .retry(|| cluster.delete(&resource, &namespace, &name, &options))
                    .await
            });
        }
        while let Some(result) = running.join_next().await {
            self.check_pod_deletion(result)?;
        }
        Ok(())
    }

    fn check_pod_deletion(
        &self,
        result: Result<Result<(), ApiFailure>, tokio::task::JoinError>,
    ) -> Result<(), PoolError> {
        match result {
            // NotFound and Conflict are ignored: the pod is already gone, or another pod now has its name.
            Ok(Err(failure)) if !matches!(failure.code, Code::NotFound | Code::Conflict) => {
                Err(self.api_error("deleting pods", failure))
            }
            _ => Ok(()),
        }
    }

    /// Deletes the pool's cluster-scoped objects. Returns whether any existed.
    async fn delete_cluster_scoped(&self) -> Result<bool, PoolError> {
        let action = DELETING_CONTROLLERS;
        let mut existed = false;
        for (api_version, kind) in CLUSTER_SCOPED_KINDS {
            let resource = match self.session.resource(api_version, kind).await {
                Err(failure) if is_kind_not_served(&failure) => continue,
                resource => resource.map_err(|failure| self.api_error(action, failure))?,
            };
            let name = cluster_object_name(self.name);
            let cluster = self.session.cluster();
            let existing = match self.session.get_stored(&resource, "", &name).await {
                Err(failure) if failure.code == Code::NotFound => continue,
                existing => existing.map_err(|failure| self.api_error(action, failure))?,
            };
            if !is_pool_object(self.name, &existing["metadata"]) {
                tracing::warn!("not deleting {kind} {name}: it was not created by kperf-host");
                continue;
            }
            let options = DeleteOptions {
                uid: existing["metadata"]["uid"].as_str().map(str::to_owned),
                ..DeleteOptions::default()
            };
            match self
                .session
                .retry(|| cluster.delete(&resource, "", &name, &options))
                .await
            {
                Ok(()) => existed = true,
                Err(failure) if failure.code == Code::NotFound => {}
                Err(failure) => return Err(self.api_error(action, failure)),
            }
        }
        Ok(existed)
    }

    /// Deletes the pool's objects in the shared namespace, with the record last. Returns whether any existed.
    async fn delete_controllers(&self) -> Result<bool, PoolError> {
        let action = DELETING_CONTROLLERS;
        let scope = Scope::namespace(NAMESPACE).labels(owned_selector(self.name));
        let mut existed = false;
        for (api_version, kind) in [
            ("apps/v1", "StatefulSet"),
            ("v1", "Pod"),
            ("v1", "ServiceAccount"),
            ("v1", "ConfigMap"),
        ] {
            let resource = self.resource(api_version, kind).await?;
            loop {
                let mut remaining = 0_u64;
                self.session
                    .for_each_metadata(&resource, &scope, |_| remaining += 1)
                    .await
                    .map_err(|failure| self.api_error(action, failure))?;
                if remaining == 0 {
                    break;
                }
                existed = true;
                self.report_progress(remaining, "controller object");
                self.delete_collection(&resource, &scope, action).await?;
                self.wait_before_poll(remaining, "controller object")
                    .await?;
            }
        }
        Ok(existed)
    }

    /// A timeout is not an error: the server continues the deletion, and the next poll shows the result.
    async fn delete_collection(
        &self,
        resource: &Resource,
        scope: &Scope,
        action: &str,
    ) -> Result<(), PoolError> {
        let cluster = self.session.cluster();
        let options = DeleteOptions::default();
        let result = self
            .session
            .retry(|| cluster.delete_collection(resource, scope, &options))
            .await;
        match result {
            Err(failure) if failure.code != Code::Timeout => Err(self.api_error(action, failure)),
            _ => Ok(()),
        }
    }

    async fn resource(&self, api_version: &str, kind: &str) -> Result<Arc<Resource>, PoolError> {
        self.session
            .resource(api_version, kind)
            .await
            .map_err(|failure| self.api_error("running API discovery", failure))
    }

    fn report_progress(&self, remaining: u64, noun: &str) {
        (self.progress)(&PoolEvent::Deleting {
            remaining: kperf_text::count(remaining, noun),
        });
    }

    fn not_owned_error(&self, object: String) -> PoolError {
        PoolError::NotOwned {
            name: self.name.to_owned(),
            object,
            hint: "delete it with the tool that created it (if that was kperf: `kperf vc nodepool delete`)",
        }
    }

    fn api_error(&self, action: &str, failure: ApiFailure) -> PoolError {
        let context = format!("nodepool {}: {action}", self.name);
        PoolError::from_api_failure(self.name, &context, failure)
    }

    fn timeout_error(&self, remaining: String) -> PoolError {
        PoolError::DeletionTimeout {
            name: self.name.to_owned(),
            remaining,
            timeout: self.options.timeout,
        }
    }

    async fn wait_before_poll(&self, remaining: u64, noun: &str) -> Result<(), PoolError> {
        self.wait_for(POLL_INTERVAL, remaining, noun).await
    }

    async fn wait_for(&self, delay: Duration, remaining: u64, noun: &str) -> Result<(), PoolError> {
        if Instant::now() >= self.deadline {
            return Err(self.timeout_error(kperf_text::count(remaining, noun)));
        }
        let slept = self
            .session
            .sleep(delay.min(self.deadline - Instant::now()))
            .await;
        slept.map_err(|failure| self.api_error("waiting for the deletion", failure))
    }
}
