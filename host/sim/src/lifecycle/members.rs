//! Indexes pods and VirtualMachineInstances by their controller and counts them, so that a controller with ten thousand
//! pods can react to a single change without scanning all of them.

use std::collections::{BTreeMap, HashMap};

use serde_json::Value;

use super::{fit, kind::Kind};
use crate::json::{items_of, text_of};

/// The properties of a pod or instance that matter to its controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Member {
    pub(super) uid: String,
    /// True if the object has a deletion timestamp.
    pub(super) leaving: bool,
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
    Underway,
    Succeeded,
    Failed,
}

/// Object counts by state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) all: u64,
    /// Neither finished nor terminating.
    pub(super) active: u64,
    pub(super) ready: u64,
    /// Terminating and not finished.
    pub(super) leaving: u64,
    pub(super) succeeded: u64,
    pub(super) failed: u64,
}

impl Counts {
    fn change(&mut self, member: &Member, by: impl Fn(u64) -> u64) {
        self.all = by(self.all);
        let count = match (member.phase, member.leaving) {
            (Phase::Succeeded, _) => &mut self.succeeded,
            (Phase::Failed, _) => &mut self.failed,
            (Phase::Underway, true) => &mut self.leaving,
            (Phase::Underway, false) => &mut self.active,
        };
        *count = by(*count);
        if member.is_active() && member.ready {
            self.ready = by(self.ready);
        }
    }
}

impl Member {
    pub(super) fn is_active(&self) -> bool {
        self.phase == Phase::Underway && !self.leaving
    }

    /// Reads a pod or VirtualMachineInstance.
    pub(super) fn read(value: &Value) -> Self {
        let metadata = &value["metadata"];
        let text = |value: &Value| text_of(value).to_owned();
        let ready = items_of(&value["status"]["conditions"])
            .any(|c| c["type"] == "Ready" && c["status"] == "True");
        let labels = &metadata["labels"];
        let bound = value["spec"]["nodeName"].as_str().filter(|n| !n.is_empty());
        Self {
            uid: text(&metadata["uid"]),
            leaving: !metadata["deletionTimestamp"].is_null(),
            phase: match value["status"]["phase"].as_str() {
                Some("Succeeded") => Phase::Succeeded,
                Some("Failed") => Phase::Failed,
                _ => Phase::Underway,
            },
            ready,
            node: bound
                .map(str::to_owned)
                .or_else(|| fit::pinned_to(&value["spec"])),
            bound: bound.is_some(),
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

#[derive(Debug, Default)]
pub(super) struct Group {
    pub(super) members: BTreeMap<String, Member>,
    pub(super) counts: Counts,
}

impl Group {
    /// Names and uids of the objects to delete first: unbound objects, then unready objects.
    pub(super) fn least_wanted(&self, count: usize) -> Vec<(String, String)> {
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
    owner_of: HashMap<(Kind, String, String), String>,
}

impl Members {
    /// Records the current state of an object; `None` if it is gone or has no controller.
    pub(super) fn set(
        &mut self,
        kind: Kind,
        namespace: &str,
        name: &str,
        state: Option<(String, Member)>,
    ) {
        let key = (kind, namespace.to_owned(), name.to_owned());
        let before = match &state {
            Some((owner, _)) => self.owner_of.insert(key, owner.clone()),
            None => self.owner_of.remove(&key),
        };
        if let Some(owner) = before
            && let Some(group) = self.groups.get_mut(&owner)
        {
            if let Some(member) = group.members.remove(name) {
                group.counts.change(&member, |n| n.saturating_sub(1));
            }
            if group.members.is_empty() {
                self.groups.remove(&owner);
            }
        }
        if let Some((owner, member)) = state {
            let group = self.groups.entry(owner).or_default();
            group.counts.change(&member, |n| n + 1);
            group.members.insert(name.to_owned(), member);
        }
    }

    pub(super) fn group(&self, owner_uid: &str) -> Option<&Group> {
        self.groups.get(owner_uid)
    }

    pub(super) fn counts(&self, owner_uid: &str) -> Counts {
        self.group(owner_uid)
            .map_or_else(Counts::default, |g| g.counts)
    }
}

#[cfg(test)]
mod tests;
