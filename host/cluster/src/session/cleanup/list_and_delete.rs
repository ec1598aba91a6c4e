//! One cleanup pass over one kind: lists the objects with the run label and deletes them.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use serde_json::Value;
use tokio::{task::JoinSet, time::Instant};

use super::{
    RunObjects,
    label_search::{fold_metadata, with_deadline},
    listed_object::ListedObject,
};
use crate::{
    access::run_id::RunId,
    api::{ApiFailure, Cluster, Code, DeleteOptions, Resource, Scope, json_accessors::full_name},
};

/// No object has this label, so a selector for its absence matches all objects.
const UNUSED_LABEL: &str = "kperf-host.io/nobodys";
/// Timeout for the request that shortens the grace period of a namespace's pods.
const SHORTEN_GRACE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of concurrent deletions by name, per kind.
const DELETE_CONCURRENCY: usize = 16;

/// A kind to clean up, and the namespaces in which the run recorded it; empty = all namespaces.
#[derive(Clone, Debug)]
pub(super) struct CleanupTarget {
    pub(super) resource: Arc<Resource>,
    pub(super) namespaces: BTreeSet<String>,
    /// For the kind Namespace, which is cluster-scoped: the names to fetch individually.
    pub(super) names: BTreeSet<String>,
}

impl CleanupTarget {
    /// Returns whether the run created the kind only in its own namespaces.
    pub(super) fn is_only_in_run_namespaces(&self, recorded: &RunObjects) -> bool {
        self.namespaces
            .iter()
            .all(|namespace| recorded.created_namespace(namespace))
    }
}

/// Objects with the run label.
#[derive(Debug, Default)]
pub(super) struct LabelledObjects {
    /// Created by the run.
    pub(super) owned: Vec<ListedObject>,
    /// Not created by the run, as `NAMESPACE/NAME` or `NAME`.
    pub(super) foreign: BTreeSet<String>,
    /// The UIDs of `foreign`, and of the dependent objects that the run did not create.
    pub(super) foreign_uids: BTreeSet<String>,
}

impl LabelledObjects {
    fn extend(&mut self, other: Self) {
        self.owned.extend(other.owned);
        self.foreign.extend(other.foreign);
        self.foreign_uids.extend(other.foreign_uids);
    }
}

/// The result of one pass over one kind.
#[derive(Debug, Default)]
pub(super) struct PassResult {
    /// `None` if the kind could not be listed.
    pub(super) listed: Option<LabelledObjects>,
    pub(super) error: Option<ApiFailure>,
    /// Whether another pass would fail in the same way.
    pub(super) is_permanent: bool,
}

/// Returns whether a retry may succeed.
pub(super) fn is_transient(failure: &ApiFailure) -> bool {
    matches!(
        failure.code,
        Code::Throttled | Code::Timeout | Code::Unreachable | Code::Conflict
    ) || failure.status >= 500
        || failure.status == 410
}

#[derive(Clone, Debug)]
pub(super) struct Cleaner {
    pub(super) cluster: Cluster,
    pub(super) run: RunId,
    /// Without a record, the run owns every object with its label.
    pub(super) recorded: Option<Arc<RunObjects>>,
    /// Objects that are never deleted.
    pub(super) excluded_uids: Arc<BTreeSet<String>>,
    pub(super) deadline: Instant,
}

impl Cleaner {
    pub(super) async fn run_pass(&self, target: &CleanupTarget) -> PassResult {
        let listed = match self.list(target).await {
            Ok(listed) => listed,
            // The kind no longer exists, and neither do its objects.
            Err(failure) if failure.code == Code::NotFound => LabelledObjects::default(),
            Err(failure) => {
                return PassResult {
                    is_permanent: !is_transient(&failure),
                    error: Some(failure),
                    listed: None,
                };
            }
        };
        let mut result = PassResult::default();
        if let Err(failure) = self.delete_objects(&target.resource, &listed.owned).await {
            result.is_permanent = !is_transient(&failure);
            result.error = Some(failure);
        }
        result.listed = Some(listed);
        result
    }

    /// Lists the objects with the run label cluster-wide. If that is forbidden, lists them in the namespaces that the
    /// run recorded or, for the kind Namespace, fetches them by their recorded names. The objects of loads are listed
    /// only in their recorded namespaces.
    async fn list(&self, target: &CleanupTarget) -> Result<LabelledObjects, ApiFailure> {
        let resource = &target.resource;
        if let Some(recorded) = &self.recorded
            && recorded.may_lose_label()
            && !resource.is("", "namespaces")
            && !target.is_only_in_run_namespaces(recorded)
        {
            return self.list_with_unlabelled(target, recorded).await;
        }
        let mut objects = LabelledObjects::default();
        if self
            .recorded
            .as_deref()
            .is_some_and(RunObjects::is_limited_to_namespaces)
        {
            for namespace in &target.namespaces {
                objects.extend(self.list_in(resource, namespace).await?);
            }
            return Ok(objects);
        }
        let forbidden = match self.list_in(resource, "").await {
            Err(failure) if failure.code == Code::Forbidden => failure,
            result => return result,
        };
        if resource.namespaced && !target.namespaces.is_empty() {
            for namespace in &target.namespaces {
                match self.list_in(resource, namespace).await {
                    // The permissions in a namespace may have been deleted with it.
                    Err(failure) if failure.code == Code::NotFound => {}
                    listed => objects.extend(listed?),
                }
            }
        } else if !target.names.is_empty() {
            for name in &target.names {
                match with_deadline(self.deadline, self.cluster.get(resource, "", name)).await {
                    Ok(object) => self.classify(resource, &object["metadata"], &mut objects),
                    Err(failure) if failure.code == Code::NotFound => {}
                    Err(failure) => return Err(failure),
                }
            }
        } else {
            return Err(forbidden);
        }
        Ok(objects)
    }

    /// Lists in the recorded namespaces only. Outside the run's own namespaces, also finds the objects that the run
    /// created and that have lost the run label.
    async fn list_with_unlabelled(
        &self,
        target: &CleanupTarget,
        recorded: &RunObjects,
    ) -> Result<LabelledObjects, ApiFailure> {
        let resource = &target.resource;
        let mut objects = LabelledObjects::default();
        for namespace in &target.namespaces {
            let listed = if recorded.created_namespace(namespace) {
                self.list_in(resource, namespace).await?
            } else {
                let add = |objects: &mut LabelledObjects, metadata: &Value| {
                    if recorded.has_created(resource, metadata) {
                        objects.owned.push(ListedObject::new(metadata));
                    } else {
                        self.classify(resource, metadata, objects);
                    }
                };
                let scope = Scope::namespace(namespace);
                fold_metadata(&self.cluster, resource, &scope, self.deadline, add).await?
            };
            objects.extend(listed);
        }
        Ok(objects)
    }

    async fn list_in(
        &self,
        resource: &Resource,
        namespace: &str,
    ) -> Result<LabelledObjects, ApiFailure> {
        let scope = self.labelled_in(namespace);
        let add = |objects: &mut LabelledObjects, metadata: &Value| {
            self.classify(resource, metadata, objects)
        };
        fold_metadata(&self.cluster, resource, &scope, self.deadline, add).await
    }

    fn labelled_in(&self, namespace: &str) -> Scope {
        Scope::namespace(namespace).labels(self.run.selector())
    }

    /// Classifies an object as owned or foreign. Checks the label again although the server selected by it, because a
    /// server that ignores the selector must not cause a deletion.
    fn classify(&self, resource: &Resource, metadata: &Value, objects: &mut LabelledObjects) {
        let is_excluded = |recorded: &Arc<RunObjects>| recorded.excludes(metadata);
        if !self.run.owns(metadata) || self.recorded.as_ref().is_some_and(is_excluded) {
            return;
        }
        let is_owned = |recorded: &Arc<RunObjects>| recorded.owns(resource, metadata);
        let object = ListedObject::new(metadata);
        if self.excluded_uids.contains(&object.uid) {
            return;
        }
        if self.recorded.as_ref().is_none_or(is_owned) {
            objects.owned.push(object);
            return;
        }
        objects.foreign_uids.insert(object.uid);
        if metadata["ownerReferences"].is_null() {
            // A dependent object may inherit its owner's labels, and is deleted with its owner.
            objects
                .foreign
                .insert(full_name(&object.namespace, &object.name));
        }
    }

    async fn delete_objects(
        &self,
        resource: &Arc<Resource>,
        objects: &[ListedObject],
    ) -> Result<(), ApiFailure> {
        // Namespaces cannot be deleted by selector, and a selector would also match the excluded objects.
        let can_select = resource.supports("deletecollection")
            && !resource.is("", "namespaces")
            && self.excluded_uids.is_empty();
        let is_selected = |object: &&ListedObject| {
            let recorded = self.recorded.as_ref();
            can_select && recorded.is_none_or(|recorded| recorded.owns_all_in(&object.namespace))
        };
        let not_terminating = objects.iter().filter(|object| !object.terminating);
        let (selected, by_name): (Vec<&ListedObject>, Vec<&ListedObject>) =
            not_terminating.partition(is_selected);
        let namespaces: BTreeSet<&str> = selected
            .iter()
            .map(|object| object.namespace.as_str())
            .collect();
        let options = delete_options(resource);
        let mut first_failure = Ok(());
        for namespace in namespaces {
            let scope = self.labelled_in(namespace);
            let call = self.cluster.delete_collection(resource, &scope, &options);
            let result = with_deadline(self.deadline, call).await;
            first_failure = first_failure.and(ignore_not_found(result));
        }
        first_failure.and(self.delete_each(resource, by_name).await)
    }

    /// Deletes by name with a UID precondition, so that a new object with the same name is not deleted.
    async fn delete_each(
        &self,
        resource: &Arc<Resource>,
        objects: Vec<&ListedObject>,
    ) -> Result<(), ApiFailure> {
        let mut pending = objects.into_iter();
        let mut tasks = JoinSet::new();
        let mut first_failure = Ok(());
        loop {
            while tasks.len() < DELETE_CONCURRENCY
                && let Some(object) = pending.next()
            {
                let (cluster, resource) = (self.cluster.clone(), Arc::clone(resource));
                let (namespace, name) = (object.namespace.clone(), object.name.clone());
                let options = DeleteOptions {
                    uid: (!object.uid.is_empty()).then(|| object.uid.clone()),
                    ..delete_options(&resource)
                };
                let deadline = self.deadline;
                tasks.spawn(async move {
                    let call = cluster.delete(&resource, &namespace, &name, &options);
                    let result = with_deadline(deadline, call).await;
                    if result.is_ok() && resource.is("", "namespaces") {
                        shorten_pod_grace_periods(&cluster, &name, deadline).await;
                    }
                    ignore_not_found(result)
                });
            }
            match tasks.join_next().await {
                None => return first_failure,
                Some(Ok(result)) => first_failure = first_failure.and(result),
                // The task panicked. Continue with the other deletions.
                Some(Err(error)) => tracing::error!(%error, "deletion task failed"),
            }
        }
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
async fn shorten_pod_grace_periods(cluster: &Cluster, namespace: &str, deadline: Instant) {
    let pods = Resource {
        version: "v1".to_owned(),
        plural: "pods".to_owned(),
        kind: "Pod".to_owned(),
        namespaced: true,
        ..Resource::default()
    };
    let all_pods = Scope::namespace(namespace).labels(format!("!{UNUSED_LABEL}"));
    let options = delete_options(&pods);
    let call = cluster.delete_collection(&pods, &all_pods, &options);
    let deadline = deadline.min(Instant::now() + SHORTEN_GRACE_TIMEOUT);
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
