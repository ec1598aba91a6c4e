//! Indexes pods and VirtualMachineInstances by their controller and counts them, so that a controller with ten thousand
//! pods can react to a single change without scanning all of them.

use std::collections::{BTreeMap, HashMap};

use serde_json::Value;

use super::{scheduling_constraints, watched_kinds::Kind};
use crate::json_accessors::{array_items, str_or_empty};

/// The properties of a pod or instance that matter to its controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Member {
    pub(super) uid: String,
    /// True if the object has a deletion timestamp.
    pub(super) terminating: bool,
    pub(super) phase: Phase,
    pub(super) ready: bool,
    /// The pod's node or, before it is bound, the single node that its affinity allows.
    pub(super) node: Option<String>,
    pub(super) bound: bool,
    /// The hash of its template, from the label `controller-revision-hash` or `pod-template-hash`.
    pub(super) revision: String,
    /// Completion index, for pods of Jobs.
    pub(super) index: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Unfinished,
    Succeeded,
    Failed,
}

/// Object counts by state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) total: u64,
    /// Neither finished nor terminating.
    pub(super) active: u64,
    pub(super) ready: u64,
    /// Terminating and not finished.
    pub(super) terminating: u64,
    pub(super) succeeded: u64,
    pub(super) failed: u64,
}

impl Counts {
    fn adjust(&mut self, member: &Member, op: impl Fn(u64) -> u64) {
        self.total = op(self.total);
        let count = match (member.phase, member.terminating) {
            (Phase::Succeeded, _) => &mut self.succeeded,
            (Phase::Failed, _) => &mut self.failed,
            (Phase::Unfinished, true) => &mut self.terminating,
            (Phase::Unfinished, false) => &mut self.active,
        };
        *count = op(*count);
        if member.is_active() && member.ready {
            self.ready = op(self.ready);
        }
    }
}

impl Member {
    pub(super) fn is_active(&self) -> bool {
        self.phase == Phase::Unfinished && !self.terminating
    }

    /// Reads a pod or VirtualMachineInstance.
    pub(super) fn from_object(value: &Value) -> Self {
        let metadata = &value["metadata"];
        let text = |value: &Value| str_or_empty(value).to_owned();
        let ready = array_items(&value["status"]["conditions"])
            .any(|c| c["type"] == "Ready" && c["status"] == "True");
        let labels = &metadata["labels"];
        let node_name = value["spec"]["nodeName"].as_str().filter(|n| !n.is_empty());
        Self {
            uid: text(&metadata["uid"]),
            terminating: !metadata["deletionTimestamp"].is_null(),
            phase: match value["status"]["phase"].as_str() {
                Some("Succeeded") => Phase::Succeeded,
                Some("Failed") => Phase::Failed,
                _ => Phase::Unfinished,
            },
            ready,
            node: node_name
                .map(str::to_owned)
                .or_else(|| scheduling_constraints::pinned_node(&value["spec"])),
            bound: node_name.is_some(),
            revision: labels["controller-revision-hash"]
                .as_str()
                .or_else(|| labels["pod-template-hash"].as_str())
                .unwrap_or_default()
                .to_owned(),
            index: labels["batch.kubernetes.io/job-completion-index"]
                .as_str()
                .and_then(|index| index.parse().ok()),
        }
    }
}

/// The members of one controller, by name.
#[derive(Debug, Default)]
pub(super) struct Group {
    pub(super) members: BTreeMap<String, Member>,
    pub(super) counts: Counts,
}

impl Group {
    /// Names and uids of the objects to delete first: unbound objects, then unready objects.
    pub(super) fn deletion_candidates(&self, count: usize) -> Vec<(String, String)> {
        let mut active: Vec<(&String, &Member)> = self
            .members
            .iter()
            .filter(|(_, member)| member.is_active())
            .collect();
        active.sort_by_key(|(_, member)| (member.bound, member.ready));
        active
            .into_iter()
            .take(count)
            .map(|(name, member)| (name.clone(), member.uid.clone()))
            .collect()
    }
}

/// All groups, by the uid of their controller.
#[derive(Debug, Default)]
pub(super) struct Members {
    groups: HashMap<String, Group>,
    /// The uid of each member's controller, by the member's kind, namespace and name.
    owner_uids: HashMap<(Kind, String, String), String>,
}

impl Members {
    /// Records the current state of an object, with the uid of its controller; `None` if it is gone or has no controller.
    pub(super) fn set(
        &mut self,
        kind: Kind,
        namespace: &str,
        name: &str,
        state: Option<(String, Member)>,
    ) {
        let key = (kind, namespace.to_owned(), name.to_owned());
        let previous_owner = match &state {
            Some((owner, _)) => self.owner_uids.insert(key, owner.clone()),
            None => self.owner_uids.remove(&key),
        };
        if let Some(owner) = previous_owner
            && let Some(group) = self.groups.get_mut(&owner)
        {
            if let Some(member) = group.members.remove(name) {
                group.counts.adjust(&member, |n| n.saturating_sub(1));
            }
            if group.members.is_empty() {
                self.groups.remove(&owner);
            }
        }
        if let Some((owner, member)) = state {
            let group = self.groups.entry(owner).or_default();
            group.counts.adjust(&member, |n| n + 1);
            group.members.insert(name.to_owned(), member);
        }
    }

    pub(super) fn group(&self, owner_uid: &str) -> Option<&Group> {
        self.groups.get(owner_uid)
    }

    pub(super) fn counts(&self, owner_uid: &str) -> Counts {
        self.group(owner_uid)
            .map_or_else(Counts::default, |group| group.counts)
    }
}

#[cfg(test)]
mod tests;
