//! One cleanup pass over one kind: lists the objects with the run label and deletes them.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use serde_json::Value;
use tokio::{task::JoinSet, time::Instant};

use super::{
    RunObjects,
    found::Found,
    search::{fold_metadata, timely},
};
use crate::{
    access::run::RunId,
    api::{ApiFailure, Cluster, Code, DeleteOptions, Resource, Scope, json::full_name},
};

/// No object has this label, so a selector for its absence matches all objects.
const NOBODYS_LABEL: &str = "kperf-host.io/nobodys";
/// Timeout for the request that shortens the grace period of a namespace's pods.
const HURRY: Duration = Duration::from_secs(10);
/// Maximum number of concurrent deletions by name, per kind.
const PARALLEL: usize = 16;

/// A kind to clean up, and the namespaces in which the run recorded it; empty = all namespaces.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub(super) resource: Arc<Resource>,
    pub(super) namespaces: BTreeSet<String>,
    /// For the kind Namespace, which is cluster-scoped: the names to fetch individually.
    pub(super) names: BTreeSet<String>,
}

impl Target {
    /// Returns whether the run created the kind only in its own namespaces.
    pub(super) fn is_within_own(&self, recorded: &RunObjects) -> bool {
        let mut namespaces = self.namespaces.iter();
        namespaces.all(|namespace| recorded.created_namespace(namespace))
    }
}

/// Objects with the run label.
#[derive(Debug, Default)]
pub(super) struct Labelled {
    /// Created by the run.
    pub(super) ours: Vec<Found>,
    /// Not created by the run, as `NAMESPACE/NAME` or `NAME`.
    pub(super) others: BTreeSet<String>,
}

/// The result of one pass over one kind.
#[derive(Debug, Default)]
pub(super) struct Look {
    /// `None` if the kind could not be listed.
    pub(super) found: Option<Labelled>,
    pub(super) error: Option<ApiFailure>,
    /// Whether another pass would fail in the same way.
    pub(super) hopeless: bool,
}

/// Returns whether a retry may succeed.
pub(super) fn is_passing(failure: &ApiFailure) -> bool {
    matches!(
        failure.code,
        Code::Throttled | Code::Timeout | Code::Unreachable | Code::Conflict
    ) || failure.status >= 500
        || failure.status == 410
}

#[derive(Clone, Debug)]
pub(super) struct Looker {
    pub(super) cluster: Cluster,
    pub(super) run: RunId,
    /// Without a record, the run owns every object with its label.
    pub(super) recorded: Option<Arc<RunObjects>>,
    pub(super) until: Instant,
}

impl Looker {
    pub(super) async fn look_at(&self, target: &Target) -> Look {
        let found = match self.list(target).await {
            Ok(found) => found,
            // The kind no longer exists, and neither do its objects.
            Err(failure) if failure.code == Code::NotFound => Labelled::default(),
            Err(failure) => {
                return Look {
                    hopeless: !is_passing(&failure),
                    error: Some(failure),
                    found: None,
                };
            }
        };
        let mut look = Look::default();
        if let Err(failure) = self.ask_to_go(&target.resource, &found.ours).await {
            look.hopeless = !is_passing(&failure);
            look.error = Some(failure);
        }
        look.found = Some(found);
        look
    }

    /// Lists the objects with the run label cluster-wide. If that is forbidden, lists them in the namespaces that the
    /// run recorded or, for the kind Namespace, fetches them by their recorded names.
    async fn list(&self, target: &Target) -> Result<Labelled, ApiFailure> {
        let resource = &target.resource;
        let forbidden = match self.list_in(resource, "").await {
            Err(failure) if failure.code == Code::Forbidden => failure,
            found => return found,
        };
        let mut all = Labelled::default();
        if resource.namespaced && !target.namespaces.is_empty() {
            for namespace in &target.namespaces {
                match self.list_in(resource, namespace).await {
                    // The permissions in a namespace may have been deleted with it.
                    Err(gone) if gone.code == Code::NotFound => {}
                    found => {
                        let found = found?;
                        all.ours.extend(found.ours);
                        all.others.extend(found.others);
                    }
                }
            }
        } else if !target.names.is_empty() {
            for name in &target.names {
                match timely(self.until, self.cluster.get(resource, "", name)).await {
                    Ok(object) => self.sort(resource, &object["metadata"], &mut all),
                    Err(gone) if gone.code == Code::NotFound => {}
                    Err(failure) => return Err(failure),
                }
            }
        } else {
            return Err(forbidden);
        }
        Ok(all)
    }

    async fn list_in(&self, resource: &Resource, namespace: &str) -> Result<Labelled, ApiFailure> {
        let scope = self.labelled_in(namespace);
        let add = |found: &mut Labelled, metadata: &Value| self.sort(resource, metadata, found);
        fold_metadata(&self.cluster, resource, &scope, self.until, add).await
    }

    fn labelled_in(&self, namespace: &str) -> Scope {
        Scope::namespace(namespace).labels(self.run.selector())
    }

    /// Classifies an object as owned or foreign. Checks the label again although the server selected by it, because an
    /// object without the label must never be deleted.
    fn sort(&self, resource: &Resource, metadata: &Value, all: &mut Labelled) {
        if !self.run.owns(metadata) {
            return;
        }
        let is_ours = |recorded: &Arc<RunObjects>| recorded.owns(resource, metadata);
        let found = Found::new(metadata);
        if self.recorded.as_ref().is_none_or(is_ours) {
            all.ours.push(found);
        } else if metadata["ownerReferences"].is_null() {
            // A dependent object may inherit its owner's labels, and is deleted with its owner.
            all.others.insert(full_name(&found.namespace, &found.name));
        }
    }

    async fn ask_to_go(&self, resource: &Arc<Resource>, found: &[Found]) -> Result<(), ApiFailure> {
        // Namespaces cannot be deleted by selector.
        let can_select = resource.can("deletecollection") && !resource.is("", "namespaces");
        let is_selected = |object: &&Found| {
            let recorded = self.recorded.as_ref();
            can_select && recorded.is_none_or(|recorded| recorded.owns_all_in(&object.namespace))
        };
        let staying = found.iter().filter(|object| !object.leaving);
        let (selected, others): (Vec<&Found>, Vec<&Found>) = staying.partition(is_selected);
        let namespaces: BTreeSet<&str> = selected.iter().map(|o| o.namespace.as_str()).collect();
        let options = options(resource);
        let mut first_failure = Ok(());
        for namespace in namespaces {
            let scope = self.labelled_in(namespace);
            let call = self.cluster.delete_collection(resource, &scope, &options);
            let result = timely(self.until, call).await;
            first_failure = first_failure.and(tolerate_gone(result));
        }
        first_failure.and(self.delete_each(resource, others).await)
    }

    /// Deletes by name with a UID precondition, so that a new object with the same name is not deleted.
    async fn delete_each(
        &self,
        resource: &Arc<Resource>,
        objects: Vec<&Found>,
    ) -> Result<(), ApiFailure> {
        let mut next = objects.into_iter();
        let mut deleting = JoinSet::new();
        let mut first_failure = Ok(());
        loop {
            while deleting.len() < PARALLEL
                && let Some(object) = next.next()
            {
                let (cluster, resource) = (self.cluster.clone(), Arc::clone(resource));
                let (namespace, name) = (object.namespace.clone(), object.name.clone());
                let options = DeleteOptions {
                    uid: (!object.uid.is_empty()).then(|| object.uid.clone()),
                    ..options(&resource)
                };
                let until = self.until;
                deleting.spawn(async move {
                    let call = cluster.delete(&resource, &namespace, &name, &options);
                    let asked = timely(until, call).await;
                    if asked.is_ok() && resource.is("", "namespaces") {
                        hurry_pods(&cluster, &name, until).await;
                    }
                    tolerate_gone(asked)
                });
            }
            match deleting.join_next().await {
                None => return first_failure,
                Some(Ok(result)) => first_failure = first_failure.and(result),
                // The task panicked. Continue with the other deletions.
                Some(Err(error)) => tracing::error!(%error, "deletion task failed"),
            }
        }
    }
}

/// Gives pods a grace period of one second instead of the default 30 seconds.
fn options(resource: &Resource) -> DeleteOptions {
    DeleteOptions {
        grace_period_seconds: resource.is("", "pods").then_some(1),
        ..DeleteOptions::default()
    }
}

/// Shortens the grace period of all pods in a terminating namespace, which cannot be removed until they are gone. If
/// the user lacks the permission, the pods keep their grace period.
async fn hurry_pods(cluster: &Cluster, namespace: &str, until: Instant) {
    let pods = Resource {
        version: "v1".to_owned(),
        plural: "pods".to_owned(),
        kind: "Pod".to_owned(),
        namespaced: true,
        ..Resource::default()
    };
    let all = Scope::namespace(namespace).labels(format!("!{NOBODYS_LABEL}"));
    let options = options(&pods);
    let call = cluster.delete_collection(&pods, &all, &options);
    let until = until.min(Instant::now() + HURRY);
    if let Err(failure) = timely(until, call).await {
        tracing::debug!(namespace, %failure, "cannot shorten the grace period of the namespace's pods");
    }
}

fn tolerate_gone(result: Result<(), ApiFailure>) -> Result<(), ApiFailure> {
    match result {
        Err(failure) if failure.code == Code::NotFound => Ok(()),
        result => result,
    }
}
