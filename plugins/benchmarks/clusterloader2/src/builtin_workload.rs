//! The built-in workload for runs without a test config. It is generated as a test config, so that both cases share one
//! code path.

use std::sync::Arc;

use go_template::functions::cluster_loader::ReadFile;
use serde_json::{Value, json};
use workload::pod_security;

use crate::config::Workload;

/// Path of the generated test config.
pub const CONFIG_PATH: &str = "workload.yaml";

const POD_PATH: &str = "pod.yaml";

/// Value of the label that selects the workload's pods.
const GROUP: &str = "pod-startup-latency";

/// A namespace that the run shares with other pods.
#[derive(Clone, Copy, Debug)]
pub struct ExistingNamespace<'a> {
    pub name: &'a str,
    pub run_id: &'a str,
}

/// Returns the files of a test config that creates this workload. They are written as JSON, which is valid YAML.
pub fn files(workload: &Workload, existing: Option<ExistingNamespace<'_>>) -> Arc<ReadFile> {
    let config = escape_template(&test_config(workload, existing).to_string());
    let pod = escape_template(&pod_template(workload).to_string());
    Arc::new(move |path| match path {
        CONFIG_PATH => Ok(config.clone()),
        POD_PATH => Ok(pod.clone()),
        _ => Err("file not found".to_owned()),
    })
}

/// Escapes text so that a template renders it unchanged.
fn escape_template(text: &str) -> String {
    text.replace("{{", "{{`{{`}}")
}

fn test_config(workload: &Workload, existing: Option<ExistingNamespace<'_>>) -> Value {
    let Workload {
        pods, namespaces, ..
    } = workload;
    let namespaces = (*namespaces).max(1);
    let (per_namespace, remainder) = (pods / namespaces, pods % namespaces);
    // If the pods do not divide evenly, the first namespaces get one more each.
    let phases: Vec<Value> = [
        (1, remainder, per_namespace + 1),
        (remainder + 1, namespaces, per_namespace),
    ]
    .into_iter()
    .filter(|(min, max, _)| min <= max)
    .map(|(min, max, replicas)| {
        let (key, namespaces, basename) = match existing {
            Some(ExistingNamespace { name, run_id }) => {
                ("namespaceList", json!([name]), format!("pod-{run_id}"))
            }
            None => (
                "namespaceRange",
                json!({"min": min, "max": max}),
                "pod".to_owned(),
            ),
        };
        json!({
            key: namespaces,
            "replicasPerNamespace": replicas,
            "tuningSet": "rate",
            "objectBundle": [{"basename": basename, "objectTemplatePath": POD_PATH}],
        })
    })
    .collect();
    let selector = match existing {
        Some(ExistingNamespace { run_id, .. }) => {
            format!("group={GROUP},kperf-host.io/run={run_id}")
        }
        None => format!("group={GROUP}"),
    };
    json!({
        "name": "pod-startup-latency",
        "namespace": {"number": namespaces},
        // A burst of 1 gives even pacing, which all phases share.
        "tuningSets": [{"name": "rate", "globalQPSLoad": {"qps": workload.rate_per_second, "burst": 1}}],
        "steps": [
            {"name": "start", "measurements": [{
                "identifier": "PodStartupLatency", "method": "PodStartupLatency",
                "params": {"action": "start", "labelSelector": selector},
            }]},
            {"name": "create", "phases": phases},
            {"name": "wait", "measurements": [{
                "identifier": "WaitForRunningPods", "method": "WaitForRunningPods",
                "params": {
                    "desiredPodCount": pods, "labelSelector": selector,
                    "timeout": workload.timeout, "refreshInterval": "500ms",
                },
            }]},
            {"name": "gather", "measurements": [{
                "identifier": "PodStartupLatency", "method": "PodStartupLatency",
                "params": {"action": "gather"},
            }]},
        ],
    })
}

fn pod_template(workload: &Workload) -> Value {
    let mut node_selector = workload.node_selector.clone();
    let mut tolerations: Vec<Value> = workload
        .tolerations
        .iter()
        .cloned()
        .map(Value::Object)
        .collect();
    if workload.kwok {
        node_selector.insert("type".to_owned(), "kwok".to_owned());
        tolerations.push(json!({
            "key": "kwok.x-k8s.io/node", "operator": "Exists", "effect": "NoSchedule",
        }));
    }
    // Other images may need the root user or its capabilities.
    let is_default_image = workload.image == Workload::default().image;
    let security_context = workload
        .restricted
        .unwrap_or(is_default_image)
        .then(pod_security::restricted);
    json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"labels": {"group": GROUP}},
        "spec": {
            "nodeSelector": node_selector,
            "tolerations": tolerations,
            "terminationGracePeriodSeconds": 1,
            "containers": [{"name": "pause", "image": workload.image, "securityContext": security_context}],
        },
    })
}

#[cfg(test)]
mod tests;
