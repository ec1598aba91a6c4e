//! Searches for labelled objects. Both cleanup and the listing of runs use this module, so that they find the same
//! objects.

use std::time::Duration;

use serde_json::Value;
use tokio::{task::JoinSet, time::Instant};

use crate::{
    access::{
        grant::{Request, Verb},
        rbac_preflight::review_request,
    },
    api::{
        ApiFailure, Cluster, Code, DiscoveredApis, Pager, Resource, Scope,
        backoff::{Backoff, retry_with},
        default_retry,
    },
};

const CONCURRENCY: usize = 16;
/// The delay between two passes over the same kinds.
pub(super) const BACKOFF: Backoff =
    Backoff::new(Duration::from_millis(200), Duration::from_secs(1));

/// Runs a task for each item, up to [`CONCURRENCY`] at a time. Returns the results in the order of completion.
pub(crate) async fn map_concurrently<T, F>(items: Vec<T>, task: impl Fn(T) -> F) -> Vec<F::Output>
where
    F: Future<Output: Send> + Send + 'static,
{
    let mut pending = items.into_iter();
    let (mut tasks, mut results) = (JoinSet::new(), Vec::new());
    loop {
        while tasks.len() < CONCURRENCY
            && let Some(item) = pending.next()
        {
            tasks.spawn(task(item));
        }
        match tasks.join_next().await {
            None => return results,
            Some(Ok(result)) => results.push(result),
            // The task panicked. Continue with the other items.
            Some(Err(error)) => tracing::error!(%error, "cleanup task failed"),
        }
    }
}

/// Returns whether a retry may succeed. Status 410 means that the resource version of a paginated list has expired.
pub(super) fn is_transient(failure: &ApiFailure) -> bool {
    matches!(
        failure.code,
        Code::Throttled | Code::Timeout | Code::Unreachable | Code::Conflict
    ) || failure.status >= 500
        || failure.status == 410
}

/// Repeats a call after transient errors, until the deadline is near.
pub(super) async fn retry_until<T, F>(
    deadline: Instant,
    call: impl Fn() -> F,
) -> Result<T, ApiFailure>
where
    F: Future<Output = Result<T, ApiFailure>>,
{
    retry_with(call, |result, attempts| {
        let delay = BACKOFF.delay_after(attempts);
        (result.as_ref().is_err_and(is_transient) && Instant::now() + delay < deadline)
            .then_some(delay)
    })
    .await
}

pub(super) async fn with_deadline<T>(
    deadline: Instant,
    call: impl Future<Output = Result<T, ApiFailure>>,
) -> Result<T, ApiFailure> {
    let timeout = || {
        ApiFailure::new(
            Code::Timeout,
            "the cleanup timed out before the server responded",
        )
    };
    if Instant::now() >= deadline {
        return Err(timeout());
    }
    let result = tokio::time::timeout_at(deadline, default_retry::until(deadline, call)).await;
    result.unwrap_or_else(|_| Err(timeout()))
}

/// Returns the resources in which a run without a record may have objects.
pub(crate) async fn discover(
    cluster: &Cluster,
    deadline: Instant,
) -> Result<DiscoveredApis, ApiFailure> {
    let mut apis = with_deadline(deadline, cluster.discover()).await?;
    apis.resources.retain(|resource| {
        // Events expire automatically. An OpenShift Project is a view of a namespace, which must be deleted last.
        let is_excluded =
            resource.plural == "events" || resource.is("project.openshift.io", "projects");
        let is_down = apis.unavailable.contains(&resource.api_service_name());
        resource.supports("list") && resource.supports("delete") && !is_excluded && !is_down
    });
    Ok(apis)
}

/// Returns whether the user has a permission for a collection.
pub(crate) async fn review_permission(
    cluster: &Cluster,
    verb: Verb,
    resource: &Resource,
    namespace: &str,
    deadline: Instant,
) -> Result<bool, ApiFailure> {
    let request = Request {
        verb,
        group: &resource.group,
        resource: &resource.plural,
        subresource: "",
        namespace: Some(namespace),
        name: None,
    };
    with_deadline(deadline, review_request(cluster, request)).await
}

/// Folds the metadata of all objects in the scope into a `T`, page by page.
pub(super) async fn fold_metadata<T: Default>(
    cluster: &Cluster,
    resource: &Resource,
    scope: &Scope,
    deadline: Instant,
    add: impl Fn(&mut T, &Value),
) -> Result<T, ApiFailure> {
    let pager = Pager::for_metadata(resource, scope)?;
    fold_pages(cluster, pager, deadline, |result, object| {
        add(result, &object["metadata"])
    })
    .await
}

pub(super) async fn fold_pages<T: Default>(
    cluster: &Cluster,
    mut pager: Pager,
    deadline: Instant,
    add: impl Fn(&mut T, &Value),
) -> Result<T, ApiFailure> {
    let mut result = T::default();
    while let Some(request) = pager.next_request() {
        let response = with_deadline(deadline, cluster.send(request)).await;
        // Without a page, the list has expired and restarts, so the earlier pages must not count twice.
        let Some(page) = pager.read_page(response)? else {
            result = T::default();
            continue;
        };
        for object in &page {
            add(&mut result, object);
        }
    }
    Ok(result)
}
