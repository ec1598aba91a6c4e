//! Lists the objects of one kind, and decides which of them belong to the run.
//!
//! The *contents* are the objects in the run's CRDs and namespaces, which need not have the run label.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde_json::Value;
use tokio::time::Instant;

use super::{
    RunObjects,
    content_search::ContentFilter,
    gap::Gap,
    label_search::{fold_pages, with_deadline},
    listed_object::{ListedObject, Status},
    targets::{ListScope, Target},
    wave::is_namespace,
};
use crate::{
    access::{
        field_managers::Creator,
        ledger::WHOLE_CLUSTER,
        run_id::RunId,
        run_start::{RunStart, StartEvidence, was_labelled_later},
    },
    api::{ApiFailure, Cluster, Code, Pager, Resource, Scope},
};

/// Objects are named `NAMESPACE/NAME` or `NAME`.
#[derive(Clone, Debug, Default)]
pub(super) struct Listing {
    pub(super) owned: BTreeMap<String, ListedObject>,
    /// Other objects that the garbage collector deletes with those of the run.
    pub(super) dependents: Vec<ListedObject>,
    /// Objects with the run label that the run did not create.
    pub(super) foreign: BTreeSet<String>,
    pub(super) evidence: StartEvidence,
    /// The namespaces that were listed.
    pub(super) listed: BTreeSet<String>,
    /// The failed lists, by namespace.
    pub(super) gaps: BTreeMap<String, Gap>,
}

impl Listing {
    /// Adds the objects that the list of one namespace has found.
    fn extend(&mut self, other: Self) {
        self.owned.extend(other.owned);
        self.foreign.extend(other.foreign);
        self.evidence.merge(other.evidence);
    }

    /// Reclassifies the objects that are older than the run as foreign, unless the session has recorded their creation.
    pub(super) fn disown_older_than(&mut self, start: RunStart) {
        let older = self.owned.extract_if(.., |_, object| {
            object.creation_ns.is_none() && start.is_after(object.creation_second)
        });
        self.foreign.extend(older.map(|(name, _)| name));
    }

    /// Returns whether the objects in a namespace are unknown.
    pub(super) fn has_gap_in(&self, namespace: &str) -> bool {
        self.gaps.contains_key(namespace)
            || (self.gaps.contains_key(WHOLE_CLUSTER) && !self.listed.contains(namespace))
    }
}

/// Sends the requests of a cleanup.
#[derive(Clone, Debug)]
pub(super) struct Cleaner {
    pub(super) cluster: Cluster,
    pub(super) run: RunId,
    pub(super) objects: Arc<RunObjects>,
    /// Derived from the first listing of all kinds.
    pub(super) start: RunStart,
    pub(super) contents: Arc<ContentFilter>,
    pub(super) deadline: Instant,
}

impl Cleaner {
    pub(super) fn until(&self, deadline: Instant) -> Self {
        Self {
            deadline,
            ..self.clone()
        }
    }

    /// Reads an object's metadata, and determines who created the object.
    pub(super) fn to_listed(&self, resource: &Resource, metadata: &Value) -> ListedObject {
        let mut object = ListedObject::new(&self.run, metadata);
        let is_own_manager = |manager: &str| self.objects.is_own_manager(manager);
        object.creator = match self.objects.creation_ns(resource, metadata) {
            Some(_) => Creator::Run,
            None if !object.is_selectable
                && !self.may_have_unlabelled_objects(&object.namespace) =>
            {
                Creator::Other
            }
            None => Creator::from_metadata(&self.run, metadata, is_own_manager),
        };
        object
    }

    fn may_have_unlabelled_objects(&self, namespace: &str) -> bool {
        namespace == WHOLE_CLUSTER
            || self.objects.existing_namespaces.contains(namespace)
            || self.contents.shared_namespaces.contains(namespace)
    }

    pub(super) async fn list(&self, target: &Target) -> Listing {
        let mut listing = Listing::default();
        self.list_scopes(target, &mut listing).await;
        for namespace in &target.content_scopes {
            match self.list_contents(&target.resource, namespace).await {
                Ok(contents) => {
                    self.add_contents(&target.resource, contents, &mut listing);
                    listing.listed.insert(namespace.clone());
                }
                // The permissions in a namespace may be deleted with it.
                Err(failure) if failure.code == Code::Forbidden => {}
                Err(failure) => drop(
                    listing
                        .gaps
                        .insert(namespace.clone(), Gap::in_ledger(failure)),
                ),
            }
        }
        listing.disown_older_than(self.start);
        listing
    }

    async fn list_scopes(&self, target: &Target, listing: &mut Listing) {
        let resource = &target.resource;
        // Only a denial is specific to a namespace. After any other failure, further requests would fail too.
        let mut outage: Option<ApiFailure> = None;
        for (namespace, &scope) in &target.scopes {
            // The list of the whole cluster has already found all objects with the run label.
            if listing.listed.contains(WHOLE_CLUSTER) && !scope.is_unfiltered {
                continue;
            }
            let listed = match &outage {
                Some(failure) => Err(failure.clone()),
                None => self.list_scope(resource, namespace, scope).await,
            };
            match listed {
                Ok(found) => {
                    listing.extend(found);
                    listing.listed.insert(namespace.clone());
                }
                Err(failure) => {
                    outage =
                        Some(failure.clone()).filter(|failure| failure.code != Code::Forbidden);
                    let gap = self.assess(resource, namespace, scope.is_in_ledger, failure);
                    listing.gaps.insert(namespace.clone(), gap.await);
                }
            }
        }
    }

    async fn list_scope(
        &self,
        resource: &Resource,
        namespace: &str,
        list_scope: ListScope,
    ) -> Result<Listing, ApiFailure> {
        let mut scope = Scope::namespace(namespace);
        if !list_scope.is_unfiltered {
            scope = scope.labels(self.run.selector());
        }
        // The status of a namespace shows why it is still terminating.
        let pager = match is_namespace(resource) {
            true => Pager::for_objects(resource, &scope)?,
            false => Pager::for_metadata(resource, &scope)?,
        };
        let add = |listing: &mut Listing, object: &Value| self.classify(resource, object, listing);
        match fold_pages(&self.cluster, pager, self.deadline, add).await {
            // The kind no longer exists, and neither do its objects.
            Err(failure) if failure.code == Code::NotFound => Ok(Listing::default()),
            Err(failure)
                if failure.code == Code::Forbidden
                    && is_namespace(resource)
                    && self.objects.namespaces().next().is_some() =>
            {
                self.get_namespaces(resource).await
            }
            result => result,
        }
    }

    /// Fetches the run's namespaces by their recorded names.
    async fn get_namespaces(&self, resource: &Resource) -> Result<Listing, ApiFailure> {
        let mut listing = Listing::default();
        for name in self.objects.namespaces() {
            match with_deadline(self.deadline, self.cluster.get(resource, "", name)).await {
                Ok(object) => self.classify(resource, &object, &mut listing),
                Err(failure) if failure.code == Code::NotFound => {}
                // The server has rejected the creation of this namespace, so the failure hides no object of the run.
                Err(_)
                    if !self.objects.created_namespace(name)
                        && !self.objects.has_pending_creations() => {}
                Err(failure) => return Err(failure),
            }
        }
        Ok(listing)
    }

    /// Adds an object to the listing as owned or foreign, or ignores it. Checks the label even if the server selected by it,
    /// because a server that ignores the selector must not cause a deletion.
    fn classify(&self, resource: &Resource, listed: &Value, listing: &mut Listing) {
        let metadata = &listed["metadata"];
        let creation_ns = self.objects.creation_ns(resource, metadata);
        let has_label = self.run.is_label_of(metadata);
        if creation_ns.is_none() && (!has_label || self.objects.excludes(resource, metadata)) {
            return;
        }
        let mut object = self.to_listed(resource, metadata);
        if object.creator != Creator::Other {
            listing
                .evidence
                .add(&self.run, resource, metadata, creation_ns.is_some());
        }
        object.creation_ns = creation_ns;
        if is_namespace(resource) {
            object.read_namespace_status(listed);
        }
        let has_copied_label = creation_ns.is_none() && was_labelled_later(metadata);
        if !has_copied_label && self.objects.owns(resource, metadata) {
            listing.owned.insert(object.full_name(), object);
        } else if has_copied_label || object.owner_uids.is_empty() {
            // A dependent object may inherit its owner's labels, and is deleted with its owner.
            listing.foreign.insert(object.full_name());
        }
    }

    /// Adds the contents that the listing lacks: as owned objects, or as dependents that the cleanup only observes.
    fn add_contents(
        &self,
        resource: &Resource,
        contents: Vec<ListedObject>,
        listing: &mut Listing,
    ) {
        for mut object in contents {
            let name = object.full_name();
            let is_foreign = listing.foreign.contains(&name)
                && !self
                    .contents
                    .containers
                    .namespaces
                    .contains(&object.namespace);
            if is_foreign
                || listing.owned.contains_key(&name)
                || !self.contents.selects(resource, &object)
            {
                continue;
            }
            if self.contents.contains(resource, &object) {
                object.creator = Creator::Run;
                listing.owned.insert(name, object);
            } else {
                if object.status == Status::Due {
                    object.status = Status::Observed;
                }
                listing.dependents.push(object);
            }
        }
    }
}
