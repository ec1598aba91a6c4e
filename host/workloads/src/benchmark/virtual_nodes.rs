//! `kperf:benchmark/nodes`: virtual nodes for a plugin that may create nodes. They are deleted when the run ends.
//!
//! A node pool extends beyond the run's namespaces: nodes are cluster-scoped, and the controller that simulates them
//! has its own service account. The plugin therefore specifies only the number and size of the nodes; the host chooses
//! names, images and permissions.

pub(super) mod eks;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use kperf_cluster::{
    Session,
    access::{
        grant::{Request, Verb},
        ledger::{Creations, WHOLE_CLUSTER},
    },
    provisioning::nodepool::{self, KWOK_IMAGE, PoolError, PoolEvent, PoolOptions, PoolSpec},
};
use kperf_engine::StopSignal;
use kperf_launcher::{Component, ControlPlane};
use kperf_run::{
    Run,
    cleanup::{CleanupOptions, CleanupOutcome},
    output::live_progress::LiveView,
};
use kperf_runtime::{Failure, benchmark::NodePool, failure};
use parking_lot::Mutex;

use super::{
    call_failure::{interrupted, to_plugin_failure},
    change_guard::ChangeGuard,
    measured_work::WorkTracker,
    progress::ProgressDisplay,
    shared::Shared,
};

/// The user's settings for node pools. The plugin does not see them.
#[derive(Clone, Debug)]
pub struct PoolPlacement {
    /// Labels of the real nodes that may run kwok, which simulates the virtual nodes.
    pub affinity: BTreeMap<String, Vec<String>>,
    pub kwok_image: String,
    /// How long to wait for a pool's nodes to become ready.
    pub timeout: Duration,
    /// Whether virtual nodes get the provider ID of a real node.
    pub eks: bool,
    /// Whether the DaemonSets of EKS lose their tolerations for as long as the run has virtual nodes.
    pub removes_eks_tolerations: bool,
}

impl Default for PoolPlacement {
    fn default() -> Self {
        Self {
            affinity: BTreeMap::new(),
            kwok_image: KWOK_IMAGE.to_owned(),
            timeout: PoolOptions::default().timeout,
            eks: false,
            removes_eks_tolerations: false,
        }
    }
}

fn pool_error_to_failure(error: PoolError) -> Failure {
    match &error {
        _ if error.is_interrupted() => interrupted(),
        PoolError::Invalid(_) => failure("invalid", error.to_string()),
        PoolError::SpecMismatch { .. }
        | PoolError::AlreadyExists { .. }
        | PoolError::NotOwned { .. } => failure("already-exists", error.to_string()),
        PoolError::NotReady { .. } | PoolError::DeletionTimeout { .. } => {
            failure("timeout", error.to_string())
        }
        PoolError::Api { source, .. } => failure(source.code.as_str(), error.to_string()),
        PoolError::Interrupted { .. } => interrupted(),
    }
}

/// Does nothing if kwok is running.
async fn start_kwok(plane: &Arc<ControlPlane>, stop: &StopSignal) -> Result<(), Failure> {
    let (plane, cancellation) = (Arc::clone(plane), stop.clone());
    let start = move || plane.start_components(&[Component::Kwok], &|| cancellation.is_stopped());
    let started = tokio::task::spawn_blocking(start).await;
    started
        .unwrap_or_else(|error| Err(error.into()))
        .map_err(|error| match stop.is_stopped() {
            true => interrupted(),
            false => failure(
                "invalid-config",
                format!("virtual nodes need kwok: {error:#}"),
            ),
        })
}

pub(super) struct VirtualNodes {
    session: Arc<Session>,
    progress: Arc<ProgressDisplay>,
    guard: Arc<ChangeGuard>,
    work: Arc<WorkTracker>,
    placement: PoolPlacement,
    cleanup: CleanupOptions,
    targets_simulator: bool,
    /// No pod can run kwok there, so the control plane starts it as a local program.
    control_plane: Option<Arc<ControlPlane>>,
    /// The names of the pools that the run has added.
    pools: Mutex<Vec<String>>,
    tolerations: eks::RemovedTolerations,
}

impl VirtualNodes {
    pub(super) fn new(run: &Run, shared: &Shared) -> Self {
        Self {
            session: Arc::clone(&shared.session),
            progress: Arc::clone(&shared.progress),
            guard: Arc::clone(&shared.guard),
            work: Arc::clone(&shared.work),
            placement: shared.benchmark.pools.clone(),
            cleanup: run.job.cleanup,
            targets_simulator: run.has_own_simulator(),
            control_plane: run.target.control_plane().cloned(),
            pools: Mutex::default(),
            tolerations: eks::RemovedTolerations::default(),
        }
    }

    pub(super) async fn add_pool(&self, pool: NodePool) -> Result<(), Failure> {
        self.guard.declare_node_pool();
        self.guard.check_can_modify()?;
        let request = Request {
            verb: Verb::Create,
            group: "",
            resource: "nodes",
            subresource: "",
            namespace: None,
            name: None,
        };
        self.session
            .authorize(&request)
            .map_err(to_plugin_failure)?;
        let (cluster, placement) = (self.session.cluster(), &self.placement);
        let spec = PoolSpec {
            nodes: pool.nodes,
            cpu: pool.cpu,
            memory_gib: pool.memory_gib,
            max_pods: pool.max_pods,
            node_labels: pool.labels.into_iter().map(Into::into).collect(),
            kwok_image: placement.kwok_image.clone(),
            affinity: placement.affinity.clone(),
            shared_provider_id: self.provider_id().await?,
            ..PoolSpec::new(pool.name)
        };
        spec.validate().map_err(pool_error_to_failure)?;
        if let Some(plane) = &self.control_plane {
            start_kwok(plane, self.session.stop()).await?;
        } else if !self.targets_simulator {
            let warning = nodepool::side_effects_warning(spec.nodes.into());
            tracing::warn!("node pool {}: {warning}", spec.name);
        }
        let options = PoolOptions {
            timeout: placement.timeout,
            has_external_kwok: self.control_plane.is_some(),
            ..PoolOptions::default()
        };
        let (run, stop) = (self.session.run(), self.session.stop());
        if placement.removes_eks_tolerations {
            let removed = self.tolerations.remove(cluster, stop).await;
            removed.map_err(to_plugin_failure)?;
        }
        self.work.start_node_pool_work().await;
        self.session
            .gate()
            .ledger()
            .update(|ledger| ledger.record_namespace(WHOLE_CLUSTER, Creations::Possible));
        // Claim the name first. `add` would adopt an existing pool of the same name and size, which may belong to
        // another user, and the cleanup would delete it.
        let claimed = nodepool::claim(cluster, &spec, run, &options, stop).await;
        claimed.map_err(pool_error_to_failure)?;
        // Record the pool before it is complete, so that the nodes of a failed attempt are deleted too.
        self.pools.lock().push(spec.name.clone());
        let on_event = |event: &PoolEvent| self.show_pool_progress(&spec.name, event);
        let added = nodepool::add(cluster, &spec, &options, stop, &on_event).await;
        added.map(drop).map_err(pool_error_to_failure)
    }

    pub(super) async fn delete_pool(&self, name: String) -> Result<(), Failure> {
        self.guard.check_can_modify()?;
        if !self.pools.lock().contains(&name) {
            return Err(failure(
                "denied",
                format!("cannot delete node pool {name:?}: this run did not create it"),
            ));
        }
        let (cluster, stop) = (self.session.cluster(), self.session.stop());
        self.work.start_node_pool_work().await;
        let on_event = |event: &PoolEvent| self.show_pool_progress(&name, event);
        let deleted =
            nodepool::delete(cluster, &name, &PoolOptions::default(), stop, &on_event).await;
        deleted.map_err(pool_error_to_failure)?;
        self.pools.lock().retain(|pool| *pool != name);
        Ok(())
    }

    /// Deletes the run's node pools, and restores the DaemonSets that were kept off them.
    pub(super) async fn delete_pools(&self, live: &LiveView) -> CleanupOutcome {
        let added = std::mem::take(&mut *self.pools.lock());
        let mut outcome = CleanupOutcome::default();
        for name in added {
            let delete_command = format!(
                "`kperf-host vc nodepool delete {}`",
                kperf_text::shell_quote(&name)
            );
            if self.cleanup.keep {
                let message = format!(
                    "cleanup of node pool {name} skipped; run {delete_command} to delete it"
                );
                outcome.add(CleanupOutcome::kept(message));
                continue;
            }
            let options = PoolOptions {
                timeout: self.cleanup.timeout,
                ..PoolOptions::default()
            };
            // Use a new stop signal: the cleanup must also work after the run was stopped.
            let stop = StopSignal::new();
            let cluster = self.session.cluster();
            match nodepool::delete(cluster, &name, &options, &stop, &|_: &PoolEvent| {}).await {
                Ok(_) => live.print_message(&format!("deleted node pool {name}")),
                Err(error) => {
                    let message = format!("{error}; run {delete_command} to retry");
                    outcome.add(CleanupOutcome::leftovers(message));
                }
            }
        }
        outcome.add(self.tolerations.restore(self.session.cluster(), live).await);
        outcome
    }

    async fn provider_id(&self) -> Result<String, Failure> {
        if !self.placement.eks {
            return Ok(String::new());
        }
        let provider_id = eks::provider_id(self.session.cluster()).await;
        provider_id
            .map_err(to_plugin_failure)?
            .ok_or_else(|| failure("not-found", eks::missing_provider_id_message()))
    }

    fn show_pool_progress(&self, name: &str, event: &PoolEvent) {
        let (step, done, total) = match event {
            PoolEvent::Controllers { count } => (
                format!("node pool {name}: start kwok"),
                0,
                u64::from(*count),
            ),
            PoolEvent::Creating { done, total } => {
                (format!("node pool {name}: create nodes"), *done, *total)
            }
            PoolEvent::Waiting { ready, total } => (
                format!("node pool {name}: wait for nodes to be ready"),
                u64::from(*ready),
                u64::from(*total),
            ),
            PoolEvent::Stalled { reason: why } => (
                format!("node pool {name}: nodes are not becoming ready; {why}"),
                0,
                0,
            ),
            PoolEvent::Deleting { remaining: left } => {
                (format!("node pool {name}: deleting {left}"), 0, 0)
            }
        };
        self.progress.set_step(&step, done, total);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_of_a_pool_that_the_run_deletes_has_no_advice_to_delete_it() {
        let error = PoolError::NotReady {
            name: "a".to_owned(),
            ready: 1,
            total: 2,
            timeout: Duration::from_secs(3),
            reason: "kwok is not running".to_owned(),
        };
        assert!(error.next_step().unwrap().contains("nodepool delete a`"));
        assert_eq!(
            pool_error_to_failure(error).message,
            "nodepool a: 1 of 2 nodes are ready after 3 s; kwok is not running"
        );
    }
}
