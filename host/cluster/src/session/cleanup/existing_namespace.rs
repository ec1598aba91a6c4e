//! Finds the kinds that the loads of a run created in an existing namespace. Loads bypass the session, so only the run
//! label identifies their objects.

use std::sync::Arc;

use k8s_openapi::api::authorization::v1::ResourceAttributes;
use serde_json::Value;
use tokio::{task::JoinSet, time::Instant};

use super::{
    RunObjects,
    label_search::{CONCURRENCY, deletable_resources, fold_metadata, with_deadline},
    list_and_delete::is_transient,
};
use crate::{
    access::{rbac_preflight::review_access, run_id::RunId},
    api::{ApiFailure, Cluster, Code, Resource, Scope, retry_idempotent},
};

enum SearchResult {
    Clean,
    NeedsCleanup,
    /// The user may create objects of the kind, but may not list them.
    Unlistable,
}

/// Adds the kinds with labelled objects to `objects`. Returns notes on the kinds that could not be searched.
pub(super) async fn add_labelled_kinds(
    cluster: &Cluster,
    run: &RunId,
    objects: &mut RunObjects,
    deadline: Instant,
) -> Result<Vec<String>, ApiFailure> {
    let Some(namespace) = objects.existing_namespace().map(str::to_owned) else {
        return Ok(Vec::new());
    };
    let stop = kperf_engine::StopSignal::new();
    let discovery = retry_idempotent(&stop, || deletable_resources(cluster, deadline));
    let mut resources = with_deadline(deadline, discovery).await?;
    resources.retain(|resource| resource.namespaced);
    let scope = Scope::namespace(&namespace).labels(run.selector());
    let (mut tasks, mut notes) = (JoinSet::new(), Vec::new());
    loop {
        while tasks.len() < CONCURRENCY
            && let Some(resource) = resources.pop()
        {
            let (cluster, scope) = (cluster.clone(), scope.clone());
            tasks.spawn(async move {
                let result = search(&cluster, &resource, &scope, deadline).await;
                (resource, result)
            });
        }
        let Some(joined) = tasks.join_next().await else {
            notes.sort();
            return Ok(notes);
        };
        match joined.map_err(|error| ApiFailure::new(Code::Failed, error.to_string()))? {
            (_, SearchResult::Clean) => {}
            (resource, SearchResult::NeedsCleanup) => objects.add(&Arc::new(resource), &namespace),
            (resource, SearchResult::Unlistable) => notes.push(format!(
                "{resource}: cannot check for objects of the run without the permission to list them in {namespace}"
            )),
        }
    }
}

async fn search(
    cluster: &Cluster,
    resource: &Resource,
    scope: &Scope,
    deadline: Instant,
) -> SearchResult {
    let mark_found = |is_found: &mut bool, _: &Value| *is_found = true;
    match fold_metadata(cluster, resource, scope, deadline, mark_found).await {
        Ok(true) => SearchResult::NeedsCleanup,
        // The cleanup retries, and reports an error that persists.
        Err(failure) if is_transient(&failure) => SearchResult::NeedsCleanup,
        Err(failure) if failure.code == Code::Forbidden => {
            let attributes = ResourceAttributes {
                verb: Some("create".to_owned()),
                group: Some(resource.group.clone()),
                resource: Some(resource.plural.clone()),
                namespace: Some(scope.namespace.clone()),
                ..ResourceAttributes::default()
            };
            match with_deadline(deadline, review_access(cluster, attributes)).await {
                Ok(true) => SearchResult::Unlistable,
                _ => SearchResult::Clean,
            }
        }
        _ => SearchResult::Clean,
    }
}
