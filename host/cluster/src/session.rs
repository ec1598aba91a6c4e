//! A run's dealings with the cluster: every call is checked against the run's grants, everything that it creates is
//! labelled, recorded and stamped. The host's own work goes the same way without grants and label.
//!
//! ```text
//! grant (may the run do this?) → operation (label, retries) → api → server
//! ```

pub mod bulk;
mod calls;
pub mod cleanup;
mod namespaces;
mod objects;
pub(crate) mod operation;
mod pod_security;
pub(crate) mod raw;
mod retries;

use std::{collections::BTreeSet, sync::Arc, time::Instant};

use kperf_load::Stop;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::{OnceCell, Semaphore};

use crate::{
    access::{
        gate::{Access, Gate},
        grant::{Grant, Request, Verb},
        run::RunId,
    },
    api::{
        ApiFailure, Cluster, Resource, RetryLimits,
        retry::{Repeatable, with_retries},
    },
    track::stamps::Stamps,
};

use objects::RunObjects;
pub use retries::Retries;

/// Most memory for the unfinished actions of a run, KiB.
pub(crate) const ACTION_MEMORY_KIB: u32 = 256 << 10;

#[derive(Debug)]
pub struct Session {
    cluster: Cluster,
    run: RunId,
    gate: Arc<Gate>,
    /// Namespaces that the run has deleted and not seen gone: at any moment another user may take their names.
    leaving: Mutex<BTreeSet<String>>,
    objects: Mutex<RunObjects>,
    stamps: Arc<Stamps>,
    /// True if the cluster by itself refuses pods that the Pod Security level `baseline` allows. Empty until that is
    /// asked.
    is_strict: OnceCell<bool>,
    epoch: Instant,
    stop: Stop,
    limits: RetryLimits,
    retries: Retries,
    /// For the unfinished actions of bulks, KiB.
    action_memory: Arc<Semaphore>,
    /// True for the host's own work, which needs no grants.
    is_upkeep: bool,
}

impl Session {
    /// For the host's own work, or for a bundled benchmark that has created nothing yet. `epoch` is the start of the
    /// run, from which stamps count. After `stop` requests that are not sent yet fail with `interrupted`; an abort
    /// gives up those in flight, too.
    pub fn new(
        cluster: Cluster,
        run: RunId,
        grants: Vec<Grant>,
        epoch: Instant,
        stop: Stop,
    ) -> Self {
        let gate = Gate::new(Access::of_benchmark(grants, &run, true));
        let stamps = Arc::<Stamps>::default();
        Self {
            cluster,
            run,
            gate: Arc::new(gate),
            leaving: Mutex::default(),
            objects: Mutex::new(RunObjects::stamped_by(Arc::clone(&stamps))),
            stamps,
            is_strict: OnceCell::new(),
            epoch,
            stop,
            limits: RetryLimits::default(),
            retries: Retries::default(),
            action_memory: Arc::new(Semaphore::new(ACTION_MEMORY_KIB as usize)),
            is_upkeep: false,
        }
    }

    /// For what the host itself sets up and what outlives a run, such as node pools: without grants, run's label,
    /// records and stamps.
    pub fn upkeep(cluster: Cluster, stop: Stop) -> Self {
        Self {
            is_upkeep: true,
            ..Self::new(cluster, RunId::none(), Vec::new(), Instant::now(), stop)
        }
    }

    #[must_use]
    pub fn with_limits(mut self, limits: RetryLimits) -> Self {
        self.limits = limits;
        self
    }

    #[must_use]
    pub fn guarded_by(mut self, access: Access) -> Self {
        self.gate = Arc::new(Gate::new(access));
        self
    }

    /// Decides about every call of the run, and about every request of its loads.
    pub fn gate(&self) -> &Arc<Gate> {
        &self.gate
    }

    /// The API without grants, for the host's own work.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    pub fn run(&self) -> &RunId {
        &self.run
    }

    pub fn stop(&self) -> &Stop {
        &self.stop
    }

    pub fn retries(&self) -> &Retries {
        &self.retries
    }

    /// When each object was asked for.
    pub fn stamps(&self) -> &Stamps {
        &self.stamps
    }

    /// What the run has created so far.
    pub fn objects(&self) -> RunObjects {
        self.objects.lock().clone()
    }

    /// Nanoseconds since the start of the run.
    pub fn ns_at(&self, at: Instant) -> u64 {
        u64::try_from(at.saturating_duration_since(self.epoch).as_nanos()).unwrap_or(u64::MAX)
    }

    /// For calls that do not go through the session, such as watches.
    pub fn decide(&self, request: &Request<'_>) -> Result<(), ApiFailure> {
        if self.is_upkeep {
            return Ok(());
        }
        self.gate.decide(request).map_err(|denied| {
            let denied = ApiFailure::from(denied);
            match request.namespace {
                Some(namespace) if self.leaving.lock().contains(namespace) => ApiFailure {
                    message: format!(
                        "the run has deleted namespace {namespace:?}, so that it is no longer its own: {}",
                        denied.message
                    ),
                    ..denied
                },
                _ => denied,
            }
        })
    }

    /// [`Self::decide`] for a resource of the server. Subresource, namespace and name are empty if there are none.
    pub fn allow(
        &self,
        verb: Verb,
        resource: &Resource,
        subresource: &str,
        namespace: &str,
        name: &str,
    ) -> Result<(), ApiFailure> {
        self.decide(&Request {
            verb,
            group: &resource.group,
            resource: &resource.plural,
            subresource,
            namespace: Some(namespace),
            name: Some(name),
        })
    }

    /// Fails unless the run itself may do everything that a grant allows. Only then may it hand the grant on.
    pub fn covers(&self, grant: &Grant) -> Result<(), ApiFailure> {
        grant
            .requests()
            .try_for_each(|request| self.decide(&request))
    }

    /// Notes an object before it is asked for. `name` is empty if the server generates it.
    pub(crate) fn record(&self, resource: &Arc<Resource>, namespace: &str, name: &str) {
        let mut objects = self.objects.lock();
        objects.add(resource, namespace);
        objects.ask(resource, namespace, name);
        if resource.is("", "namespaces") {
            objects.ask_for_namespace(name);
        }
    }

    /// The object as it is now, whether or not the run may read it.
    pub(crate) async fn stored(
        &self,
        resource: &Resource,
        namespace: &str,
        name: &str,
    ) -> Result<Value, ApiFailure> {
        self.retried(|| self.cluster.get(resource, namespace, name))
            .await
    }

    /// Sends a call that may be repeated, with retries.
    pub(crate) async fn retried<T, F>(&self, call: impl FnMut() -> F) -> Result<T, ApiFailure>
    where
        F: Future<Output = Result<T, ApiFailure>>,
    {
        if self.stop.is_stopped() {
            return Err(ApiFailure::interrupted());
        }
        let count = |failure: &ApiFailure| self.retries.add(&failure.class, 1);
        tokio::select! {
            biased;
            () = self.stop.stopped() => Err(ApiFailure::interrupted()),
            tried = with_retries(&self.limits, Repeatable::Yes, &self.stop, count, call) => tried.result,
        }
    }

    pub async fn resource(
        &self,
        api_version: &str,
        kind: &str,
    ) -> Result<Arc<Resource>, ApiFailure> {
        self.retried(|| self.cluster.kind(api_version, kind)).await
    }
}
