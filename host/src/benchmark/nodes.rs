//! `kperf:benchmark/nodes`: virtual nodes for a plugin that may create nodes. They are deleted when the run ends.
//!
//! A node pool extends beyond the run's namespaces: nodes are cluster-scoped, and the controller that simulates them
//! has its own service account. The plugin therefore specifies only the number and size of the nodes; the host chooses
//! names, images and permissions.

pub mod eks;

use std::{collections::BTreeMap, time::Duration};

use kperf_cluster::{
    access::grant::{Request, Verb},
    virtual_nodes::nodepool::{self, KWOK_IMAGE, PoolError, PoolEvent, PoolOptions, PoolSpec},
};
use kperf_load::Stop;
use kperf_report::Severity;
use kperf_runtime::{
    Failure, async_trait,
    benchmark::{NodePool, NodesHost},
    failure,
};
use parking_lot::Mutex;

use super::host::{Host, interrupted, of_api};
use crate::output::live::Live;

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
}

impl Default for PoolPlacement {
    fn default() -> Self {
        Self {
            affinity: BTreeMap::new(),
            kwok_image: KWOK_IMAGE.to_owned(),
            timeout: PoolOptions::default().timeout,
            eks: false,
        }
    }
}

/// Names of the pools that the run added.
#[derive(Default)]
pub(super) struct Pools(Mutex<Vec<String>>);

fn of_pool(error: PoolError) -> Failure {
    match &error {
        _ if error.is_interrupted() => interrupted(),
        PoolError::Invalid(_) => failure("invalid", error.to_string()),
        PoolError::Exists { .. } | PoolError::Taken { .. } | PoolError::Foreign { .. } => {
            failure("already-exists", error.to_string())
        }
        PoolError::NotReady { .. } | PoolError::Left { .. } => {
            failure("timeout", error.to_string())
        }
        PoolError::Api { source, .. } => failure(source.code.as_str(), error.to_string()),
        PoolError::Interrupted { .. } => interrupted(),
    }
}

#[async_trait]
impl NodesHost for Host {
    async fn add_pool(&self, pool: NodePool) -> Result<(), Failure> {
        self.may_change()?;
        let request = Request {
            verb: Verb::Create,
            group: "",
            resource: "nodes",
            subresource: "",
            namespace: None,
            name: None,
        };
        self.session.decide(&request).map_err(of_api)?;
        let (cluster, placement) = (self.session.cluster(), &self.benchmark.pools);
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
        spec.validate().map_err(of_pool)?;
        if !self.targets_simulator {
            let warning = nodepool::side_effects_warning(spec.nodes.into());
            tracing::warn!("node pool {}: {warning}", spec.name);
        }
        let options = PoolOptions {
            timeout: placement.timeout,
            ..PoolOptions::default()
        };
        let (run, stop) = (self.session.run(), self.session.stop());
        // Claim the name first. `add` would adopt an existing pool of the same name and size, which may belong to
        // another user, and the cleanup would delete it.
        let claimed = nodepool::claim(cluster, &spec, run, &options, stop).await;
        claimed.map_err(of_pool)?;
        // Record the pool before it is complete, so that the nodes of a failed attempt are deleted too.
        self.pools.0.lock().push(spec.name.clone());
        let show = |event: &PoolEvent| self.show(&spec.name, event);
        let added = nodepool::add(cluster, &spec, &options, stop, &show).await;
        added.map(drop).map_err(of_pool)
    }

    async fn delete_pool(&self, name: String) -> Result<(), Failure> {
        self.may_change()?;
        if !self.pools.0.lock().contains(&name) {
            return Err(failure(
                "denied",
                format!("cannot delete node pool {name:?}: this run did not create it"),
            ));
        }
        let (cluster, stop) = (self.session.cluster(), self.session.stop());
        let show = |event: &PoolEvent| self.show(&name, event);
        let deleted = nodepool::delete(cluster, &name, &PoolOptions::default(), stop, &show).await;
        deleted.map_err(of_pool)?;
        self.pools.0.lock().retain(|added| *added != name);
        Ok(())
    }
}

impl Host {
    /// Deletes the run's node pools. Returns whether there are unintended leftovers.
    pub(super) async fn delete_pools(&self, live: &Live) -> bool {
        let added = std::mem::take(&mut *self.pools.0.lock());
        let mut left = false;
        for name in added {
            let by_hand = format!(
                "`kperf-host vc nodepool delete {}`",
                kperf_text::word(&name)
            );
            if self.benchmark.keep {
                let message =
                    format!("cleanup of node pool {name} skipped; run {by_hand} to delete it");
                self.reported
                    .conclusion(Severity::Info, "cleanup/kept", message);
                continue;
            }
            let options = PoolOptions {
                timeout: self.benchmark.cleanup_timeout,
                ..PoolOptions::default()
            };
            // Use a new stop signal: the cleanup must also work after the run was stopped.
            let stop = Stop::new();
            let cluster = self.session.cluster();
            match nodepool::delete(cluster, &name, &options, &stop, &|_: &PoolEvent| {}).await {
                Ok(_) => live.say(&format!("deleted node pool {name}")),
                Err(error) => {
                    let message = format!("{error}; run {by_hand} to retry");
                    live.say(&message);
                    self.reported
                        .conclusion(Severity::Error, "cleanup/left", message);
                    left = true;
                }
            }
        }
        left
    }

    async fn provider_id(&self) -> Result<String, Failure> {
        if !self.benchmark.pools.eks {
            return Ok(String::new());
        }
        let found = eks::provider_id(self.session.cluster()).await;
        found
            .map_err(of_api)?
            .ok_or_else(|| failure("not-found", eks::no_provider_id()))
    }

    fn show(&self, name: &str, event: &PoolEvent) {
        let (what, done, total) = match event {
            PoolEvent::Controllers { count } => (
                format!("node pool {name}: start kwok"),
                0,
                u64::from(*count),
            ),
            PoolEvent::Creating { done, total } => {
                (format!("node pool {name}: create nodes"), *done, *total)
            }
            PoolEvent::Waiting { ready, total } => (
                format!("node pool {name}: ready nodes"),
                u64::from(*ready),
                u64::from(*total),
            ),
            PoolEvent::Trouble { why } => (
                format!("node pool {name}: no node is becoming ready; {why}"),
                0,
                0,
            ),
            PoolEvent::Deleting { left } => (
                format!("node pool {name}: deleting, {left} remaining"),
                0,
                0,
            ),
        };
        self.board.step(&what, done, total);
    }
}
