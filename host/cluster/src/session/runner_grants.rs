//! Records where the runners of a run can create objects.
//!
//! The launcher does not see the responses to its runners, so it relies on their grants until it has their reports. It
//! asks the server which grants the user cannot use, because a cleanup would otherwise report every forbidden search as
//! a failure.

use std::{mem, time::Duration};

use tokio::time::{Instant, timeout_at};

use super::{
    Session,
    cleanup::{deletable_resources, map_concurrently},
};
use crate::access::{
    authorization_gate::is_review,
    cleanup_scope::{Location, WHOLE_CLUSTER},
    grant::{Grant, Request, Verb},
    rbac_preflight::review_request,
};
use crate::api::{Cluster, Resource};

/// Time limit for the reviews of all grants, and again for the kinds of each wildcard. A grant without a review counts as
/// allowed, so the limit must be long enough for a server that throttles the user.
const REVIEW_TIMEOUT: Duration = Duration::from_secs(30);
/// Shorter, because the process may be killed soon after a signal.
const REVIEW_TIMEOUT_BEFORE_CLEANUP: Duration = Duration::from_secs(5);

impl Session {
    /// Call this before the runners start. Runners lack the user's permissions if they have a service account, or
    /// impersonate other users.
    pub async fn add_runner_grants(&self, grants: &[Grant], has_user_permissions: bool) {
        let deadline = Instant::now() + REVIEW_TIMEOUT;
        self.gate.load_objects().unreported_group_count += 1;
        for grant in grants {
            let is_denied = is_denied(&self.cluster, grant, deadline).await == Some(true);
            if is_denied && !has_user_permissions {
                self.delegate_runner_grant(grant.clone());
            } else {
                self.record_runner_grant(grant.clone(), is_denied);
            }
        }
        for grant in grants {
            // A grant for all namespaces already requires a search of the whole cluster.
            if grant.namespace().is_some()
                && creation(grant).is_some_and(|request| has_wildcard(&request))
            {
                self.delegate_covered_kinds(grant, has_user_permissions)
                    .await;
            }
        }
    }

    /// Until the runners have reported, they may have objects of any kind that the wildcard and their permissions allow.
    async fn delegate_covered_kinds(&self, wildcard: &Grant, has_user_permissions: bool) {
        let deadline = Instant::now() + REVIEW_TIMEOUT;
        let Ok(resources) = deletable_resources(&self.cluster, deadline).await else {
            // The printed command cannot name the kinds with `--collection`, so it must search the whole cluster.
            let everywhere = Location::namespace(WHOLE_CLUSTER);
            self.gate.cleanup_scope().delegate(&everywhere);
            let mut objects = self.gate.load_objects();
            return objects.unexpanded_runner_grants.push(wildcard.clone());
        };
        let covered = resources
            .iter()
            .filter(|resource| resource.namespaced)
            .filter_map(|resource| {
                wildcard.narrowed_to_creation(&resource.group, &resource.plural)
            });
        let usable = map_concurrently(covered.collect(), |grant| {
            let cluster = self.cluster.clone();
            async move {
                let is_unusable = has_user_permissions
                    && is_denied(&cluster, &grant, deadline).await == Some(true);
                (!is_unusable).then_some(grant)
            }
        });
        for grant in usable.await.into_iter().flatten() {
            self.delegate_runner_grant(grant);
        }
    }

    /// Records a grant that counts as used only if a report is missing.
    fn delegate_runner_grant(&self, grant: Grant) {
        if let Some(request) = creation(&grant) {
            self.gate.cleanup_scope().delegate(&location(request));
        }
        self.gate.load_objects().delegated_runner_grants.push(grant);
    }

    /// Call this once the runners have finished. `used` has a grant for each collection that their reports name.
    pub fn add_runner_reports(&self, used: Vec<Grant>, has_all_reports: bool) {
        for grant in used {
            self.record_runner_grant(grant.clone(), false);
            self.gate.load_objects().reported_runner_grants.push(grant);
        }
        if has_all_reports {
            let mut objects = self.gate.load_objects();
            objects.unreported_group_count = objects.unreported_group_count.saturating_sub(1);
            if objects.unreported_group_count == 0 {
                drop(objects);
                self.gate.cleanup_scope().end_delegations();
            }
        }
    }

    /// Call this before the cleanup if a report is missing. The runners may have used the permissions of another user, or
    /// one that the user has gained during the run.
    pub async fn review_denied_runner_grants(&self) {
        let deadline = Instant::now() + REVIEW_TIMEOUT_BEFORE_CLEANUP;
        let delegated = mem::take(&mut self.gate.load_objects().delegated_runner_grants);
        for grant in delegated {
            self.record_runner_grant(grant, false);
        }
        let grants = mem::take(&mut self.gate.load_objects().denied_runner_grants);
        for grant in grants {
            let is_denied = is_denied(&self.cluster, &grant, deadline).await == Some(true);
            self.record_runner_grant(grant, is_denied);
        }
    }

    fn record_runner_grant(&self, grant: Grant, is_denied: bool) {
        let scope = self.gate.cleanup_scope();
        if let Some(request) = creation(&grant) {
            if is_denied {
                scope.deny(&location(request));
            } else {
                scope.add(&location(request));
            }
        }
        let mut objects = self.gate.load_objects();
        if is_denied {
            objects.denied_runner_grants.push(grant);
        } else {
            objects.runner_grants.push(grant);
        }
    }
}

/// Returns whether the user may neither create nor list the objects of a grant. `None` if that is unknown.
async fn is_denied(cluster: &Cluster, grant: &Grant, deadline: Instant) -> Option<bool> {
    // Individual resources may be allowed even if the wildcard is denied.
    let request = creation(grant).filter(|found| !has_wildcard(found))?;
    if may_create_or_list(cluster, request, deadline).await? {
        return Some(false);
    }
    if request.namespace.is_some() {
        return Some(true);
    }
    // Likewise, individual namespaces may be allowed despite a cluster-wide denial.
    let resources = timeout_at(deadline, cluster.resources()).await.ok()?.ok()?;
    let is_requested = |found: &&Resource| found.is(request.group, request.resource);
    Some(!resources.iter().find(is_requested)?.namespaced)
}

/// Returns `None` if a review fails.
async fn may_create_or_list(
    cluster: &Cluster,
    creation: Request<'_>,
    deadline: Instant,
) -> Option<bool> {
    for verb in [Verb::Create, Verb::List] {
        let review = review_request(cluster, Request { verb, ..creation });
        if timeout_at(deadline, review).await.ok()?.ok()? {
            return Some(true);
        }
    }
    Some(false)
}

fn has_wildcard(request: &Request<'_>) -> bool {
    request.group == "*" || request.resource == "*"
}

fn location(creation: Request<'_>) -> Location<'_> {
    let namespace = creation.namespace.unwrap_or(WHOLE_CLUSTER);
    match creation.group {
        _ if has_wildcard(&creation) => Location::namespace(namespace),
        "" => Location::collection(&creation.resource, namespace),
        group => Location::collection(&format!("{}.{group}", creation.resource), namespace),
    }
}

/// Returns the request by which a grant creates objects, unless they are in the run's namespace.
fn creation(grant: &Grant) -> Option<Request<'_>> {
    let is_creation = |request: &Request<'_>| {
        request.verb == Verb::Create && request.subresource.is_empty() && !is_review(request)
    };
    let request = grant.requests().find(is_creation);
    request.filter(|_| !grant.is_run_scoped())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grant_names_its_collection_unless_it_has_a_wildcard() {
        let scope = crate::access::cleanup_scope::CleanupScope::default();
        for text in [
            "create:pods@a",
            "create:deployments.apps@b",
            "create:*@c",
            "create:nodes",
        ] {
            scope.add(&location(creation(&text.parse().unwrap()).unwrap()));
        }
        let found = scope.snapshot();
        assert_eq!(
            Vec::from_iter(found.included),
            [WHOLE_CLUSTER, "a", "b", "c"]
        );
        assert_eq!(
            Vec::from_iter(found.collections),
            ["a/pods", "b/deployments.apps"]
        );
    }

    #[test]
    fn only_grants_to_create_objects_have_a_creation() {
        for (text, namespace) in [
            ("create:configmaps@a", Some("a")),
            ("*:secrets@d", Some("d")),
            ("create:nodes", Some(WHOLE_CLUSTER)),
            ("list:pods@b", None),
            ("create:pods/eviction@c", None),
            ("create:secrets@_run", None),
            ("create:tokenreviews.authentication.k8s.io", None),
        ] {
            let grant = text.parse().unwrap();
            let found = creation(&grant).map(|request| request.namespace.unwrap_or(WHOLE_CLUSTER));
            assert_eq!(found, namespace, "{text}");
        }
    }
}
