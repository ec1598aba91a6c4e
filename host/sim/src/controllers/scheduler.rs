//! The scheduler: binds each pod to the least utilised eligible node. Unschedulable pods wait until nodes or pods
//! change.

use std::{
    collections::{HashMap, VecDeque},
    time::Duration,
};

use serde_json::Value;
use tokio::time::Instant;

use super::{
    Worker,
    delay_queue::{Step, Task},
    event_recorder::EventDetails,
    is_bound, kubelet,
    node_capacity::ResourceAmounts,
    scheduling_constraints::{self, Constraints},
    watched_kinds::Kind,
};
use crate::{json_accessors::has_items, store::Object, timestamps::now_rfc3339};

const SCHEDULER_NAME: &str = "default-scheduler";
/// Delay between a change and the next attempt to schedule waiting pods, so that one attempt covers many changes.
const RESCHEDULE_DELAY: Duration = Duration::from_millis(10);

/// Namespace and name.
type PodKey = (String, String);

/// Unschedulable pods. Pods with the same requirements wait in the same queue: if the first pod cannot be scheduled,
/// the others are not tried.
#[derive(Debug, Default)]
pub(super) struct Unscheduled {
    queues: HashMap<String, WaitQueue>,
    /// For each waiting pod, the key of its queue. A pod leaves its queue when its key is removed here; `reschedule` skips the
    /// stale entry in the queue.
    queue_keys: HashMap<PodKey, String>,
}

#[derive(Debug, Default)]
struct WaitQueue {
    pods: VecDeque<PodKey>,
    /// Why the first pod in the queue is unschedulable.
    message: String,
}

/// A pod's scheduling requirements.
struct Requirements {
    constraints: Constraints,
    pinned_node: Option<String>,
    requests: ResourceAmounts,
}

impl Requirements {
    fn from_pod_spec(spec: &Value) -> Self {
        Self {
            constraints: Constraints::from_pod_spec(spec),
            pinned_node: scheduling_constraints::pinned_node(spec),
            requests: ResourceAmounts::requested(spec),
        }
    }

    /// The key of the queue for pods with these requirements.
    fn queue_key(&self) -> String {
        let ResourceAmounts {
            cpu_milli,
            memory_bytes,
            ..
        } = self.requests;
        format!(
            "{}\n{cpu_milli} {memory_bytes}",
            self.constraints.signature()
        )
    }
}

/// True if this scheduler has to find a node for the pod.
fn needs_scheduling(pod: &Object) -> bool {
    let spec = &pod.value["spec"];
    !is_bound(&pod.value)
        && spec["schedulerName"] == SCHEDULER_NAME
        && !has_items(&spec["schedulingGates"])
        && !pod.is_terminating()
}

impl Worker {
    pub(super) fn schedule(&mut self, namespace: &str, name: &str) {
        let key = (namespace.to_owned(), name.to_owned());
        let pod = self
            .read(Kind::Pod, namespace, name)
            .filter(|pod| needs_scheduling(pod));
        let Some(pod) = pod else {
            self.unscheduled.queue_keys.remove(&key);
            return;
        };
        let requirements = Requirements::from_pod_spec(&pod.value["spec"]);
        let queue_key = requirements.queue_key();
        // The pod is already waiting in the right queue.
        if self.unscheduled.queue_keys.get(&key) == Some(&queue_key) {
            return;
        }
        self.unscheduled.queue_keys.remove(&key);
        // If pods with the same requirements are waiting, this pod queues behind them.
        let failure = match self.unscheduled.queues.get(&queue_key) {
            Some(waiting) => Some(waiting.message.clone()),
            None => self.try_bind(&pod, &requirements).err(),
        };
        if let Some(message) = failure {
            self.mark_waiting(&pod, &queue_key, &message);
        }
    }

    /// Binds a pod to a node. If no node fits, returns the message for the FailedScheduling Event.
    fn try_bind(&mut self, pod: &Object, requirements: &Requirements) -> Result<(), String> {
        let node = self.nodes.select(
            &requirements.constraints,
            requirements.pinned_node.as_deref(),
            requirements.requests,
        )?;
        let task = Task::for_object(Step::Schedule, pod);
        let bound = self.update(Kind::Pod, &task, |pod| {
            needs_scheduling(pod).then(|| {
                let mut value = pod.value.clone();
                kubelet::bind(&mut value, &node, &now_rfc3339());
                value
            })
        });
        if let Some(pod) = bound {
            let message = format!(
                "Successfully assigned {}/{} to {node}",
                pod.namespace(),
                pod.name()
            );
            let event = EventDetails {
                component: SCHEDULER_NAME,
                kind: "Normal",
                reason: "Scheduled",
                action: "Binding",
                message: &message,
            };
            self.record_event(&pod, event);
        }
        Ok(())
    }

    fn mark_waiting(&mut self, pod: &Object, queue_key: &str, message: &str) {
        let key = (pod.namespace().to_owned(), pod.name().to_owned());
        let waiting = self
            .unscheduled
            .queues
            .entry(queue_key.to_owned())
            .or_default();
        message.clone_into(&mut waiting.message);
        waiting.pods.push_back(key.clone());
        self.unscheduled
            .queue_keys
            .insert(key, queue_key.to_owned());
        let task = Task::for_object(Step::Schedule, pod);
        let updated = self.update(Kind::Pod, &task, |pod| {
            needs_scheduling(pod).then(|| {
                let mut value = pod.value.clone();
                kubelet::mark_unschedulable(&mut value, message, &now_rfc3339());
                value
            })
        });
        if let Some(pod) = updated {
            let event = EventDetails {
                component: SCHEDULER_NAME,
                kind: "Warning",
                reason: "FailedScheduling",
                action: "Scheduling",
                message,
            };
            self.record_event(&pod, event);
        }
    }

    /// Schedules another attempt for the waiting pods, because capacity may have become available.
    pub(super) fn reschedule_soon(&mut self) {
        if self.unscheduled.queues.is_empty() {
            return;
        }
        let task = Task::for_name(Step::Reschedule, "", "");
        self.queue.push(Instant::now() + RESCHEDULE_DELAY, task);
    }

    /// Binds the pods of each queue in order, until a pod is unschedulable.
    pub(super) fn reschedule(&mut self) {
        for (queue_key, mut waiting) in std::mem::take(&mut self.unscheduled.queues) {
            while let Some(key) = waiting.pods.pop_front() {
                if self.unscheduled.queue_keys.get(&key) != Some(&queue_key) {
                    continue;
                }
                let pod = self
                    .read(Kind::Pod, &key.0, &key.1)
                    .filter(|pod| needs_scheduling(pod));
                let Some(pod) = pod else {
                    self.unscheduled.queue_keys.remove(&key);
                    continue;
                };
                let requirements = Requirements::from_pod_spec(&pod.value["spec"]);
                // The pod was replaced by one with other requirements, so schedule it separately.
                if requirements.queue_key() != queue_key {
                    self.unscheduled.queue_keys.remove(&key);
                    self.enqueue_now(Step::Schedule, &key.0, &key.1);
                    continue;
                }
                match self.try_bind(&pod, &requirements) {
                    Ok(()) => {
                        self.unscheduled.queue_keys.remove(&key);
                    }
                    Err(message) => {
                        waiting.message = message;
                        waiting.pods.push_front(key);
                        break;
                    }
                }
            }
            if !waiting.pods.is_empty() {
                self.unscheduled.queues.insert(queue_key, waiting);
            }
        }
    }
}
