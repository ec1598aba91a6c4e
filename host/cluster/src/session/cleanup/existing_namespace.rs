//! Finds the kinds that the loads of a run created in an existing namespace. Loads bypass the session, so only the run
//! label identifies their objects.

use std::sync::Arc;

use k8s_openapi::api::authorization::v1::ResourceAttributes;
use serde_json::Value;
use tokio::time::Instant;

use super::{
    RunObjects,
    label_search::{
        deletable_resources, fold_metadata, is_transient, map_concurrently, with_deadline,
    },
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
    /// The user may neither create nor list objects of the kind.
    Forbidden(ApiFailure),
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
    let searches = map_concurrently(resources, |resource| {
        let (cluster, scope) = (cluster.clone(), scope.clone());
        async move {
            let result = search(&cluster, &resource, &scope, deadline).await;
            (resource, result)
        }
    });
    let mut results = searches.await;
    // A user without any access cannot know whether objects remain.
    if results
        .iter()
        .all(|(_, result)| matches!(result, SearchResult::Forbidden(_)))
        && let Some((_, SearchResult::Forbidden(failure))) = results.pop()
    {
        return Err(failure);
    }
    let mut notes = Vec::new();
    for result in results {
        match result {
            (_, SearchResult::Clean | SearchResult::Forbidden(_)) => {}
            (resource, SearchResult::NeedsCleanup) => objects.add(&Arc::new(resource), &namespace),
            (resource, SearchResult::Unlistable) => notes.push(format!(
                "{resource}: cannot check for objects of the run without the permission to list them in {namespace}"
            )),
        }
    }
    notes.sort();
    Ok(notes)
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
                _ => SearchResult::Forbidden(failure),
            }
        }
        _ => SearchResult::Clean,
    }
}
