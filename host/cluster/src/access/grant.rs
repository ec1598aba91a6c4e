//! Grants: the operations on the cluster that the user allows plugins to perform.
//!
//! A grant is written `VERBS:RESOURCE[.GROUP][@NAMESPACE]`:
//!
//! | text | covers |
//! | --- | --- |
//! | `list,watch:nodes` | two verbs on nodes, a resource of the core group |
//! | `*:pods@kube-system` | every verb on pods in one namespace |
//! | `*:widgets.example.com@_run` | every verb on widgets in the namespaces that the run created |
//! | `create,delete:customresourcedefinitions.apiextensions.k8s.io` | a resource of a named group |
//! | `update:virtualmachines/start.subresources.kubevirt.io` | one subresource, but not its parent resource |
//! | `get:pods/*` | `pods/status` and `pods/scale`, but not pods |
//! | `get:*` | every resource of the core group, no subresource |
//! | `get:*.*` | every resource of every group, no subresource |
//! | `impersonate:users` | load requests that impersonate other users and groups |
//!
//! The verbs are those of Kubernetes RBAC. Without `@`, a grant applies to all namespaces and to cluster-scoped
//! resources. A server-side apply needs `patch`, and also `create` if it creates the object.
//!
//! Wildcards never cover access to credentials or containers, or privilege escalation: `secrets`, the group
//! `rbac.authorization.k8s.io`, the verb `impersonate`, and subresources other than `status` and `scale` must be named
//! explicitly.

mod request_classification;
mod syntax;

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::rbac::v1::PolicyRule;
use serde::{Deserialize, Serialize};

pub use request_classification::RequestClass;
pub use syntax::GrantError;

use crate::api::is_namespace_name;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Verb {
    Get,
    List,
    Watch,
    Create,
    Update,
    Patch,
    Delete,
    DeleteCollection,
    Impersonate,
}

impl Verb {
    /// Verbs that `*` covers.
    pub const ALL: [Self; 8] = [
        Self::Get,
        Self::List,
        Self::Watch,
        Self::Create,
        Self::Update,
        Self::Patch,
        Self::Delete,
        Self::DeleteCollection,
    ];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::List => "list",
            Self::Watch => "watch",
            Self::Create => "create",
            Self::Update => "update",
            Self::Patch => "patch",
            Self::Delete => "delete",
            Self::DeleteCollection => "deletecollection",
            Self::Impersonate => "impersonate",
        }
    }
}

/// A permission in addition to the defaults. See the module documentation for the syntax.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Grant {
    /// Empty = every verb.
    verbs: BTreeSet<Verb>,
    /// Empty = core, `*` = every group.
    group: String,
    /// `*` = every resource.
    resource: String,
    /// Empty = the resource itself, `*` = every subresource.
    subresource: String,
    /// `None` = all namespaces, [`RUN_SCOPE`] = the run's namespaces.
    namespace: Option<String>,
    /// Empty = all objects. The grant syntax cannot name objects; only code that knows the requests in advance sets
    /// this.
    names: BTreeSet<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Request<'a> {
    pub verb: Verb,
    /// Empty for the core group.
    pub group: &'a str,
    /// Plural, as in paths.
    pub resource: &'a str,
    /// Empty if the request is for the resource itself.
    pub subresource: &'a str,
    /// `None` (or empty) for cluster-scoped objects and for requests across all namespaces.
    pub namespace: Option<&'a str>,
    /// `None` (or empty) for a request on a collection.
    pub name: Option<&'a str>,
}

/// Stands for the namespaces that the run created. It is not a valid namespace name, so no request can name it.
pub(super) const RUN_SCOPE: &str = "_run";
/// Subresources that `*` covers.
const WILDCARD_SUBRESOURCES: &[&str] = &["status", "scale"];
pub(super) const RBAC_GROUP: &str = "rbac.authorization.k8s.io";

/// Merges grants that differ only in their verbs. If a resource is granted in more than `max_namespaces` namespaces,
/// the result is one broader grant for all namespaces.
pub fn merge_grants<'a>(
    grants: impl IntoIterator<Item = &'a Grant>,
    max_namespaces: usize,
) -> Vec<Grant> {
    // Grants that differ only in their verbs have the same key.
    let mut verbs: BTreeMap<Grant, BTreeSet<Verb>> = BTreeMap::new();
    let mut add = |grant: &Grant, namespace: Option<String>| {
        let key = Grant {
            verbs: BTreeSet::new(),
            namespace,
            ..grant.clone()
        };
        let merged_verbs = verbs.entry(key).or_default();
        if grant.verbs.is_empty() {
            merged_verbs.extend(Verb::ALL);
        }
        merged_verbs.extend(&grant.verbs);
    };
    let grants: Vec<&Grant> = grants.into_iter().collect();
    for grant in &grants {
        let same_resource = |other: &&&Grant| {
            (&other.group, &other.resource, &other.subresource)
                == (&grant.group, &grant.resource, &grant.subresource)
        };
        let mut namespaces = BTreeSet::new();
        for other in grants.iter().filter(same_resource) {
            namespaces.insert(&other.namespace);
        }
        let namespace = grant
            .namespace
            .clone()
            .filter(|_| namespaces.len() <= max_namespaces);
        add(grant, namespace);
    }
    let merged = verbs.into_iter().map(|(key, verbs)| Grant { verbs, ..key });
    merged.collect()
}

pub(crate) fn targets_namespaces(request: &Request<'_>) -> bool {
    request.group.is_empty() && request.resource == "namespaces"
}

/// Returns whether the request is a `SubjectAccessReview`, `TokenReview` or similar. Reviews use the verb `create` but
/// store nothing.
pub(crate) fn is_review(request: &Request<'_>) -> bool {
    matches!(
        request.group,
        "authorization.k8s.io" | "authentication.k8s.io"
    )
}

pub(crate) fn targets_secrets(request: &Request<'_>) -> bool {
    request.group.is_empty() && request.resource == "secrets"
}

/// Returns the namespace that a request applies to. As in RBAC, a Namespace object counts as being in itself.
pub(super) fn effective_namespace<'a>(request: &Request<'a>) -> Option<&'a str> {
    if targets_namespaces(request) {
        request.name.filter(|name| is_namespace_name(name))
    } else {
        request.namespace
    }
}

impl Grant {
    /// Creates a grant that allows the request for any object name.
    pub(super) fn from_request(request: &Request<'_>, namespace: Option<&str>) -> Self {
        Self {
            names: BTreeSet::new(),
            verbs: BTreeSet::from([request.verb]),
            group: request.group.to_owned(),
            resource: request.resource.to_owned(),
            subresource: request.subresource.to_owned(),
            namespace: namespace.map(str::to_owned),
        }
    }

    /// `None` = all namespaces.
    pub fn namespace(&self) -> Option<&str> {
        self.namespace.as_deref()
    }

    /// Returns whether the grant applies to the namespaces that the run created.
    pub fn is_run_scoped(&self) -> bool {
        self.namespace() == Some(RUN_SCOPE)
    }

    /// Replaces the scope `_run` with a namespace. Other grants stay unchanged.
    #[must_use]
    pub fn with_run_namespace(mut self, namespace: &str) -> Self {
        if self.is_run_scoped() {
            self.namespace = Some(namespace.to_owned());
        }
        self
    }

    /// Returns whether the grant allows creating objects of a resource, wherever it applies.
    pub(crate) fn allows_creation_of(&self, group: &str, resource: &str) -> bool {
        let creation = Request {
            verb: Verb::Create,
            group,
            resource,
            subresource: "",
            namespace: self.namespace(),
            name: self.names.first().map(String::as_str),
        };
        self.covers(&creation)
    }

    /// Expands the grant into the individual requests that it allows.
    pub fn requests(&self) -> impl Iterator<Item = Request<'_>> {
        let namespace = self.namespace.as_deref();
        // As in RBAC, a Namespace object counts as being in itself.
        let name = namespace.filter(|_| self.group.is_empty() && self.resource == "namespaces");
        let mut names: Vec<Option<&str>> = self.names.iter().map(|name| Some(&**name)).collect();
        if names.is_empty() {
            names.push(name);
        }
        self.expanded_verbs()
            .flat_map(move |verb| names.clone().into_iter().map(move |name| (verb, name)))
            .map(move |(verb, name)| Request {
                verb,
                group: &self.group,
                resource: &self.resource,
                subresource: &self.subresource,
                namespace,
                name,
            })
    }

    /// Expands the verb wildcard, which does not include `impersonate`.
    fn expanded_verbs(&self) -> impl Iterator<Item = Verb> {
        let wildcard = self.verbs.is_empty().then_some(Verb::ALL);
        let named = self.verbs.iter().copied();
        wildcard.into_iter().flatten().chain(named)
    }

    /// Restricts the grant to objects with these names.
    #[must_use]
    pub fn with_resource_names(mut self, names: impl IntoIterator<Item = String>) -> Self {
        self.names = names.into_iter().collect();
        self
    }

    /// Returns the resource if the subresource is a wildcard.
    pub fn resource_with_wildcard_subresource(&self) -> Option<&str> {
        (self.subresource == "*").then_some(&self.resource)
    }

    /// Converts the grant to a rule of a Role or ClusterRole. Returns `None` if RBAC cannot express the grant: in RBAC
    /// the resource `*` also covers every subresource (`exec`, `proxy`, `token`), which was not granted, and `pods/*`
    /// matches nothing.
    pub fn to_rbac_rule(&self) -> Option<PolicyRule> {
        if self.resource == "*" || self.subresource == "*" {
            return None;
        }
        let resources = match self.subresource.as_str() {
            // RBAC has a separate resource for each kind of subject.
            "" if self.verbs.contains(&Verb::Impersonate) => ["users", "groups", "serviceaccounts"]
                .map(str::to_owned)
                .to_vec(),
            "" => vec![self.resource.clone()],
            subresource => vec![format!("{}/{subresource}", self.resource)],
        };
        // RBAC's `*` covers more verbs than a grant's `*`, including `impersonate`.
        let verbs = self.expanded_verbs().map(|verb| verb.as_str().to_owned());
        Some(PolicyRule {
            api_groups: Some(vec![self.group.clone()]),
            resources: Some(resources),
            resource_names: (!self.names.is_empty()).then(|| self.names.iter().cloned().collect()),
            verbs: verbs.collect(),
            ..PolicyRule::default()
        })
    }

    /// Treats `_run` as a literal name: only the policy knows which namespaces it stands for.
    pub fn covers(&self, request: &Request<'_>) -> bool {
        let matches_pattern = |pattern: &str, text: &str, is_sensitive: bool| {
            pattern == text || pattern == "*" && !is_sensitive
        };
        let subresource = request.subresource;
        let is_impersonation = request.verb == Verb::Impersonate;
        (self.verbs.is_empty() && !is_impersonation || self.verbs.contains(&request.verb))
            && matches_pattern(&self.group, request.group, request.group == RBAC_GROUP)
            && matches_pattern(&self.resource, request.resource, targets_secrets(request) || is_impersonation)
            // A grant for a resource does not cover its subresources, and vice versa.
            && self.subresource.is_empty() == subresource.is_empty()
            && matches_pattern(&self.subresource, subresource, !WILDCARD_SUBRESOURCES.contains(&subresource))
            && (self.names.is_empty() || request.name.is_some_and(|name| self.names.contains(name)))
            && self
                .namespace
                .as_deref()
                .is_none_or(|namespace| effective_namespace(request) == Some(namespace))
    }
}
