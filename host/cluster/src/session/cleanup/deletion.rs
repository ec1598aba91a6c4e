//! Deletes listed objects of one kind: by selector where it can match no other object, and otherwise by name.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::time::Instant;

use super::{
    label_search::{MATCH_ALL, map_concurrently, with_deadline},
    listed_object::ListedObject,
    listing::{Cleaner, Listing},
};
use crate::{
    access::run_id::RunId,
    api::{ApiFailure, Cluster, Code, DeleteOptions, Resource, Scope},
};

/// Timeout for the request that shortens the grace period of a namespace's pods.
const SHORTEN_GRACE_TIMEOUT: Duration = Duration::from_secs(10);

impl Cleaner {
    /// Deletes the run's objects that `is_due` accepts, unless they are terminating.
    pub(super) async fn delete(
        &self,
        resource: &Arc<Resource>,
        listing: &Listing,
        is_due: impl Fn(&ListedObject) -> bool,
    ) -> Result<(), ApiFailure> {
        let (by_selector, mut by_name) = self.plan_requests(resource, listing, is_due);
        let options = delete_options(resource);
        let mut first_failure = Ok(());
        let selector = match &self.recorded {
            Some(recorded) => recorded.selector(&self.run),
            None => self.run.selector(),
        };
        for (namespace, objects) in by_selector {
            let scope = Scope::namespace(namespace).labels(selector.clone());
            let call = self.cluster.delete_collection(resource, &scope, &options);
            let result = with_deadline(self.deadline, call).await;
            match result {
                // The role of a load may have only `delete`.
                Err(failure) if failure.code == Code::Forbidden => by_name.extend(objects),
                result => first_failure = first_failure.and(ignore_not_found(result)),
            }
        }
        let call = delete_each(&self.cluster, &self.run, resource, by_name, &options);
        first_failure.and(with_deadline(self.deadline, call).await)
    }

    /// Returns the objects to delete by selector, by namespace, and the objects to delete by name.
    fn plan_requests(
        &self,
        resource: &Resource,
        listing: &Listing,
        is_due: impl Fn(&ListedObject) -> bool,
    ) -> (BTreeMap<String, Vec<ListedObject>>, Vec<ListedObject>) {
        let (due, postponed): (Vec<&ListedObject>, Vec<&ListedObject>) = listing
            .owned
            .values()
            .filter(|object| !object.terminating)
            .partition(|object| is_due(object));
        // Namespaces cannot be deleted by selector.
        let can_select = resource.supports("deletecollection")
            && !resource.is("", "namespaces")
            && postponed.iter().all(|object| !object.owner_uids.is_empty());
        let matches_only_run = |namespace: &str| {
            let recorded = self.recorded.as_ref();
            self.containers.namespaces.contains(namespace)
                || (listing.foreign.is_empty()
                    && recorded.is_some_and(|recorded| recorded.owns_all_in(namespace)))
        };
        let (mut by_selector, mut by_name) = (BTreeMap::<_, Vec<_>>::new(), Vec::new());
        for object in due {
            if can_select && object.is_selectable && matches_only_run(&object.namespace) {
                by_selector
                    .entry(object.namespace.clone())
                    .or_default()
                    .push(object.clone());
            } else {
                by_name.push(object.clone());
            }
        }
        (by_selector, by_name)
    }
}

/// Deletes by name with a UID precondition, so that a new object with the same name is not deleted.
pub(crate) async fn delete_each(
    cluster: &Cluster,
    run: &RunId,
    resource: &Arc<Resource>,
    objects: Vec<ListedObject>,
    options: &DeleteOptions,
) -> Result<(), ApiFailure> {
    let results = map_concurrently(objects, |object| {
        let (cluster, run, resource) = (cluster.clone(), run.clone(), Arc::clone(resource));
        let options = DeleteOptions {
            uid: (!object.uid.is_empty()).then(|| object.uid.clone()),
            ..options.clone()
        };
        async move { delete_one(&cluster, &run, &resource, &object, &options).await }
    });
    results.await.into_iter().try_for_each(ignore_not_found)
}

async fn delete_one(
    cluster: &Cluster,
    run: &RunId,
    resource: &Resource,
    object: &ListedObject,
    options: &DeleteOptions,
) -> Result<(), ApiFailure> {
    let ListedObject {
        namespace, name, ..
    } = object;
    match cluster.delete(resource, namespace, name, options).await {
        Ok(()) if resource.is("", "namespaces") => {
            shorten_pod_grace_periods(cluster, name).await;
            Ok(())
        }
        // Some of the documented roles have only `deletecollection`.
        Err(failure)
            if failure.code == Code::Forbidden
                && object.is_selectable
                && resource.supports("deletecollection") =>
        {
            let scope = Scope::namespace(namespace)
                .labels(run.selector())
                .fields(format!("metadata.name={name}"));
            let result = cluster.delete_collection(resource, &scope, options).await;
            result.map_err(|_| failure)
        }
        result => result,
    }
}

/// Gives pods a grace period of one second instead of the default 30 seconds.
fn delete_options(resource: &Resource) -> DeleteOptions {
    DeleteOptions {
        grace_period_seconds: resource.is("", "pods").then_some(1),
        ..DeleteOptions::default()
    }
}

/// Shortens the grace period of all pods in a terminating namespace, which cannot be removed until they are gone. If
/// the user lacks the permission, the pods keep their grace period.
async fn shorten_pod_grace_periods(cluster: &Cluster, namespace: &str) {
    let pods = Resource {
        version: "v1".to_owned(),
        plural: "pods".to_owned(),
        kind: "Pod".to_owned(),
        namespaced: true,
        ..Resource::default()
    };
    let all_pods = Scope::namespace(namespace).labels(MATCH_ALL);
    let options = delete_options(&pods);
    let call = cluster.delete_collection(&pods, &all_pods, &options);
    let deadline = Instant::now() + SHORTEN_GRACE_TIMEOUT;
    if let Err(failure) = with_deadline(deadline, call).await {
        tracing::debug!(namespace, %failure, "cannot shorten the grace period of the namespace's pods");
    }
}

fn ignore_not_found(result: Result<(), ApiFailure>) -> Result<(), ApiFailure> {
    match result {
        Err(failure) if failure.code == Code::NotFound => Ok(()),
        result => result,
    }
}
