//! The requests that a run intends to send, grouped by verb, resource and namespace.

use std::collections::{BTreeMap, BTreeSet};

use kperf_engine::request::ApiPath;
use percent_encoding::percent_decode_str;
use serde_json::Value;

use super::{
    adopted_objects::{Workloads, creates_workload},
    describe_namespaces,
    intent::{Intent, qualified_name},
    quota_demand::QuotaDemand,
    request_options,
};
use crate::{
    access::{
        grant::{Grant, Request, RequestClass, Verb},
        rbac_preflight::{Permission, to_grants},
    },
    api::{Manifest, is_namespace_name},
    session::object_operation::{Operation, OperationType},
};

/// Bounds the memory that an untrusted plugin can make the host use: groups, names and selectors together.
const MAX_ITEMS: usize = 250_000;
/// No valid name is longer.
const MAX_NAME_BYTES: usize = 253;
const MAX_SELECTOR_BYTES: usize = 1024;
/// Names of objects that are only read are needed just to check `resourceNames` in RBAC rules, so a few suffice.
const MAX_READ_NAMES: usize = 16;
const MAX_UNCLASSIFIED: usize = 5;

/// The objects that the requests of one [`Intent`] address.
#[derive(Clone, Debug, Default)]
pub(super) struct TargetObjects {
    /// Object names, with the number of requests for each.
    pub(super) names: BTreeMap<String, u64>,
    /// Label and field selectors of `deletecollection` requests.
    pub(super) selectors: BTreeSet<(String, String)>,
    /// The names for which a Role or the host needs the permission. An empty name stands for all objects.
    pub(super) rule_names: BTreeSet<String>,
    /// True if the run probably addresses more names than these.
    pub(super) is_partial: bool,
    /// True if all requests impersonate other users, whose permissions are not checked.
    pub(super) is_impersonated: bool,
    /// True if the requests only need a permission, and leave nothing for the cleanup: for example, with `dryRun` set.
    is_dry_run: bool,
}

/// The requests of a run, as far as they are known before it starts.
#[derive(Clone, Debug, Default)]
pub struct Intents {
    pub(super) groups: BTreeMap<Intent, TargetObjects>,
    items: usize,
    /// Method and path of writes that address no resource.
    unclassified: BTreeSet<String>,
    caveats: BTreeSet<String>,
    has_failed: bool,
    /// Whether a benchmark may start loads that these requests lack.
    pub has_unexamined_loads: bool,
    pub(super) workloads: Workloads,
    /// The requests that the run tries, and can do without.
    optional: Option<Box<Self>>,
    pub(super) quota_demand: QuotaDemand,
    /// The objects that the HTTP requests create and delete; see [`Self::count_sampled_objects`].
    sampled_demand: QuotaDemand,
}

impl Intents {
    pub fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// The number of distinct groups, names and selectors.
    pub fn len(&self) -> usize {
        self.items
    }

    /// Records a reason why the preview may be incomplete.
    pub fn add_caveat(&mut self, caveat: String) {
        self.caveats.insert(caveat);
    }

    /// Records a failure after which it is unknown which objects the run affects.
    pub fn add_failure(&mut self, reason: String) {
        self.has_failed = true;
        self.add_caveat(reason);
    }

    pub fn has_failed(&self) -> bool {
        self.has_failed
    }

    /// Whether the run may change objects that the requests do not show.
    pub fn has_unknown_targets(&self) -> bool {
        self.has_failed || !self.unclassified.is_empty() || self.items >= MAX_ITEMS
    }

    /// Forgets the objects that cannot exist before the run, because their namespace, their name or the value of a selected
    /// label `is_new`.
    pub fn remove_new_objects(&mut self, is_new: impl Fn(&str) -> bool) {
        let selects_new = |requirement: &str| {
            let equality = requirement.split_once('=');
            equality.is_some_and(|(key, value)| !key.ends_with('!') && is_new(value))
        };
        // The removal lowers `items`, which would hide that requests were dropped at the limit.
        self.has_failed |= self.items >= MAX_ITEMS;
        self.groups.retain(|intent, _| !is_new(&intent.namespace));
        self.workloads.0.retain(|(namespace, _)| !is_new(namespace));
        self.items = self.groups.len();
        for targets in self.groups.values_mut() {
            targets.names.retain(|name, _| !is_new(name));
            targets.selectors.retain(|(labels, fields)| {
                !labels.split(',').chain(fields.split(',')).any(selects_new)
            });
            self.items += targets.names.len() + targets.selectors.len();
        }
    }

    pub fn caveats(&self) -> Vec<String> {
        let unclassified = self
            .unclassified
            .iter()
            .map(|write| format!("cannot determine which objects `{write}` would change"));
        let overflow = (self.items >= MAX_ITEMS)
            .then(|| format!("the dry run examined only the first {MAX_ITEMS} object names"));
        let caveats = self.caveats.iter().cloned();
        caveats.chain(unclassified).chain(overflow).collect()
    }

    /// Adds an HTTP request of a load. `body` is `None` if it is unknown.
    pub fn add_http(&mut self, method: &str, url: &str, body: Option<&[u8]>) {
        // A fragment is not sent.
        let path_and_query = url.split('#').next().unwrap_or_default();
        let (path, query) = path_and_query
            .split_once('?')
            .unwrap_or((path_and_query, ""));
        let decoded = percent_decode_str(path).decode_utf8_lossy();
        let class = match RequestClass::parse(method, path_and_query) {
            RequestClass::Other => RequestClass::parse(method, &decoded),
            class => class,
        };
        let RequestClass::Resource(request) = class else {
            if !matches!(method, "GET" | "HEAD") && self.unclassified.len() < MAX_UNCLASSIFIED {
                let path = kperf_text::one_line(path, MAX_NAME_BYTES);
                self.unclassified.insert(format!("{method} {path}"));
            }
            return;
        };
        let version = ApiPath::parse(&decoded).map_or("", |path| path.version);
        let parameter = |key| request_options::parameter(query, key);
        let intent = Intent::from_request(&request, version);
        if intent.is_write() && request_options::is_dry_run(&request, query, body) {
            // A dry run needs the permission but affects no object.
            self.entry(intent, |targets| targets.is_dry_run = true);
        } else if request.verb == Verb::DeleteCollection {
            self.add_selector(
                intent,
                (parameter("labelSelector"), parameter("fieldSelector")),
            );
        } else {
            if creates_workload(&request) {
                let manifest = serde_json::from_slice(body.unwrap_or_default());
                self.add_creation(&intent.namespace, &manifest.unwrap_or_default());
            }
            let is_deletion = intent.verb == Verb::Delete && intent.subresource.is_empty();
            if is_deletion || intent.creates_object() {
                let count = if is_deletion { -1.0 } else { 1.0 };
                self.sampled_demand.add_count(
                    &intent.namespace,
                    &intent.api_version,
                    &intent.kind,
                    count,
                );
            }
            self.add(intent, request.name.unwrap_or_default(), 1);
        }
    }

    /// Adds the manifest of a new object, which may be a workload that adopts existing objects.
    pub fn add_creation(&mut self, namespace: &str, manifest: &Value) {
        self.workloads.add(namespace, manifest);
    }

    pub fn may_adopt_existing(&self) -> bool {
        !self.workloads.0.is_empty()
    }

    /// Counts the objects of the HTTP requests against the quotas. The run sends `factor` times these requests.
    pub fn count_sampled_objects(&mut self, factor: f64) {
        let sampled = std::mem::take(&mut self.sampled_demand);
        self.quota_demand.merge(&sampled, factor);
    }

    /// Counts copies of an object against the quotas of a namespace.
    pub fn count_objects(&mut self, namespace: &str, manifest: &Value, count: u64) {
        self.quota_demand
            .add_objects(namespace, manifest, count as f64);
    }

    /// Adds a change that a benchmark attempted. A malformed manifest is ignored: the run would not send it.
    pub fn add_operation(&mut self, operation: &Operation) {
        let verbs: &[Verb] = match operation.op_type {
            OperationType::Create => &[Verb::Create],
            OperationType::Apply => &[Verb::Patch, Verb::Create],
            OperationType::Update => &[Verb::Update],
            OperationType::Patch(_) => &[Verb::Patch],
            OperationType::Delete => &[Verb::Delete],
            OperationType::Get => &[Verb::Get],
        };
        let has_manifest = operation.subresource.is_empty()
            && matches!(
                operation.op_type,
                OperationType::Create | OperationType::Apply | OperationType::Update
            );
        let manifest = has_manifest
            .then(|| Manifest::parse(&operation.body).ok())
            .flatten();
        if let Some(parsed) = &manifest {
            self.add_creation(&parsed.namespace, &parsed.value);
        }
        let (api_version, kind, namespace, name) = match &manifest {
            Some(parsed) => (
                parsed.api_version.clone(),
                parsed.kind.clone(),
                parsed.namespace.clone(),
                parsed.name.clone(),
            ),
            None if operation.kind.is_empty() => return,
            None => (
                operation.api_version.clone(),
                operation.kind.clone(),
                operation.namespace.clone(),
                operation.name.clone(),
            ),
        };
        for &verb in verbs {
            let intent = Intent {
                subresource: operation.subresource.clone(),
                ..Intent::new(verb, &api_version, &kind, &namespace)
            };
            self.add(intent, &name, 1);
        }
    }

    /// Adds a request that addresses no particular object. `kind` is spelt as in manifests or as in paths.
    pub fn add_access(&mut self, verb: Verb, api_version: &str, kind: &str, namespace: &str) {
        self.add_unnamed(Intent::new(verb, api_version, kind, namespace));
    }

    /// Adds a request for which only the required permission is known.
    pub fn add_permission(&mut self, request: &Request<'_>) {
        // Permissions do not depend on the version.
        self.add_unnamed(Intent::from_request(request, "v1"));
    }

    /// Adds the permissions for objects that the host manages itself. The list must include those for their deletion.
    pub fn add_host_permissions(&mut self, permissions: &[Permission], namespace: &str) {
        // An invalid namespace cannot contain objects.
        let grants = to_grants(permissions, namespace).unwrap_or_default();
        grants.iter().for_each(|grant| self.add_role_rule(grant));
    }

    /// Adds the permissions of the grant's RBAC rule. Only a user who holds them may create a Role with that rule.
    pub fn add_role_rule(&mut self, grant: &Grant) {
        let resources = grant.to_rbac_rule().and_then(|rule| rule.resources);
        for path in resources.iter().flatten() {
            for mut request in grant.requests() {
                (request.resource, request.subresource) =
                    path.split_once('/').unwrap_or((path, ""));
                let intent = Intent::from_request(&request, "v1");
                if let Some(targets) = self.entry(intent, |new| new.is_dry_run = true) {
                    targets.is_impersonated = false;
                    let name = request.name.unwrap_or_default();
                    targets.rule_names.insert(name.to_owned());
                }
            }
        }
    }

    /// Returns the namespaces that the requests address, or in which they address objects.
    pub fn namespaces(&self) -> BTreeSet<&str> {
        let mut namespaces = BTreeSet::new();
        for (intent, targets) in &self.groups {
            namespaces.insert(intent.namespace.as_str());
            if intent.is_on_namespaces() {
                namespaces.extend(targets.names.keys().map(String::as_str));
            }
        }
        namespaces.retain(|name| is_namespace_name(name));
        namespaces
    }

    /// Adds the deletion of the objects that the requests create. Objects in a namespace that `is_created` by the run are
    /// deleted with it.
    pub fn add_cleanup(&mut self, is_created: impl Fn(&str) -> bool) {
        let creations: Vec<Intent> = self
            .groups
            .iter()
            .filter(|(intent, targets)| intent.creates_object() && !targets.is_dry_run)
            .filter(|(intent, _)| intent.namespace.is_empty() || !is_created(&intent.namespace))
            .map(|(intent, _)| intent.clone())
            .collect();
        for creation in creations {
            // Without the permission to list namespaces, the cleanup gets them by name.
            let verbs: &[Verb] = if creation.is_on_namespaces() {
                &[Verb::Delete]
            } else {
                &[Verb::List, Verb::Delete]
            };
            for &verb in verbs {
                self.add_unnamed(Intent {
                    verb,
                    ..creation.clone()
                });
            }
        }
    }

    /// The requests that the run tries, and can do without.
    pub fn optional_mut(&mut self) -> &mut Self {
        self.optional.get_or_insert_default()
    }

    /// Returns the optional requests that are not also required, including those that only shorten the cleanup.
    pub fn to_optional(&self) -> Self {
        let mut optional = self.optional.as_deref().cloned().unwrap_or_default();
        optional.add_cleanup(|_| true);
        let all: Vec<Intent> = self
            .groups
            .iter()
            .chain(&optional.groups)
            .filter(|(_, targets)| !targets.is_dry_run)
            .map(|(intent, _)| intent.clone())
            .collect();
        let deletes_namespaces = all
            .iter()
            .any(|intent| intent.verb == Verb::Delete && intent.is_on_namespaces());
        for creation in all.iter().filter(|intent| intent.creates_object()) {
            let with_verb = |verb| Intent {
                verb,
                ..creation.clone()
            };
            if creation.is_on_namespaces() {
                // Shortens the grace period of the pods in a terminating namespace.
                optional.add_access(Verb::DeleteCollection, "v1", "Pod", "");
            } else if deletes_namespaces || self.groups.contains_key(&with_verb(Verb::Delete)) {
                optional.add_unnamed(with_verb(Verb::List));
                optional.add_unnamed(with_verb(Verb::DeleteCollection));
            }
        }
        optional
            .groups
            .retain(|intent, _| !self.groups.contains_key(intent));
        optional
    }

    /// Marks all requests added so far as impersonating other users.
    pub fn mark_impersonated(&mut self) {
        for targets in self.groups.values_mut() {
            targets.is_impersonated = true;
        }
        self.add_access(Verb::Impersonate, "v1", "users", "");
    }

    /// Marks all requests added so far as a sample. A name that occurs only once suggests that other names were missed:
    /// the Good-Turing estimate of unseen names is the share of such names.
    pub fn mark_sampled(&mut self) {
        for targets in self.groups.values_mut() {
            targets.is_partial |= targets.names.values().any(|&count| count == 1);
        }
    }

    pub fn clear_caveats(&mut self) {
        self.caveats.clear();
    }

    pub fn merge(&mut self, other: &Self) {
        for (intent, targets) in &other.groups {
            // Both flags are combined with `&=`, so a new group starts with true.
            let merged = self.entry(intent.clone(), |new| {
                new.is_impersonated = true;
                new.is_dry_run = true;
            });
            let Some(merged) = merged else {
                continue;
            };
            merged.rule_names.extend(targets.rule_names.iter().cloned());
            merged.is_partial |= targets.is_partial;
            merged.is_impersonated &= targets.is_impersonated;
            merged.is_dry_run &= targets.is_dry_run;
            for (name, &count) in &targets.names {
                self.add(intent.clone(), name, count);
            }
            for selector in &targets.selectors {
                self.add_selector(intent.clone(), selector.clone());
            }
        }
        self.unclassified.extend(other.unclassified.iter().cloned());
        self.caveats.extend(other.caveats.iter().cloned());
        self.has_failed |= other.has_failed;
        self.has_unexamined_loads |= other.has_unexamined_loads;
        self.workloads.0.extend(other.workloads.0.iter().cloned());
        self.quota_demand.merge(&other.quota_demand, 1.0);
        if let Some(optional) = &other.optional {
            self.optional_mut().merge(optional);
        }
    }

    /// True if a request would modify or delete an object, provided that the object exists.
    pub fn may_affect_existing(&self) -> bool {
        self.groups.iter().any(|(intent, targets)| {
            let is_addressed = !targets.names.is_empty() || !targets.selectors.is_empty();
            is_addressed && intent.effect().is_some()
        })
    }

    /// Returns one description per verb and resource, for example `list pods in shop`.
    pub fn describe(&self) -> Vec<String> {
        self.describe_if(|_, _| true)
    }

    /// Like [`Self::describe`], but only for writes.
    pub fn describe_writes(&self) -> Vec<String> {
        let mut writes =
            self.describe_if(|intent, targets| intent.is_write() && !targets.is_dry_run);
        writes.extend(self.unclassified.iter().cloned());
        writes
    }

    fn describe_if(&self, include: impl Fn(&Intent, &TargetObjects) -> bool) -> Vec<String> {
        let mut namespaces: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for (intent, targets) in &self.groups {
            if include(intent, targets) {
                let resource = qualified_name(&intent.kind, &intent.subresource, intent.group());
                let request = format!("{} {resource}", intent.verb.as_str());
                let request_namespaces = namespaces.entry(request).or_default();
                request_namespaces.push(&intent.namespace);
            }
        }
        namespaces
            .into_iter()
            .map(|(request, namespaces)| request + &describe_namespaces(&namespaces))
            .collect()
    }

    /// Returns the group for an intent, or `None` if a limit is exceeded. Calls `init` for a new group.
    fn entry(
        &mut self,
        intent: Intent,
        init: impl FnOnce(&mut TargetObjects),
    ) -> Option<&mut TargetObjects> {
        if !self.groups.contains_key(&intent) {
            let texts = [
                &intent.api_version,
                &intent.kind,
                &intent.subresource,
                &intent.namespace,
            ];
            if self.items >= MAX_ITEMS || texts.iter().any(|text| text.len() > MAX_NAME_BYTES) {
                return None;
            }
            let mut targets = TargetObjects::default();
            init(&mut targets);
            self.groups.insert(intent.clone(), targets);
            self.items += 1;
        }
        self.groups.get_mut(&intent)
    }

    /// Adds a request that names no object.
    fn add_unnamed(&mut self, intent: Intent) {
        self.add(intent, "", 1);
    }

    /// Adds `count` requests for the object `name`. An empty name adds only the group.
    fn add(&mut self, intent: Intent, name: &str, count: u64) {
        let max_names = match (intent.effect(), intent.verb) {
            _ if self.items >= MAX_ITEMS => 0,
            // Every object that the run may modify or delete must be checked.
            (Some(_), _) => usize::MAX,
            (None, Verb::Create) => 0,
            (None, _) => MAX_READ_NAMES,
        };
        let Some(targets) = self.entry(intent, |_| {}) else {
            return;
        };
        targets.is_dry_run = false;
        if let Some(total) = targets.names.get_mut(name) {
            *total += count;
        } else if (1..=MAX_NAME_BYTES).contains(&name.len()) && targets.names.len() < max_names {
            targets.names.insert(name.to_owned(), count);
            self.items += 1;
        }
    }

    fn add_selector(&mut self, intent: Intent, selector: (String, String)) {
        if selector.0.len() + selector.1.len() > MAX_SELECTOR_BYTES {
            let kind = kperf_text::one_line(&intent.kind, MAX_NAME_BYTES);
            self.add_failure(format!("a selector for {kind} was not examined: it exceeds the limit of {MAX_SELECTOR_BYTES} bytes"));
            return;
        }
        let has_capacity = self.items < MAX_ITEMS;
        if let Some(targets) = self.entry(intent, |_| {}) {
            targets.is_dry_run = false;
            if has_capacity && targets.selectors.insert(selector) {
                self.items += 1;
            }
        }
    }
}

#[cfg(test)]
mod tests;
