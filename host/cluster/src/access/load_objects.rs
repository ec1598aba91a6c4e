//! Which load requests create objects, and counts of those objects. The [ledger](super::ledger) has their collections.
//!
//! Only a `POST` to a collection gets the run label, because it fails if the object exists. An update or an apply could
//! put the label on another user's object, which the cleanup would then delete. The objects that these requests create
//! are [labelled later](super::upserts).

use std::{collections::BTreeSet, fmt, sync::Arc};

use kperf_engine::request::ApiPath;
use serde::{Deserialize, Serialize};

use super::{
    grant::{RequestClass, Verb, is_review},
    ledger::{Ledger, WHOLE_CLUSTER, Writer},
};
use crate::api::{Resource, is_namespace_name, is_resource_name};

/// Maximum number of resources that are recorded.
const MAX_RESOURCES: usize = 256;
/// Maximum length of a path's group, version and resource together.
const MAX_RESOURCE_BYTES: usize = 400;

/// The objects of one resource in one namespace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Collection {
    /// Derived from the path, so it has neither a kind nor verbs.
    pub resource: Arc<Resource>,
    /// Empty for a cluster-scoped resource.
    pub namespace: String,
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

    /// Returns whether an object is one of the containers.
    pub(crate) fn has(&self, resource: &Resource, name: &str) -> bool {
        (resource.is("", "namespaces") && self.namespaces.contains(name))
            || (resource.is("apiextensions.k8s.io", "customresourcedefinitions")
                && self.definitions.contains(name))
    }

    /// Returns the containers with which objects of a kind in a namespace are deleted.
    pub(crate) fn around(&self, resource: &Resource, namespace: &str) -> Self {
        let namespaces = match resource.namespaced && namespace == WHOLE_CLUSTER {
            true => self.namespaces.clone(),
            false => self
                .namespaces
                .get(namespace)
                .cloned()
                .into_iter()
                .collect(),
        };
        let definitions = self.defines(resource).then(|| resource.to_string());
        Self {
            namespaces,
            definitions: definitions.into_iter().collect(),
        }
    }

    pub(crate) fn extend(&mut self, other: Self) {
        self.namespaces.extend(other.namespaces);
        self.definitions.extend(other.definitions);
    }

    pub fn is_empty(&self) -> bool {
        self.namespaces.is_empty() && self.definitions.is_empty()
    }

    pub fn defines(&self, resource: &Resource) -> bool {
        !self.definitions.is_empty() && self.definitions.contains(&resource.to_string())
    }

    /// Returns whether the objects of a kind in a namespace are deleted with one of the containers.
    pub(crate) fn contains(&self, resource: &Resource, namespace: &str) -> bool {
        self.namespaces.contains(namespace) || self.defines(resource)
    }
}

/// What the loads of a run created outside the run's own namespaces.
#[derive(Clone, Debug, Default)]
pub struct LoadObjects {
    /// Upper bound of the number of labelled objects that the server created.
    pub labelled_count: u64,
    /// The resources of which objects were created by a request with the run label.
    pub labelled: BTreeSet<String>,
    /// The resources of which objects were created that the run cannot label, as far as they are known.
    pub untracked: BTreeSet<String>,
    /// Upper bound of the number of these objects.
    pub untracked_count: u64,
    /// The resources whose objects were replaced by a body without the run label.
    pub replaced: BTreeSet<String>,
    /// Whether the run itself may delete labelled objects, so that missing objects are no sign of a lost label.
    pub expects_deletions: bool,
    /// The field manager that results from the user agent of the loads.
    pub field_manager: Option<String>,
    /// Whether a load can send a patch, which may remove the run label.
    pub may_patch: bool,
    /// Whether a load can create objects, including those in `containers`.
    pub may_create: bool,
    /// The objects in these namespaces are neither labelled nor recorded.
    pub containers: Containers,
    /// Whether other processes send the loads. Their reports may lack collections, so a cleanup searches for every kind.
    pub has_runners: bool,
    /// Whether the objects are deleted at the end of the run.
    pub is_deletion_requested: bool,
    /// Whether the deletion omits the objects of the runner group that has sent the loads, which have the run label too.
    pub keeps_runner_group: bool,
}

impl LoadObjects {
    /// Returns whether runners may have objects outside the run's namespaces and CRDs.
    pub fn may_have_runner_objects(&self, ledger: &Ledger) -> bool {
        ledger.has_unnamed_kinds()
            || ledger.entries_of(Writer::Runner).any(|entry| {
                entry.may_have_objects && !self.containers.contains(entry.resource, entry.namespace)
            })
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
