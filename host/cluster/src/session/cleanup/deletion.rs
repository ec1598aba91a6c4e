//! Deletes listed objects of one kind: by selector where it can match no other object, and otherwise by name.

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
    time::Duration,
};

use tokio::time::Instant;

use super::{
    adoption::pods,
    label_search::{is_transient, map_concurrently, review_permission, with_deadline},
    listed_object::{ListedObject, Status},
    listing::{Cleaner, Listing},
    wave::is_namespace,
};
use crate::{
    access::{
        grant::Verb,
        run_id::{RunId, SETUP_LABEL},
    },
    api::{ApiFailure, Cluster, Code, DeleteOptions, Resource, Scope, server_warnings::MATCH_ALL},
    session::run_objects::Origin,
};

/// Timeout for the request that shortens the grace period of a namespace's pods.
const SHORTEN_GRACE_TIMEOUT: Duration = Duration::from_secs(10);

/// The first failure in each namespace.
type Failures = BTreeMap<String, ApiFailure>;

/// How to delete a batch, which is a set of objects of one kind that the cleanup deletes together.
struct Requests {
    selector: String,
    /// By namespace.
    by_selector: BTreeMap<String, Vec<ListedObject>>,
    by_name: Vec<ListedObject>,
}

impl Cleaner {
    /// Deletes the run's objects with these UIDs. Returns, by namespace, the status and the error of failed deletions.
    pub(super) async fn delete(
        &self,
        resource: &Arc<Resource>,
        listing: &Listing,
        uids: &HashSet<String>,
    ) -> BTreeMap<String, (Status, ApiFailure)> {
        let Requests {
            selector,
            by_selector,
            mut by_name,
        } = self.plan_requests(resource, listing, uids);
        let options = delete_options(resource);
        let mut failures = Failures::new();
        for (namespace, objects) in by_selector {
            let scope = Scope::namespace(&namespace).labels(&selector);
            let call = self.cluster.delete_collection(resource, &scope, &options);
            match ignore_not_found(with_deadline(self.deadline, call).await) {
                Ok(()) => {}
                // The role of a load may have only `delete`.
                Err(failure) if failure.code == Code::Forbidden => by_name.extend(objects),
                Err(failure) => drop(failures.insert(namespace, failure)),
            }
        }
        let deadline = Some(self.deadline);
        failures.extend(
            delete_by_name(
                &self.cluster,
                &self.run,
                resource,
                by_name,
                &options,
                deadline,
            )
            .await,
        );
        let mut statuses = BTreeMap::new();
        for (namespace, failure) in failures {
            let status = self.status_after(resource, &namespace, &failure).await;
            statuses.insert(namespace, (status, failure));
        }
        statuses
    }

    /// Admission control also responds with 403, so an access review identifies a missing permission.
    async fn status_after(
        &self,
        resource: &Resource,
        namespace: &str,
        failure: &ApiFailure,
    ) -> Status {
        let review = review_permission(
            &self.cluster,
            Verb::Delete,
            resource,
            namespace,
            self.deadline,
        );
        if is_transient(failure) {
            Status::Requested
        } else if failure.code == Code::Forbidden && review.await != Ok(true) {
            Status::Forbidden
        } else {
            Status::Rejected
        }
    }

    /// Divides the objects with these UIDs into deletions by selector and by name. The run's other objects of the kind are
    /// postponed to a later batch.
    fn plan_requests(
        &self,
        resource: &Resource,
        listing: &Listing,
        uids: &HashSet<String>,
    ) -> Requests {
        let (due, mut postponed): (Vec<&ListedObject>, Vec<&ListedObject>) = listing
            .owned
            .values()
            .filter(|object| object.status != Status::Terminating)
            .partition(|object| uids.contains(&object.uid));
        let mut selector = self.objects.selector(&self.run);
        let has_setup_label = |object: &&ListedObject| object.setup_position.is_some();
        // If the batch has no object of the set-up, the selector can exclude the postponed objects of the set-up.
        if postponed.iter().any(has_setup_label) && !due.iter().any(has_setup_label) {
            selector += &format!(",!{SETUP_LABEL}");
            postponed.retain(|object| !has_setup_label(object));
        }
        // Namespaces cannot be deleted by selector. The selector also matches the postponed objects, which is accepted only
        // for dependents of other objects.
        let can_select = resource.supports("deletecollection")
            && !is_namespace(resource)
            && postponed.iter().all(|object| !object.owner_uids.is_empty());
        let matches_only_run = |namespace: &str| {
            self.contents.containers.namespaces.contains(namespace)
                || (listing.foreign.is_empty()
                    && self.objects.origin == Origin::Run
                    && self.objects.owns_all_in(namespace))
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
        Requests {
            selector,
            by_selector,
            by_name,
        }
    }
}

/// Deletes the objects by name, and returns the first failure.
pub(crate) async fn delete_each(
    cluster: &Cluster,
    run: &RunId,
    resource: &Arc<Resource>,
    objects: Vec<ListedObject>,
    options: &DeleteOptions,
) -> Result<(), ApiFailure> {
    let mut failures = delete_by_name(cluster, run, resource, objects, options, None).await;
    failures
        .pop_first()
        .map_or(Ok(()), |(_, failure)| Err(failure))
}

/// Uses a UID precondition, so that a new object with the same name is not deleted.
async fn delete_by_name(
    cluster: &Cluster,
    run: &RunId,
    resource: &Arc<Resource>,
    objects: Vec<ListedObject>,
    options: &DeleteOptions,
    deadline: Option<Instant>,
) -> Failures {
    let results = map_concurrently(objects, |object| {
        let (cluster, run, resource) = (cluster.clone(), run.clone(), Arc::clone(resource));
        let options = DeleteOptions {
            uid: (!object.uid.is_empty()).then(|| object.uid.clone()),
            ..options.clone()
        };
        async move {
            let deletion = delete_one(&cluster, &run, &resource, &object, &options);
            let result = match deadline {
                Some(deadline) => with_deadline(deadline, deletion).await,
                None => deletion.await,
            };
            Some((object.namespace, ignore_not_found(result).err()?))
        }
    });
    // A map keeps the last value of a key, so the reversal keeps the first failure of each namespace.
    results.await.into_iter().flatten().rev().collect()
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
        Ok(()) if is_namespace(resource) => {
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
    let pods = pods();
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
