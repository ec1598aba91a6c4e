//! Counts the objects that the loads of a run left behind.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde_json::Value;
use tokio::time::Instant;

use super::label_search::fold_metadata;
use crate::{
    access::{load_objects::LoadObjects, run_id::RunId},
    api::{ApiFailure, Cluster, Code, Resource, Scope},
};

/// Returns the number of labelled objects that are not terminating, by resource. Lists only the recorded collections,
/// one at a time and without retries.
pub async fn count_remaining(
    cluster: &Cluster,
    run: &RunId,
    objects: &LoadObjects,
    timeout: Duration,
) -> BTreeMap<String, Result<u64, ApiFailure>> {
    let deadline = Instant::now() + timeout;
    let mut counts = BTreeMap::new();
    for (name, (resource, namespaces)) in &objects.labelled {
        let count = count_resource(cluster, run, resource, namespaces, deadline).await;
        counts.insert(name.clone(), count);
    }
    counts
}

async fn count_resource(
    cluster: &Cluster,
    run: &RunId,
    resource: &Resource,
    namespaces: &BTreeSet<String>,
    deadline: Instant,
) -> Result<u64, ApiFailure> {
    let add = |count: &mut u64, metadata: &Value| {
        *count +=
            u64::from(run.may_have_created(metadata) && metadata["deletionTimestamp"].is_null());
    };
    let mut total = 0;
    for namespace in namespaces {
        let scope = Scope::namespace(namespace).labels(run.selector());
        match fold_metadata(cluster, resource, &scope, deadline, add).await {
            Ok(count) => total += count,
            Err(failure) if failure.code == Code::NotFound => {}
            Err(failure) => return Err(failure),
        }
    }
    Ok(total)
}
