//! Finds the existing objects that the run's new workloads would adopt, and then scale or delete.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{AffectedObject, Effect, Evidence, Inspector, affected_objects::PREFERRED_GETS};
use crate::{
    access::grant::{Request, Verb},
    api::{
        is_namespace_name,
        json_accessors::{array_items, string_or_empty},
    },
    session::cleanup::{Orphans, adopted_resource, may_adopt},
};

/// Bounds the memory that an untrusted plugin can make the host use, together with [`MAX_WORKLOAD_BYTES`].
const MAX_WORKLOADS: usize = 10_000;
const MAX_WORKLOAD_BYTES: usize = 4096;

/// Returns whether a request may create a workload, which adopts the objects that match its selector.
pub fn creates_workload(request: &Request<'_>) -> bool {
    let is_workload = matches!(
        request.resource,
        "deployments"
            | "replicasets"
            | "statefulsets"
            | "daemonsets"
            | "jobs"
            | "replicationcontrollers"
    );
    request.verb == Verb::Create && (is_workload || request.resource == "*")
}

/// The namespace of each new workload, and the fields that determine what it adopts, as JSON.
#[derive(Clone, Debug, Default)]
pub(super) struct Workloads(pub(super) BTreeSet<(String, String)>);

impl Workloads {
    /// Ignores the manifests of other kinds.
    pub(super) fn add(&mut self, namespace: &str, manifest: &Value) {
        let [api_version, kind] = ["apiVersion", "kind"].map(|key| string_or_empty(&manifest[key]));
        let (group, _) = api_version.split_once('/').unwrap_or_default();
        let spec = &manifest["spec"];
        if !may_adopt(group, &kind) || !spec.is_object() || self.0.len() >= MAX_WORKLOADS {
            return;
        }
        let template = json!({"metadata": {"labels": spec["template"]["metadata"]["labels"]}});
        let fields = json!({
            "kind": kind,
            "metadata": {"namespace": namespace, "name": manifest["metadata"]["name"]},
            "spec": {"selector": spec["selector"], "template": template},
        });
        let fields = fields.to_string();
        if is_namespace_name(namespace) && fields.len() <= MAX_WORKLOAD_BYTES {
            self.0.insert((namespace.to_owned(), fields));
        }
    }
}

impl Inspector {
    /// Returns at most one object for each workload, and an unverified entry for a namespace that cannot be searched.
    pub(super) async fn adopted_objects(&self, workloads: &Workloads) -> Vec<AffectedObject> {
        let (mut orphans, mut adopted) = (Orphans::default(), Vec::new());
        let mut namespaces = BTreeSet::from_iter(workloads.0.iter().map(|(name, _)| name.as_str()));
        self.remove_missing(&mut namespaces).await;
        for (namespace, fields) in &workloads.0 {
            if !namespaces.contains(namespace.as_str()) {
                continue;
            }
            let workload: Value = serde_json::from_str(fields).unwrap_or_default();
            let found = orphans.find_adopted_by(&self.cluster, &workload);
            let (evidence, name) = match self.query(found).await {
                Ok(None) => continue,
                Ok(Some(object)) => {
                    let name = object.rsplit('/').next().unwrap_or_default();
                    (Evidence::Addressed, name.to_owned())
                }
                Err(failure) => {
                    namespaces.remove(namespace.as_str());
                    (
                        Evidence::Unverified(failure.code.to_string()),
                        "*".to_owned(),
                    )
                }
            };
            adopted.push(AffectedObject {
                evidence,
                effect: Effect::Modify,
                resource: adopted_resource(&workload).to_string(),
                namespace: namespace.clone(),
                name,
            });
        }
        adopted
    }

    /// A benchmark needs no permission to search the namespaces that it has yet to create.
    async fn remove_missing(&self, namespaces: &mut BTreeSet<&str>) {
        // One request for each of many namespaces would exceed the timeout.
        if namespaces.len() > PREFERRED_GETS
            && let Ok(list) = self.get_json("/api/v1/namespaces").await
        {
            let existing: BTreeSet<&str> = array_items(&list["items"])
                .filter_map(|namespace| namespace["metadata"]["name"].as_str())
                .collect();
            namespaces.retain(|name| existing.contains(name));
            return;
        }
        for name in namespaces.clone() {
            if self.is_missing(&format!("/api/v1/namespaces/{name}")).await {
                namespaces.remove(name);
            }
        }
    }
}
