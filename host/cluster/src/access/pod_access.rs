//! Finds permissions that seem confined to the run's namespaces, but reach the nodes through a privileged pod.

use super::{
    grant::{Grant, RUN_SCOPE, Request, Verb},
    policy::Policy,
};

pub const WARNING: &str = "a third-party generator that may write pods or workloads in the run's namespaces (`@_run`) can start a \
    privileged pod and take over a node; add --pod-security-baseline to enforce the Pod Security level `baseline` there";

/// The group, resource and subresource of the built-in kinds that define containers.
const POD_RESOURCES: [(&str, &str, &str); 9] = [
    ("", "pods", ""),
    ("", "pods", "ephemeralcontainers"),
    ("", "replicationcontrollers", ""),
    ("apps", "daemonsets", ""),
    ("apps", "deployments", ""),
    ("apps", "replicasets", ""),
    ("apps", "statefulsets", ""),
    ("batch", "cronjobs", ""),
    ("batch", "jobs", ""),
];

/// Returns whether a grant with the scope `_run` allows defining containers.
pub fn needs_warning(grant: &Grant) -> bool {
    let mut requests = POD_RESOURCES
        .into_iter()
        .flat_map(|(group, resource, subresource)| {
            [Verb::Create, Verb::Update, Verb::Patch].map(|verb| Request {
                verb,
                group,
                resource,
                subresource,
                namespace: Some(RUN_SCOPE),
                name: None,
            })
        });
    grant.is_run_scoped() && requests.any(|request| grant.covers(&request))
}

/// Returns the text to append to a suggestion of these grants; empty if they need no warning.
pub fn suggestion_note<'a>(grants: impl IntoIterator<Item = &'a Grant>) -> String {
    if grants.into_iter().any(needs_warning) {
        format!(" (warning: {WARNING})")
    } else {
        String::new()
    }
}

/// Returns whether [`WARNING`] applies to the third-party generators of a run.
pub fn is_unconfined(policy: &Policy) -> bool {
    let is_granted = policy.grants.iter().any(needs_warning);
    match &policy.ownership {
        _ if policy.enforces_baseline => false,
        // The namespaces of a third-party benchmark have the level `baseline` by default.
        Some(ownership) if ownership.untrusted_run_id.is_some() => false,
        // The loads of a built-in benchmark need no grant in its namespaces.
        Some(_) => is_granted || policy.run_namespaces().next().is_some(),
        None => is_granted,
    }
}
