//! Deletes the objects that a run created, found by the run label: first ordinary objects, then CRDs, then namespaces.
//!
//! Cleanup deletes only objects with the run label and the contents of namespaces that the run created. If the run's
//! record is available, the label is not enough: outside the run's namespaces, an object is deleted only if its UID
//! shows that the run created it.
//!
//! Loads bypass the record. If the run has a set-up or uses an existing namespace, an object with a recorded UID is
//! therefore deleted even if an update has removed its label, and the label is enough in the existing namespace.
//!
//! Objects that the host labelled for a load are skipped, unless there is no record or the record includes them.
//!
//! Finalizers are respected, and reported if they block a deletion. An unreachable server is retried until the
//! deadline. A final pass lists the run's kinds again, to catch objects that the server was still creating.

mod count_objects;
mod delete_loop;
mod existing_namespace;
mod find_runner_groups;
mod find_runs;
mod label_search;
mod list_and_delete;
mod listed_object;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    time::Duration,
};

use crate::{
    access::run_id::RunId,
    api::{Cluster, json_accessors::full_name},
};

pub use crate::session::created_objects::RunObjects;
pub use count_objects::count_remaining;
pub(crate) use find_runner_groups::age;
pub use find_runner_groups::{StartedGroup, started_groups};
pub use find_runs::{FoundRun, FoundRuns, find_runs};
pub(crate) use listed_object::namespace_deletion_status;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LeftoverObject {
    /// `pods` or `deployments.apps`.
    pub resource: String,
    /// Empty for cluster-scoped kinds.
    pub namespace: String,
    pub name: String,
    /// The reason why the object still exists, such as `waiting for finalizer example.io/guard`.
    pub reason: String,
}

impl fmt::Display for LeftoverObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = full_name(&self.namespace, &self.name);
        write!(f, "{} {name}: {}", self.resource, self.reason)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CleanupReport {
    /// Number of deleted objects with the run label, by resource.
    pub deleted: BTreeMap<String, u64>,
    /// Objects that still exist, at most 100 per resource.
    pub leftovers: Vec<LeftoverObject>,
    /// Total number of objects that still exist.
    pub leftover_count: u64,
    /// Errors that no retry resolved, without duplicates.
    pub errors: Vec<String>,
    /// Notes on kinds that could not be listed but probably need no cleanup, and on skipped objects that have the run
    /// label but were not created by the run.
    pub notes: Vec<String>,
    /// The UIDs of the skipped objects, for [`clean_up_except`].
    pub foreign_uids: BTreeSet<String>,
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
    sweep(cluster, run, recorded, BTreeSet::new(), timeout, progress).await
}

/// Searches every kind and deletes the objects with the run label, except for those that an earlier cleanup skipped.
pub async fn clean_up_except(
    cluster: &Cluster,
    run: &RunId,
    foreign_uids: &BTreeSet<String>,
    timeout: Duration,
) -> CleanupReport {
    sweep(cluster, run, None, foreign_uids.clone(), timeout, |_| {}).await
}

async fn sweep(
    cluster: &Cluster,
    run: &RunId,
    recorded: Option<&RunObjects>,
    excluded_uids: BTreeSet<String>,
    timeout: Duration,
    mut progress: impl FnMut(&CleanupProgress),
) -> CleanupReport {
    let deadline = tokio::time::Instant::now() + timeout;
    let mut recorded = recorded.cloned();
    let search = match &mut recorded {
        Some(objects) => {
            existing_namespace::add_labelled_kinds(cluster, run, objects, deadline).await
        }
        None => Ok(Vec::new()),
    };
    let mut sweep = delete_loop::Sweep::new(cluster, run, recorded, excluded_uids, deadline);
    let targets = match sweep.targets().await {
        Ok(targets) => targets,
        Err(failure) => {
            return CleanupReport {
                errors: vec![format!(
                    "nothing was deleted: API discovery failed: {failure}"
                )],
                ..CleanupReport::default()
            };
        }
    };
    sweep.run(targets, &mut progress).await;
    let mut report = sweep.into_report();
    match search {
        Ok(notes) => report.notes.extend(notes),
        Err(failure) => report.errors.push(format!(
            "cannot search the namespace for objects of the run: {failure}"
        )),
    }
    report
}
