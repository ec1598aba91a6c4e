//! Records where the runners of a run can create objects.
//!
//! The launcher does not see the responses to its runners, so it relies on their grants until it has their reports. It
//! asks the server which grants the user cannot use, because a cleanup would otherwise report every forbidden search as
//! a failure.

use std::mem;

use tokio::time::{Instant, timeout_at};

use super::{
    Session,
    collection_access::{REVIEW_TIMEOUT, may_create_or_list},
};
use crate::access::{
    authorization_gate::is_review,
    cleanup_scope::WHOLE_CLUSTER,
    grant::{Grant, Request, Verb},
};
use crate::api::Resource;

impl Session {
    /// Call this before the runners start. Runners lack the user's permissions if they have a service account, or
    /// impersonate other users.
    pub async fn add_runner_grants(&self, grants: &[Grant], has_user_permissions: bool) {
        let deadline = Instant::now() + REVIEW_TIMEOUT;
        self.gate.load_objects().unreported_group_count += 1;
        for grant in grants {
            let is_denied = self.is_denied(grant, deadline).await == Some(true);
            if is_denied && !has_user_permissions {
                let namespace = grant.namespace().unwrap_or(WHOLE_CLUSTER);
                self.gate.cleanup_scope().delegate(namespace);
                let mut objects = self.gate.load_objects();
                objects.delegated_runner_grants.push(grant.clone());
            } else {
                self.record_runner_grant(grant.clone(), is_denied);
            }
        }
    }

    /// Call this once the runners have finished. `used` has a grant for each collection that their reports name.
    pub fn add_runner_reports(&self, used: Vec<Grant>, has_all_reports: bool) {
        for grant in used {
            if grant.namespace().is_none() {
                let mut objects = self.gate.load_objects();
                objects.unlocated_runner_grants.push(grant.clone());
            }
            self.record_runner_grant(grant, false);
        }
        if has_all_reports {
            let count = &mut self.gate.load_objects().unreported_group_count;
            *count = count.saturating_sub(1);
        }
    }

    /// Call this before the cleanup if a report is missing. The runners may have used the permissions of another user, or
    /// one that the user has gained during the run.
    pub async fn review_denied_runner_grants(&self) {
        let deadline = Instant::now() + REVIEW_TIMEOUT;
        let delegated = mem::take(&mut self.gate.load_objects().delegated_runner_grants);
        for grant in delegated {
            self.record_runner_grant(grant, false);
        }
        let grants = mem::take(&mut self.gate.load_objects().denied_runner_grants);
        for grant in grants {
            let is_denied = self.is_denied(&grant, deadline).await == Some(true);
            self.record_runner_grant(grant, is_denied);
        }
    }

    fn record_runner_grant(&self, grant: Grant, is_denied: bool) {
        let scope = self.gate.cleanup_scope();
        if let Some(request) = creation(&grant) {
            let namespace = request.namespace.unwrap_or(WHOLE_CLUSTER);
            if is_denied {
                scope.deny(namespace);
            } else {
                scope.add(namespace);
            }
        }
        let mut objects = self.gate.load_objects();
        if is_denied {
            objects.denied_runner_grants.push(grant);
        } else {
            objects.runner_grants.push(grant);
        }
    }

    /// Returns whether the user may neither create nor list the objects of a grant. `None` if that is unknown.
    async fn is_denied(&self, grant: &Grant, deadline: Instant) -> Option<bool> {
        // Individual resources may be allowed even if the wildcard is denied.
        let request =
            creation(grant).filter(|found| found.group != "*" && found.resource != "*")?;
        if may_create_or_list(&self.cluster, request, deadline).await? {
            return Some(false);
        }
        if request.namespace.is_some() {
            return Some(true);
        }
        // Likewise, individual namespaces may be allowed despite a cluster-wide denial.
        let resources = timeout_at(deadline, self.cluster.resources())
            .await
            .ok()?
            .ok()?;
        let is_requested = |found: &&Resource| found.is(request.group, request.resource);
        Some(!resources.iter().find(is_requested)?.namespaced)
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
