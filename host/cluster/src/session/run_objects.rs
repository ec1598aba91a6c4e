use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde_json::Value;

use crate::{
    access::{
        cleanup_scope::{ScopeSnapshot, collection_key},
        grant::Grant,
        load_objects::LoadObjects,
        run_id::{CREATED_BY_LABEL, GROUP_LABEL, RunId},
    },
    api::Resource,
    object_tracking::request_timing::RequestTimings,
};

/// The kinds that a run created, and in which namespaces. The objects themselves are found by the run label; their UIDs
/// distinguish them from other objects with that label.
#[derive(Clone, Debug, Default)]
pub struct RunObjects {
    /// Each kind appears once, in the version in which the run first created it. The list is short.
    kinds: Vec<(Arc<Resource>, BTreeSet<String>)>,
    /// The names of the kinds of which the server has accepted a creation.
    created_kinds: BTreeSet<String>,
    /// The collections in which the server has accepted a creation, as in [`collection_key`].
    accepted_collections: BTreeSet<String>,
    /// Likewise for a rejected creation.
    rejected_collections: BTreeSet<String>,
    /// Namespaces that the run requested, with their UIDs once the server has created them.
    namespaces: BTreeMap<String, Option<String>>,
    /// Number of create requests without a response, per object. The server may still be executing them.
    pending_creations: BTreeMap<CreationKey, u32>,
    /// Objects that the server has created. If `None`, the run owns every new object with its label.
    created: Option<Arc<RequestTimings>>,
    /// The namespaces that the run uses but did not create. In them, the run also owns the labelled objects of its loads.
    /// An empty name stands for the cluster-scoped objects.
    existing_namespaces: BTreeSet<String>,
    /// The existing namespaces in which the run is not known to have objects.
    optional_namespaces: BTreeSet<String>,
    /// The collections that the cleanup must be able to list, as in [`collection_key`].
    expected_collections: BTreeSet<String>,
    /// Whether nothing is known about the run except `existing_namespaces` and `expected_collections`.
    has_unknown_kinds: bool,
    /// Whether an update by a load may have removed the run label from an object in `created`.
    may_lose_label: bool,
    /// Loads bypass the session, and record only their collections.
    loads: LoadObjects,
    /// Whether only the objects of a runner group count. The set-up and the load of the group have the same run label.
    is_runner_group: bool,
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

    /// Restricts the objects to those of a runner group.
    #[must_use]
    pub fn of_runner_group(self) -> Self {
        Self {
            is_runner_group: true,
            ..self
        }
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

    /// For callers that know the kinds without having recorded them. Cluster-scoped kinds have an empty set of
    /// namespaces.
    pub fn from_kinds(kinds: impl IntoIterator<Item = (Arc<Resource>, BTreeSet<String>)>) -> Self {
        Self {
            kinds: kinds.into_iter().collect(),
            ..Self::default()
        }
    }

    /// For a run without a record: the objects with the run label in these namespaces. An empty name stands for the
    /// cluster-scoped objects.
    pub fn in_namespaces(namespaces: &[String]) -> Self {
        let mut existing_namespaces = BTreeSet::new();
        existing_namespaces.extend(namespaces.iter().cloned());
        Self {
            existing_namespaces,
            has_unknown_kinds: true,
            may_lose_label: true,
            loads: LoadObjects {
                is_deletion_requested: true,
                ..LoadObjects::default()
            },
            ..Self::with_timings(Arc::default())
        }
    }

    /// Like [`Self::in_namespaces`], for the scope that the run has announced.
    pub fn in_scope(scope: &ScopeSnapshot) -> Self {
        let mut objects = Self::in_namespaces(&[]);
        let of_collections =
            (scope.collections.iter()).filter_map(|key| Some(key.split_once('/')?.0));
        let named = scope
            .included
            .iter()
            .chain(&scope.denied)
            .map(String::as_str);
        for namespace in named.chain(of_collections) {
            objects.existing_namespaces.insert(namespace.to_owned());
        }
        objects.expected_collections.clone_from(&scope.collections);
        objects.with_optional_namespaces(&|name| !scope.included.contains(name))
    }

    #[must_use]
    pub fn with_loads(self, loads: LoadObjects) -> Self {
        Self { loads, ..self }
    }

    /// Lets the cleanup skip the selected existing namespaces if the user may neither list nor create any kind in them.
    #[must_use]
    pub fn with_optional_namespaces(mut self, is_optional: &dyn Fn(&str) -> bool) -> Self {
        for name in &self.existing_namespaces {
            if is_optional(name) {
                self.optional_namespaces.insert(name.clone());
            }
        }
        self
    }

    pub(crate) fn is_optional(&self, namespace: &str) -> bool {
        self.optional_namespaces.contains(namespace)
    }

    /// Returns the resources that a run without a record is known to have requested in a namespace.
    pub(crate) fn expected_resources(&self, namespace: &str) -> impl Iterator<Item = &str> {
        let keys = self.expected_collections.iter();
        keys.filter_map(move |key| key.strip_prefix(namespace)?.strip_prefix('/'))
    }

    pub(crate) fn loads(&self) -> &LoadObjects {
        &self.loads
    }

    /// Returns whether an object with the run label must remain, for example because it belongs to a load.
    pub(crate) fn excludes(&self, resource: &Resource, metadata: &Value) -> bool {
        let namespace = metadata["namespace"].as_str().unwrap_or_default();
        let is_of_group = !metadata["labels"][GROUP_LABEL].is_null();
        if (self.is_runner_group && !is_of_group) || (self.loads.keeps_runner_group && is_of_group)
        {
            return true;
        }
        !self.loads.is_deletion_requested
            && (!metadata["labels"][CREATED_BY_LABEL].is_null()
                || (self.loads.covers(resource, namespace) && !self.owns(resource, metadata)))
    }

    /// Returns whether the cleanup deletes the objects of the loads too.
    fn includes_loads(&self) -> bool {
        self.loads.is_deletion_requested
            && (self.loads.is_partial || !self.loads.labelled.is_empty())
    }

    pub(crate) fn expect_unlabelled_updates(&mut self, existing_namespace: Option<&str>) {
        self.existing_namespaces
            .extend(existing_namespace.map(str::to_owned));
        self.may_lose_label = true;
    }

    pub(crate) fn existing_namespaces(&self) -> &BTreeSet<String> {
        &self.existing_namespaces
    }

    /// Returns whether the run may have objects of any kind, because it has no record.
    pub(crate) fn has_unknown_kinds(&self) -> bool {
        self.has_unknown_kinds
    }

    /// Returns the namespaces of all objects, or `None` if the run also has namespaces or other cluster-scoped objects.
    pub fn confining_namespaces(&self) -> Option<BTreeSet<String>> {
        let mut namespaces = self.existing_namespaces.clone();
        // The command for existing namespaces also deletes the objects of the loads, so it must name all of theirs.
        if self.includes_loads() || !(namespaces.is_empty() || self.loads.labelled.is_empty()) {
            namespaces.extend(self.loads.confining_namespaces()?);
        }
        if namespaces.is_empty() {
            return None;
        }
        for (resource, recorded) in &self.kinds {
            let used = recorded
                .iter()
                .filter(|name| !self.was_rejected(resource, name));
            namespaces.extend(used.cloned());
        }
        (!namespaces.contains("")).then_some(namespaces)
    }

    /// Returns the namespaces in which the loads create the kind, apart from those that the run has created.
    pub(crate) fn load_namespaces(&self, resource: &Resource) -> BTreeSet<String> {
        (self.loads.namespaces())
            .filter(|name| {
                resource.namespaced
                    && !self.created_namespace(name)
                    && self.loads.covers(resource, name)
            })
            .map(str::to_owned)
            .collect()
    }

    /// Returns whether the requests of runners name this kind, outside the namespaces that the run has created.
    pub(crate) fn is_created_by_runners(&self, resource: &Resource) -> bool {
        let namespaces = self.load_namespaces(resource);
        let grants = self.loads.runner_grants.iter();
        let mut requests = grants
            .filter(|grant| !grant.is_run_scoped())
            .flat_map(Grant::requests);
        let has_unexpanded_grant = |name: &String| self.loads.has_unexpanded_grant(resource, name);
        self.loads.needs_cluster_search(resource)
            || namespaces.iter().any(has_unexpanded_grant)
            || requests.any(|request| {
                resource.is(request.group, request.resource)
                    && request
                        .namespace
                        .is_some_and(|name| namespaces.contains(name))
            })
    }

    pub(crate) fn may_lose_label(&self) -> bool {
        self.may_lose_label
    }

    /// Treats every new object with the run label as owned, regardless of its UID; for runs without a plugin. The
    /// `deletecollection` permission is then sufficient in every namespace.
    #[must_use]
    pub fn owned_by_label(mut self) -> Self {
        self.created = None;
        self
    }

    /// `namespace` is empty for cluster-scoped kinds.
    pub(crate) fn add(&mut self, resource: &Arc<Resource>, namespace: &str) {
        let existing = self
            .kinds
            .iter_mut()
            .find(|(existing, _)| existing.is(&resource.group, &resource.plural));
        if let Some((_, namespaces)) = existing {
            if !namespaces.contains(namespace) {
                namespaces.insert(namespace.to_owned());
            }
        } else {
            let namespaces = BTreeSet::from([namespace.to_owned()]);
            self.kinds.push((Arc::clone(resource), namespaces));
        }
    }

    /// Records a namespace before the server creates it. Ignores an empty name, which the server has yet to generate.
    pub(crate) fn add_requested_namespace(&mut self, name: &str) {
        if !name.is_empty() {
            self.namespaces.entry(name.to_owned()).or_default();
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

    /// Records that a create request is being sent.
    pub(crate) fn start_creation(&mut self, resource: &Resource, namespace: &str, name: &str) {
        let key = creation_key(resource, namespace, name);
        *self.pending_creations.entry(key).or_default() += 1;
    }

    /// Records that a create request has received its response.
    pub(crate) fn finish_creation(
        &mut self,
        resource: &Resource,
        namespace: &str,
        name: &str,
        is_created: bool,
    ) {
        let key = creation_key(resource, namespace, name);
        if is_created && !self.created_kinds.contains(&key.0) {
            self.created_kinds.insert(key.0.clone());
        }
        let collections = if is_created {
            &mut self.accepted_collections
        } else {
            &mut self.rejected_collections
        };
        collections.insert(collection_key(resource, namespace));
        if let Some(count) = self.pending_creations.get_mut(&key) {
            *count -= 1;
            if *count == 0 {
                self.pending_creations.remove(&key);
            }
        }
    }

    /// Returns whether the session, or a load whose objects are deleted, has probably created an object of this kind.
    pub(crate) fn has_created(&self, resource: &Resource) -> bool {
        let name = resource.to_string();
        let is_from_load = |namespace| self.loads.covers(resource, namespace);
        self.created_kinds.contains(&name)
            || self
                .pending_creations
                .keys()
                .any(|(kind, ..)| *kind == name)
            || (self.loads.is_deletion_requested && self.loads.namespaces().any(is_from_load))
    }

    /// Returns whether the server has rejected every object of this kind that the session requested in the namespace.
    pub(crate) fn was_rejected(&self, resource: &Resource, namespace: &str) -> bool {
        let (key, name) = (collection_key(resource, namespace), resource.to_string());
        let mut pending = self.pending_creations.keys();
        self.rejected_collections.contains(&key)
            && !self.accepted_collections.contains(&key)
            && !pending.any(|(kind, pending_in, _)| *kind == name && pending_in == namespace)
    }

    pub fn is_empty(&self) -> bool {
        self.kinds.is_empty() && self.existing_namespaces.is_empty() && !self.includes_loads()
    }

    /// Returns false if the server rejected every object that the session requested.
    pub fn may_exist(&self) -> bool {
        let has_created = self
            .created
            .as_ref()
            .is_none_or(|created| !created.is_empty());
        has_created || self.has_pending_creations()
    }

    pub fn kinds(&self) -> impl Iterator<Item = (&Arc<Resource>, &BTreeSet<String>)> {
        self.kinds
            .iter()
            .map(|(resource, namespaces)| (resource, namespaces))
    }

    /// Returns the namespaces in which the run created the kind, in any version.
    pub(crate) fn namespaces_for(&self, resource: &Resource) -> Vec<String> {
        self.kinds
            .iter()
            .filter(|(existing, _)| existing.is(&resource.group, &resource.plural))
            .flat_map(|(_, namespaces)| namespaces.iter().cloned())
            .collect()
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

    /// The record of runners may miss a kind, and a group's own objects have the run label too. For a kind that the session
    /// created, a second label must show that the run label is not a copy from the session's objects.
    fn may_be_from_load(&self, resource: &Resource, metadata: &Value) -> bool {
        let has_label = |key: &str| !metadata["labels"][key].is_null();
        let is_session_kind = self
            .kinds()
            .any(|(kind, _)| kind.is(&resource.group, &resource.plural));
        self.loads
            .covers(resource, metadata["namespace"].as_str().unwrap_or_default())
            || (self.loads.is_partial
                && (!is_session_kind || has_label(CREATED_BY_LABEL) || has_label(GROUP_LABEL)))
    }

    /// Returns whether the run created an object that has the run label, provided that the object is not older than
    /// the run.
    pub(crate) fn owns(&self, resource: &Resource, metadata: &Value) -> bool {
        let text = |key: &str| metadata[key].as_str().unwrap_or_default();
        let (namespace, name) = (text("namespace"), text("name"));
        let is_pending = |name: &str| {
            self.has_pending_creations()
                && self
                    .pending_creations
                    .contains_key(&creation_key(resource, namespace, name))
        };
        self.owns_all_in(namespace)
            || self.existing_namespaces.contains(namespace)
            || self.creation_ns(resource, metadata).is_some()
            || (self.loads.is_deletion_requested && self.may_be_from_load(resource, metadata))
            || is_pending(name)
            || (!text("generateName").is_empty() && is_pending(""))
    }
}

#[cfg(test)]
mod tests;
