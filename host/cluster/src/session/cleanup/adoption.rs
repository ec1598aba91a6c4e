//! A workload adopts the objects without a controller that match its selector. It then scales and deletes them as its own.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    time::Duration,
};

use serde_json::Value;
use tokio::time::Instant;

use super::label_search::fold_metadata;
use crate::api::{
    ApiFailure, Cluster, Code, Resource, Scope,
    json_accessors::{array_items, full_name, string_or_empty},
    server_warnings::MATCH_ALL,
};

const LIST_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) fn pods() -> Resource {
    namespaced("", "pods")
}

pub(super) fn replica_sets() -> Resource {
    namespaced("apps", "replicasets")
}

pub(super) fn namespaced(group: &str, plural: &str) -> Resource {
    Resource {
        version: "v1".to_owned(),
        namespaced: true,
        ..Resource::unresolved(group, plural)
    }
}

/// Returns whether the objects of a kind adopt others.
pub fn may_adopt(group: &str, kind: &str) -> bool {
    matches!(
        (group, kind),
        (
            "apps",
            "Deployment" | "ReplicaSet" | "StatefulSet" | "DaemonSet"
        ) | ("batch", "Job")
            | ("", "ReplicationController")
    )
}

/// Returns the resource of the objects that a workload adopts.
pub(crate) fn adopted_resource(workload: &Value) -> Resource {
    if workload["kind"] == "Deployment" {
        replica_sets()
    } else {
        pods()
    }
}

/// The metadata of the objects without a controller, by resource and namespace. Each collection is listed once.
#[derive(Debug, Default)]
pub struct Orphans(BTreeMap<(String, String), Vec<Value>>);

impl Orphans {
    /// Names an existing object that a workload would adopt. Finds nothing without the permission to list such objects.
    pub async fn find_adopted_by(
        &mut self,
        cluster: &Cluster,
        workload: &Value,
    ) -> Result<Option<String>, ApiFailure> {
        let resource = adopted_resource(workload);
        let namespace = string_or_empty(&workload["metadata"]["namespace"]);
        let orphans = match self.0.entry((resource.to_string(), namespace.clone())) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                entry.insert(list_orphans(cluster, &resource, &namespace).await?)
            }
        };
        let adopted = orphans.iter().find(|orphan| adopts(workload, orphan));
        Ok(adopted.map(|orphan| {
            format!(
                "{resource} {}",
                full_name(&namespace, &string_or_empty(&orphan["name"]))
            )
        }))
    }
}

async fn list_orphans(
    cluster: &Cluster,
    resource: &Resource,
    namespace: &str,
) -> Result<Vec<Value>, ApiFailure> {
    let add = |orphans: &mut Vec<Value>, metadata: &Value| {
        let has_controller =
            array_items(&metadata["ownerReferences"]).any(|owner| owner["controller"] == true);
        if !has_controller && metadata["deletionTimestamp"].is_null() {
            orphans
                .push(serde_json::json!({"name": metadata["name"], "labels": metadata["labels"]}));
        }
    };
    let scope = Scope::namespace(namespace).labels(MATCH_ALL);
    match fold_metadata(
        cluster,
        resource,
        &scope,
        Instant::now() + LIST_TIMEOUT,
        add,
    )
    .await
    {
        Err(failure) if matches!(failure.code, Code::Forbidden | Code::NotFound) => Ok(Vec::new()),
        result => result,
    }
}

fn adopts(workload: &Value, orphan: &Value) -> bool {
    let (spec, labels) = (&workload["spec"], &orphan["labels"]);
    let selector = &spec["selector"];
    let has_all = |wanted: &Value| {
        let mut wanted = wanted.as_object().into_iter().flatten();
        wanted.all(|(key, value)| labels[key] == *value)
    };
    let is_selected = selector.is_object()
        && has_all(&selector["matchLabels"])
        && array_items(&selector["matchExpressions"])
            .all(|expression| satisfies(labels, expression));
    match workload["kind"].as_str() {
        Some("ReplicationController") if selector.is_null() => {
            has_all(&spec["template"]["metadata"]["labels"])
        }
        Some("ReplicationController") => has_all(selector),
        Some("StatefulSet") => {
            let prefix = format!("{}-", string_or_empty(&workload["metadata"]["name"]));
            is_selected && string_or_empty(&orphan["name"]).starts_with(&prefix)
        }
        _ => is_selected,
    }
}

fn satisfies(labels: &Value, expression: &Value) -> bool {
    let value = &labels[string_or_empty(&expression["key"])];
    let is_listed = array_items(&expression["values"]).any(|listed| listed == value);
    match expression["operator"].as_str() {
        Some("In") => is_listed,
        Some("NotIn") => !is_listed,
        Some("Exists") => !value.is_null(),
        _ => value.is_null(),
    }
}
