//! Simulates the kubelets in the same way as KWOK: pods run once they are bound to a node, pods of Jobs complete,
//! deleted pods are removed, and nodes without conditions become ready.

use serde_json::{Value, json};

use super::{
    Worker, condition,
    delay_queue::{Step, Task},
    scheduling_constraints::Constraints,
    watched_kinds::Kind,
};
use crate::{
    initial_objects,
    json_accessors::{array_items, assign},
    kubernetes_version::Version,
    object_defaults::fill,
    timestamps::now_rfc3339,
};

/// The pod network and the node network have 2^22 addresses each.
const MAX_IP_INDEX: u64 = 0x3f_ffff;

impl Worker {
    pub(super) fn start_pod(&mut self, task: &Task) {
        let Some(node) = self
            .read(Kind::Pod, &task.namespace, &task.name)
            .and_then(|pod| pod.value["spec"]["nodeName"].as_str().map(str::to_owned))
        else {
            return;
        };
        let host_ip = self
            .read(Kind::Node, "", &node)
            .and_then(|node| {
                let addresses = node.value["status"]["addresses"].as_array()?;
                let internal = addresses
                    .iter()
                    .find(|address| address["type"] == "InternalIP")?;
                internal["address"].as_str().map(str::to_owned)
            })
            .unwrap_or_else(|| "10.0.0.1".to_owned());
        self.update(Kind::Pod, task, |pod| {
            if pod.value["status"]["phase"] != "Pending" || pod.value["spec"]["nodeName"] != *node {
                return None;
            }
            let mut value = pod.value.clone();
            // Revisions are unique, so they give different addresses without an allocator.
            let ip_index = u32::try_from(pod.revision % MAX_IP_INDEX).unwrap_or(0);
            mark_running(
                &mut value,
                &host_ip,
                &initial_objects::pod_ip(ip_index),
                &now_rfc3339(),
            );
            Some(value)
        });
    }

    pub(super) fn complete_pod(&mut self, task: &Task) {
        self.update(Kind::Pod, task, |pod| {
            if pod.value["status"]["phase"] != "Running" {
                return None;
            }
            let mut value = pod.value.clone();
            mark_succeeded(&mut value, &now_rfc3339());
            Some(value)
        });
    }

    pub(super) fn terminate_pod(&mut self, task: &Task) {
        self.force_delete(Kind::Pod, &task.namespace, &task.name, &task.uid);
    }

    /// Initialises a node that has no Ready condition, as KWOK's node-initialize stage does.
    pub(super) fn initialize_node(&mut self, name: &str) {
        let Some(node) = self.read(Kind::Node, "", name) else {
            return;
        };
        let is_uninitialized = |node: &Value| {
            !array_items(&node["status"]["conditions"]).any(|c| c["type"] == "Ready")
        };
        let ip_index = u32::try_from(node.revision & MAX_IP_INDEX).unwrap_or(0);
        let task = Task::for_object(Step::Sync(Kind::Node), &node);
        let version = self.store.version;
        self.update(Kind::Node, &task, |node| {
            is_uninitialized(&node.value).then(|| {
                let mut value = node.value.clone();
                mark_node_ready(&mut value, ip_index, version, &now_rfc3339());
                value
            })
        });
    }

    /// Deletes the pods of a node that is gone or has a NoExecute taint that they do not tolerate.
    pub(super) fn evict(&mut self, node: &str) {
        let node_info = self.nodes.get(node).cloned();
        if node_info
            .as_ref()
            .is_some_and(|node_info| !node_info.has_no_execute_taint())
        {
            return;
        }
        for (namespace, name) in self.pods_by_node.get(node).cloned().unwrap_or_default() {
            let Some(pod) = self.read(Kind::Pod, &namespace, &name) else {
                continue;
            };
            match &node_info {
                Some(node_info) => {
                    if !Constraints::from_pod_spec(&pod.value["spec"])
                        .tolerates_no_execute_taints(node_info)
                    {
                        self.delete(Kind::Pod, &namespace, &name, pod.uid());
                    }
                }
                None => self.force_delete(Kind::Pod, &namespace, &name, pod.uid()),
            }
        }
    }
}

fn set_condition(
    pod: &mut Value,
    kind: &str,
    status: bool,
    reason_and_message: (&str, &str),
    now: &str,
) {
    condition::set(pod, kind, status, reason_and_message, now)["lastProbeTime"] = Value::Null;
}

/// Binds a pod to a node.
pub(crate) fn bind(pod: &mut Value, node: &str, now: &str) {
    pod["spec"]["nodeName"] = json!(node);
    set_condition(pod, "PodScheduled", true, ("", ""), now);
}

/// Marks a pod as unschedulable, with the scheduler's message.
pub(super) fn mark_unschedulable(pod: &mut Value, message: &str, now: &str) {
    let reason_and_message = ("Unschedulable", message);
    set_condition(pod, "PodScheduled", false, reason_and_message, now);
}

/// Sets the status of a pod with running containers. kube-burner rejects the latencies of a pod that lacks a condition.
pub(crate) fn mark_running(pod: &mut Value, host_ip: &str, pod_ip: &str, now: &str) {
    for kind in [
        "PodReadyToStartContainers",
        "Initialized",
        "Ready",
        "ContainersReady",
    ] {
        set_condition(pod, kind, true, ("", ""), now);
    }
    let statuses = |list: &Value, state: Value| -> Vec<Value> {
        let status = |container: &Value| {
            json!({
                "name": container["name"], "image": container["image"], "imageID": "", "ready": true, "started": true,
                "restartCount": 0, "lastState": {}, "state": state,
            })
        };
        array_items(list).map(status).collect()
    };
    let running = json!({"running": {"startedAt": now}});
    let running = statuses(&pod["spec"]["containers"], running);
    let completed = json!({"terminated": {"exitCode": 0, "finishedAt": now, "reason": "Completed", "startedAt": now}});
    let completed = statuses(&pod["spec"]["initContainers"], completed);
    let status = json!({
        "phase": "Running", "startTime": now, "hostIP": host_ip, "hostIPs": [{"ip": host_ip}], "podIP": pod_ip,
        "podIPs": [{"ip": pod_ip}], "containerStatuses": running,
    });
    assign(&mut pod["status"], status);
    if !completed.is_empty() {
        pod["status"]["initContainerStatuses"] = json!(completed);
    }
}

/// Sets the status of a pod whose containers succeeded, as KWOK's pod-complete stage does.
fn mark_succeeded(pod: &mut Value, now: &str) {
    for kind in ["Ready", "ContainersReady"] {
        set_condition(pod, kind, false, ("PodCompleted", ""), now);
    }
    let status = &mut pod["status"];
    status["phase"] = json!("Succeeded");
    let containers = status["containerStatuses"].as_array_mut();
    for container in containers.into_iter().flatten() {
        let started = match &container["state"]["running"]["startedAt"] {
            Value::Null => json!(now),
            started => started.clone(),
        };
        let state =
            json!({"exitCode": 0, "reason": "Completed", "startedAt": started, "finishedAt": now});
        let terminated = json!({"ready": false, "started": false, "state": {"terminated": state}});
        assign(container, terminated);
    }
}

fn mark_node_ready(node: &mut Value, ip_index: u32, version: Version, now: &str) {
    let name = node["metadata"]["name"].clone();
    let capacity = json!({"cpu": "1k", "memory": "1Ti", "pods": "1M"});
    let status = json!({
        "allocatable": capacity, "capacity": capacity, "daemonEndpoints": {"kubeletEndpoint": {"Port": 10247}}, "phase": "Running",
        "addresses": [{"address": initial_objects::node_ip(ip_index), "type": "InternalIP"}, {"address": name, "type": "Hostname"}],
        "nodeInfo": initial_objects::node_info(version),
    });
    fill(&mut node["status"], status);
    node["status"]["conditions"] = initial_objects::node_conditions(now);
}
