//! Lists a bounded sample of the objects in the run's namespaces.

use std::collections::BTreeSet;

use serde_json::Value;

use super::is_workload;
use crate::{
    access::ledger::Writer,
    api::{
        ApiFailure, Code, PreparedRequest, Scope,
        json_accessors::{array_items, string_or_empty},
    },
    session::Session,
};

/// A diagnosis reads only the first page of each list.
pub(super) const PAGE_SIZE: u32 = 500;
/// Bounds the requests for a selection that spans all namespaces.
const MAX_NAMESPACES: usize = 8;

#[derive(Default)]
pub(super) struct Sample {
    pub(super) objects: Vec<Value>,
    /// Whether a list was truncated, or failed for a reason other than a missing permission.
    pub(super) is_incomplete: bool,
}

impl Session {
    /// Lists each namespace separately, because a cluster-wide list would scan the objects of all users.
    pub(super) async fn sample(&self, api_version: &str, kind: &str, scope: &Scope) -> Sample {
        let namespaces = match scope.namespace.as_str() {
            "" => evenly_spaced(&self.workload_namespaces()),
            namespace => BTreeSet::from([namespace.to_owned()]),
        };
        let mut sample = Sample::default();
        for namespace in namespaces {
            let scope = Scope {
                namespace,
                ..scope.clone()
            };
            match self.list_page(api_version, kind, &scope).await {
                Ok(page) => {
                    sample.objects.extend(page.objects);
                    sample.is_incomplete |= page.is_incomplete;
                }
                Err(failure) => sample.is_incomplete |= failure.code != Code::Forbidden,
            }
        }
        sample
    }

    /// Returns the run's namespaces that `scope` includes, but [`Self::sample`] leaves out.
    pub(super) fn unsampled_namespaces(&self, scope: &Scope) -> BTreeSet<String> {
        if !scope.namespace.is_empty() {
            return BTreeSet::new();
        }
        let namespaces = self.workload_namespaces();
        &namespaces - &evenly_spaced(&namespaces)
    }

    /// Returns the namespaces in which the run has requested pods or workloads.
    fn workload_namespaces(&self) -> BTreeSet<String> {
        let run_objects = self.objects();
        let mut namespaces = BTreeSet::new();
        for (resource, names) in run_objects.kinds() {
            if resource.is("", "pods") || is_workload(&resource.api_version(), &resource.kind) {
                namespaces.extend(names);
            }
        }
        namespaces.retain(|namespace| {
            let is_deleted =
                run_objects.created_namespace(namespace) && !self.owns_namespace(namespace);
            !is_deleted && self.may_inspect(namespace)
        });
        namespaces
    }

    /// Returns the objects of the first page, each with its kind.
    pub(super) async fn list_page(
        &self,
        api_version: &str,
        kind: &str,
        scope: &Scope,
    ) -> Result<Sample, ApiFailure> {
        let resource = self.cluster.resolve_kind(api_version, kind).await?;
        let request = PreparedRequest::list(&resource, scope, PAGE_SIZE)?;
        let body = self.cluster.send(&request).await?;
        let list: Value = serde_json::from_slice(&body).unwrap_or_default();
        let objects = array_items(&list["items"])
            .filter(|object| object["metadata"].is_object())
            .map(|object| {
                let mut object = object.clone();
                object["kind"] = kind.into();
                object
            });
        Ok(Sample {
            objects: objects.collect(),
            is_incomplete: !string_or_empty(&list["metadata"]["continue"]).is_empty(),
        })
    }

    /// The diagnosis bypasses the grants and is passed to the plugin, so an untrusted plugin gets it only for its own
    /// namespaces.
    pub(super) fn may_inspect(&self, namespace: &str) -> bool {
        let has_run_objects = || {
            let ledger = self.gate.ledger().read();
            let mut entries = ledger.entries_of(Writer::Session);
            entries.any(|entry| entry.namespace == namespace)
        };
        self.owns_namespace(namespace) || (self.gate.trusts_builtin() && has_run_objects())
    }
}

fn evenly_spaced(namespaces: &BTreeSet<String>) -> BTreeSet<String> {
    let step = namespaces.len().div_ceil(MAX_NAMESPACES).max(1);
    namespaces.iter().step_by(step).cloned().collect()
}
