//! Searches for labelled objects. Both cleanup and the listing of runs use this module, so that they find the same
//! objects.

use serde_json::Value;
use tokio::time::Instant;

use crate::api::{ApiFailure, Cluster, Code, Pager, Resource, Scope};

/// Number of resources that are searched concurrently.
pub(super) const CONCURRENCY: usize = 16;

pub(super) async fn with_deadline<T>(
    deadline: Instant,
    call: impl Future<Output = Result<T, ApiFailure>>,
) -> Result<T, ApiFailure> {
    match tokio::time::timeout_at(deadline, call).await {
        Ok(result) => result,
        Err(_) => Err(ApiFailure::new(
            Code::Timeout,
            "the cleanup timed out before the server responded",
        )),
    }
}

/// Returns all resources in which a run without a record may have objects, including custom resources.
pub(super) async fn deletable_resources(
    cluster: &Cluster,
    deadline: Instant,
) -> Result<Vec<Resource>, ApiFailure> {
    let mut resources = with_deadline(deadline, cluster.resources()).await?;
    // Events expire automatically.
    resources.retain(|resource| {
        resource.supports("list") && resource.supports("delete") && resource.plural != "events"
    });
    Ok(resources)
}

/// Folds the metadata of all objects in the scope into a `T`, page by page.
pub(super) async fn fold_metadata<T: Default>(
    cluster: &Cluster,
    resource: &Resource,
    scope: &Scope,
    deadline: Instant,
    add: impl Fn(&mut T, &Value),
) -> Result<T, ApiFailure> {
    let mut pager = Pager::for_metadata(resource, scope)?;
    let mut result = T::default();
    while let Some(request) = pager.next_request() {
        let response = with_deadline(deadline, cluster.send(request)).await;
        let Some(page) = pager.read_page(response)? else {
            result = T::default();
            continue;
        };
        for object in &page {
            add(&mut result, &object["metadata"]);
        }
    }
    Ok(result)
}
