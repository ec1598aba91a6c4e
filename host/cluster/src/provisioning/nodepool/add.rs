//! Creates a pool. Existing nodes are retained, and missing nodes are created.

use std::{
    collections::{BTreeSet, HashSet},
    sync::Arc,
    time::Duration,
};

use kperf_engine::StopSignal;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::Instant;

use super::{
    PoolEvent, PoolOptions, Progress,
    error::PoolError,
    kwok_controller,
    names::{
        CLUSTER_SCOPED_KINDS, NAMESPACE, POOL_LABEL, cluster_object_name, is_kind_not_served,
        is_pool_node, is_pool_object, node_selector,
    },
    node_manifest, shared_objects,
    spec::PoolSpec,
};
use crate::{
    api::{
        ApiFailure, Cluster, Code, Resource, Scope, backoff::Backoff, json_accessors,
        security_context::PodUser,
    },
    pod_problems::diagnose_pod,
    session::{
        Session,
        bulk::{self, BulkOptions},
        object_operation::{Operation, OperationType},
    },
};

/// The intervals between node polls. Readiness is only visible in full Node objects, and serving them must not
/// dominate the server's load.
const POLL_BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(3));
/// If no node becomes ready for this long, the controller pods are inspected for the cause.
const STALL_TIMEOUT: Duration = Duration::from_secs(15);
const LISTING_NODES: &str = "listing nodes";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddSummary {
    pub created: u32,
    /// The number of nodes that already existed.
    pub existing: u32,
    /// True if any object of the pool already existed.
    pub existed: bool,
}

/// Creates a pool and waits until all its nodes are ready. An existing pool with the same spec is completed; a
/// different spec is an error. Created objects remain after a failure. Requires a tokio runtime.
pub async fn add(
    cluster: &Cluster,
    spec: &PoolSpec,
    options: &PoolOptions,
    stop: &StopSignal,
    progress: Progress<'_>,
) -> Result<AddSummary, PoolError> {
    spec.validate()?;
    let creation = PoolCreation::new(cluster, spec, options, stop, progress);
    creation.run().await
}

pub(super) struct PoolCreation<'a> {
    pub(super) session: Arc<Session>,
    pub(super) spec: &'a PoolSpec,
    options: &'a PoolOptions,
    progress: Progress<'a>,
    deadline: Instant,
    /// The number of ready nodes, and the time at which it last changed or a stall was last reported.
    last_progress: Mutex<(u32, Instant)>,
    poll_backoff: Mutex<Backoff>,
}

#[derive(Default)]
struct NodeSnapshot {
    present: HashSet<String>,
    ready: u32,
    /// The number of terminating nodes, and the name of one of them. Finalizers may block their deletion.
    terminating: u32,
    terminating_example: String,
}

impl<'a> PoolCreation<'a> {
    pub(super) fn new(
        cluster: &Cluster,
        spec: &'a PoolSpec,
        options: &'a PoolOptions,
        stop: &StopSignal,
        progress: Progress<'a>,
    ) -> Self {
        Self {
            session: Arc::new(Session::unmanaged(cluster.clone(), stop.clone())),
            spec,
            options,
            progress,
            deadline: Instant::now() + options.timeout,
            last_progress: Mutex::new((0, Instant::now())),
            poll_backoff: Mutex::new(POLL_BACKOFF),
        }
    }

    async fn run(&self) -> Result<AddSummary, PoolError> {
        let existed = self.check_conflicts().await?;
        self.ensure_shared_objects().await?;
        let existing = self.poll_nodes().await?.present.len();
        if !self.options.has_external_kwok {
            self.apply_controllers().await?;
            self.create_initial_nodes().await?;
        }
        let mut created = 0;
        let mut is_retry = false;
        // A cloud provider may delete unknown nodes before they are ready, and may do so repeatedly. Such nodes are
        // recreated after a delay, until the deadline.
        loop {
            let snapshot = self.poll_nodes().await?;
            let missing = self.missing_indices(0..self.spec.nodes, &snapshot);
            created = created.max(self.spec.nodes.saturating_sub(saturating_u32(existing)));
            if !missing.is_empty() {
                if std::mem::replace(&mut is_retry, true) {
                    self.wait_before_poll(&snapshot).await?;
                }
                self.create_nodes(&missing, &snapshot).await?;
                continue;
            }
            (self.progress)(&PoolEvent::Waiting {
                ready: snapshot.ready,
                total: self.spec.nodes,
            });
            if snapshot.ready >= self.spec.nodes {
                break;
            }
            self.wait_before_poll(&snapshot).await?;
        }
        Ok(AddSummary {
            created,
            existing: saturating_u32(existing),
            existed,
        })
    }

    /// Fails if unrelated objects use the pool's names, or if the pool exists with a different spec. Returns whether
    /// the pool exists.
    pub(super) async fn check_conflicts(&self) -> Result<bool, PoolError> {
        let (session, spec) = (&self.session, self.spec);
        let not_owned = |object: String| PoolError::NotOwned {
            name: spec.name.clone(),
            object,
            hint: "choose another name, or delete the object with the tool that created it",
        };
        let mut existed = false;
        let cluster_scoped_name = cluster_object_name(&spec.name);
        let namespaced = [("v1", "ConfigMap"), ("apps/v1", "StatefulSet")]
            .map(|(api_version, kind)| (api_version, kind, NAMESPACE, spec.name.as_str()));
        let cluster_scoped = CLUSTER_SCOPED_KINDS
            .map(|(api_version, kind)| (api_version, kind, "", cluster_scoped_name.as_str()));
        for (api_version, kind, namespace, name) in namespaced.into_iter().chain(cluster_scoped) {
            let description = format!("{kind} {}", json_accessors::full_name(namespace, name));
            let object = match session.get(api_version, kind, namespace, name).await {
                Err(failure) if failure.code == Code::NotFound || is_kind_not_served(&failure) => {
                    continue;
                }
                object => object.map_err(|failure| self.api_error(&description, failure))?,
            };
            if !is_pool_object(&spec.name, &object["metadata"]) {
                return Err(not_owned(description));
            }
            existed = true;
            if let Some(recorded_spec) = kwok_controller::spec_from_record(&object)
                && let Some(difference) = recorded_spec.difference(spec)
            {
                return Err(PoolError::SpecMismatch {
                    name: spec.name.clone(),
                    difference,
                });
            }
        }
        let names: HashSet<String> = (0..spec.nodes).map(|index| spec.node_name(index)).collect();
        let mut conflicting_node = None;
        let resource = self.node_resource().await?;
        session
            .for_each_metadata(&resource, &Scope::default(), |metadata| {
                let name = metadata["name"].as_str().unwrap_or_default();
                let has_pool_label = metadata["labels"][POOL_LABEL] == spec.name.as_str();
                if is_pool_node(&spec.name, metadata) {
                    existed = true;
                } else if has_pool_label || names.contains(name) {
                    conflicting_node.get_or_insert_with(|| name.to_owned());
                }
            })
            .await
            .map_err(|failure| self.api_error(LISTING_NODES, failure))?;
        match conflicting_node {
            Some(name) => Err(not_owned(format!("node {name}"))),
            None => Ok(existed),
        }
    }

    /// Creates the namespace and the other shared objects. If the last pool was just deleted, first waits for the
    /// namespace to terminate.
    pub(super) async fn ensure_shared_objects(&self) -> Result<(), PoolError> {
        while shared_objects::is_terminating(&self.session)
            .await
            .map_err(PoolError::api(format!("namespace {NAMESPACE}")))?
        {
            if Instant::now() >= self.deadline {
                return Err(PoolError::DeletionTimeout {
                    name: self.spec.name.clone(),
                    remaining: format!("namespace {NAMESPACE} (left over from earlier node pools)"),
                    timeout: self.options.timeout,
                });
            }
            self.wait_before_poll(&NodeSnapshot::default()).await?;
        }
        shared_objects::ensure(&self.session).await
    }

    async fn apply_controllers(&self) -> Result<(), PoolError> {
        (self.progress)(&PoolEvent::Controllers {
            count: self.spec.controller_count(),
        });
        let discovery = self
            .session
            .retry(|| PodUser::discover(self.session.cluster()));
        let user = discovery
            .await
            .map_err(|failure| self.api_error("API discovery", failure))?;
        let mut objects = vec![kwok_controller::record_manifest(self.spec)?];
        objects.extend(kwok_controller::manifests(self.spec, user));
        for object in objects {
            let description = format!(
                "{} {}",
                object["kind"].as_str().unwrap_or_default(),
                object["metadata"]["name"].as_str().unwrap_or_default()
            );
            match self.session.apply(&object.to_string()).await {
                Ok(_) => {}
                Err(failure) if is_kind_not_served(&failure) && object["kind"] == "FlowSchema" => {}
                Err(failure) => return Err(PoolError::api(description)(failure)),
            }
        }
        Ok(())
    }

    /// Creates one node for each controller, and waits until these nodes are ready or the controllers are running. If
    /// all nodes were created at once, they would stay NotReady for a long time, and a cloud provider may delete such
    /// nodes.
    async fn create_initial_nodes(&self) -> Result<(), PoolError> {
        let initial_indices: Vec<u32> = (0..self.spec.nodes)
            .step_by(usize::try_from(self.spec.nodes_per_controller).unwrap_or(usize::MAX))
            .collect();
        let mut is_retry = false;
        loop {
            let snapshot = self.poll_nodes().await?;
            if snapshot.ready >= saturating_u32(initial_indices.len())
                || self.are_controllers_ready().await?
            {
                return Ok(());
            }
            let missing = self.missing_indices(initial_indices.iter().copied(), &snapshot);
            if missing.is_empty() || is_retry {
                self.wait_before_poll(&snapshot).await?;
            }
            if !missing.is_empty() {
                is_retry = true;
                self.create_nodes(&missing, &snapshot).await?;
            }
        }
    }

    fn missing_indices(
        &self,
        indices: impl Iterator<Item = u32>,
        snapshot: &NodeSnapshot,
    ) -> Vec<u32> {
        let is_missing = |index: &u32| !snapshot.present.contains(&self.spec.node_name(*index));
        indices.filter(is_missing).collect()
    }

    async fn are_controllers_ready(&self) -> Result<bool, PoolError> {
        let stateful_set = self
            .session
            .get("apps/v1", "StatefulSet", NAMESPACE, &self.spec.name)
            .await
            .map_err(PoolError::api(format!("StatefulSet {}", self.spec.name)))?;
        let ready = stateful_set["status"]["readyReplicas"]
            .as_u64()
            .unwrap_or_default();
        Ok(ready >= u64::from(self.spec.controller_count()))
    }

    /// Creates nodes, and fails if the deadline passes.
    async fn create_nodes(
        &self,
        indices: &[u32],
        snapshot: &NodeSnapshot,
    ) -> Result<(), PoolError> {
        let present = snapshot.present.len() as u64;
        let operations = indices.iter().map(|index| {
            Operation::from_manifest(
                OperationType::Apply,
                node_manifest::manifest(self.spec, *index).to_string(),
            )
        });
        let bulk = BulkOptions {
            name: format!("nodes of {}", self.spec.name),
            rate_per_sec: self.options.rate_per_sec,
            burst: self.options.burst,
            in_flight: 20,
            scheduled: false,
            stop_on_failure: true,
        };
        let progress = |done, _| {
            (self.progress)(&PoolEvent::Creating {
                done: present + done,
                total: u64::from(self.spec.nodes),
            });
        };
        let created = bulk::perform_all(&self.session, &bulk, operations, &progress);
        let Ok(outcome) = tokio::time::timeout_at(self.deadline, created).await else {
            return Err(self.not_ready_error(snapshot).await);
        };
        match outcome.map_err(PoolError::api("creating nodes"))?.error {
            Some(failure) => Err(self.api_error("creating nodes", failure)),
            None => Ok(()),
        }
    }

    async fn poll_nodes(&self) -> Result<NodeSnapshot, PoolError> {
        let scope = Scope::default().labels(node_selector(&self.spec.name));
        let mut snapshot = NodeSnapshot::default();
        let resource = self.node_resource().await?;
        self.session
            .for_each(&resource, &scope, |object| {
                let metadata = &object["metadata"];
                let name = metadata["name"].as_str().unwrap_or_default();
                if !metadata["deletionTimestamp"].is_null() {
                    snapshot.terminating += 1;
                    name.clone_into(&mut snapshot.terminating_example);
                    return;
                }
                if snapshot.present.insert(name.to_owned()) {
                    snapshot.ready += u32::from(json_accessors::is_node_ready(object));
                }
            })
            .await
            .map_err(|failure| self.api_error(LISTING_NODES, failure))?;
        Ok(snapshot)
    }

    pub(super) fn api_error(&self, context: &str, failure: ApiFailure) -> PoolError {
        PoolError::from_api_failure(&self.spec.name, context, failure)
    }

    async fn node_resource(&self) -> Result<Arc<Resource>, PoolError> {
        self.session
            .resource("v1", "Node")
            .await
            .map_err(|failure| self.api_error(LISTING_NODES, failure))
    }

    /// Waits before the next poll, with exponential backoff. Fails if the deadline has passed.
    async fn wait_before_poll(&self, snapshot: &NodeSnapshot) -> Result<(), PoolError> {
        if Instant::now() >= self.deadline {
            return Err(self.not_ready_error(snapshot).await);
        }
        if self.is_stalled(snapshot.ready) {
            let reason = self.describe_controllers().await;
            (self.progress)(&PoolEvent::Stalled { reason });
        }
        let interval = self.poll_backoff.lock().next_delay();
        let slept = self.session.sleep(interval).await;
        slept.map_err(|failure| self.api_error(LISTING_NODES, failure))
    }

    async fn not_ready_error(&self, snapshot: &NodeSnapshot) -> PoolError {
        let controller_status = self.describe_controllers().await;
        PoolError::NotReady {
            name: self.spec.name.clone(),
            ready: snapshot.ready,
            total: self.spec.nodes,
            timeout: self.options.timeout,
            reason: match snapshot.terminating {
                0 => controller_status,
                terminating => format!(
                    "{} stuck terminating, for example {} (check its finalizers); {controller_status}",
                    kperf_text::count_as(terminating, "node is", "nodes are"),
                    snapshot.terminating_example
                ),
            },
        }
    }

    /// True if no node has become ready for [`STALL_TIMEOUT`]. Returns true at most once in each such period.
    fn is_stalled(&self, ready: u32) -> bool {
        let (last_ready, since) = &mut *self.last_progress.lock();
        if ready == *last_ready && since.elapsed() < STALL_TIMEOUT {
            return false;
        }
        let is_stalled = ready == *last_ready;
        (*last_ready, *since) = (ready, Instant::now());
        is_stalled
    }

    /// Describes the controller pods, for messages about nodes that do not become ready.
    async fn describe_controllers(&self) -> String {
        let scope =
            Scope::namespace(NAMESPACE).labels(super::names::owned_selector(&self.spec.name));
        let pods = match self.session.list("v1", "Pod", &scope).await {
            Ok(pods) => pods,
            Err(failure) => return format!("cannot list the controller pods: {failure}"),
        };
        if pods.is_empty() {
            return format!("no controller pods found in namespace {NAMESPACE}");
        }
        let mut problems = BTreeSet::new();
        for pod in &pods {
            problems.extend(not_running_reason(pod));
        }
        if problems.is_empty() {
            format!("the controllers are running; check their logs in namespace {NAMESPACE}")
        } else {
            let examples: Vec<String> = problems.into_iter().take(3).collect();
            format!(
                "controller pods in namespace {NAMESPACE}: {}",
                examples.join("; ")
            )
        }
    }
}

/// Returns the reason why a controller pod is not running, or `None` if it is running. A pod that is still being
/// created is reported too, because this is only called when no node has become ready for a while.
fn not_running_reason(pod: &Value) -> Option<String> {
    if let Some(problem) = diagnose_pod(pod) {
        return Some(problem.to_string());
    }
    let phase = pod["status"]["phase"].as_str().unwrap_or("Unknown");
    let name = pod["metadata"]["name"].as_str().unwrap_or_default();
    (phase != "Running").then(|| format!("{name}: {phase}"))
}

fn saturating_u32(length: usize) -> u32 {
    u32::try_from(length).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests;
