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
    capacity::Amount,
    event::Report,
    fit::{self, Constraints},
    is_bound,
    kind::Kind,
    kubelet,
    queue::{Step, Task},
};
use crate::{json::has_items, store::Object, time::now_rfc3339};

const NAME: &str = "default-scheduler";
/// Delay between a change and the next attempt to schedule waiting pods, so that one attempt covers many changes.
const RESCHEDULE_DELAY: Duration = Duration::from_millis(10);

type Key = (String, String);

/// Unschedulable pods. Pods with the same requirements wait in the same queue: if the first pod cannot be scheduled,
/// the others are not tried.
#[derive(Debug, Default)]
pub(super) struct Unscheduled {
    lines: HashMap<String, Line>,
    /// For each pod, the key of its queue.
    line_of: HashMap<Key, String>,
}

#[derive(Debug, Default)]
struct Line {
    pods: VecDeque<Key>,
    /// Why the first pod in the queue is unschedulable.
    message: String,
}

/// A pod's scheduling requirements.
struct Demand {
    constraints: Constraints,
    pinned: Option<String>,
    amount: Amount,
}

impl Demand {
    fn read(spec: &Value) -> Self {
        Self {
            constraints: Constraints::read(spec),
            pinned: fit::pinned_to(spec),
            amount: Amount::requested(spec),
        }
    }

    /// The key of the queue for pods with these requirements.
    fn line(&self) -> String {
        let Amount {
            cpu_milli,
            memory_bytes,
            ..
        } = self.amount;
        format!(
            "{}\n{cpu_milli} {memory_bytes}",
            self.constraints.signature()
        )
    }
}

/// True if this scheduler has to find a node for the pod.
fn is_ours(pod: &Object) -> bool {
    let spec = &pod.value["spec"];
    !is_bound(&pod.value)
        && spec["schedulerName"] == NAME
        && !has_items(&spec["schedulingGates"])
        && !pod.is_leaving()
}

impl Worker {
    pub(super) fn schedule(&mut self, namespace: &str, name: &str) {
        let key = (namespace.to_owned(), name.to_owned());
        let pod = self
            .read(Kind::Pod, namespace, name)
            .filter(|pod| is_ours(pod));
        let Some(pod) = pod else {
            self.unscheduled.line_of.remove(&key);
            return;
        };
        let demand = Demand::read(&pod.value["spec"]);
        let line = demand.line();
        if self.unscheduled.line_of.get(&key) == Some(&line) {
            return;
        }
        self.unscheduled.line_of.remove(&key);
        let refused = match self.unscheduled.lines.get(&line) {
            Some(waiting) => Some(waiting.message.clone()),
            None => self.place(&pod, &demand).err(),
        };
        if let Some(message) = refused {
            self.wait(&pod, &line, &message);
        }
    }

    /// Binds a pod to a node. If no node fits, returns the message for the FailedScheduling Event.
    fn place(&mut self, pod: &Object, demand: &Demand) -> Result<(), String> {
        let node =
            self.nodes
                .place(&demand.constraints, demand.pinned.as_deref(), demand.amount)?;
        let task = Task::of(Step::Schedule, pod);
        let bound = self.change(Kind::Pod, &task, |pod| {
            is_ours(pod).then(|| {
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
            let report = Report {
                component: NAME,
                kind: "Normal",
                reason: "Scheduled",
                action: "Binding",
                message: &message,
            };
            self.report(&pod, report);
        }
        Ok(())
    }

    fn wait(&mut self, pod: &Object, line: &str, message: &str) {
        let key = (pod.namespace().to_owned(), pod.name().to_owned());
        let waiting = self.unscheduled.lines.entry(line.to_owned()).or_default();
        message.clone_into(&mut waiting.message);
        waiting.pods.push_back(key.clone());
        self.unscheduled.line_of.insert(key, line.to_owned());
        let task = Task::of(Step::Schedule, pod);
        let written = self.change(Kind::Pod, &task, |pod| {
            is_ours(pod).then(|| {
                let mut value = pod.value.clone();
                kubelet::leave_unscheduled(&mut value, message, &now_rfc3339());
                value
            })
        });
        if let Some(pod) = written {
            let report = Report {
                component: NAME,
                kind: "Warning",
                reason: "FailedScheduling",
                action: "Scheduling",
                message,
            };
            self.report(&pod, report);
        }
    }

    /// Schedules another attempt for the waiting pods, because capacity may have become available.
    pub(super) fn reschedule_soon(&mut self) {
        if self.unscheduled.lines.is_empty() {
            return;
        }
        let task = Task::named(Step::Reschedule, "", "");
        self.queue.push(Instant::now() + RESCHEDULE_DELAY, task);
    }

    /// Binds the pods of each queue in order, until a pod is unschedulable.
    pub(super) fn reschedule(&mut self) {
        for (line, mut waiting) in std::mem::take(&mut self.unscheduled.lines) {
            while let Some(key) = waiting.pods.pop_front() {
                if self.unscheduled.line_of.get(&key) != Some(&line) {
                    continue;
                }
                let pod = self
                    .read(Kind::Pod, &key.0, &key.1)
                    .filter(|pod| is_ours(pod));
                let Some(pod) = pod else {
                    self.unscheduled.line_of.remove(&key);
                    continue;
                };
                let demand = Demand::read(&pod.value["spec"]);
                // The pod was replaced by one with other requirements, so schedule it separately.
                if demand.line() != line {
                    self.unscheduled.line_of.remove(&key);
                    self.at_once(Step::Schedule, &key.0, &key.1);
                    continue;
                }
                match self.place(&pod, &demand) {
                    Ok(()) => {
                        self.unscheduled.line_of.remove(&key);
                    }
                    Err(message) => {
                        waiting.message = message;
                        waiting.pods.push_front(key);
                        break;
                    }
                }
            }
            if !waiting.pods.is_empty() {
                self.unscheduled.lines.insert(line, waiting);
            }
        }
    }
}
