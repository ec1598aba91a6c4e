//! A run's access to the cluster. Every call is checked against the run's grants, and every created object is labelled,
//! recorded and timestamped. The host's own requests take the same path, without grants or the label.
//!
//! ```text
//! grants (authorise) → operation (label, retry) → api → server
//! ```

pub mod bulk;
pub mod cleanup;
mod foreign_objects;
pub(crate) mod object_operation;
mod owned_namespaces;
pub mod pending_operations;
mod pod_security_labels;
pub(crate) mod raw_get_and_exec;
mod retry_stats;
mod run_objects;
mod runner_grants;
pub mod stall_diagnosis;
mod verbs;

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};

use kperf_engine::StopSignal;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::{OnceCell, Semaphore};

use crate::{
    access::{
        authorization_gate::{Access, Gate},
        grant::{Grant, Request, Verb},
        ledger::{Creations, Writer},
        run_id::RunId,
    },
    api::{
        ApiFailure, Cluster, Resource, RetryPolicy, default_retry,
        retry::{Idempotent, with_retries},
    },
    object_tracking::request_timing::RequestTimings,
};

use foreign_objects::ForeignObjectGuard;
pub use retry_stats::RetryStats;
use run_objects::RunObjects;
use stall_diagnosis::Rejections;

/// Memory budget for the unfinished actions of a run, in KiB.
pub(crate) const ACTION_MEMORY_KIB: u32 = 256 << 10;
/// The check for unavailable APIs is optional, so it must not delay a run for long.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub struct Session {
    cluster: Cluster,
    run: RunId,
    gate: Arc<Gate>,
    /// Namespaces that the run has deleted but not yet seen disappear. Another user may reuse their names at any time.
    terminating: Mutex<BTreeSet<String>>,
    objects: Arc<Mutex<RunObjects>>,
    timings: Arc<RequestTimings>,
    pending: pending_operations::PendingOperations,
    rejections: Mutex<Rejections>,
    /// Whether the cluster's default policy rejects pods that the Pod Security level `baseline` allows. Determined on
    /// first use.
    strict_default: OnceCell<bool>,
    epoch: Instant,
    stop: StopSignal,
    retry_policy: RetryPolicy,
    retries: RetryStats,
    /// The memory budget for unfinished bulk actions, with one permit per KiB.
    action_memory: Arc<Semaphore>,
    /// For how long all bulks have waited for earlier actions to finish. A plugin that one bulk blocks cannot feed the others.
    bulk_wait: bulk::wait_time::WaitTime,
    /// Whether this session is for the host's own requests, which need no grants.
    is_unmanaged: bool,
    checks_grants: bool,
    has_strict_fields: bool,
    /// `None` if the run may change objects that it did not create.
    foreign_guard: Option<Arc<ForeignObjectGuard>>,
}

impl Session {
    /// Creates a session for the host's own requests, or for a built-in benchmark that has not created anything yet.
    /// `epoch` is the start of the run, to which timestamps are relative. After `stop`, requests that have not been
    /// sent fail with `interrupted`; an abort also abandons requests in flight.
    pub fn new(
        cluster: Cluster,
        run: RunId,
        grants: Vec<Grant>,
        epoch: Instant,
        stop: StopSignal,
    ) -> Self {
        let gate = Gate::new(Access::for_benchmark(grants, None));
        let timings = Arc::<RequestTimings>::default();
        Self {
            cluster,
            run,
            gate: Arc::new(gate),
            terminating: Mutex::default(),
            objects: Arc::new(Mutex::new(RunObjects::with_timings(Arc::clone(&timings)))),
            timings,
            pending: Default::default(),
            rejections: Mutex::default(),
            strict_default: OnceCell::new(),
            epoch,
            stop,
            retry_policy: RetryPolicy::default(),
            retries: RetryStats::default(),
            bulk_wait: Default::default(),
            action_memory: Arc::new(Semaphore::new(ACTION_MEMORY_KIB as usize)),
            is_unmanaged: false,
            checks_grants: true,
            has_strict_fields: false,
            foreign_guard: None,
        }
    }

    /// Creates a session for objects that the host sets up and that outlive a run, such as node pools. It checks no
    /// grants, adds no run label, and records neither objects nor timestamps.
    pub fn unmanaged(cluster: Cluster, stop: StopSignal) -> Self {
        Self {
            is_unmanaged: true,
            checks_grants: false,
            ..Self::new(cluster, RunId::none(), Vec::new(), Instant::now(), stop)
        }
    }

    /// Returns a session for requests that the user wrote, which need no grants. Its objects belong to the same run,
    /// and the same cleanup deletes them.
    #[must_use]
    pub fn without_grant_checks(&self) -> Self {
        let (cluster, run) = (self.cluster.clone(), self.run.clone());
        Self {
            gate: Arc::clone(&self.gate),
            objects: Arc::clone(&self.objects),
            timings: Arc::clone(&self.timings),
            retry_policy: self.retry_policy,
            foreign_guard: self.foreign_guard.clone(),
            checks_grants: false,
            ..Self::new(cluster, run, Vec::new(), self.epoch, self.stop.clone())
        }
    }

    /// Returns a session of the same run in which the creation of an object with an unknown field fails.
    #[must_use]
    pub fn with_strict_fields(&self) -> Self {
        Self {
            checks_grants: self.checks_grants,
            has_strict_fields: true,
            ..self.without_grant_checks()
        }
    }

    /// Prepares the cleanup for loads that update the run's objects outside its own namespaces, which may remove the
    /// run label, and that create labelled objects in `existing_namespace`.
    pub fn expect_unlabelled_updates(&self, existing_namespace: Option<&str>) {
        let mut objects = self.objects.lock();
        objects
            .existing_namespaces
            .extend(existing_namespace.map(str::to_owned));
        objects.may_lose_label = true;
    }

    /// Returns the aggregated APIs that are down, and records them for the cleanup. Call this before the first creation.
    pub async fn find_unavailable_apis(&self) -> BTreeSet<String> {
        let discovered = tokio::select! {
            () = self.stop.stopped() => None,
            result = tokio::time::timeout(DISCOVERY_TIMEOUT, default_retry::disabled(self.cluster.discover())) => result.ok().and_then(Result::ok),
        };
        let apis = discovered.map(|discovered| discovered.unavailable);
        self.objects.lock().unavailable_at_start.clone_from(&apis);
        apis.unwrap_or_default()
    }

    #[must_use]
    pub fn with_retry_policy(mut self, policy: RetryPolicy) -> Self {
        self.retry_policy = policy;
        self
    }

    #[must_use]
    pub fn with_gate(mut self, gate: Gate) -> Self {
        self.gate = Arc::new(gate);
        self
    }

    /// Returns the gate that authorises every call of the run and every request of its loads.
    pub fn gate(&self) -> &Arc<Gate> {
        &self.gate
    }

    /// Returns the API client, which bypasses grants, for the host's own requests.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    pub fn run(&self) -> &RunId {
        &self.run
    }

    pub fn stop(&self) -> &StopSignal {
        &self.stop
    }

    pub fn retries(&self) -> &RetryStats {
        &self.retries
    }

    /// Returns the request timings of the objects that the run has created.
    pub fn timings(&self) -> &RequestTimings {
        &self.timings
    }

    /// Returns a snapshot of the objects that the run has created.
    pub fn objects(&self) -> RunObjects {
        let mut objects = self.objects.lock().clone();
        objects.ledger = self.gate.ledger().snapshot();
        objects
    }

    /// Converts an instant to nanoseconds since the start of the run.
    pub fn ns_since_start(&self, instant: Instant) -> u64 {
        u64::try_from(instant.saturating_duration_since(self.epoch).as_nanos()).unwrap_or(u64::MAX)
    }

    /// Authorises a call that does not go through the session, such as a watch.
    pub fn authorize(&self, request: &Request<'_>) -> Result<(), ApiFailure> {
        if !self.checks_grants {
            return Ok(());
        }
        self.gate.authorize(request).map_err(|denied| {
            let denied = ApiFailure::from(denied);
            match request.namespace {
                Some(namespace) if self.terminating.lock().contains(namespace) => ApiFailure {
                    message: format!(
                        "the run deleted namespace {namespace:?} and no longer owns it: {}",
                        denied.message
                    ),
                    ..denied
                },
                _ => denied,
            }
        })
    }

    /// Like [`Self::authorize`], for a discovered resource. Subresource, namespace and name are empty if they do not
    /// apply.
    pub fn authorize_resource(
        &self,
        verb: Verb,
        resource: &Resource,
        subresource: &str,
        namespace: &str,
        name: &str,
    ) -> Result<(), ApiFailure> {
        self.authorize(&Request {
            verb,
            group: &resource.group,
            resource: &resource.plural,
            subresource,
            namespace: Some(namespace),
            name: Some(name),
        })
    }

    /// Fails unless the run itself may do everything that the grant allows, which is required to delegate the grant.
    pub fn authorize_grant(&self, grant: &Grant) -> Result<(), ApiFailure> {
        grant
            .requests()
            .try_for_each(|request| self.authorize(&request))
    }

    /// Records an object before its creation is requested. `name` is empty if the server generates it.
    pub(crate) fn record_creation(&self, resource: &Arc<Resource>, namespace: &str, name: &str) {
        let ledger = self.gate.ledger();
        ledger.update(|ledger| {
            ledger.record(Writer::Session, resource, namespace, Creations::Pending)
        });
        self.objects
            .lock()
            .start_creation(resource, namespace, name);
    }

    /// Fetches the current object without checking the run's grants.
    pub(crate) async fn get_stored(
        &self,
        resource: &Resource,
        namespace: &str,
        name: &str,
    ) -> Result<Value, ApiFailure> {
        self.retry(|| self.cluster.get(resource, namespace, name))
            .await
    }

    /// Waits between two polls. Fails as soon as the run is stopped.
    pub async fn sleep(&self, duration: Duration) -> Result<(), ApiFailure> {
        tokio::select! {
            biased;
            () = self.stop.stopped() => Err(ApiFailure::interrupted()),
            () = tokio::time::sleep(duration) => Ok(()),
        }
    }

    /// Runs an idempotent call with retries.
    pub(crate) async fn retry<T, F>(&self, call: impl FnMut() -> F) -> Result<T, ApiFailure>
    where
        F: Future<Output = Result<T, ApiFailure>>,
    {
        if self.stop.is_stopped() {
            return Err(ApiFailure::interrupted());
        }
        let count_retry = |failure: &ApiFailure| self.retries.add(&failure.class, 1);
        tokio::select! {
            biased;
            () = self.stop.stopped() => Err(ApiFailure::interrupted()),
            outcome = with_retries(&self.retry_policy, Idempotent::Yes, &self.stop, count_retry, call) => outcome.result,
        }
    }

    pub async fn resource(
        &self,
        api_version: &str,
        kind: &str,
    ) -> Result<Arc<Resource>, ApiFailure> {
        self.retry(|| self.cluster.resolve_kind(api_version, kind))
            .await
    }
}
