//! Lists the objects of one kind, and decides which of them belong to the run.

use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    sync::Arc,
};

use serde_json::Value;
use tokio::time::Instant;

use super::{
    RunObjects,
    label_search::{fold_metadata, with_deadline},
    listed_object::ListedObject,
    targets::CleanupTarget,
};
use crate::{
    access::{
        load_objects::Containers,
        run_id::RunId,
        run_start::{RunStart, StartEvidence, was_labelled_later},
    },
    api::{ApiFailure, Cluster, Code, Resource, Scope},
};

/// Objects are named `NAMESPACE/NAME` or `NAME`.
#[derive(Clone, Debug, Default)]
pub(super) struct Listing {
    pub(super) owned: BTreeMap<String, ListedObject>,
    /// Other objects that the garbage collector deletes with those of the run. The cleanup waits for their finalizers,
    /// but never deletes them, because their owners can change at any time.
    pub(super) dependents: Vec<ListedObject>,
    /// Objects with the run label that the run did not create.
    pub(super) foreign: BTreeSet<String>,
    pub(super) evidence: StartEvidence,
    /// The run's namespaces in which the list was forbidden. Their objects are deleted with them.
    pub(super) forbidden_namespaces: BTreeSet<String>,
    /// Why the objects in one of several existing namespaces are missing.
    pub(super) denial: Option<ApiFailure>,
}

impl Listing {
    fn extend(&mut self, other: Self) {
        self.owned.extend(other.owned);
        self.foreign.extend(other.foreign);
        self.forbidden_namespaces.extend(other.forbidden_namespaces);
        self.evidence.merge(other.evidence);
        self.denial = other.denial.or(self.denial.take());
    }

    pub(super) fn disown_older_than(&mut self, start: RunStart) {
        let older = self.owned.extract_if(.., |_, object| {
            object.creation_ns.is_none() && start.is_after(object.creation_second)
        });
        self.foreign.extend(older.map(|(name, _)| name));
    }
}

/// Sends the requests of a cleanup.
#[derive(Clone, Debug)]
pub(super) struct Cleaner {
    pub(super) cluster: Cluster,
    pub(super) run: RunId,
    pub(super) recorded: Option<Arc<RunObjects>>,
    /// `start` and `containers` are derived from the first listing of all kinds.
    pub(super) start: RunStart,
    pub(super) containers: Arc<Containers>,
    /// Where to search for the dependents of the run's objects. An empty name stands for the whole cluster.
    pub(super) dependent_namespaces: Arc<BTreeSet<String>>,
    /// The run's objects and their dependents, including those that are gone.
    pub(super) run_uids: Arc<HashSet<String>>,
    /// The direct and indirect owners of the objects with finalizers that the search has found.
    pub(super) finalizer_owner_uids: Arc<HashSet<String>>,
    pub(super) deadline: Instant,
}

impl Cleaner {
    pub(super) async fn list(&self, target: &CleanupTarget) -> Result<Listing, ApiFailure> {
        match self.list_all_scopes(target).await {
            // The kind no longer exists, and neither do its objects.
            Err(failure) if failure.code == Code::NotFound => Ok(Listing::default()),
            result => result,
        }
    }

    async fn list_all_scopes(&self, target: &CleanupTarget) -> Result<Listing, ApiFailure> {
        let resource = &target.resource;
        let mut listing = Listing::default();
        for namespace in &target.contained_in {
            let contents = self.list_contents(resource, namespace).await?;
            for object in contents.into_iter().flatten() {
                if !self.needs_ordered_deletion(resource, &object) {
                    continue;
                }
                if self.containers.contains(resource, &object.namespace) {
                    listing.owned.insert(object.full_name(), object);
                } else {
                    listing.dependents.push(object);
                }
            }
        }
        if let Some((recorded, namespaces)) =
            self.recorded.as_ref().zip(target.recorded_in.as_ref())
        {
            listing.extend(self.list_recorded(target, namespaces, recorded).await?);
        }
        // A denied search of the whole cluster must not prevent the deletion of the recorded objects. Nor does it matter for
        // a kind that the loads create only in known namespaces, which are searched next.
        let is_search_optional = self.recorded.as_ref().is_some_and(|recorded| {
            let loads = recorded.loads();
            loads.is_partial && !(target.is_speculative && loads.covers(resource, ""))
        });
        let named_count = target.labelled_in.len() - usize::from(target.labelled_in.contains(""));
        let is_unused = |namespace: &str| {
            let recorded = self.recorded.as_ref();
            recorded.is_some_and(|run| !run.loads().has_used(resource, namespace))
        };
        for namespace in &target.labelled_in {
            match self.list_labelled(resource, namespace).await {
                Err(failure)
                    if failure.code == Code::Forbidden
                        && is_search_optional
                        && namespace.is_empty() =>
                {
                    let recorded = self.recorded.as_ref();
                    if recorded.is_some_and(|run| run.loads().needs_cluster_search(resource)) {
                        listing.denial = Some(failure);
                    }
                }
                // The runners had a grant for this collection, but have not used it.
                Err(failure)
                    if failure.code == Code::Forbidden
                        && !namespace.is_empty()
                        && is_unused(namespace) => {}
                // The objects in the other namespaces can still be deleted.
                Err(failure)
                    if failure.code == Code::Forbidden
                        && !namespace.is_empty()
                        && named_count > 1 =>
                {
                    listing.denial = Some(failure);
                }
                Ok(everywhere) if namespace.is_empty() => {
                    listing.extend(everywhere);
                    break;
                }
                listed => listing.extend(listed?),
            }
        }
        listing.disown_older_than(self.start);
        listing
            .dependents
            .retain(|object| !listing.owned.contains_key(&object.full_name()));
        Ok(listing)
    }

    /// Lists the objects with the run label cluster-wide. If that is forbidden, lists them in the recorded namespaces
    /// or, for the kind Namespace, fetches them by their recorded names.
    async fn list_recorded(
        &self,
        target: &CleanupTarget,
        namespaces: &BTreeSet<String>,
        recorded: &RunObjects,
    ) -> Result<Listing, ApiFailure> {
        let resource = &target.resource;
        let is_namespaces = resource.is("", "namespaces");
        let is_outside = namespaces
            .iter()
            .any(|namespace| !recorded.created_namespace(namespace));
        if recorded.may_lose_label() && !is_namespaces && is_outside {
            return self.list_by_namespace(target, namespaces, recorded).await;
        }
        let forbidden = match self.list_labelled(resource, "").await {
            Err(failure) if failure.code == Code::Forbidden => failure,
            result => return result,
        };
        if resource.namespaced && !namespaces.is_empty() {
            self.list_by_namespace(target, namespaces, recorded).await
        } else if is_namespaces && recorded.namespaces().next().is_some() {
            self.get_namespaces(resource, recorded).await
        } else if recorded.was_rejected(resource, "") {
            Ok(Listing::default())
        } else {
            Err(forbidden)
        }
    }

    /// Outside the run's own namespaces, also finds the objects that the run created and that have lost the run label.
    async fn list_by_namespace(
        &self,
        target: &CleanupTarget,
        namespaces: &BTreeSet<String>,
        recorded: &RunObjects,
    ) -> Result<Listing, ApiFailure> {
        let resource = &target.resource;
        let is_outside = |namespace: &String| !recorded.created_namespace(namespace);
        let mut listing = Listing::default();
        for namespace in namespaces {
            let listed = if recorded.may_lose_label() && is_outside(namespace) {
                self.list_in(resource, &Scope::namespace(namespace)).await
            } else {
                self.list_labelled(resource, namespace).await
            };
            match listed {
                Err(failure) if failure.code == Code::NotFound => {}
                Err(failure)
                    if failure.code == Code::Forbidden
                        && recorded.was_rejected(resource, namespace) => {}
                // The permissions in a namespace are deleted with it. This must not hide the objects in other namespaces.
                Err(failure)
                    if failure.code == Code::Forbidden
                        && !is_outside(namespace)
                        && !target.is_only_in_run_namespaces(recorded) =>
                {
                    listing.forbidden_namespaces.insert(namespace.clone());
                }
                Err(failure)
                    if failure.code == Code::Forbidden
                        && is_outside(namespace)
                        && namespaces.len() > 1 =>
                {
                    listing.denial = Some(failure);
                }
                listed => listing.extend(listed?),
            }
        }
        Ok(listing)
    }

    async fn get_namespaces(
        &self,
        resource: &Resource,
        recorded: &RunObjects,
    ) -> Result<Listing, ApiFailure> {
        let mut listing = Listing::default();
        for name in recorded.namespaces() {
            match with_deadline(self.deadline, self.cluster.get(resource, "", name)).await {
                Ok(object) => self.classify(resource, &object["metadata"], &mut listing),
                Err(failure) if failure.code == Code::NotFound => {}
                // The server has rejected the creation.
                Err(_)
                    if !recorded.created_namespace(name) && !recorded.has_pending_creations() => {}
                Err(failure) => return Err(failure),
            }
        }
        Ok(listing)
    }

    async fn list_labelled(
        &self,
        resource: &Resource,
        namespace: &str,
    ) -> Result<Listing, ApiFailure> {
        let scope = Scope::namespace(namespace).labels(self.run.selector());
        self.list_in(resource, &scope).await
    }

    async fn list_in(&self, resource: &Resource, scope: &Scope) -> Result<Listing, ApiFailure> {
        let add =
            |listing: &mut Listing, metadata: &Value| self.classify(resource, metadata, listing);
        fold_metadata(&self.cluster, resource, scope, self.deadline, add).await
    }

    /// Checks the label even if the server selected by it, because a server that ignores the selector must not cause a
    /// deletion.
    fn classify(&self, resource: &Resource, metadata: &Value, listing: &mut Listing) {
        let recorded = self.recorded.as_deref();
        let creation_ns = recorded.and_then(|recorded| recorded.creation_ns(resource, metadata));
        let has_label = self.run.is_label_of(metadata);
        let is_excluded = || recorded.is_some_and(|recorded| recorded.excludes(resource, metadata));
        if creation_ns.is_none() && (!has_label || is_excluded()) {
            return;
        }
        listing
            .evidence
            .add(&self.run, resource, metadata, creation_ns.is_some());
        let mut object = ListedObject::new(&self.run, metadata);
        object.creation_ns = creation_ns;
        let is_copy = creation_ns.is_none() && was_labelled_later(metadata);
        if !is_copy && recorded.is_none_or(|recorded| recorded.owns(resource, metadata)) {
            listing.owned.insert(object.full_name(), object);
        } else if is_copy || object.owner_uids.is_empty() {
            // A dependent object may inherit its owner's labels, and is deleted with its owner.
            listing.foreign.insert(object.full_name());
        }
    }
}
