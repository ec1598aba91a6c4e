//! Which load requests create objects, and a record of them whose size does not depend on the number of objects.
//!
//! Only a `POST` to a collection gets the run label, because it fails if the object exists. An update or an apply could
//! put the label on another user's object, which the cleanup would then delete. The objects that these requests create
//! are counted as untracked.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};

use kperf_engine::request::ApiPath;
use serde::{Deserialize, Serialize};

use super::{
    authorization_gate::is_review,
    cleanup_scope::Location,
    grant::{Grant, Request, RequestClass, Verb},
};
use crate::api::{Resource, is_namespace_name, is_resource_name};

/// Maximum number of resources that are recorded.
const MAX_RESOURCES: usize = 256;
/// Maximum number of namespaces that are recorded per resource. Beyond it, the whole cluster is searched.
const MAX_NAMESPACES: usize = 16;
/// Maximum length of a path's group, version and resource together.
const MAX_RESOURCE_BYTES: usize = 400;

/// The objects of one resource in one namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Collection {
    /// Derived from the path, so it has neither a kind nor verbs.
    pub resource: Arc<Resource>,
    /// Empty for a cluster-scoped resource.
    pub namespace: String,
}

impl Collection {
    pub fn location(&self) -> Location<'_> {
        Location::collection(&self.resource, &self.namespace)
    }
}

/// The effect that a successful request has on the set of stored objects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// A read, a deletion, a dry run, a review, an event, or a request for a subresource.
    None,
    /// Creates an object, and never changes an existing one.
    Create(Collection),
    /// Changes an object, or creates it if it is missing.
    Upsert(Collection),
    /// A write to a path that cannot be classified.
    Unknown,
}

impl Effect {
    /// `path` includes the query.
    pub fn from_request(method: &str, path: &str) -> Self {
        if !matches!(method, "POST" | "PUT" | "PATCH") {
            return Self::None;
        }
        let RequestClass::Resource(request) = RequestClass::parse(method, path) else {
            return Self::Unknown;
        };
        let query = path.split_once('?').map_or("", |(_, query)| query);
        let is_dry_run = form_urlencoded::parse(query.as_bytes()).any(|(key, _)| key == "dryRun");
        // The API server copies the labels of a Binding to the pod. Events expire, and the cleanup ignores them.
        let is_transient = matches!(
            (request.group, request.resource),
            ("", "bindings") | ("" | "events.k8s.io", "events")
        );
        if is_dry_run || is_transient || is_review(&request) || !request.subresource.is_empty() {
            return Self::None;
        }
        let version = ApiPath::parse(path).map_or("", |path| path.version);
        let is_valid = is_resource_name(request.resource)
            && is_resource_name(version)
            && (request.group.is_empty() || request.group.split('.').all(is_resource_name))
            && request.group.len() + version.len() + request.resource.len() <= MAX_RESOURCE_BYTES
            && request.namespace.is_none_or(is_namespace_name);
        if !is_valid {
            return Self::Unknown;
        }
        let collection = Collection {
            resource: Arc::new(Resource {
                group: request.group.to_owned(),
                version: version.to_owned(),
                plural: request.resource.to_owned(),
                namespaced: request.namespace.is_some(),
                ..Resource::default()
            }),
            namespace: request.namespace.unwrap_or_default().to_owned(),
        };
        match (request.verb, request.name) {
            (Verb::Create, None) => Self::Create(collection),
            (Verb::Create, Some(_)) => Self::Unknown,
            _ => Self::Upsert(collection),
        }
    }
}

/// The namespaces and CRDs that a run created. Deleting them deletes all of their objects.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Containers {
    pub namespaces: BTreeSet<String>,
    /// The name of a CRD is that of its resource: `widgets.example.com`.
    pub definitions: BTreeSet<String>,
}

impl Containers {
    /// Ignores objects of other kinds.
    pub(crate) fn add(&mut self, resource: &Resource, name: &str) {
        if resource.is("", "namespaces") {
            self.namespaces.insert(name.to_owned());
        } else if resource.is("apiextensions.k8s.io", "customresourcedefinitions") {
            self.definitions.insert(name.to_owned());
        }
    }

    pub fn is_empty(&self) -> bool {
        self.namespaces.is_empty() && self.definitions.is_empty()
    }

    pub(crate) fn defines(&self, resource: &Resource) -> bool {
        !self.definitions.is_empty() && self.definitions.contains(&resource.to_string())
    }

    /// Returns whether the objects of a kind in a namespace are deleted with one of the containers.
    pub(crate) fn contains(&self, resource: &Resource, namespace: &str) -> bool {
        self.namespaces.contains(namespace) || self.defines(resource)
    }

    pub fn contains_collection(&self, collection: &Collection) -> bool {
        self.contains(&collection.resource, &collection.namespace)
    }
}

/// What the loads of a run created outside the run's own namespaces.
#[derive(Clone, Debug, Default)]
pub struct LoadObjects {
    /// The resources whose objects got the run label, by name, with their namespaces. An empty namespace stands for the
    /// whole cluster.
    pub labelled: BTreeMap<String, (Arc<Resource>, BTreeSet<String>)>,
    /// Upper bound of the number of labelled objects that the server created.
    pub labelled_count: u64,
    /// The resources of which objects were created without the run label, as far as they are known.
    pub untracked: BTreeSet<String>,
    /// Upper bound of the number of these objects.
    pub untracked_count: u64,
    /// The resources whose objects were replaced by a body without the run label.
    pub replaced: BTreeSet<String>,
    /// Whether the run itself may delete labelled objects, so that missing objects are no sign of a lost label.
    pub expects_deletions: bool,
    /// Whether labelled objects may remain after the cleanup of the set-up's namespace.
    pub may_outlive_setup: bool,
    /// Whether a load can send a patch, which may remove the run label.
    pub may_patch: bool,
    /// Whether a load can create objects, including those in `containers`.
    pub may_create: bool,
    /// The objects in these are neither labelled nor recorded.
    pub containers: Containers,
    /// Whether `labelled` may lack resources, because there are too many or because other processes sent the load.
    pub is_partial: bool,
    /// The requests that runners send. Empty if this process sends the loads.
    pub runner_grants: Vec<Grant>,
    /// The runners' other grants, whose objects the user may neither create nor list.
    pub denied_runner_grants: Vec<Grant>,
    /// The grants that count as used only if a report is missing: a grant that the runners can use but the user cannot, and
    /// a grant for each kind that a wildcard covers.
    pub delegated_runner_grants: Vec<Grant>,
    /// The wildcard grants whose kinds could not be discovered before the runners started.
    pub unexpanded_runner_grants: Vec<Grant>,
    /// A grant for each collection that runners have reported. It has no namespace if the objects have none or too many.
    pub reported_runner_grants: Vec<Grant>,
    /// Number of runner groups of which a report is missing.
    pub unreported_group_count: u32,
    /// Whether the objects are deleted at the end of the run.
    pub is_deletion_requested: bool,
    /// Whether the deletion omits the objects of the runner group that has sent the loads, which have the run label too.
    pub keeps_runner_group: bool,
}

impl LoadObjects {
    /// Records the collection of a request that the server did not reject. `is_certain` means that the request created
    /// an object.
    pub fn add_labelled(&mut self, collection: &Collection, is_certain: bool) {
        let name = collection.resource.to_string();
        if self.labelled.len() >= MAX_RESOURCES && !self.labelled.contains_key(&name) {
            self.is_partial = true;
            return;
        }
        let new_entry = || (Arc::clone(&collection.resource), BTreeSet::new());
        let (resource, namespaces) = self.labelled.entry(name).or_insert_with(new_entry);
        if is_certain {
            // The server may not serve the version or the scope of an earlier request that got no response.
            *resource = Arc::clone(&collection.resource);
        }
        if !namespaces.contains("") {
            namespaces.insert(collection.namespace.clone());
        }
        if namespaces.len() > MAX_NAMESPACES || (namespaces.len() > 1 && namespaces.contains("")) {
            *namespaces = BTreeSet::from([String::new()]);
        }
    }

    /// Returns whether a load may have created a labelled object in this collection.
    pub(crate) fn covers(&self, resource: &Resource, namespace: &str) -> bool {
        self.covers_with(&self.runner_grants, resource, namespace)
    }

    /// Like [`Self::covers`], but ignores the grants that the runners' reports show to be unused.
    pub(crate) fn has_used(&self, resource: &Resource, namespace: &str) -> bool {
        self.covers_with(self.used_runner_grants(), resource, namespace)
    }

    fn covers_with(&self, grants: &[Grant], resource: &Resource, namespace: &str) -> bool {
        let recorded = self.labelled.get(&resource.to_string());
        let creation = Request {
            verb: Verb::Create,
            group: &resource.group,
            resource: &resource.plural,
            subresource: "",
            namespace: Some(namespace),
            name: Some(""),
        };
        self.labelled.len() >= MAX_RESOURCES
            || grants.iter().any(|grant| grant.covers(&creation))
            || recorded.is_some_and(|(_, namespaces)| {
                namespaces.contains("") || namespaces.contains(namespace)
            })
    }

    /// Returns the grants by which runners may have created objects. While a report is missing, these are all of them.
    fn used_runner_grants(&self) -> &[Grant] {
        match self.unreported_group_count {
            0 => &self.reported_runner_grants,
            _ => &self.runner_grants,
        }
    }

    /// Returns whether runners may have objects of this resource that only a cluster-wide search can find.
    pub(crate) fn needs_cluster_search(&self, resource: &Resource) -> bool {
        self.used_runner_grants().iter().any(|grant| {
            let creation = grant.narrowed_to_creation(&resource.group, &resource.plural);
            creation.is_some() && grant.namespace().is_none()
        })
    }

    /// Returns whether a runner without a report may have used an unexpanded wildcard for this collection.
    pub(crate) fn has_unexpanded_grant(&self, resource: &Resource, namespace: &str) -> bool {
        self.unreported_group_count > 0
            && self.unexpanded_runner_grants.iter().any(|grant| {
                let creation = grant.narrowed_to_creation(&resource.group, &resource.plural);
                creation.is_some() && grant.namespace() == Some(namespace)
            })
    }

    /// Returns the namespaces in which this process or a runner creates objects. Empty stands for the whole cluster.
    pub(crate) fn namespaces(&self) -> impl Iterator<Item = &str> {
        let recorded = self.labelled.values().flat_map(|(_, names)| names);
        let of_runners = (self.runner_grants.iter().flat_map(Grant::requests))
            .filter(|request| request.verb == Verb::Create && request.subresource.is_empty())
            .map(|request| request.namespace.unwrap_or_default());
        recorded.map(String::as_str).chain(of_runners)
    }

    /// Returns the namespaces of all labelled objects, or `None` if the objects may be anywhere in the cluster.
    pub fn confining_namespaces(&self) -> Option<BTreeSet<String>> {
        let mut namespaces = BTreeSet::new();
        for name in self.namespaces() {
            namespaces.insert(name.to_owned());
        }
        (self.labelled.len() < MAX_RESOURCES && !namespaces.contains("")).then_some(namespaces)
    }
}

/// Adds the name of a resource to a set, unless the set has reached its limit.
pub fn add_resource(names: &mut BTreeSet<String>, resource: impl fmt::Display) {
    if names.len() < MAX_RESOURCES {
        names.insert(resource.to_string());
    }
}

#[cfg(test)]
mod tests;
