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

use kperf_load::Stop;
use serde_json::Value;
use tokio::{task::JoinSet, time::Instant};

use super::{
    PoolEvent, PoolOptions, Progress,
    controller::recorded,
    error::PoolError,
    names::{
        CLUSTER_WIDE, MAX_NODES, NAMESPACE, POOL_LABEL, cluster_wide, is_node_of, is_of, is_ours,
        is_unserved, nodes_of, ours_of,
    },
    shared,
    spec::check_name,
};
use crate::{
    api::{ApiFailure, Cluster, Code, DeleteOptions, Resource, Scope},
    session::Session,
};

const POLL: Duration = Duration::from_millis(300);
/// The maximum interval between pod polls. A pod's node is only visible in the full Pod object.
const SLOWEST_POLL: Duration = Duration::from_secs(3);
const AT_ONCE: usize = 50;
const DELETING_CONTROLLERS: &str = "deleting the controllers";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Deleted {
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
    stop: &Stop,
    progress: Progress<'_>,
) -> Result<Deleted, PoolError> {
    check_name(name)?;
    let deleting = Deleting {
        session: Arc::new(Session::upkeep(cluster.clone(), stop.clone())),
        name,
        options,
        progress,
        deadline: Instant::now() + options.timeout,
    };
    deleting.run().await
}

struct Deleting<'a> {
    session: Arc<Session>,
    name: &'a str,
    options: &'a PoolOptions,
    progress: Progress<'a>,
    deadline: Instant,
}

impl Deleting<'_> {
    async fn run(&self) -> Result<Deleted, PoolError> {
        let mut names = self.recorded_names().await?;
        let had_record = !names.is_empty();
        let nodes = self.delete_nodes(&mut names).await?;
        let pods = if names.is_empty() {
            0
        } else {
            self.delete_pods(names).await?
        };
        let had_cluster_wide = self.delete_cluster_wide().await?;
        let had_controllers = self.delete_controllers().await?;
        let existed = had_record || had_cluster_wide || had_controllers || nodes > 0;
        // Release the shared objects even if the pool does not exist: an earlier deletion may have been interrupted
        // before this step.
        shared::release(&self.session).await?;
        Ok(Deleted {
            existed,
            nodes,
            pods,
        })
    }

    async fn recorded_names(&self) -> Result<HashSet<String>, PoolError> {
        let record = self.session.find("v1", "ConfigMap", NAMESPACE, self.name);
        let failed = |failure| self.failed("reading its ConfigMap", failure);
        let Some(record) = record.await.map_err(failed)? else {
            return Ok(HashSet::new());
        };
        if !is_ours(&record) {
            return Err(self.foreign(format!("ConfigMap {NAMESPACE}/{}", self.name)));
        }
        let nodes = recorded(&record).map_or(0, |spec| spec.nodes.min(MAX_NODES));
        Ok((0..nodes)
            .map(|index| format!("{}-{index}", self.name))
            .collect())
    }

    /// Deletes the nodes, and adds their names to `names`. Fails if kperf created any of them.
    async fn delete_nodes(&self, names: &mut HashSet<String>) -> Result<u64, PoolError> {
        let what = "deleting nodes";
        let resource = self.resource("v1", "Node").await?;
        let all = Scope::default().labels(format!("{POOL_LABEL}={}", self.name));
        let ours = Scope::default().labels(nodes_of(self.name));
        let mut seen = HashSet::new();
        loop {
            let mut left = 0_u64;
            let mut stranger = None;
            self.session
                .for_each_metadata(&resource, &all, |metadata| {
                    let name = metadata["name"].as_str().unwrap_or_default();
                    if is_node_of(self.name, metadata) {
                        left += 1;
                        seen.insert(name.to_owned());
                    } else {
                        stranger.get_or_insert_with(|| name.to_owned());
                    }
                })
                .await
                .map_err(|failure| self.failed(what, failure))?;
            if let Some(name) = stranger {
                return Err(self.foreign(format!("node {name}")));
            }
            if left == 0 {
                names.extend(seen.iter().cloned());
                return Ok(seen.len() as u64);
            }
            self.tell(left, "node");
            self.delete_collection(&resource, &ours, what).await?;
            self.pause(left, "node").await?;
        }
    }

    /// Removes the names of nodes that do not belong to the pool. The record of a rejected or long-deleted pool may
    /// name a real node, whose pods must not be deleted.
    async fn without_strangers(&self, names: &mut HashSet<String>) -> Result<(), PoolError> {
        let resource = self.resource("v1", "Node").await?;
        self.session
            .for_each_metadata(&resource, &Scope::default(), |metadata| {
                if !is_node_of(self.name, metadata) {
                    names.remove(metadata["name"].as_str().unwrap_or_default());
                }
            })
            .await
            .map_err(|failure| self.failed("listing nodes", failure))
    }

    /// Deletes the pods that are bound to these nodes. Polls until none remain, because the scheduler may have been
    /// about to bind another pod.
    async fn delete_pods(&self, mut names: HashSet<String>) -> Result<u64, PoolError> {
        let what = "deleting pods";
        let resource = self.resource("v1", "Pod").await?;
        // Count by UID, because a pod that waits for a finalizer is listed more than once.
        let mut removed = HashSet::new();
        let mut poll = POLL;
        loop {
            self.without_strangers(&mut names).await?;
            let mut found: BTreeMap<String, (String, String)> = BTreeMap::new();
            let bound = Scope::default().fields("spec.nodeName!=");
            self.session
                .for_each(&resource, &bound, |pod| {
                    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
                    if names.contains(pod["spec"]["nodeName"].as_str().unwrap_or_default()) {
                        let metadata = &pod["metadata"];
                        let place = (text(&metadata["namespace"]), text(&metadata["name"]));
                        found.insert(text(&metadata["uid"]), place);
                    }
                })
                .await
                .map_err(|failure| self.failed(what, failure))?;
            if found.is_empty() {
                return Ok(removed.len() as u64);
            }
            let left = found.len() as u64;
            self.tell(left, "pod");
            removed.extend(found.keys().cloned());
            self.kill(&resource, found).await?;
            self.pause_for(poll, left, "pod").await?;
            poll = (poll * 2).min(SLOWEST_POLL);
        }
    }

    async fn kill(
        &self,
        resource: &Arc<Resource>,
        pods: BTreeMap<String, (String, String)>,
    ) -> Result<(), PoolError> {
        let mut running: JoinSet<Result<(), ApiFailure>> = JoinSet::new();
        for (uid, (namespace, name)) in pods {
            if running.len() >= AT_ONCE
                && let Some(done) = running.join_next().await
            {
                self.killed(done)?;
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
                    .retried(|| cluster.delete(&resource, &namespace, &name, &options))
                    .await
            });
        }
        while let Some(done) = running.join_next().await {
            self.killed(done)?;
        }
        Ok(())
    }

    fn killed(
        &self,
        done: Result<Result<(), ApiFailure>, tokio::task::JoinError>,
    ) -> Result<(), PoolError> {
        match done {
            // NotFound and Conflict are ignored: the pod is already gone, or another pod now has its name.
            Ok(Err(failure)) if !matches!(failure.code, Code::NotFound | Code::Conflict) => {
                Err(self.failed("deleting pods", failure))
            }
            _ => Ok(()),
        }
    }

    /// Deletes the pool's cluster-scoped objects. Returns whether any existed.
    async fn delete_cluster_wide(&self) -> Result<bool, PoolError> {
        let what = DELETING_CONTROLLERS;
        let mut existed = false;
        for (api_version, kind) in CLUSTER_WIDE {
            let resource = match self.session.resource(api_version, kind).await {
                Err(failure) if is_unserved(&failure) => continue,
                resource => resource.map_err(|failure| self.failed(what, failure))?,
            };
            let name = cluster_wide(self.name);
            let cluster = self.session.cluster();
            let there = match self.session.stored(&resource, "", &name).await {
                Err(failure) if failure.code == Code::NotFound => continue,
                there => there.map_err(|failure| self.failed(what, failure))?,
            };
            if !is_of(self.name, &there["metadata"]) {
                tracing::warn!("not deleting {kind} {name}: it was not created by kperf-host");
                continue;
            }
            let options = DeleteOptions {
                uid: there["metadata"]["uid"].as_str().map(str::to_owned),
                ..DeleteOptions::default()
            };
            match self
                .session
                .retried(|| cluster.delete(&resource, "", &name, &options))
                .await
            {
                Ok(()) => existed = true,
                Err(failure) if failure.code == Code::NotFound => {}
                Err(failure) => return Err(self.failed(what, failure)),
            }
        }
        Ok(existed)
    }

    /// Deletes the pool's objects in the shared namespace, with the record last. Returns whether any existed.
    async fn delete_controllers(&self) -> Result<bool, PoolError> {
        let what = DELETING_CONTROLLERS;
        let here = Scope::namespace(NAMESPACE).labels(ours_of(self.name));
        let mut existed = false;
        for (api_version, kind) in [
            ("apps/v1", "StatefulSet"),
            ("v1", "Pod"),
            ("v1", "ServiceAccount"),
            ("v1", "ConfigMap"),
        ] {
            let resource = self.resource(api_version, kind).await?;
            loop {
                let mut left = 0_u64;
                self.session
                    .for_each_metadata(&resource, &here, |_| left += 1)
                    .await
                    .map_err(|failure| self.failed(what, failure))?;
                if left == 0 {
                    break;
                }
                existed = true;
                self.tell(left, "controller object");
                self.delete_collection(&resource, &here, what).await?;
                self.pause(left, "controller object").await?;
            }
        }
        Ok(existed)
    }

    /// A timeout is not an error: the server continues the deletion, and the next poll shows the result.
    async fn delete_collection(
        &self,
        resource: &Resource,
        scope: &Scope,
        what: &str,
    ) -> Result<(), PoolError> {
        let cluster = self.session.cluster();
        let options = DeleteOptions::default();
        let asked = self
            .session
            .retried(|| cluster.delete_collection(resource, scope, &options))
            .await;
        match asked {
            Err(failure) if failure.code != Code::Timeout => Err(self.failed(what, failure)),
            _ => Ok(()),
        }
    }

    async fn resource(&self, api_version: &str, kind: &str) -> Result<Arc<Resource>, PoolError> {
        self.session
            .resource(api_version, kind)
            .await
            .map_err(|failure| self.failed("running API discovery", failure))
    }

    fn tell(&self, left: u64, what: &str) {
        (self.progress)(&PoolEvent::Deleting {
            left: kperf_text::count(left, what),
        });
    }

    fn foreign(&self, what: String) -> PoolError {
        PoolError::Foreign {
            name: self.name.to_owned(),
            what,
            advice: "delete it with the tool that created it (`kperf vc nodepool delete`)",
        }
    }

    fn failed(&self, what: &str, failure: ApiFailure) -> PoolError {
        let what = format!("nodepool {}: {what}", self.name);
        PoolError::of(self.name, &what, failure)
    }

    async fn pause(&self, left: u64, what: &str) -> Result<(), PoolError> {
        self.pause_for(POLL, left, what).await
    }

    async fn pause_for(&self, time: Duration, left: u64, what: &str) -> Result<(), PoolError> {
        if Instant::now() >= self.deadline {
            return Err(PoolError::Left {
                name: self.name.to_owned(),
                left: kperf_text::count(left, what),
                within: self.options.timeout,
            });
        }
        tokio::select! {
            () = self.session.stop().stopped() => Err(PoolError::Interrupted {
                name: self.name.to_owned(),
            }),
            () = tokio::time::sleep(time) => Ok(()),
        }
    }
}
