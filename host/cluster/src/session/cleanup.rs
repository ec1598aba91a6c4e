//! Deletes the objects that a run created. Every kind of run, and the `cleanup` command, uses [`clean_up`].
//!
//! ```text
//! ledger → targets → lists → inventory → batches in waves → order → deletion
//!                      ↑                                               │
//!                      └───────────────────────────────────────────────┘
//! ```
//!
//! The run label only finds the candidates. Outside the run's namespaces, an object is never deleted if it is older than
//! the run, or if its `managedFields` show another creator and it is no dependent of the run's objects. If the run's record
//! is available, the object must also have a recorded UID, or be in a collection of the run's loads or in the existing
//! namespace that the run uses. An object of the run is retained if its deletion would delete [foreign objects](foreign_objects).
//!
//! An update by a load may remove the label. If the run has a set-up or uses an existing namespace, a recorded UID is
//! therefore enough.
//!
//! The [order] depends on what the lists return, so it is the same after a SIGKILL. An unreachable server is retried until
//! the deadline.
//!
//! The *ledger* records where the run may have objects, and the *targets* are the kinds to list there. The *inventory* has the
//! listed objects. A *wave* is a stage of the deletion, and a *batch* has the objects of one kind in one wave.

mod adoption;
mod batch;
mod content_search;
mod controller_manager;
mod count_objects;
mod delete_loop;
mod deletion;
mod find_runner_groups;
mod find_runs;
mod foreign_objects;
mod gap;
mod inventory;
mod label_search;
mod label_upserts;
mod listed_object;
mod listing;
mod order;
mod ownership;
mod report;
mod targets;
mod terminating_namespaces;
mod wave;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    time::Duration,
};

use tokio::time::Instant;

use crate::{
    access::run_id::RunId,
    api::{Cluster, json_accessors::full_name},
};

pub use crate::session::run_objects::RunObjects;
pub(crate) use adoption::adopted_resource;
pub use adoption::{Orphans, may_adopt};
pub use count_objects::count_remaining;
pub(super) use deletion::delete_each;
pub(crate) use find_runner_groups::age;
pub use find_runner_groups::{StartedGroup, started_groups};
pub use find_runs::{FoundRun, FoundRuns, find_runs, find_runs_in};
pub use gap::is_inaccessible;
pub(super) use label_search::{discover, map_concurrently, review_permission};
pub use label_upserts::{describe_unlabelled_upserts, label_upserts};
pub(crate) use listed_object::{ListedObject, namespace_deletion_status};
pub use terminating_namespaces::is_empty_behind_discovery;

/// Time for the server to finish the creations for which no response arrived.
const SETTLE_DELAY: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LeftoverObject {
    /// `pods` or `deployments.apps`.
    pub resource: String,
    /// Empty for cluster-scoped kinds.
    pub namespace: String,
    pub name: String,
    /// The reason why the object still exists, such as `waiting for finalizer example.io/guard`.
    pub reason: String,
    /// False if the object only waits for the deletion of others.
    pub is_blocker: bool,
}

impl fmt::Display for LeftoverObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = full_name(&self.namespace, &self.name);
        write!(f, "{} {name}: {}", self.resource, self.reason)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CleanupReport {
    /// Number of deleted objects, by resource.
    pub deleted: BTreeMap<String, u64>,
    /// The namespaces that the run did not create, and in which it had parts of a runner group.
    pub runner_namespaces: BTreeSet<String>,
    /// Objects that still exist, at most 100 per resource.
    pub leftovers: Vec<LeftoverObject>,
    /// Total number of objects that still exist.
    pub leftover_count: u64,
    /// Errors that no retry resolved, without duplicates.
    pub errors: Vec<String>,
    /// How many of the errors are forbidden lists.
    pub forbidden_search_count: usize,
    /// Notes on kinds that could not be listed but probably need no cleanup, and on skipped objects that have the run
    /// label but were not created by the run.
    pub notes: Vec<String>,
    /// Number of objects that were found in the collections of the run's loads.
    pub load_object_count: u64,
}

impl CleanupReport {
    /// Returns whether the cleanup ended without errors and without known leftover objects.
    pub fn is_complete(&self) -> bool {
        self.leftover_count == 0 && self.errors.is_empty()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CleanupProgress {
    pub deleted: u64,
    /// Number of objects that are known to still exist.
    pub remaining: u64,
    /// An object that is terminating, or an error that is being retried.
    pub blocker: Option<String>,
}

/// Gives the server time to finish creations. An object that appears after the last listing of its kind would remain,
/// or lack the objects that its finalizer needs. `timeout` is that of the cleanup.
pub async fn wait_for_pending_creations(timeout: Duration) {
    tokio::time::sleep(SETTLE_DELAY.min(timeout / 4)).await;
}

/// Deletes all objects of a run. `recorded` lists the kinds that the run created; without it, every kind on the server
/// is searched, which takes one request per kind.
pub async fn clean_up(
    cluster: &Cluster,
    run: &RunId,
    recorded: Option<&RunObjects>,
    timeout: Duration,
    progress: impl FnMut(&CleanupProgress),
) -> CleanupReport {
    let deadline = Instant::now() + timeout;
    let objects = recorded.cloned().unwrap_or_else(RunObjects::anywhere);
    if objects.has_pending_creations() {
        wait_for_pending_creations(timeout).await;
    }
    let sweep = delete_loop::Sweep::new(cluster, run, objects, deadline, progress);
    sweep.run().await
}
