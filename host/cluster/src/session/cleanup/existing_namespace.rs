//! Finds the kinds that the loads of a run created in an existing namespace. Loads bypass the session, so only the run
//! label identifies their objects.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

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
    access::{cleanup_scope::WHOLE_CLUSTER, rbac_preflight::review_access, run_id::RunId},
    api::{ApiFailure, Cluster, Code, Resource, Scope, retry_idempotent},
    server_metrics::is_extension_group,
};

const MAX_KIND_NAMES_BYTES: usize = 200;
const ACCESS_CHECK_TIMEOUT: Duration = Duration::from_secs(10);

enum SearchResult {
    Clean,
    NeedsCleanup,
    /// The user may not list the kind, but may create it, or the run has requested it.
    Unlistable,
    /// The user may neither create nor list objects of the kind.
    Forbidden,
}

/// The kinds that could not be searched, as messages for the report.
#[derive(Default)]
pub(super) struct Unsearched {
    pub(super) notes: BTreeSet<String>,
    /// Errors that only a permission can resolve.
    pub(super) denials: BTreeSet<String>,
    pub(super) failures: BTreeSet<String>,
}

/// Adds the kinds with labelled objects to `objects`.
pub(super) async fn add_labelled_kinds(
    cluster: &Cluster,
    run: &RunId,
    objects: &mut RunObjects,
    deadline: Instant,
) -> Unsearched {
    let mut unsearched = Unsearched::default();
    for namespace in &objects.existing_namespaces().clone() {
        let scope = Scope::namespace(namespace).labels(run.selector());
        let mut results = search_namespace(cluster, scope, deadline).await;
        if let Ok(results) = &mut results {
            for name in objects.expected_resources(namespace) {
                if !require_listing(name, results) {
                    unsearched.notes.insert(format!(
                        "skipped {name} in {}: the server has no kind of this name that a cleanup deletes",
                        describe(namespace)
                    ));
                }
            }
        }
        match results {
            Ok(results) if !is_all_forbidden(&results) => {
                add_results(results, namespace, objects, &mut unsearched);
            }
            Ok(_) if objects.is_optional(namespace) => {
                unsearched.notes.insert(format!(
                    "did not search {}, where you may neither list nor create objects",
                    describe(namespace)
                ));
            }
            // A user without any access cannot know whether objects remain.
            Ok(_) => {
                unsearched.denials.insert(format!(
                    "cannot search {} for objects of the run: listing is forbidden for every kind; check the name, or ask an administrator",
                    describe(namespace)
                ));
            }
            Err(failure) => {
                let error = format!(
                    "cannot search {} for objects of the run: {failure}",
                    describe(namespace)
                );
                if failure.code == Code::Forbidden {
                    unsearched.denials.insert(error);
                } else {
                    unsearched.failures.insert(error);
                }
            }
        }
    }
    unsearched
}

/// Makes a forbidden search for a resource of the run an error. The user has lost the permission, or the run has
/// impersonated another user. Returns false if the resource was not searched.
fn require_listing(name: &str, results: &mut [(Resource, SearchResult)]) -> bool {
    let mut results = results.iter_mut();
    let Some((_, result)) = results.find(|(resource, _)| resource.to_string() == name) else {
        return false;
    };
    if matches!(result, SearchResult::Forbidden) {
        *result = SearchResult::Unlistable;
    }
    true
}

/// Returns whether the server confirms that the user may neither list nor create any kind in the namespace.
pub async fn is_inaccessible(cluster: &Cluster, run: &RunId, namespace: &str) -> bool {
    let scope = Scope::namespace(namespace).labels(run.selector());
    let result = search_namespace(cluster, scope, Instant::now() + ACCESS_CHECK_TIMEOUT).await;
    result.is_ok_and(|results| is_all_forbidden(&results))
}

fn describe(namespace: &str) -> String {
    match namespace {
        WHOLE_CLUSTER => "the cluster scope".to_owned(),
        name => format!("namespace {name}"),
    }
}

fn add_results(
    results: Vec<(Resource, SearchResult)>,
    namespace: &str,
    objects: &mut RunObjects,
    unsearched: &mut Unsearched,
) {
    let is_kind_unknown = objects.has_unknown_kinds();
    let place = describe(namespace);
    // Custom resources come first, because the list may be cut.
    let mut forbidden_kinds = Vec::new();
    for (resource, result) in results {
        match result {
            SearchResult::Clean => {}
            SearchResult::NeedsCleanup => objects.add(&Arc::new(resource), namespace),
            SearchResult::Unlistable => {
                let messages = if is_kind_unknown {
                    &mut unsearched.denials
                } else {
                    &mut unsearched.notes
                };
                messages.insert(format!(
                    "{resource}: cannot check for objects of the run without the permission to list them in {place}"
                ));
            }
            SearchResult::Forbidden if is_extension_group(&resource.group) => {
                forbidden_kinds.insert(0, resource.to_string());
            }
            SearchResult::Forbidden => forbidden_kinds.push(resource.to_string()),
        }
    }
    if is_kind_unknown && !forbidden_kinds.is_empty() {
        unsearched.notes.insert(format!(
            "did not search {} in {place} that you may neither list nor create: {}",
            kperf_text::count(forbidden_kinds.len(), "kind"),
            kperf_text::one_line(&forbidden_kinds.join(", "), MAX_KIND_NAMES_BYTES),
        ));
    }
}

async fn search_namespace(
    cluster: &Cluster,
    scope: Scope,
    deadline: Instant,
) -> Result<Vec<(Resource, SearchResult)>, ApiFailure> {
    let stop = kperf_engine::StopSignal::new();
    let discovery = retry_idempotent(&stop, || deletable_resources(cluster, deadline));
    let mut resources = with_deadline(deadline, discovery).await?;
    resources.retain(|resource| resource.namespaced == (scope.namespace != WHOLE_CLUSTER));
    let searches = map_concurrently(resources, |resource| {
        let (cluster, scope) = (cluster.clone(), scope.clone());
        async move {
            let result = search(&cluster, &resource, &scope, deadline).await;
            (resource, result)
        }
    });
    Ok(searches.await)
}

fn is_all_forbidden(results: &[(Resource, SearchResult)]) -> bool {
    let mut results = results.iter().peekable();
    results.peek().is_some() && results.all(|(_, result)| matches!(result, SearchResult::Forbidden))
}

/// Assumes the permission if the review fails temporarily, so that the kind is not skipped.
async fn may_create(
    cluster: &Cluster,
    resource: &Resource,
    namespace: &str,
    deadline: Instant,
) -> bool {
    let attributes = ResourceAttributes {
        verb: Some("create".to_owned()),
        group: Some(resource.group.clone()),
        resource: Some(resource.plural.clone()),
        namespace: Some(namespace.to_owned()),
        ..ResourceAttributes::default()
    };
    let review = with_deadline(deadline, review_access(cluster, attributes));
    review
        .await
        .unwrap_or_else(|failure| is_transient(&failure))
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
            if may_create(cluster, resource, &scope.namespace, deadline).await {
                SearchResult::Unlistable
            } else {
                SearchResult::Forbidden
            }
        }
        _ => SearchResult::Clean,
    }
}
