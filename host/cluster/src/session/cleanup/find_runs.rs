//! Finds all runs that have objects in a cluster.

use std::{collections::BTreeMap, time::Duration};

use kperf_engine::StopSignal;
use serde_json::Value;
use tokio::time::Instant;

use super::{
    age,
    label_search::{discover, fold_metadata, map_concurrently, with_deadline},
};
use crate::{
    access::{
        run_id::{RUN_LABEL, RunId},
        run_start::{StartEvidence, creation_second},
    },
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
    /// Number of resources that were listed.
    pub listed: usize,
}

/// A group of objects with the label of one run.
#[derive(Default)]
struct Tally {
    count: u64,
    age: Option<Duration>,
    /// What the objects show about the time at which the run started.
    evidence: StartEvidence,
}

/// The objects of one resource, by run, namespace and second of creation. A Namespace counts as being in itself.
type Tallies = BTreeMap<(RunId, String, Option<i64>), Tally>;

/// Searches the same resources as [`super::clean_up`] does without a record. Fails only if discovery fails.
pub async fn find_runs(cluster: &Cluster, timeout: Duration) -> Result<FoundRuns, ApiFailure> {
    find_runs_in(cluster, "", timeout).await
}

/// Like [`find_runs`], but searches only the objects in one namespace, unless `namespace` is empty.
pub async fn find_runs_in(
    cluster: &Cluster,
    namespace: &str,
    timeout: Duration,
) -> Result<FoundRuns, ApiFailure> {
    let deadline = Instant::now() + timeout;
    let mut resources = discover(cluster, deadline).await?.resources;
    resources.retain(|resource| resource.namespaced || namespace.is_empty());
    let scope = Scope::namespace(namespace).labels(RUN_LABEL);
    let mut results = map_concurrently(resources, |resource| {
        let (cluster, scope) = (cluster.clone(), scope.clone());
        async move {
            let tallies = count_objects(&cluster, &resource, &scope, deadline).await;
            (resource, tallies)
        }
    })
    .await;
    let mut evidence: BTreeMap<RunId, StartEvidence> = BTreeMap::new();
    for ((run, ..), tally) in results.iter().flat_map(|(_, tallies)| tallies).flatten() {
        evidence
            .entry(run.clone())
            .or_default()
            .merge(tally.evidence);
    }
    // Namespaces come first, because they decide which of the other objects are counted.
    results.sort_unstable_by_key(|(resource, _)| !is_namespaces(resource));
    let mut found = FoundRuns::default();
    for (resource, tallies) in results {
        match tallies {
            Ok(mut tallies) => {
                // The run cannot have created an object that is older than the run.
                tallies.retain(|(run, _, second), _| {
                    let evidence = evidence.get(run).copied().unwrap_or_default();
                    !evidence.run_start(run).is_after(*second)
                });
                found.add(&resource, tallies);
                found.listed += 1;
            }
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
        for ((id, namespace, _), tally) in tallies {
            let run = self.runs.entry(id).or_default();
            run.age = run.age.max(tally.age);
            if is_namespaces(resource) {
                // The tallies are sorted, so the names stay sorted for the binary search.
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
    scope: &Scope,
    deadline: Instant,
) -> Result<Tallies, ApiFailure> {
    let namespace_key = if is_namespaces(resource) {
        "name"
    } else {
        "namespace"
    };
    let add = |tallies: &mut Tallies, metadata: &Value| {
        if let Ok(run) = string_or_empty(&metadata["labels"][RUN_LABEL]).parse::<RunId>()
            && !run.is_copied_to(metadata)
        {
            let namespace = string_or_empty(&metadata[namespace_key]);
            let tally = tallies
                .entry((run.clone(), namespace, creation_second(metadata)))
                .or_default();
            let is_recorded = false;
            tally.evidence.add(&run, resource, metadata, is_recorded);
            tally.count += 1;
            tally.age = tally.age.max(age(&metadata["creationTimestamp"]));
        }
    };
    let stop = StopSignal::new();
    let list = || fold_metadata(cluster, resource, scope, deadline, add);
    with_deadline(deadline, retry_idempotent(&stop, list)).await
}

fn is_namespaces(resource: &Resource) -> bool {
    resource.is("", "namespaces")
}
