//! Verifies what the namespace controller reports, and does its work if the cluster has none, as with envtest.

use std::{collections::HashSet, sync::Arc, time::Duration};

use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    adoption::{namespaced, pods},
    deletion::delete_each,
    inventory::{Inventory, NAMESPACES},
    label_search::{discover, fold_metadata, map_concurrently, with_deadline},
    listed_object::{
        ListedObject, NamespaceState, Status, namespace_finalizers, waits_only_for_discovery,
    },
    listing::Cleaner,
};
use crate::api::{
    ApiFailure, Cluster, Code, DeleteOptions, Resource, Scope, json_accessors::string_or_empty,
    server_warnings::MATCH_ALL,
};

/// The namespace controller starts five seconds after a deletion, and sets its conditions after one pass over all kinds.
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(15);
/// Each attempt to empty a namespace lists every kind.
const EMPTYING_INTERVAL: Duration = Duration::from_secs(3);

/// Why the cleanup does not wait for the removal of an empty namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Abandonment {
    UnavailableApi,
    NoController,
}

/// What the cleanup knows about the namespace controller.
#[derive(Clone, Copy, Debug, Default)]
enum Controller {
    #[default]
    Unknown,
    /// A namespace has been terminating since this time, without a sign of the controller.
    Silent(Instant),
    Running,
    /// Has the time of the next attempt to empty the namespaces.
    Missing(Instant),
}

#[derive(Debug, Default)]
pub(super) struct TerminatingNamespaces {
    controller: Controller,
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

    /// Empties and finalizes the terminating namespaces, once it is evident that no controller does so.
    pub(super) async fn replace_missing_controller(
        &mut self,
        cleaner: &Cleaner,
        inventory: &mut Inventory,
    ) {
        let Some(kind) = inventory.kinds.get(NAMESPACES) else {
            return;
        };
        let terminating: Vec<&ListedObject> = (kind.listing.owned.values())
            .filter(|namespace| namespace.status == Status::Terminating)
            .collect();
        let now = Instant::now();
        self.controller = match self.controller {
            _ if terminating
                .iter()
                .any(|namespace| namespace.namespace_state.has_conditions) =>
            {
                Controller::Running
            }
            Controller::Unknown | Controller::Silent(_) if !kind.deleted.is_empty() => {
                Controller::Running
            }
            Controller::Unknown if !terminating.is_empty() => Controller::Silent(now),
            Controller::Silent(since) if now >= since + CONTROLLER_TIMEOUT => {
                Controller::Missing(now)
            }
            unchanged => unchanged,
        };
        if terminating.is_empty()
            || !matches!(self.controller, Controller::Missing(next) if now >= next)
        {
            return;
        }
        // The controller may only be slow.
        if !cleaner.lacks_controller_manager().await {
            self.controller = Controller::Running;
            return;
        }
        let Ok(mut served) = discover(&cleaner.cluster, cleaner.deadline).await else {
            return;
        };
        served.resources.retain(|resource| resource.namespaced);
        let can_finalize = served.unavailable.is_empty();
        for namespace in terminating {
            let name = &namespace.name;
            if cleaner.empty_namespace(&served.resources, name).await
                && cleaner
                    .finalize(&kind.target.resource, namespace, can_finalize)
                    .await
                    == Ok(Removal::Impossible)
            {
                inventory
                    .abandoned_namespaces
                    .insert(name.clone(), Abandonment::NoController);
            }
        }
        self.controller = Controller::Missing(Instant::now() + EMPTYING_INTERVAL);
    }
}

/// The result of an attempt to finalize an empty namespace.
#[derive(Debug, PartialEq, Eq)]
enum Removal {
    /// The namespace is gone, or waits for a finalizer of its own.
    Expected,
    Impossible,
}

impl Cleaner {
    /// kube-controller-manager creates a service account in every namespace.
    async fn lacks_controller_manager(&self) -> bool {
        let accounts = namespaced("", "serviceaccounts");
        has_objects(&self.cluster, &accounts, "default", self.deadline).await == Ok(false)
    }

    /// Returns whether lists have shown that the namespace is empty.
    async fn empty_namespace(&self, resources: &[Resource], namespace: &str) -> bool {
        let results = map_concurrently(resources.to_vec(), |resource| {
            let (cleaner, namespace) = (self.clone(), namespace.to_owned());
            async move {
                cleaner
                    .empty_collection(Arc::new(resource), &namespace)
                    .await
            }
        });
        results
            .await
            .into_iter()
            .all(|is_empty| is_empty == Ok(true))
    }

    async fn empty_collection(
        &self,
        resource: Arc<Resource>,
        namespace: &str,
    ) -> Result<bool, ApiFailure> {
        let objects = self.list_contents(&resource, namespace).await?;
        if objects.is_empty() {
            return Ok(true);
        }
        // A cluster without controllers has no kubelet that would confirm the deletion of a pod.
        let options = DeleteOptions {
            grace_period_seconds: resource.is("", "pods").then_some(0),
            ..DeleteOptions::default()
        };
        let scope = Scope::namespace(namespace).labels(MATCH_ALL);
        let by_selector = self.cluster.delete_collection(&resource, &scope, &options);
        if with_deadline(self.deadline, by_selector).await.is_err() {
            let by_name = delete_each(&self.cluster, &self.run, &resource, objects, &options);
            with_deadline(self.deadline, by_name).await?;
        }
        Ok(self.list_contents(&resource, namespace).await?.is_empty())
    }

    /// Removes the finalizer `kubernetes` from an empty namespace. With `can_finalize` false, only checks whether it remains.
    async fn finalize(
        &self,
        resource: &Resource,
        namespace: &ListedObject,
        can_finalize: bool,
    ) -> Result<Removal, ApiFailure> {
        let get = || {
            with_deadline(
                self.deadline,
                self.cluster.get(resource, "", &namespace.name),
            )
        };
        let mut current = match get().await {
            Err(failure) if failure.code == Code::Forbidden => return Ok(Removal::Impossible),
            result => result?,
        };
        if current["metadata"]["uid"] != *namespace.uid
            || !namespace_finalizers(&current).is_empty()
        {
            return Ok(Removal::Expected);
        }
        if can_finalize {
            current["spec"] = json!({"finalizers": []});
            let update = self
                .cluster
                .update(resource, "", &namespace.name, "finalize", &current);
            if let Err(failure) = with_deadline(self.deadline, update).await {
                tracing::debug!(namespace = namespace.name, %failure, "cannot finalize the namespace");
            }
        }
        match get().await {
            Err(failure) if failure.code == Code::NotFound => Ok(Removal::Expected),
            result => result.map(|_| Removal::Impossible),
        }
    }
}
