//! A deduplicating delay queue of tasks, ordered by deadline.

use std::{
    cmp::Reverse,
    collections::{BinaryHeap, HashSet},
};

use tokio::time::Instant;

use super::watched_kinds::Kind;
use crate::store::Object;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Step {
    /// Select a node for a pod.
    Schedule,
    /// Start a pod that has a node.
    Start,
    /// Mark a pod of a Job as succeeded.
    Complete,
    /// Remove a terminating pod.
    Terminate,
    /// Retry scheduling the unschedulable pods.
    Reschedule,
    /// Delete pods that do not tolerate their node's taints, or whose node is gone.
    Evict,
    EmptyNamespace,
    /// Start a VirtualMachineInstance that was assigned to its node.
    Boot,
    /// Delete a finished Job, after its `ttlSecondsAfterFinished`.
    Expire,
    /// Run the controller for an object of this kind.
    Sync(Kind),
}

/// A step for an object. Without a uid, it applies to any object with this name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Task {
    pub(super) step: Step,
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) uid: String,
}

impl Task {
    pub(super) fn for_object(step: Step, object: &Object) -> Self {
        Self {
            uid: object.uid().to_owned(),
            ..Self::for_name(step, object.namespace(), object.name())
        }
    }

    pub(super) fn for_name(step: Step, namespace: &str, name: &str) -> Self {
        Self {
            step,
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            uid: String::new(),
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Queue {
    heap: BinaryHeap<Reverse<(Instant, u64, Task)>>,
    queued: HashSet<Task>,
    /// A sequence number that keeps tasks with the same deadline in FIFO order.
    sequence: u64,
}

impl Queue {
    /// Adds a task. A task that is already queued keeps its deadline.
    pub(super) fn push(&mut self, deadline: Instant, task: Task) {
        if self.queued.insert(task.clone()) {
            self.sequence += 1;
            self.heap.push(Reverse((deadline, self.sequence, task)));
        }
    }

    /// The deadline of the next task.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.heap.peek().map(|Reverse((deadline, ..))| *deadline)
    }

    /// Removes and returns the next task, if it is due.
    pub(super) fn pop(&mut self, now: Instant) -> Option<Task> {
        if self.next_deadline()? > now {
            return None;
        }
        let Reverse((_, _, task)) = self.heap.pop()?;
        self.queued.remove(&task);
        Some(task)
    }
}

#[cfg(test)]
mod tests;
