//! The single place that authorises plugin requests to an API server. [`Gate::authorize`] checks benchmark calls, and
//! [`Gate::check`] checks each load request before it is sent.

use std::{collections::BTreeSet, sync::Arc};

use parking_lot::{Mutex, MutexGuard, RwLock};
use serde::{Deserialize, Serialize};

use crate::access::{
    grant::{Grant, Request, RequestClass, Verb, is_review, targets_namespaces, targets_secrets},
    load_objects::LoadObjects,
    policy::{
        Caller, Denied, IMPERSONATE, Ownership, PRIVILEGED_NAMESPACE, Policy, authorize,
        authorize_caller,
    },
    protected_metadata,
    run_id::RunId,
    shared_ledger::SharedLedger,
};
use crate::api::{ApiFailure, Code};

/// Maximum number of missing grants, and of ungrantable paths, that are recorded.
const MAX_RECORDED: usize = 2048;

/// The access to an API server that the user has given to plugins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    pub policy: Policy,
    /// Whether built-in generators need no grants, because the user specifies the requests that they send.
    #[serde(rename = "trusts_bundled")]
    pub trusts_builtin: bool,
    /// Whether the server was started for this run, so that nothing on it can be damaged. All requests are then
    /// allowed, and those that another server would deny are recorded.
    #[serde(rename = "is_harmless")]
    pub targets_simulator: bool,
}

impl Access {
    /// Access for a user-written profile: third-party generators need `grants`, built-in generators need none.
    pub fn for_user_profile(grants: Vec<Grant>) -> Self {
        Self {
            policy: Policy {
                grants,
                ..Policy::default()
            },
            trusts_builtin: true,
            targets_simulator: false,
        }
    }

    /// Sets the namespace that the host creates for the load, if any.
    #[must_use]
    pub fn with_run_namespace(mut self, namespace: Option<String>) -> Self {
        self.policy.run_namespace = namespace;
        self
    }

    /// Call this before the run creates a namespace, if a third-party plugin takes part. Its pods must not reach the nodes.
    pub fn confine_pods(&mut self) {
        self.policy.defaults_to_baseline = !self.targets_simulator && self.policy.needs_baseline();
    }

    /// Access for a benchmark and the loads that it starts. Only a third-party benchmark has an `untrusted_run`.
    pub fn for_benchmark(grants: Vec<Grant>, untrusted_run: Option<&RunId>) -> Self {
        let mut access = Self::for_user_profile(grants);
        // The user's configuration determines what a built-in benchmark sends through built-in generators.
        access.trusts_builtin = untrusted_run.is_none();
        access.policy.ownership = Some(Ownership {
            untrusted_run_id: untrusted_run.map(|run| run.as_str().to_owned()),
            ..Ownership::default()
        });
        access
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
    trusts_builtin: bool,
    /// Set only for a simulator, where missing grants are recorded instead of denying the request.
    missing: Option<Mutex<MissingGrants>>,
    load_objects: Mutex<LoadObjects>,
    ledger: Arc<SharedLedger>,
}

/// Requests that were allowed on a simulator but would be denied on a real cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MissingGrants {
    pub grants: BTreeSet<Grant>,
    /// Method and path of requests that no grant can allow.
    pub paths: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("load request denied: {request}: {reason}")]
pub struct LoadRequestDenied {
    request: String,
    reason: String,
}

impl Gate {
    pub fn new(access: Access) -> Self {
        Self {
            policy: RwLock::new(access.policy),
            trusts_builtin: access.trusts_builtin,
            missing: access.targets_simulator.then(Mutex::default),
            load_objects: Mutex::default(),
            ledger: Arc::default(),
        }
    }

    /// Shares the ledger with the other gates of the run.
    #[must_use]
    pub fn with_ledger(mut self, ledger: &Arc<SharedLedger>) -> Self {
        self.ledger = Arc::clone(ledger);
        self
    }

    pub fn ledger(&self) -> &SharedLedger {
        &self.ledger
    }

    pub fn trusts_builtin(&self) -> bool {
        self.trusts_builtin
    }

    /// Locks the record of the objects that the run's loads have created.
    pub fn load_objects(&self) -> MutexGuard<'_, LoadObjects> {
        self.load_objects.lock()
    }

    /// Returns a snapshot of the current access, for another process that executes part of the run.
    pub fn access(&self) -> Access {
        Access {
            policy: self.policy.read().clone(),
            trusts_builtin: self.trusts_builtin,
            targets_simulator: self.missing.is_some(),
        }
    }

    /// Returns the recorded missing grants. Always empty unless the target is a simulator: otherwise such requests are
    /// denied.
    pub fn missing_grants(&self) -> MissingGrants {
        self.missing
            .as_ref()
            .map_or_else(MissingGrants::default, |missing| missing.lock().clone())
    }

    /// Sets [`Policy::enforces_baseline`].
    pub fn enforce_baseline(&self) {
        self.policy.write().enforces_baseline = true;
    }

    pub(crate) fn enforces_baseline(&self) -> bool {
        self.policy.read().enforces_baseline
    }

    /// Sets [`Policy::defaults_to_baseline`].
    pub fn default_to_baseline(&self) {
        self.policy.write().defaults_to_baseline = true;
    }

    pub(crate) fn defaults_to_baseline(&self) -> bool {
        self.policy.read().defaults_to_baseline
    }

    /// Returns whether the run may create namespaces with arbitrary labels. Does not record a missing grant.
    pub(crate) fn allows_any_labels(&self) -> bool {
        self.missing.is_some() || authorize(&self.policy.read(), &PRIVILEGED_NAMESPACE).is_ok()
    }

    /// Checks that the grants allow a load to impersonate other users.
    pub fn check_impersonation(&self, caller: Caller) -> Result<(), LoadRequestDenied> {
        self.decide(caller, &IMPERSONATE)
            .map_err(|denied| LoadRequestDenied {
                request: "impersonation of other users".to_owned(),
                reason: denied.to_string(),
            })
    }

    pub fn authorize(&self, request: &Request<'_>) -> Result<(), Denied> {
        self.decide(Caller::Benchmark, request)
    }

    fn decide(&self, caller: Caller, request: &Request<'_>) -> Result<(), Denied> {
        let decision = authorize_caller(&self.policy.read(), caller, request);
        let (Err(denied), Some(recorded)) = (&decision, &self.missing) else {
            return decision;
        };
        let mut recorded = recorded.lock();
        if let Some(missing) = &denied.missing
            && recorded.grants.len() < MAX_RECORDED
        {
            recorded.grants.insert((**missing).clone());
        }
        Ok(())
    }

    /// Authorises a benchmark's GET request for a path, including its query.
    pub(crate) fn authorize_path(&self, path: &str) -> Result<(), ApiFailure> {
        match RequestClass::parse("GET", path) {
            RequestClass::Resource(request) => Ok(self.authorize(&request)?),
            RequestClass::Public => Ok(()),
            RequestClass::Other if path == "/metrics" && self.trusts_builtin => Ok(()),
            RequestClass::Other => {
                let message = format!(
                    "the run is not allowed to read {path:?}; no grant can allow this path"
                );
                Err(ApiFailure::new(Code::Denied, message))
            }
        }
    }

    /// Denies a load request that the grants do not cover.
    pub fn check(&self, load_request: &LoadRequest<'_>) -> Result<(), LoadRequestDenied> {
        let deny = |reason: String| LoadRequestDenied {
            request: format!("{} {}", load_request.method, load_request.path),
            reason,
        };
        let request = match RequestClass::parse(load_request.method, load_request.path) {
            RequestClass::Public => return Ok(()),
            RequestClass::Other => {
                let Some(recorded) = &self.missing else {
                    let reason = "no grant can allow this path or method";
                    return Err(deny(reason.to_owned()));
                };
                let mut recorded = recorded.lock();
                if recorded.paths.len() < MAX_RECORDED {
                    let path = load_request.path.split('?').next().unwrap_or_default();
                    recorded
                        .paths
                        .insert(format!("{} {path}", load_request.method));
                }
                return Ok(());
            }
            RequestClass::Resource(request) => request,
        };
        let is_apply =
            request.verb == Verb::Patch && load_request.content_type.contains("apply-patch");
        let create = Request {
            verb: Verb::Create,
            ..request
        };
        let mut required = vec![request];
        required.extend(is_apply.then_some(create));
        // Changing a namespace's labels can remove its Pod Security level.
        let is_change = matches!(request.verb, Verb::Update | Verb::Patch);
        required
            .extend((is_change && targets_namespaces(&request)).then_some(PRIVILEGED_NAMESPACE));
        for request in &required {
            self.decide(Caller::Generator, request)
                .map_err(|denied| deny(denied.to_string()))?;
        }
        if self.missing.is_some() {
            return Ok(());
        }
        self.check_change(&request, load_request).map_err(deny)
    }

    /// Denies a write that the grants cover but whose effects go beyond them.
    ///
    /// The writes of a load are not validated with a dry run, and not all objects that it creates get the run label.
    /// Therefore a benchmark's load may write only in the run's namespaces, and no load may change metadata that
    /// controls deletion or pod admission.
    fn check_change(
        &self,
        request: &Request<'_>,
        load_request: &LoadRequest<'_>,
    ) -> Result<(), String> {
        let deny = |reason: &str| Err(reason.to_owned());
        let policy = self.policy.read();
        let namespace = request.namespace.unwrap_or_default();
        let is_in_run_namespace = policy.is_run_namespace(namespace);
        if policy.has_untrusted_benchmark() && is_in_run_namespace {
            // The response to a DELETE contains the deleted secrets.
            let reveals_secrets = targets_secrets(request) && request.verb != Verb::Create;
            return if reveals_secrets && !policy.is_granted(request) {
                deny(
                    "without a grant, a load may only create secrets, not update or delete them; a benchmark can delete secrets with the `delete` function",
                )
            } else {
                Ok(())
            };
        }
        let deny_if_protected = |violation: Option<&str>| match violation {
            Some(protected_metadata::OWNER_REFERENCES) => deny(
                "the body contains ownerReferences; a load may set them only in a create, and only if the same generator \
                 created each owner and captured its /metadata/uid",
            ),
            Some(violation) => Err(format!(
                "the body contains {violation}; a load is not allowed to change metadata that controls deletion or pod admission"
            )),
            None => Ok(()),
        };
        let is_outside_benchmark = policy.ownership.is_some() && !is_in_run_namespace;
        match request.verb {
            Verb::Create if is_outside_benchmark && !is_review(request) => deny(
                "a load may create objects only in namespaces that the run created, because some objects of a load are not labelled for \
                 cleanup; create a namespace first, or create the objects with `create` or a bulk operation",
            ),
            Verb::Update | Verb::Patch if is_outside_benchmark => deny(
                "a load may modify objects only in namespaces that the run created; modify other objects with `update`, \
                 `patch` or a bulk operation",
            ),
            Verb::Delete if policy.ownership.is_some() && targets_namespaces(request) => deny(
                "a load is not allowed to delete namespaces; delete them with `delete-namespace`",
            ),
            Verb::Update | Verb::Patch => {
                deny_if_protected(protected_metadata::find_in_json(load_request.body))
            }
            Verb::Create => deny_if_protected(protected_metadata::find_in_new_object(
                load_request.content_type,
                load_request.body,
            )),
            _ => Ok(()),
        }
    }

    /// Returns whether the run created the namespace and has not deleted it.
    pub fn owns_namespace(&self, namespace: &str) -> bool {
        let policy = self.policy.read();
        let mut ownership = policy.ownership.iter();
        ownership.any(|ownership| ownership.namespaces.contains(namespace))
    }

    /// Withdraws the default permissions in the namespaces that the run has created so far. If `run_namespace` is one of
    /// them, grants with the scope `_run` still apply in it.
    pub fn require_grants_in_namespaces(&self, run_namespace: Option<&str>) {
        let mut policy = self.policy.write();
        let mut created = std::mem::take(&mut policy.ownership.get_or_insert_default().namespaces);
        policy.run_namespace = run_namespace.and_then(|name| created.take(name));
    }

    pub(crate) fn add_owned_namespace(&self, namespace: &str) {
        let mut policy = self.policy.write();
        let ownership = policy.ownership.get_or_insert_default();
        ownership.namespaces.insert(namespace.to_owned());
    }

    /// Returns whether the run owned the namespace.
    pub(crate) fn remove_owned_namespace(&self, namespace: &str) -> bool {
        let mut policy = self.policy.write();
        let ownership = policy.ownership.as_mut();
        ownership.is_some_and(|ownership| ownership.namespaces.remove(namespace))
    }
}

#[cfg(test)]
mod tests;
