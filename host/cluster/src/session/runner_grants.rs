//! Records in the ledger where the runners of a run can create objects.
//!
//! The *ledger* is the record of the collections that the cleanup searches. The *runners* are the processes that share a
//! load, and the *launcher* starts them. A *grant* permits certain API requests.
//!
//! The launcher does not see the responses to its runners, so it relies on their grants until it has their reports. It
//! reviews which grants the user cannot use, because a cleanup would otherwise report every forbidden search as a failure.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, timeout_at};

use super::{
    Session,
    cleanup::{discover, map_concurrently, review_permission},
};
use crate::{
    access::{
        grant::{Grant, Request, Verb, is_review},
        ledger::{Creations, WHOLE_CLUSTER, Writer},
        load_objects::Collection,
    },
    api::{Cluster, Resource},
};

/// Time limit for the reviews of all grants. A grant without a review counts as allowed, so the limit must be long enough
/// for a server that throttles the user.
const REVIEW_TIMEOUT: Duration = Duration::from_secs(30);
/// Shorter, because the process may be killed soon after a signal.
const REVIEW_TIMEOUT_BEFORE_CLEANUP: Duration = Duration::from_secs(5);

impl Session {
    /// Call this before the runners start. Runners lack the user's permissions if they have a service account, or
    /// impersonate other users.
    pub async fn add_runner_grants(&self, grants: &[Grant], has_user_permissions: bool) {
        self.gate.ledger().update(|ledger| ledger.expect_reports());
        let mut collections = Vec::new();
        for grant in grants {
            match collection_of(grant) {
                Some(collection) if is_wildcard(&collection.resource) => {
                    collections.extend(self.expand_wildcard(grant).await);
                }
                collection => collections.extend(collection),
            }
        }
        if has_user_permissions {
            self.record_reviewed(collections, REVIEW_TIMEOUT).await;
        } else {
            self.record_for_runners(&collections, Creations::Possible);
        }
    }

    /// Call this once the runners have finished. `used` has a grant for each collection that their reports name.
    pub fn add_runner_reports(&self, used: Vec<Grant>, has_all_reports: bool) {
        let collections: Vec<_> = used.iter().filter_map(collection_of).collect();
        self.record_for_runners(&collections, Creations::Accepted);
        if has_all_reports {
            self.gate
                .ledger()
                .update(|ledger| ledger.complete_reports());
        }
    }

    /// Call this before the cleanup if a report is missing. The user may have gained a permission during the run.
    pub async fn review_denied_runner_grants(&self) {
        let denied = (self.gate.ledger().read().entries_of(Writer::Runner))
            .filter(|entry| entry.creations == Creations::Rejected)
            .map(|entry| Collection {
                resource: Arc::clone(entry.resource),
                namespace: entry.namespace.to_owned(),
            })
            .collect();
        self.record_reviewed(denied, REVIEW_TIMEOUT_BEFORE_CLEANUP)
            .await;
    }

    /// Returns the collections that a wildcard covers, so that a printed command can name them. If it covers all namespaces,
    /// or the discovery fails, records the wildcard itself.
    async fn expand_wildcard(&self, grant: &Grant) -> Vec<Collection> {
        if let Some(namespace) = grant.namespace()
            && let Ok(discovered) = discover(&self.cluster, Instant::now() + REVIEW_TIMEOUT).await
        {
            let resources = discovered.resources.into_iter();
            return resources
                .filter(|found| found.namespaced)
                .filter(|found| grant.allows_creation_of(&found.group, &found.plural))
                .map(|found| Collection {
                    resource: Arc::new(found),
                    namespace: namespace.to_owned(),
                })
                .collect();
        }
        let ledger = self.gate.ledger();
        ledger.update(|ledger| ledger.record_wildcard(grant.clone()));
        Vec::new()
    }

    /// Reviews the user's permissions for each collection, and records whether the runners can create objects in it.
    async fn record_reviewed(&self, collections: Vec<Collection>, timeout: Duration) {
        let deadline = Instant::now() + timeout;
        let reviews = map_concurrently(collections, |collection| {
            let cluster = self.cluster.clone();
            async move { (is_denied(&cluster, &collection, deadline).await, collection) }
        });
        let (mut denied, mut usable) = (Vec::new(), Vec::new());
        for (is_denied, collection) in reviews.await {
            match is_denied {
                Some(true) => denied.push(collection),
                Some(false) | None => usable.push(collection),
            }
        }
        self.record_for_runners(&usable, Creations::Possible);
        self.record_for_runners(&denied, Creations::Rejected);
    }

    fn record_for_runners(&self, collections: &[Collection], creations: Creations) {
        self.gate.ledger().update(|ledger| {
            for Collection {
                resource,
                namespace,
            } in collections
            {
                ledger.record(Writer::Runner, resource, namespace, creations);
            }
        });
    }
}

/// Returns whether the user is permitted neither to create nor to list the objects. `None` if that is unknown.
async fn is_denied(cluster: &Cluster, collection: &Collection, deadline: Instant) -> Option<bool> {
    let Collection {
        resource,
        namespace,
    } = collection;
    for verb in [Verb::Create, Verb::List] {
        let review = review_permission(cluster, verb, resource, namespace, deadline);
        if review.await.ok()? {
            return Some(false);
        }
    }
    if namespace != WHOLE_CLUSTER {
        return Some(true);
    }
    // Individual namespaces may be allowed despite a cluster-wide denial.
    let resources = timeout_at(deadline, cluster.resources()).await.ok()?.ok()?;
    let is_requested = |found: &&Resource| found.is(&resource.group, &resource.plural);
    Some(!resources.iter().find(is_requested)?.namespaced)
}

fn is_wildcard(resource: &Resource) -> bool {
    resource.group == "*" || resource.plural == "*"
}

/// Returns the collection in which a grant creates objects, unless they are in the run's namespace.
fn collection_of(grant: &Grant) -> Option<Collection> {
    let is_creation = |request: &Request<'_>| {
        request.verb == Verb::Create && request.subresource.is_empty() && !is_review(request)
    };
    let request = grant.requests().find(is_creation)?;
    (!grant.is_run_scoped()).then(|| Collection {
        resource: Resource::unresolved(request.group, request.resource).into(),
        namespace: request.namespace.unwrap_or(WHOLE_CLUSTER).to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_grants_to_create_objects_have_a_collection() {
        for (text, expected) in [
            ("create:deployments.apps@a", Some("a/deployments.apps")),
            ("*:secrets@d", Some("d/secrets")),
            ("create:nodes", Some("/nodes")),
            ("list:pods@b", None),
            ("create:pods/eviction@c", None),
            ("create:secrets@_run", None),
            ("create:tokenreviews.authentication.k8s.io", None),
        ] {
            let found = collection_of(&text.parse().unwrap())
                .map(|found| format!("{}/{}", found.namespace, found.resource));
            assert_eq!(found.as_deref(), expected, "{text}");
        }
    }
}
