//! What a cleanup knows about a run, and which objects belong to that run.
//!
//! The objects of a run have three kinds of writers: the *session*, which sends the requests of set-ups and benchmarks; the
//! *loads* of this process; and *runners*, which are other processes that share a load. The *ledger* records the collections
//! in which each writer may have objects.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde_json::Value;

use crate::{
    access::{
        cleanup_scope::CleanupScope,
        field_managers,
        ledger::{Creations, Ledger, WHOLE_CLUSTER, Writer},
        load_objects::LoadObjects,
        run_id::{CREATED_BY_LABEL, GROUP_LABEL, RunId},
    },
    api::{FIELD_MANAGER, Resource, api_group_of},
    object_tracking::request_timing::RequestTimings,
};

/// The run label finds the objects of a run. This record distinguishes them from other objects with that label.
#[derive(Clone, Debug, Default)]
pub struct RunObjects {
    pub(super) ledger: Ledger,
    pub(super) origin: Origin,
    /// Namespaces that the run requested, with their UIDs once the server has created them.
    namespaces: BTreeMap<String, Option<String>>,
    /// Number of create requests without a response, per object. The server may still be executing them.
    pending_creations: BTreeMap<CreationKey, u32>,
    /// Objects that the server has created. If `None`, the run owns every new object with its label.
    created: Option<Arc<RequestTimings>>,
    /// The namespaces that the run uses but did not create. The run owns the labelled objects of any kind in them.
    /// [`WHOLE_CLUSTER`] stands for the cluster-scoped objects.
    pub(super) existing_namespaces: BTreeSet<String>,
    /// Whether an update by a load may have removed the run label from an object in `created`.
    pub(super) may_lose_label: bool,
    pub(super) loads: LoadObjects,
    /// Whether only the objects of a runner group count. The set-up and the load of the group have the same run label.
    pub(super) is_runner_group: bool,
    /// The aggregated APIs that were down when the run started, if that is known. The run has no objects in them.
    pub(super) unavailable_at_start: Option<BTreeSet<String>>,
}

/// Where the knowledge about a run comes from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Origin {
    /// The run cleans up after itself, so its ledger is complete.
    #[default]
    Run,
    /// Another process cleans up, and knows the namespaces of the run.
    Scope,
    /// Another process cleans up, and knows only the run ID.
    RunId,
}

/// Resource, namespace and name of a requested object. The name is empty if the server generates it.
type CreationKey = (String, String, String);

fn creation_key(resource: &Resource, namespace: &str, name: &str) -> CreationKey {
    (resource.to_string(), namespace.to_owned(), name.to_owned())
}

impl RunObjects {
    /// `created` receives the request timing of each object that the server creates.
    pub(crate) fn with_timings(created: Arc<RequestTimings>) -> Self {
        Self {
            created: Some(created),
            ..Self::default()
        }
    }

    /// For callers that know the kinds without having recorded them. Cluster-scoped kinds have an empty set of
    /// namespaces.
    pub fn from_kinds(kinds: impl IntoIterator<Item = (Arc<Resource>, BTreeSet<String>)>) -> Self {
        let mut objects = Self::default();
        for (resource, mut namespaces) in kinds {
            if namespaces.is_empty() {
                namespaces.insert(WHOLE_CLUSTER.to_owned());
            }
            for namespace in &namespaces {
                let ledger = &mut objects.ledger;
                ledger.record(Writer::Session, &resource, namespace, Creations::Possible);
            }
        }
        objects
    }

    /// For a run without a record: the objects with the run label in the whole cluster.
    pub(super) fn anywhere() -> Self {
        Self {
            origin: Origin::RunId,
            loads: LoadObjects {
                is_deletion_requested: true,
                may_create: true,
                ..LoadObjects::default()
            },
            ..Self::default()
        }
    }

    /// For a run without a record: the objects with the run label in a scope.
    pub fn in_scope(scope: &CleanupScope) -> Self {
        let ledger = scope.to_ledger();
        let namespaces = ledger.namespaces().map(|(name, _)| name.to_owned());
        Self {
            origin: Origin::Scope,
            created: Some(Arc::default()),
            existing_namespaces: namespaces.collect(),
            ledger,
            ..Self::anywhere()
        }
    }

    /// Like [`Self::in_scope`], if only the namespaces are known.
    pub fn in_namespaces(namespaces: &[String]) -> Self {
        Self::in_scope(&CleanupScope::from_lists(namespaces, &[], &[]))
    }

    /// Restricts the objects to those of a runner group.
    #[must_use]
    pub fn of_runner_group(self) -> Self {
        Self {
            is_runner_group: true,
            ..self
        }
    }

    #[must_use]
    pub fn with_loads(self, loads: LoadObjects) -> Self {
        Self { loads, ..self }
    }

    /// Treats every new object with the run label as owned, regardless of its UID; for runs without a plugin. The
    /// `deletecollection` permission is then sufficient in every namespace.
    #[must_use]
    pub fn owned_by_label(mut self) -> Self {
        self.created = None;
        self
    }

    /// Returns a label selector for the objects, which may also match objects that the run does not own.
    pub(crate) fn selector(&self, run: &RunId) -> String {
        let label = run.selector();
        if self.is_runner_group {
            format!("{label},{GROUP_LABEL}")
        } else {
            label
        }
    }

    /// Records an object before its creation is requested. `name` is empty if the server generates it.
    pub(crate) fn start_creation(&mut self, resource: &Resource, namespace: &str, name: &str) {
        let key = creation_key(resource, namespace, name);
        *self.pending_creations.entry(key).or_default() += 1;
        if resource.is("", "namespaces") && !name.is_empty() {
            self.namespaces.entry(name.to_owned()).or_default();
        }
    }

    /// Records that a create request has received its response.
    pub(crate) fn finish_creation(&mut self, resource: &Resource, namespace: &str, name: &str) {
        let key = creation_key(resource, namespace, name);
        if let Some(count) = self.pending_creations.get_mut(&key) {
            *count -= 1;
            if *count == 0 {
                self.pending_creations.remove(&key);
            }
        }
    }

    /// Records a namespace that the server has created.
    pub(crate) fn add_namespace(&mut self, name: &str, uid: &str) {
        self.namespaces
            .insert(name.to_owned(), Some(uid.to_owned()));
    }

    /// Returns the UID of the latest namespace that was created with this name.
    pub(crate) fn namespace_uid(&self, name: &str) -> Option<String> {
        self.namespaces.get(name).cloned().flatten()
    }

    /// Returns the namespaces that the run requested, whether or not they were created.
    pub(crate) fn namespaces(&self) -> impl Iterator<Item = &String> {
        self.namespaces.keys()
    }

    pub(crate) fn created_namespace(&self, name: &str) -> bool {
        self.namespaces.get(name).is_some_and(Option::is_some)
    }

    pub(crate) fn has_pending_creations(&self) -> bool {
        !self.pending_creations.is_empty()
    }

    /// Returns the kinds that the session has requested, with their namespaces.
    pub fn kinds(&self) -> BTreeMap<&Arc<Resource>, BTreeSet<String>> {
        let mut kinds = BTreeMap::<_, BTreeSet<_>>::new();
        for entry in self.ledger.entries_of(Writer::Session) {
            let namespaces = kinds.entry(entry.resource).or_default();
            namespaces.insert(entry.namespace.to_owned());
        }
        kinds
    }

    /// Returns whether the cleanup deletes the objects of a writer.
    pub(super) fn includes(&self, writer: Writer) -> bool {
        writer == Writer::Session || self.loads.is_deletion_requested
    }

    /// Returns whether the cleanup searches the whole cluster for every kind.
    pub(super) fn searches_all_kinds(&self) -> bool {
        let is_incomplete = (self.loads.has_runners && self.ledger.has_runner_collections())
            || self.ledger.has_unnamed_kinds();
        self.origin == Origin::RunId || (self.loads.is_deletion_requested && is_incomplete)
    }

    /// Returns whether the run has no objects in an aggregated API. The ledger lacks the objects in the run's namespaces, so
    /// the state of the API at the start is the better evidence.
    pub(super) fn has_no_objects_in(&self, api_service: &str) -> bool {
        match &self.unavailable_at_start {
            Some(apis) => apis.contains(api_service),
            None => (self.ledger.entries())
                .all(|entry| entry.resource.group != api_group_of(api_service)),
        }
    }

    /// Returns whether a cleanup has nothing to search for.
    pub fn is_empty(&self) -> bool {
        let needs_cleanup = |writer, may_have_objects| may_have_objects && self.includes(writer);
        let mut entries = self.ledger.entries();
        !entries.any(|entry| needs_cleanup(entry.writer, entry.may_have_objects))
            && !self.has_pending_creations()
            && self.existing_namespaces.is_empty()
            && !self.searches_all_kinds()
    }

    /// Returns false if the server rejected every object that the session requested.
    pub fn may_exist(&self) -> bool {
        let has_created = self
            .created
            .as_ref()
            .is_none_or(|created| created.has_recorded());
        has_created || self.has_pending_creations()
    }

    /// Returns whether an object with the run label must remain, for example because it belongs to a load.
    pub(crate) fn excludes(&self, resource: &Resource, metadata: &Value) -> bool {
        let namespace = metadata["namespace"].as_str().unwrap_or_default();
        let is_of_group = !metadata["labels"][GROUP_LABEL].is_null();
        if (self.is_runner_group && !is_of_group) || (self.loads.keeps_runner_group && is_of_group)
        {
            return true;
        }
        let is_of_load = || {
            !metadata["labels"][CREATED_BY_LABEL].is_null()
                || (self.ledger.is_used_by_loads(resource, namespace)
                    && !self.owns_by_record(resource, metadata))
        };
        !self.loads.is_deletion_requested && is_of_load()
    }

    /// Returns whether the run writes as this field manager. Only a run that may have runners accepts their names.
    pub(super) fn is_own_manager(&self, manager: &str) -> bool {
        let may_have_runners = self.origin != Origin::Run
            || self.loads.has_runners
            || self.ledger.has_runner_collections();
        manager == FIELD_MANAGER
            || self.loads.field_manager.as_deref() == Some(manager)
            || (may_have_runners && field_managers::is_default(manager))
    }

    /// Returns whether the run owns every new object with its label in this namespace.
    pub(crate) fn owns_all_in(&self, namespace: &str) -> bool {
        self.created.is_none() || self.created_namespace(namespace)
    }

    /// Returns when the session requested the object with this UID, or `None` if the session did not create it.
    pub(crate) fn creation_ns(&self, resource: &Resource, metadata: &Value) -> Option<u64> {
        let text = |key: &str| metadata[key].as_str().unwrap_or_default();
        let timing =
            self.created
                .as_ref()?
                .get(resource, text("namespace"), text("name"), text("uid"));
        timing.map(|timing| timing.sent_ns)
    }

    /// Returns whether a load or a runner may have created an object that has the run label.
    ///
    /// With runners, every kind counts: the ledger may miss a kind, and a runner group's own objects have the run label too.
    /// For a kind that the session created, a second label must show that the run label is not a copy from the session's objects.
    fn may_be_from_load(&self, resource: &Resource, metadata: &Value) -> bool {
        let has_label = |key: &str| !metadata["labels"][key].is_null();
        let namespace = metadata["namespace"].as_str().unwrap_or_default();
        self.ledger.is_used_by_loads(resource, namespace)
            || (self.loads.has_runners
                && (!self.ledger.is_session_kind(resource)
                    || has_label(CREATED_BY_LABEL)
                    || has_label(GROUP_LABEL)))
    }

    /// Returns whether the run created an object that has the run label, provided that the object is not older than
    /// the run.
    pub(crate) fn owns(&self, resource: &Resource, metadata: &Value) -> bool {
        let namespace = metadata["namespace"].as_str().unwrap_or_default();
        self.owns_by_record(resource, metadata)
            || self.existing_namespaces.contains(namespace)
            || (self.loads.is_deletion_requested && self.may_be_from_load(resource, metadata))
    }

    /// Returns whether the session has requested the object or its namespace.
    fn owns_by_record(&self, resource: &Resource, metadata: &Value) -> bool {
        let text = |key: &str| metadata[key].as_str().unwrap_or_default();
        let (namespace, name) = (text("namespace"), text("name"));
        let is_pending = |name: &str| {
            self.has_pending_creations()
                && self
                    .pending_creations
                    .contains_key(&creation_key(resource, namespace, name))
        };
        self.owns_all_in(namespace)
            || self.creation_ns(resource, metadata).is_some()
            || is_pending(name)
            || (!text("generateName").is_empty() && is_pending(""))
    }
}

#[cfg(test)]
mod tests;
