//! Finds all runs that have objects in a cluster.

use std::{collections::BTreeMap, time::Duration};

use kperf_engine::StopSignal;
use serde_json::Value;
use tokio::{task::JoinSet, time::Instant};

use super::{
    age,
    label_search::{CONCURRENCY, deletable_resources, fold_metadata, with_deadline},
};
use crate::{
    access::run_id::{RUN_LABEL, RunId},
    api::{
        ApiFailure, Cluster, Code, Resource, Scope, json_accessors::string_or_empty,
        retry_idempotent,
    },
};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FoundRun {
    pub namespaces: Vec<String>,
    /// Number of objects outside the run's own namespaces, by resource.
    pub objects: BTreeMap<String, u64>,
    /// Age of the oldest object.
    pub age: Option<Duration>,
}

#[derive(Clone, Debug, Default)]
pub struct FoundRuns {
    /// By the value of the run label. Values that are not valid run IDs are ignored.
    pub runs: BTreeMap<RunId, FoundRun>,
    /// Resources that could not be listed, such as `pods` or `deployments.apps`.
    pub failures: BTreeMap<String, ApiFailure>,
}

#[derive(Default)]
struct Tally {
    count: u64,
    age: Option<Duration>,
}

/// The objects of one resource, by run and namespace. A Namespace counts as being in itself.
type Tallies = BTreeMap<(RunId, String), Tally>;

/// Searches the same resources as [`super::clean_up`] does without a record. Fails only if discovery fails.
pub async fn find_runs(cluster: &Cluster, timeout: Duration) -> Result<FoundRuns, ApiFailure> {
    let deadline = Instant::now() + timeout;
    let mut pending = deletable_resources(cluster, deadline).await?.into_iter();
    let mut tasks = JoinSet::new();
    let mut results = Vec::new();
    loop {
        while tasks.len() < CONCURRENCY
            && let Some(resource) = pending.next()
        {
            let cluster = cluster.clone();
            tasks.spawn(async move {
                let tallies = count_objects(&cluster, &resource, deadline).await;
                (resource, tallies)
            });
        }
        let Some(result) = tasks.join_next().await else {
            break;
        };
        results.push(result.map_err(|error| ApiFailure::new(Code::Failed, error.to_string()))?);
    }
    // Namespaces come first, because they decide which of the other objects are counted.
    results.sort_by_key(|(resource, _)| !is_namespaces(resource));
    let mut found = FoundRuns::default();
    for (resource, tallies) in results {
        match tallies {
            Ok(tallies) => found.add(&resource, tallies),
            // The resource was removed after discovery, and its objects with it.
            Err(failure) if failure.code == Code::NotFound => {}
            Err(failure) => {
                found.failures.insert(resource.to_string(), failure);
            }
        }
    }
    Ok(found)
}

impl FoundRuns {
    fn add(&mut self, resource: &Resource, tallies: Tallies) {
        for ((id, namespace), tally) in tallies {
            let run = self.runs.entry(id).or_default();
            run.age = run.age.max(tally.age);
            if is_namespaces(resource) {
                run.namespaces.push(namespace);
            } else if run.namespaces.binary_search(&namespace).is_err() {
                *run.objects.entry(resource.to_string()).or_default() += tally.count;
            }
        }
    }
}

async fn count_objects(
    cluster: &Cluster,
    resource: &Resource,
    deadline: Instant,
) -> Result<Tallies, ApiFailure> {
    let namespace_key = if is_namespaces(resource) {
        "name"
    } else {
        "namespace"
    };
    let add = |tallies: &mut Tallies, metadata: &Value| {
        if let Ok(run) = string_or_empty(&metadata["labels"][RUN_LABEL]).parse() {
            let namespace = string_or_empty(&metadata[namespace_key]);
            let tally = tallies.entry((run, namespace)).or_default();
            tally.count += 1;
            tally.age = tally.age.max(age(&metadata["creationTimestamp"]));
        }
    };
    let (scope, stop) = (Scope::default().labels(RUN_LABEL), StopSignal::new());
    let list = || fold_metadata(cluster, resource, &scope, deadline, add);
    with_deadline(deadline, retry_idempotent(&stop, list)).await
}

fn is_namespaces(resource: &Resource) -> bool {
    resource.is("", "namespaces")
}
