//! Deletes what a run created, found by its label: objects first, definitions of kinds next, namespaces last.
//!
//! Only objects with the run's label, and what is in namespaces that the run created, are deleted. If the run's record
//! is at hand, the label is not enough: outside its namespaces an object goes only if the run created it, by its UID.
//! Finalizers are respected, and reported if they keep an object. A server that is away is waited for until the
//! deadline. At the end the run's kinds are looked at once more, for objects that the server was still creating.

mod found;
mod leftovers;
mod look;
mod runs;
mod search;
mod sweep;

use std::{collections::BTreeMap, fmt, time::Duration};

use crate::{
    access::run::RunId,
    api::{Cluster, json::full_name},
};

pub use crate::session::objects::RunObjects;
pub(crate) use found::what_holds;
pub(crate) use leftovers::age;
pub use leftovers::{StartedGroup, started_groups};
pub use runs::{FoundRun, FoundRuns, runs};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Left {
    /// `pods` or `deployments.apps`.
    pub resource: String,
    /// Empty for kinds without one.
    pub namespace: String,
    pub name: String,
    /// What the object waits for: `waits for finalizer example.io/guard`.
    pub holding: String,
}

impl fmt::Display for Left {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = full_name(&self.namespace, &self.name);
        write!(f, "{} {name}: {}", self.resource, self.holding)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CleanReport {
    /// Objects with the run's label that are gone, by resource.
    pub deleted: BTreeMap<String, u64>,
    /// Objects that are still there, at most 100 of each resource.
    pub left: Vec<Left>,
    /// Number of all objects that are still there.
    pub left_count: u64,
    /// Errors that no later try made good, without repetition.
    pub errors: Vec<String>,
    /// Kinds that could not be looked at and, as far as can be told, need not be; and objects with the run's label that
    /// the run did not create, which were left alone.
    pub notes: Vec<String>,
}

impl CleanReport {
    /// True if nothing of the run is left, as far as could be seen.
    pub fn is_complete(&self) -> bool {
        self.left_count == 0 && self.errors.is_empty()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CleanProgress {
    pub deleted: u64,
    /// Objects that are still there, as far as is known.
    pub left: u64,
}

/// Deletes everything of a run. `recorded` is what the run says it created; without it every kind of the server is
/// looked at, which takes a request for each.
pub async fn clean(
    cluster: &Cluster,
    run: &RunId,
    recorded: Option<&RunObjects>,
    within: Duration,
    mut progress: impl FnMut(&CleanProgress),
) -> CleanReport {
    let deadline = tokio::time::Instant::now() + within;
    let mut sweep = sweep::Sweep::new(cluster, run, recorded, deadline);
    let targets = match sweep.targets().await {
        Ok(targets) => targets,
        Err(failure) => {
            return CleanReport {
                errors: vec![format!(
                    "nothing was deleted: what there is could not be found: {failure}"
                )],
                ..CleanReport::default()
            };
        }
    };
    sweep.run(targets, &mut progress).await;
    sweep.into_report()
}
