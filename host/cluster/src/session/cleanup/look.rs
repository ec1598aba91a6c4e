//! One look at one kind: lists the objects with the run's label, and deletes them.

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

/// No object has this label, so that its absence selects all objects.
const NOBODYS_LABEL: &str = "kperf-host.io/nobodys";
/// Longest wait for shortening the grace period of a namespace's pods.
const HURRY: Duration = Duration::from_secs(10);
/// Objects of a kind that are deleted by name at once.
const PARALLEL: usize = 16;

/// A kind, and the namespaces in which the run says it created it; empty = anywhere.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub(super) resource: Arc<Resource>,
    pub(super) namespaces: BTreeSet<String>,
    /// For the kind Namespace, which cannot be looked for in namespaces: names to ask for one by one.
    pub(super) names: BTreeSet<String>,
}

impl Target {
    /// True if the run created the kind in its own namespaces only.
    pub(super) fn is_within_own(&self, recorded: &RunObjects) -> bool {
        let mut namespaces = self.namespaces.iter();
        namespaces.all(|namespace| recorded.created_namespace(namespace))
    }
}

/// Objects with the run's label.
#[derive(Debug, Default)]
pub(super) struct Labelled {
    /// Created by the run.
    pub(super) ours: Vec<Found>,
    /// Not created by the run: `NAMESPACE/NAME` or `NAME`.
    pub(super) others: BTreeSet<String>,
}

/// What there was of one kind when it was deleted.
#[derive(Debug, Default)]
pub(super) struct Look {
    /// `None` if the kind could not be listed.
    pub(super) found: Option<Labelled>,
    pub(super) error: Option<ApiFailure>,
    /// True if another look would fail in the same way.
    pub(super) hopeless: bool,
}

/// True if the failure may be gone the next time.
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
    /// Without a record everything with the run's label is the run's.
    pub(super) recorded: Option<Arc<RunObjects>>,
    pub(super) until: Instant,
}

impl Looker {
    pub(super) async fn look_at(&self, target: &Target) -> Look {
        let found = match self.list(target).await {
            Ok(found) => found,
            // The kind itself is gone, and its objects with it.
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

    /// Lists the objects with the run's label in the whole cluster or, where that is forbidden, in the namespaces (for
    /// the kind Namespace: under the names) that the run recorded.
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
                    // With a namespace the rights in it may be gone as well.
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

    /// Checks the label again, although the server selected by it: no other object must ever be deleted.
    fn sort(&self, resource: &Resource, metadata: &Value, all: &mut Labelled) {
        if !self.run.owns(metadata) {
            return;
        }
        let is_ours = |recorded: &Arc<RunObjects>| recorded.owns(resource, metadata);
        let found = Found::new(metadata);
        if self.recorded.as_ref().is_none_or(is_ours) {
            all.ours.push(found);
        } else if metadata["ownerReferences"].is_null() {
            // An object with an owner may have the owner's labels, and is deleted with it.
            all.others.insert(full_name(&found.namespace, &found.name));
        }
    }

    async fn ask_to_go(&self, resource: &Arc<Resource>, found: &[Found]) -> Result<(), ApiFailure> {
        // The server does not delete namespaces by selector.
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

    /// Deletes by name and UID, so that a new object of the same name stays.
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
                // Only a panic ends a deletion here; the others go on.
                Some(Err(error)) => tracing::error!(%error, "a deletion was lost"),
            }
        }
    }
}

/// Gives pods one second to end instead of the usual half a minute.
fn options(resource: &Resource) -> DeleteOptions {
    DeleteOptions {
        grace_period_seconds: resource.is("", "pods").then_some(1),
        ..DeleteOptions::default()
    }
}

/// Shortens the grace period of all pods in a namespace that is being deleted, since the namespace stays until they are
/// gone. Where the user may not do that, pods keep their grace period.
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
        tracing::debug!(namespace, %failure, "the grace period of its pods was not shortened");
    }
}

fn tolerate_gone(result: Result<(), ApiFailure>) -> Result<(), ApiFailure> {
    match result {
        Err(failure) if failure.code == Code::NotFound => Ok(()),
        result => result,
    }
}
