//! Completes deletions in place of kube-controller-manager if the cluster has none, as with envtest.

use std::{sync::Arc, time::Duration};

use serde_json::json;
use tokio::time::Instant;

use super::{
    deletion::delete_each,
    inventory::{Inventory, NAMESPACES},
    label_search::{discover, is_transient, map_concurrently, with_deadline},
    listed_object::{ListedObject, Status, is_controller_manager_finalizer, namespace_finalizers},
    listing::Cleaner,
    terminating_namespaces::Abandonment,
    wave::is_namespace,
};
use crate::api::{
    ApiFailure, Code, DeleteOptions, PatchType, Resource, Scope, server_warnings::MATCH_ALL,
};

/// A deletion that completes within this time needs no check for a controller manager.
const CHECK_DELAY: Duration = Duration::from_secs(1);
/// Each attempt to empty a namespace lists every kind.
const RETRY_INTERVAL: Duration = Duration::from_secs(3);
/// kube-controller-manager publishes this ConfigMap in every namespace.
const ROOT_CA_PATH: &str = "/api/v1/namespaces/default/configmaps/kube-root-ca.crt";

/// What the cleanup knows about kube-controller-manager.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum ControllerManager {
    #[default]
    Unknown,
    /// An object has been waiting for a controller since this time.
    Silent {
        since: Instant,
    },
    /// It may be slow, or the user may lack the permission to check.
    Present,
    Missing {
        next_attempt: Instant,
    },
}

impl ControllerManager {
    /// Does the work for which the run's terminating objects wait, once it is evident that no controller does.
    pub(super) async fn replace_if_missing(
        &mut self,
        cleaner: &Cleaner,
        inventory: &mut Inventory,
    ) {
        let is_awaited = (inventory.objects())
            .any(|(kind, object)| awaits_controller(&kind.target.resource, object));
        if !is_awaited {
            return;
        }
        self.update(cleaner, inventory).await;
        if !matches!(*self, Self::Missing { next_attempt } if Instant::now() >= next_attempt) {
            return;
        }
        for kind in inventory.kinds.values() {
            let resource = &kind.target.resource;
            if !is_namespace(resource) {
                let objects = kind.listing.owned.values();
                let waiting = objects.filter(|object| awaits_controller(resource, object));
                cleaner.release(resource, waiting.cloned().collect()).await;
            }
        }
        if !remove_namespaces(cleaner, inventory).await {
            *self = Self::Missing {
                next_attempt: Instant::now() + RETRY_INTERVAL,
            };
        }
    }

    async fn update(&mut self, cleaner: &Cleaner, inventory: &Inventory) {
        let namespaces = inventory.kinds.get(NAMESPACES);
        // Only the namespace controller sets the conditions of a namespace, or completes its deletion.
        let has_conditions =
            (inventory.objects()).any(|(_, object)| object.namespace_state.has_conditions);
        let now = Instant::now();
        *self = match *self {
            _ if has_conditions => Self::Present,
            Self::Unknown | Self::Silent { .. }
                if namespaces.is_some_and(|kind| !kind.deleted.is_empty()) =>
            {
                Self::Present
            }
            Self::Unknown => Self::Silent { since: now },
            Self::Silent { since } if now >= since + CHECK_DELAY => Self::check(cleaner).await,
            // A controller manager may have started since the last attempt.
            Self::Missing { next_attempt } if now >= next_attempt => Self::check(cleaner).await,
            unchanged => unchanged,
        };
    }

    /// One controller may be disabled, or its object may have been deleted, so the objects of two controllers must be absent.
    async fn check(cleaner: &Cleaner) -> Self {
        let has_any_object = async {
            match cleaner.cluster.get_json(ROOT_CA_PATH).await {
                Err(failure) if failure.code == Code::NotFound => {
                    cleaner.cluster.has_controller_manager().await
                }
                result => result.map(|_| true),
            }
        };
        let result = with_deadline(cleaner.deadline, has_any_object).await;
        let now = Instant::now();
        match result {
            Ok(false) => Self::Missing { next_attempt: now },
            Err(failure) if is_transient(&failure) => Self::Silent { since: now },
            Ok(true) | Err(_) => Self::Present,
        }
    }
}

/// A cluster without controllers has no kubelet either, which would confirm the deletion of a pod.
fn awaits_controller(resource: &Resource, object: &ListedObject) -> bool {
    let mut finalizers = object.finalizers.iter();
    object.status == Status::Terminating
        && (is_namespace(resource)
            || (resource.is("", "pods") && object.finalizers.is_empty())
            || finalizers.any(|finalizer| is_controller_manager_finalizer(finalizer)))
}

fn delete_options(resource: &Resource) -> DeleteOptions {
    DeleteOptions {
        grace_period_seconds: resource.is("", "pods").then_some(0),
        ..DeleteOptions::default()
    }
}

/// Empties and finalizes the run's terminating namespaces. Returns false if one of them needs another attempt.
async fn remove_namespaces(cleaner: &Cleaner, inventory: &mut Inventory) -> bool {
    let Some(kind) = inventory.kinds.get(NAMESPACES) else {
        return true;
    };
    let terminating: Vec<&ListedObject> = (kind.listing.owned.values())
        .filter(|namespace| namespace.status == Status::Terminating)
        .collect();
    if terminating.is_empty() {
        return true;
    }
    let Ok(mut served) = discover(&cleaner.cluster, cleaner.deadline).await else {
        return false;
    };
    served.resources.retain(|resource| resource.namespaced);
    // An API that is down may still have objects in the namespace.
    let can_finalize = served.unavailable.is_empty();
    let mut is_finished = true;
    for namespace in terminating {
        let name = &namespace.name;
        if !cleaner.empty_namespace(&served.resources, name).await {
            is_finished = false;
            continue;
        }
        match cleaner
            .finalize(&kind.target.resource, namespace, can_finalize)
            .await
        {
            Ok(Removal::Done) => {}
            Ok(Removal::Impossible) => {
                let abandoned = &mut inventory.abandoned_namespaces;
                abandoned.insert(name.clone(), Abandonment::NoController);
            }
            Ok(Removal::Blocked) | Err(_) => is_finished = false,
        }
    }
    is_finished
}

/// The result of an attempt to finalize an empty namespace.
#[derive(Debug)]
enum Removal {
    Done,
    /// The namespace waits for a finalizer of its own.
    Blocked,
    /// The namespace remains, or the user may not get it. The cleanup stops waiting for it.
    Impossible,
}

impl Cleaner {
    /// Completes the deletion of terminating objects. The next attempt repeats a failed request.
    async fn release(&self, resource: &Arc<Resource>, objects: Vec<ListedObject>) {
        let releases = map_concurrently(objects, |object| {
            let (cleaner, resource) = (self.clone(), Arc::clone(resource));
            async move {
                let release = cleaner.release_one(&resource, &object);
                if let Err(failure) = with_deadline(cleaner.deadline, release).await {
                    tracing::debug!(object = object.full_name(), %failure, "cannot complete the deletion");
                }
            }
        });
        releases.await;
    }

    async fn release_one(
        &self,
        resource: &Resource,
        object: &ListedObject,
    ) -> Result<(), ApiFailure> {
        let ListedObject {
            namespace,
            name,
            uid,
            finalizers,
            ..
        } = object;
        let mut remaining = finalizers.clone();
        remaining.retain(|finalizer| !is_controller_manager_finalizer(finalizer));
        if remaining != *finalizers {
            let patch = json!([
                {"op": "test", "path": "/metadata/uid", "value": uid},
                {"op": "test", "path": "/metadata/finalizers", "value": finalizers},
                {"op": "replace", "path": "/metadata/finalizers", "value": remaining},
            ]);
            let patch = patch.to_string();
            self.cluster
                .patch(resource, namespace, name, "", PatchType::Json, patch)
                .await?;
        }
        if resource.is("", "pods") {
            let options = DeleteOptions {
                uid: Some(uid.clone()),
                ..delete_options(resource)
            };
            self.cluster
                .delete(resource, namespace, name, &options)
                .await?;
        }
        Ok(())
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
        let options = delete_options(&resource);
        let scope = Scope::namespace(namespace).labels(MATCH_ALL);
        let by_selector = self.cluster.delete_collection(&resource, &scope, &options);
        if with_deadline(self.deadline, by_selector).await.is_err() {
            let by_name = delete_each(&self.cluster, &self.run, &resource, objects, &options);
            with_deadline(self.deadline, by_name).await?;
        }
        let mut remaining = self.list_contents(&resource, namespace).await?;
        if remaining.is_empty() {
            return Ok(true);
        }
        remaining.retain(|object| awaits_controller(&resource, object));
        self.release(&resource, remaining).await;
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
        if current["metadata"]["uid"] != *namespace.uid {
            return Ok(Removal::Done);
        }
        if !namespace_finalizers(&current).is_empty() {
            return Ok(Removal::Blocked);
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
            Err(failure) if failure.code == Code::NotFound => Ok(Removal::Done),
            result => result.map(|_| Removal::Impossible),
        }
    }
}
