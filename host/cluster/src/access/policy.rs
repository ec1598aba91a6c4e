//! The access policy for the plugins of a run, evaluated by the pure function [`authorize`].
//!
//! Without any grant, a benchmark may create namespaces, and get and delete the namespaces that the run created. Inside
//! these it may do anything that has no effect outside of them. It may create and delete `secrets` but not read or
//! modify them. It may not access `rbac.authorization.k8s.io`, or subresources such as `exec`, `attach`, `portforward`,
//! `proxy` and `token`.
//!
//! An untrusted benchmark is further restricted to namespaces whose names contain the run ID, and to built-in
//! Kubernetes kinds, because the controllers of other kinds may act anywhere. All other requests are denied.
//!
//! A third-party generator has only the user's grants, even if a built-in benchmark starts it; see [`Caller`].

use std::{collections::BTreeSet, fmt};

use serde::{Deserialize, Serialize};

use super::grant::{
    Grant, RBAC_GROUP, RUN_SCOPE, Request, Verb, effective_namespace, targets_namespaces,
    targets_secrets,
};
use crate::api::{ApiFailure, Code, is_namespace_name, is_resource_name};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// The grants that the user gave.
    pub grants: Vec<Grant>,
    /// The grants that a built-in benchmark has in addition, because the user selected it by name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub benchmark_grants: Vec<Grant>,
    /// The basis for a benchmark's default permissions. `None` for a standalone load: its objects are not cleaned up,
    /// so only grants apply.
    #[serde(rename = "own")]
    pub ownership: Option<Ownership>,
    /// The namespace in which a runner group stores its reports and its start signal. No grant gives access to it.
    #[serde(rename = "closed_namespace")]
    pub reserved_namespace: Option<String>,
    /// The namespace that the host creates for a load or a set-up. It gives no default permissions, but grants with the
    /// scope `_run` apply in it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run_namespace: Option<String>,
    /// Whether every namespace that the run creates gets at least the Pod Security level `baseline`, whatever the grants.
    /// Runners do not need it, because their launcher creates the namespaces.
    #[serde(skip)]
    pub enforces_baseline: bool,
    /// Whether a namespace of the run gets the level `baseline` unless its manifest has a level.
    #[serde(skip)]
    pub defaults_to_baseline: bool,
}

/// The plugin on whose behalf a request is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caller {
    /// A benchmark, or a built-in generator.
    Benchmark,
    /// An untrusted generator. It shares the permissions of a third-party benchmark, but not those of a built-in benchmark.
    Generator,
}

impl Policy {
    /// Returns the grants of a built-in benchmark and those of the user.
    pub fn all_grants(&self) -> Vec<Grant> {
        [&self.benchmark_grants[..], &self.grants].concat()
    }

    /// Returns whether the user lets plugins write objects, which may lead to pods, but has not allowed privileged pods.
    pub(super) fn needs_baseline(&self) -> bool {
        let mut requests = self.grants.iter().flat_map(Grant::requests);
        requests.any(|request| matches!(request.verb, Verb::Create | Verb::Update | Verb::Patch))
            && !self.is_granted(&PRIVILEGED_NAMESPACE)
    }

    pub(super) fn has_untrusted_benchmark(&self) -> bool {
        let mut ownership = self.ownership.iter();
        ownership.any(|ownership| ownership.untrusted_run_id.is_some())
    }

    /// Returns the namespaces that the scope `_run` stands for.
    pub fn run_namespaces(&self) -> impl Iterator<Item = &str> {
        let owned = self.ownership.iter();
        let owned = owned.flat_map(|ownership| &ownership.namespaces);
        owned.chain(&self.run_namespace).map(String::as_str)
    }

    pub(super) fn is_run_namespace(&self, namespace: &str) -> bool {
        let mut ownership = self.ownership.iter();
        self.run_namespace.as_deref() == Some(namespace)
            || ownership.any(|ownership| ownership.namespaces.contains(namespace))
    }

    fn is_named_after_run(&self, namespace: &str) -> bool {
        let run = self
            .ownership
            .as_ref()
            .and_then(|ownership| ownership.untrusted_run_id.as_deref());
        run.is_some_and(|run| namespace.contains(run))
            || self.run_namespace.as_deref() == Some(namespace)
    }

    /// Returns the request with the namespace `_run`, if it is for objects inside one of the run's namespaces.
    fn to_run_scope<'a>(&self, request: &Request<'a>) -> Option<Request<'a>> {
        let is_inside = self.is_run_namespace(request.namespace?) && !targets_namespaces(request);
        is_inside.then_some(Request {
            namespace: Some(RUN_SCOPE),
            ..*request
        })
    }

    /// Returns whether a grant of the user covers a well-formed request, regardless of the default permissions.
    pub(super) fn is_granted(&self, request: &Request<'_>) -> bool {
        self.is_covered(&self.grants, request)
    }

    fn is_covered(&self, grants: &[Grant], request: &Request<'_>) -> bool {
        let covers = |request: &Request<'_>| grants.iter().any(|grant| grant.covers(request));
        covers(request) || self.to_run_scope(request).as_ref().is_some_and(covers)
    }

    /// Returns the grants, one for each verb, that the user must add before a plugin can use the grants that it
    /// declares. This is a prediction: it assumes that the run creates the namespaces that are named after it.
    pub fn missing_grants(&self, declared: &[Grant]) -> BTreeSet<Grant> {
        self.missing_grants_of(Caller::Benchmark, declared)
    }

    /// Like [`Self::missing_grants`], for any caller.
    pub fn missing_grants_of(&self, caller: Caller, declared: &[Grant]) -> BTreeSet<Grant> {
        let mut predicted = self.clone();
        if let Some(ownership) = &mut predicted.ownership {
            ownership.namespaces.insert(RUN_SCOPE.to_owned());
        }
        let requests = declared.iter().flat_map(Grant::requests);
        let missing = requests.filter_map(|mut request| {
            if request.namespace.is_some_and(|namespace| {
                self.is_named_after_run(namespace) && !targets_namespaces(&request)
            }) {
                request.namespace = Some(RUN_SCOPE);
            }
            (!predicted.allows(caller, &request)).then(|| self.suggest_grant(&request))
        });
        missing.collect()
    }

    fn allows(&self, caller: Caller, request: &Request<'_>) -> bool {
        if self.is_granted(request) {
            return true;
        }
        if caller == Caller::Generator && !self.has_untrusted_benchmark() {
            return false;
        }
        let mut ownership = self.ownership.iter();
        self.is_covered(&self.benchmark_grants, request)
            || ownership.any(|ownership| ownership.covers(request))
    }

    /// Returns the narrowest grant that allows the request in later runs too, whose namespaces have other names.
    fn suggest_grant(&self, request: &Request<'_>) -> Grant {
        let namespace = match self.to_run_scope(request) {
            Some(_) => Some(RUN_SCOPE),
            None => effective_namespace(request)
                .filter(|namespace| *namespace == RUN_SCOPE || !self.is_named_after_run(namespace)),
        };
        Grant::from_request(request, namespace)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ownership {
    /// Namespaces that the run created and has not deleted. Inside them the run may do anything that has no effect
    /// outside.
    pub namespaces: BTreeSet<String>,
    /// The run ID if the benchmark is untrusted; such a benchmark may only create namespaces whose names contain this
    /// ID. `None` for a built-in benchmark, which follows the user's configuration.
    // The field name used in serialised runner group plans.
    #[serde(rename = "stranger")]
    pub untrusted_run_id: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denied {
    request: String,
    /// The reason why no grant can allow the request; empty if a grant can.
    ungrantable_reason: &'static str,
    /// Whether the missing grant is for all namespaces, although the request is for one.
    is_widened: bool,
    /// The grant that would have allowed the request.
    pub missing: Option<Box<Grant>>,
}

impl fmt::Display for Denied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the run is not allowed to {}; ", self.request)?;
        match &self.missing {
            Some(grant) if grant.is_run_scoped() => {
                write!(
                    f,
                    "to allow it in the run's namespaces, add --grant '{grant}'"
                )
            }
            Some(grant) if self.is_widened => {
                write!(f, "to allow it in all namespaces, add --grant '{grant}'")
            }
            Some(grant) => write!(f, "to allow it, add --grant '{grant}'"),
            None => write!(f, "{}, so no grant can allow it", self.ungrantable_reason),
        }
    }
}

impl std::error::Error for Denied {}

impl From<Denied> for ApiFailure {
    fn from(denied: Denied) -> Self {
        Self::new(Code::Denied, denied.to_string())
    }
}

/// Subresources of any resource that give access beyond the namespace, to a container, or to credentials.
const SENSITIVE_SUBRESOURCES: &[&str] = &[
    "exec",
    "attach",
    "portforward",
    "proxy",
    "token",
    "console",
    "vnc",
    "usbredir",
    "vsock",
];
/// API groups whose objects have no effect outside their namespace, except through their pods.
const NAMESPACE_CONFINED_GROUPS: &[&str] = &[
    "",
    "apps",
    "autoscaling",
    "batch",
    "coordination.k8s.io",
    "discovery.k8s.io",
    "events.k8s.io",
    "policy",
];
/// The permission to create a namespace with arbitrary labels, some of which give its pods access to the nodes. This
/// subresource exists only in grants, not in Kubernetes.
pub(crate) const PRIVILEGED_NAMESPACE: Request<'static> = Request {
    verb: Verb::Create,
    group: "",
    resource: "namespaces",
    subresource: "privileged",
    namespace: None,
    name: None,
};
/// [`PRIVILEGED_NAMESPACE`] in grant syntax.
pub(crate) const PRIVILEGED_NAMESPACE_GRANT: &str = "create:namespaces/privileged";
pub(crate) const IMPERSONATE: Request<'static> = Request {
    verb: Verb::Impersonate,
    group: "",
    resource: "users",
    subresource: "",
    namespace: None,
    name: None,
};

pub fn authorize(policy: &Policy, request: &Request<'_>) -> Result<(), Denied> {
    authorize_caller(policy, Caller::Benchmark, request)
}

pub(super) fn authorize_caller(
    policy: &Policy,
    caller: Caller,
    request: &Request<'_>,
) -> Result<(), Denied> {
    let mut request = *request;
    // Treat a resource such as `pods/exec` as a resource and a subresource.
    if request.subresource.is_empty()
        && let Some((resource, subresource)) = request.resource.split_once('/')
    {
        request.resource = resource;
        request.subresource = subresource;
    }
    request.namespace = request.namespace.filter(|namespace| !namespace.is_empty());
    request.name = request.name.filter(|name| !name.is_empty());
    let ungrantable_reason = if !is_well_formed(&request) {
        "the resource or namespace name is invalid"
    } else if effective_namespace(&request)
        .is_some_and(|namespace| policy.reserved_namespace.as_deref() == Some(namespace))
    {
        "the namespace is reserved for the runner group"
    } else {
        ""
    };
    if !ungrantable_reason.is_empty() {
        return Err(Denied {
            request: describe(&request),
            ungrantable_reason,
            is_widened: false,
            missing: None,
        });
    }
    if policy.allows(caller, &request) {
        return Ok(());
    }
    let missing = policy.suggest_grant(&request);
    Err(Denied {
        request: describe(&request),
        ungrantable_reason,
        is_widened: effective_namespace(&request).is_some() && missing.namespace().is_none(),
        missing: Some(Box::new(missing)),
    })
}

/// The server compares names byte by byte, so no other spelling refers to the same resource or namespace.
fn is_well_formed(request: &Request<'_>) -> bool {
    is_resource_name(request.resource)
        && (request.subresource.is_empty() || is_resource_name(request.subresource))
        && (request.group.is_empty() || request.group.split('.').all(is_resource_name))
        && request.namespace.is_none_or(is_namespace_name)
}

impl Ownership {
    fn covers(&self, request: &Request<'_>) -> bool {
        let untrusted_run_id = self.untrusted_run_id.as_deref();
        if *request == PRIVILEGED_NAMESPACE {
            return untrusted_run_id.is_none();
        }
        if targets_namespaces(request) {
            let name_matches =
                |predicate: &dyn Fn(&str) -> bool| request.name.is_some_and(predicate);
            return request.subresource.is_empty()
                && match request.verb {
                    // An unused name may later be needed for a namespace of another user or of the host.
                    Verb::Create => {
                        untrusted_run_id.is_none_or(|run| name_matches(&|name| name.contains(run)))
                    }
                    Verb::Get | Verb::Delete => {
                        name_matches(&|name| self.namespaces.contains(name))
                    }
                    _ => false,
                };
        }
        let in_owned_namespace = request
            .namespace
            .is_some_and(|namespace| self.namespaces.contains(namespace));
        let reveals_secrets = targets_secrets(request)
            && !matches!(
                request.verb,
                Verb::Create | Verb::Delete | Verb::DeleteCollection
            );
        let is_confined = NAMESPACE_CONFINED_GROUPS.contains(&request.group)
            || (request.group, request.resource) == ("networking.k8s.io", "networkpolicies");
        in_owned_namespace
            && !reveals_secrets
            && request.group != RBAC_GROUP
            && !SENSITIVE_SUBRESOURCES.contains(&request.subresource)
            && (untrusted_run_id.is_none() || is_confined)
    }
}

fn describe(request: &Request<'_>) -> String {
    let mut text = format!("{} {}", request.verb.as_str(), request.resource);
    if !request.subresource.is_empty() {
        text.push_str(&format!("/{}", request.subresource));
    }
    if !request.group.is_empty() {
        text.push_str(&format!(".{}", request.group));
    }
    match (request.namespace, request.name) {
        (Some(namespace), _) => text.push_str(&format!(" in namespace {namespace:?}")),
        (None, Some(name)) => text.push_str(&format!(" {name:?}")),
        (None, None) => text.push_str(" in the whole cluster"),
    }
    text
}

#[cfg(test)]
mod tests;
