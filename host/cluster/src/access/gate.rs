//! The single place that authorises plugin requests to an API server. [`Gate::authorize`] checks benchmark calls, and
//! [`Gate::check`] checks each load request before it is sent.

use std::collections::BTreeSet;

use parking_lot::{Mutex, RwLock};
use serde::{Deserialize, Serialize};

use crate::access::{
    grant::{Asked, Grant, Request, Verb, is_namespaces, is_secrets},
    guarded,
    policy::{ANY_LABELS, Denied, IMPERSONATE, Own, Policy, decide},
    run::RunId,
};
use crate::api::{ApiFailure, Code};

/// Maximum number of missing grants, and of ungrantable paths, that are recorded.
const MAX_NOTED: usize = 2048;

/// The access to an API server that the user has given to plugins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    pub policy: Policy,
    /// Whether built-in generators need no grants, because the user specifies the requests that they send.
    pub trusts_bundled: bool,
    /// Whether the server was started for this run, so that nothing on it can be damaged. All requests are then
    /// allowed, and those that another server would deny are recorded.
    pub is_harmless: bool,
}

impl Access {
    /// Access for a user-written profile: third-party generators need `grants`, built-in generators need none.
    pub fn by_user(grants: Vec<Grant>) -> Self {
        Self {
            policy: Policy {
                grants,
                ..Policy::default()
            },
            trusts_bundled: true,
            is_harmless: false,
        }
    }

    /// Access for a benchmark and the loads that it starts.
    pub fn of_benchmark(grants: Vec<Grant>, run: &RunId, is_bundled: bool) -> Self {
        let own = Own {
            stranger_run: (!is_bundled).then(|| run.as_str().to_owned()),
            ..Own::default()
        };
        Self {
            policy: Policy {
                grants,
                own: Some(own),
                closed_namespace: None,
            },
            // The user's configuration determines what a built-in benchmark sends through built-in generators.
            trusts_bundled: is_bundled,
            is_harmless: false,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct LoadRequest<'a> {
    /// Upper case.
    pub method: &'a str,
    /// Path and query.
    pub path: &'a str,
    /// The `content-type` header; empty if absent.
    pub content_type: &'a str,
    pub body: &'a [u8],
}

#[derive(Debug)]
pub struct Gate {
    policy: RwLock<Policy>,
    trusts_bundled: bool,
    /// Set only for a simulator, where missing grants are recorded instead of denying the request.
    noted: Option<Mutex<MissingGrants>>,
}

/// Requests that were allowed on a simulator but would be denied on a real cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MissingGrants {
    pub grants: BTreeSet<Grant>,
    /// Method and path of requests that no grant can allow.
    pub paths: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("load request denied: {request}: {why}")]
pub struct Refused {
    request: String,
    why: String,
}

impl Gate {
    pub fn new(access: Access) -> Self {
        Self {
            policy: RwLock::new(access.policy),
            trusts_bundled: access.trusts_bundled,
            noted: access.is_harmless.then(Mutex::default),
        }
    }

    pub fn trusts_bundled(&self) -> bool {
        self.trusts_bundled
    }

    /// Returns a snapshot of the current access, for another process that executes part of the run.
    pub fn access(&self) -> Access {
        Access {
            policy: self.policy.read().clone(),
            trusts_bundled: self.trusts_bundled,
            is_harmless: self.noted.is_some(),
        }
    }

    /// Returns the recorded missing grants. Always empty unless the target is a simulator: otherwise such requests are
    /// denied.
    pub fn noted(&self) -> MissingGrants {
        self.noted
            .as_ref()
            .map_or_else(MissingGrants::default, |noted| noted.lock().clone())
    }

    /// Returns whether the run may create namespaces with arbitrary labels. Does not record a missing grant.
    pub(crate) fn allows_any_labels(&self) -> bool {
        self.noted.is_some() || decide(&self.policy.read(), &ANY_LABELS).is_ok()
    }

    /// Checks that the grants allow a load to impersonate other users.
    pub fn check_impersonation(&self) -> Result<(), Refused> {
        self.decide(&IMPERSONATE).map_err(|denied| Refused {
            request: "impersonation of other users".to_owned(),
            why: denied.to_string(),
        })
    }

    pub fn decide(&self, request: &Request<'_>) -> Result<(), Denied> {
        let decided = decide(&self.policy.read(), request);
        let (Err(denied), Some(noted)) = (&decided, &self.noted) else {
            return decided;
        };
        let mut noted = noted.lock();
        if let Some(missing) = &denied.missing
            && noted.grants.len() < MAX_NOTED
        {
            noted.grants.insert((**missing).clone());
        }
        Ok(())
    }

    /// Authorises a benchmark's GET request for a path, including its query.
    pub(crate) fn decide_path(&self, path: &str) -> Result<(), ApiFailure> {
        match Asked::of("GET", path) {
            Asked::Resource(request) => Ok(self.decide(&request)?),
            Asked::Fact => Ok(()),
            Asked::Other if path == "/metrics" && self.trusts_bundled => Ok(()),
            Asked::Other => {
                let message = format!(
                    "the run is not allowed to read {path:?}; no grant can allow this path"
                );
                Err(ApiFailure::own(Code::Denied, message))
            }
        }
    }

    /// Denies a load request that the grants do not cover.
    pub fn check(&self, sent: &LoadRequest<'_>) -> Result<(), Refused> {
        let refused = |why: String| Refused {
            request: format!("{} {}", sent.method, sent.path),
            why,
        };
        let request = match Asked::of(sent.method, sent.path) {
            Asked::Fact => return Ok(()),
            Asked::Other => {
                let Some(noted) = &self.noted else {
                    let why = "no grant can allow this path or method";
                    return Err(refused(why.to_owned()));
                };
                let mut noted = noted.lock();
                if noted.paths.len() < MAX_NOTED {
                    let path = sent.path.split('?').next().unwrap_or_default();
                    noted.paths.insert(format!("{} {path}", sent.method));
                }
                return Ok(());
            }
            Asked::Resource(request) => request,
        };
        let is_apply = request.verb == Verb::Patch && sent.content_type.contains("apply-patch");
        let create = Request {
            verb: Verb::Create,
            ..request
        };
        let mut needed = vec![request];
        needed.extend(is_apply.then_some(create));
        // Changing a namespace's labels can remove its Pod Security level.
        let is_change = matches!(request.verb, Verb::Update | Verb::Patch);
        needed.extend((is_change && is_namespaces(&request)).then_some(ANY_LABELS));
        for request in &needed {
            self.decide(request)
                .map_err(|denied| refused(denied.to_string()))?;
        }
        if self.noted.is_some() {
            return Ok(());
        }
        self.check_change(&request, sent).map_err(refused)
    }

    /// Denies a write that the grants cover but whose effects go beyond them.
    ///
    /// The writes of a load are not validated with a dry run, and the objects that it creates get no run label.
    /// Therefore a benchmark's load may write only in the run's namespaces, and no load may change metadata that
    /// controls deletion or pod admission.
    fn check_change(&self, request: &Request<'_>, sent: &LoadRequest<'_>) -> Result<(), String> {
        let refused = |why: &str| Err(why.to_owned());
        let policy = self.policy.read();
        let place = request.namespace.unwrap_or_default();
        if policy
            .own
            .as_ref()
            .is_some_and(|own| own.namespaces.contains(place))
        {
            // The response to a DELETE contains the deleted secrets.
            let reveals = is_secrets(request) && request.verb != Verb::Create;
            return if reveals && !policy.grants.iter().any(|grant| grant.covers(request)) {
                refused("a load may only create secrets; delete them with `delete`")
            } else {
                Ok(())
            };
        }
        let untouched = |found: Option<&str>| match found {
            Some(found) => Err(format!(
                "the body contains {found}; a load is not allowed to change metadata that controls deletion or pod admission"
            )),
            None => Ok(()),
        };
        match request.verb {
            Verb::Create if policy.own.is_some() && !is_review(request) => refused(
                "a load may create objects only in namespaces that the run created, because its objects are not labelled for \
                 cleanup; create a namespace first, or create the objects with `create` or a bulk operation",
            ),
            Verb::Update | Verb::Patch if policy.own.is_some() => refused(
                "a load may modify objects only in namespaces that the run created; modify other objects with `update`, \
                 `patch` or a bulk operation",
            ),
            Verb::Delete if policy.own.is_some() && is_namespaces(request) => refused(
                "a load is not allowed to delete namespaces; delete them with `delete-namespace`",
            ),
            Verb::Update | Verb::Patch => untouched(guarded::found_in(sent.body)),
            Verb::Create => untouched(guarded::found_in_new(sent.content_type, sent.body)),
            _ => Ok(()),
        }
    }

    /// Returns whether the run created the namespace and has not deleted it.
    pub(crate) fn owns(&self, namespace: &str) -> bool {
        let policy = self.policy.read();
        let mut own = policy.own.iter();
        own.any(|own| own.namespaces.contains(namespace))
    }

    pub(crate) fn own(&self, namespace: &str) {
        let mut policy = self.policy.write();
        let own = policy.own.get_or_insert_default();
        own.namespaces.insert(namespace.to_owned());
    }

    /// Returns whether the run owned the namespace.
    pub(crate) fn disown(&self, namespace: &str) -> bool {
        let mut policy = self.policy.write();
        let own = policy.own.as_mut();
        own.is_some_and(|own| own.namespaces.remove(namespace))
    }
}

/// Returns whether the request is a `SubjectAccessReview`, `TokenReview` or similar. Reviews use the verb `create` but
/// store nothing.
fn is_review(request: &Request<'_>) -> bool {
    matches!(
        request.group,
        "authorization.k8s.io" | "authentication.k8s.io"
    )
}

#[cfg(test)]
mod tests;
