//! Decides what a failed list means for the result of a cleanup.
//!
//! The *ledger* is the run's record of the collections in which it may have objects. The cleanup also searches collections
//! outside the ledger, where a failed list may be less severe.

use std::time::Duration;

use tokio::time::Instant;

use super::{
    label_search::{discover, fold_metadata, is_transient, map_concurrently, review_permission},
    listing::Cleaner,
};
use crate::{
    access::{grant::Verb, ledger::WHOLE_CLUSTER, run_id::RunId},
    api::{ApiFailure, Cluster, Code, Resource, Scope},
    session::run_objects::Origin,
};

const ACCESS_CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// A collection that the cleanup could not list.
#[derive(Clone, Debug)]
pub(super) struct Gap {
    pub(super) failure: ApiFailure,
    /// Whether the run is known to have used the collection.
    pub(super) is_in_ledger: bool,
    pub(super) severity: Severity,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Severity {
    /// Objects may remain, so the cleanup fails.
    Error,
    /// The report has a note, but the cleanup does not fail.
    Warning,
    /// The user is permitted neither to list nor to create the kind, so the run has probably not used it.
    NoAccess,
    /// The list was only a shortcut for the lists of single namespaces.
    Ignored,
}

impl Gap {
    pub(super) fn in_ledger(failure: ApiFailure) -> Self {
        Self {
            failure,
            is_in_ledger: true,
            severity: Severity::Error,
        }
    }
}

impl Cleaner {
    /// A failed list is an error for a collection of the ledger. Without a complete ledger, it is also an error wherever the
    /// run could have created objects that no deletion of a namespace removes.
    pub(super) async fn assess(
        &self,
        resource: &Resource,
        namespace: &str,
        is_in_ledger: bool,
        failure: ApiFailure,
    ) -> Gap {
        let origin = self.objects.origin;
        // A namespace that the run uses but did not create is searched for every namespaced kind. Likewise, `WHOLE_CLUSTER`
        // is searched for every cluster-scoped kind.
        let is_searched_namespace = self.objects.existing_namespaces.contains(namespace)
            && resource.namespaced != (namespace == WHOLE_CLUSTER);
        let severity = match failure.code {
            _ if is_in_ledger => Severity::Error,
            // An aggregated API may not support the lists that it advertises.
            Code::Invalid => Severity::Warning,
            Code::Forbidden if is_searched_namespace => {
                if !may_create(&self.cluster, resource, namespace, self.deadline).await {
                    Severity::NoAccess
                } else if origin == Origin::Run {
                    // The run cleans up after itself, so its ledger is complete.
                    Severity::Warning
                } else {
                    Severity::Error
                }
            }
            // Unless the cleanup knows only the run ID, it knows the namespaces and lists each of them.
            Code::Forbidden if origin != Origin::RunId => Severity::Ignored,
            Code::Forbidden if resource.namespaced => Severity::Warning,
            _ => Severity::Error,
        };
        Gap {
            failure,
            is_in_ledger,
            severity,
        }
    }
}

/// Assumes the permission if the review fails temporarily, so that the kind is not skipped.
async fn may_create(
    cluster: &Cluster,
    resource: &Resource,
    namespace: &str,
    deadline: Instant,
) -> bool {
    let review = review_permission(cluster, Verb::Create, resource, namespace, deadline);
    review
        .await
        .unwrap_or_else(|failure| is_transient(&failure))
}

/// Returns whether the server confirms that the user is permitted neither to list nor to create any kind in the namespace.
pub async fn is_inaccessible(cluster: &Cluster, run: &RunId, namespace: &str) -> bool {
    let deadline = Instant::now() + ACCESS_CHECK_TIMEOUT;
    let mut resources = discover(cluster, deadline)
        .await
        .unwrap_or_default()
        .resources;
    resources.retain(|resource| resource.namespaced);
    let denials = map_concurrently(resources, |resource| {
        let (cluster, scope) = (
            cluster.clone(),
            Scope::namespace(namespace).labels(run.selector()),
        );
        async move {
            let listed = fold_metadata(&cluster, &resource, &scope, deadline, |(), _| {}).await;
            listed.is_err_and(|failure| failure.code == Code::Forbidden)
                && !may_create(&cluster, &resource, &scope.namespace, deadline).await
        }
    });
    let denials = denials.await;
    !denials.is_empty() && denials.into_iter().all(|is_denied| is_denied)
}
