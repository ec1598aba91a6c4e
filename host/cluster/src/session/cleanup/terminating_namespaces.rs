//! Verifies what the namespace controller reports.
//!
//! While pods remain in a terminating namespace, the controller reports that no content and no finalizers are left. Its
//! conditions are therefore trusted only after a list has shown that the namespace has no pods.

use std::collections::HashSet;

use serde_json::Value;
use tokio::time::Instant;

use super::{
    adoption::pods,
    inventory::Inventory,
    label_search::fold_metadata,
    listed_object::{NamespaceState, waits_only_for_discovery},
    listing::Cleaner,
};
use crate::api::{
    ApiFailure, Cluster, Resource, Scope, json_accessors::string_or_empty,
    server_warnings::MATCH_ALL,
};

/// Why the cleanup does not wait for the removal of an empty namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Abandonment {
    UnavailableApi,
    NoController,
}

#[derive(Debug, Default)]
pub(super) struct TerminatingNamespaces {
    /// The UIDs of the namespaces without pods. A terminating namespace admits no new pods.
    without_pods: HashSet<String>,
}

/// Returns whether a terminating namespace is empty, and remains only because an aggregated API is down. Kubernetes
/// removes it once that API is available or unregistered.
pub async fn is_empty_behind_discovery(
    cluster: &Cluster,
    namespace: &Value,
    deadline: Instant,
) -> bool {
    let name = string_or_empty(&namespace["metadata"]["name"]);
    waits_only_for_discovery(namespace)
        && has_objects(cluster, &pods(), &name, deadline).await == Ok(false)
}

async fn has_objects(
    cluster: &Cluster,
    resource: &Resource,
    namespace: &str,
    deadline: Instant,
) -> Result<bool, ApiFailure> {
    let scope = Scope::namespace(namespace).labels(MATCH_ALL);
    fold_metadata(cluster, resource, &scope, deadline, |found, _| {
        *found = true
    })
    .await
}

impl TerminatingNamespaces {
    /// Discards the conditions of the namespaces that may still have pods. Lists the pods only where the result matters.
    pub(super) async fn verify_conditions(&mut self, cleaner: &Cleaner, inventory: &mut Inventory) {
        let may_have_finalizers = inventory.objects().any(|(_, object)| object.has_finalizer)
            || !inventory.containers_with_unlisted_objects().is_empty();
        for namespace in inventory.namespaces_mut() {
            let state = namespace.namespace_state;
            if self.without_pods.contains(&namespace.uid) {
                continue;
            }
            if state.waits_only_for_discovery
                || (state.has_finished_finalizers && may_have_finalizers)
            {
                match has_objects(&cleaner.cluster, &pods(), &namespace.name, cleaner.deadline)
                    .await
                {
                    Ok(false) => {
                        self.without_pods.insert(namespace.uid.clone());
                        continue;
                    }
                    Ok(true) => namespace.reason += "; it still contains pods",
                    Err(failure) => {
                        namespace.reason += &format!("; cannot check it for pods: {failure}")
                    }
                }
            }
            namespace.namespace_state = NamespaceState {
                has_conditions: state.has_conditions,
                ..NamespaceState::default()
            };
        }
    }
}
