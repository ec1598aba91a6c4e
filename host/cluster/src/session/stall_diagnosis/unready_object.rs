//! Finds out why one object of a set-up is not ready.

use std::slice;

use serde_json::Value;

use super::{is_workload, namespace_of, owns};
use crate::{
    api::{
        Scope,
        json_accessors::{array_items, string_or_empty},
    },
    pod_problems::{self, Persistence, PodProblem},
    session::Session,
};

impl Session {
    /// Returns the most persistent problem of the object's pods, or else the latest warning event. It checks no grants, so
    /// the result must not be passed to an untrusted plugin.
    pub async fn diagnose_unready(&self, object: &Value) -> Option<PodProblem> {
        let [api_version, kind] = ["apiVersion", "kind"].map(|key| string_or_empty(&object[key]));
        let namespace = namespace_of(object);
        let (mut problems, mut pods) = (Vec::new(), Vec::new());
        if api_version == "v1" && kind == "Pod" {
            pods.push(object.clone());
        } else if is_workload(&api_version, &kind) {
            problems = self.creation_problems(slice::from_ref(object)).await;
            let scope = Scope::namespace(namespace).labels(pod_selector(object));
            pods = self.unready_pods(&scope).await;
            pods.retain(|pod| owns(object, pod));
        } else if let Some(warning) = self.latest_warning(object).await {
            return Some(warning);
        } else if self.owns_namespace(namespace) {
            // The run's own namespace has no unrelated pods, and may have those of the object or of its controller.
            pods = self.unready_pods(&Scope::namespace(namespace)).await;
        }
        problems.extend(pods.iter().filter_map(|pod| {
            Some(PodProblem {
                object: kind_and_name(pod),
                ..pod_problems::diagnose_pod(pod)?
            })
        }));
        match problems
            .into_iter()
            .max_by_key(|problem| problem.persistence)
        {
            // Only events show a volume that cannot be mounted, or a probe that fails.
            None => self.latest_warning(pods.first()?).await,
            problem => problem,
        }
    }

    async fn unready_pods(&self, scope: &Scope) -> Vec<Value> {
        let mut pods = self.sample("v1", "Pod", scope).await.objects;
        pods.retain(|pod| {
            pod["status"]["phase"] != "Succeeded"
                && !array_items(&pod["status"]["conditions"])
                    .any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
        });
        pods
    }

    async fn latest_warning(&self, object: &Value) -> Option<PodProblem> {
        let uid = object["metadata"]["uid"].as_str()?;
        // The events of cluster-scoped objects are in `default`.
        let namespace = object["metadata"]["namespace"]
            .as_str()
            .unwrap_or("default");
        let scope =
            Scope::namespace(namespace).fields(format!("involvedObject.uid={uid},type=Warning"));
        let events = self.list_page("v1", "Event", &scope).await.ok()?.objects;
        let latest = events
            .iter()
            .max_by_key(|event| pod_problems::event_time(event))?;
        Some(PodProblem {
            object: kind_and_name(object),
            reason: string_or_empty(&latest["reason"]),
            message: string_or_empty(&latest["message"]),
            persistence: Persistence::Transient,
        })
    }
}

/// Selects the labels of a workload's pod template.
fn pod_selector(workload: &Value) -> String {
    let labels = workload["spec"]["template"]["metadata"]["labels"].as_object();
    let requirements: Vec<String> = labels
        .into_iter()
        .flatten()
        .map(|(key, value)| format!("{key}={}", string_or_empty(value)))
        .collect();
    requirements.join(",")
}

fn kind_and_name(object: &Value) -> String {
    let name = string_or_empty(&object["metadata"]["name"]);
    format!("{}/{name}", string_or_empty(&object["kind"]))
}
