//! Attributes each child to the measured object that owns it, directly or through intermediate owners. Does no I/O.
//!
//! ```text
//! Pod ──ownerReferences──→ ReplicaSet ──ownerReferences──→ Deployment
//! child                    intermediate owner              root: the nearest owner of the measured kind
//! ```
//!
//! Each kind has its own watch, so the event of a child can precede that of its owner. The states of a child are therefore held
//! until its root is known.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use kperf_sdk::benchmark::{prelude::*, tracking::ObjectEvent};

use crate::watch::Observation;

pub(crate) const OWNER_REFERENCES: &str = "/metadata/ownerReferences";
/// Also ends a cycle of owner references.
const MAX_LEVELS: usize = 8;
const MAX_HELD_STATES: usize = 16;
/// A deleted owner remains known for this long, because the first event of its last child may still be on its way.
const RETENTION_NS: u64 = 30_000_000_000;

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct OwnerReference {
    api_version: String,
    kind: String,
    name: String,
    uid: String,
}

impl OwnerReference {
    /// Reads the first capture of an event, which is [`OWNER_REFERENCES`].
    pub(crate) fn from_captures(captures: &[String]) -> Vec<Self> {
        let owners = captures.first().map(|json| serde_json::from_str(json));
        owners.and_then(Result::ok).unwrap_or_default()
    }

    /// The version is ignored, because a kind has the same objects in all of its versions.
    pub(crate) fn has_kind(&self, kind: &Kind) -> bool {
        fn group(api_version: &str) -> &str {
            api_version.split_once('/').map_or("", |(group, _)| group)
        }
        self.kind == kind.kind && group(&self.api_version) == group(&kind.api_version)
    }

    /// For example `ReplicaSet web-5d4f`.
    pub(crate) fn describe(&self) -> String {
        format!("{} {}", self.kind, self.name)
    }
}

/// The source of a child, or `None` for an intermediate owner, and the object's UID.
type NodeId = (Option<usize>, String);

#[derive(Default)]
struct Node {
    owners: Vec<OwnerReference>,
    is_deleted: bool,
    /// The UID of a child's root.
    root: Option<String>,
    /// For a child without a root, its distinct states. For a child with a root, its latest state without the captures.
    states: Vec<Observation>,
}

pub(crate) struct Ownership {
    measured: Kind,
    nodes: BTreeMap<NodeId, Node>,
    /// By the UID of an owner, the nodes that refer to it.
    dependents: BTreeMap<String, BTreeSet<NodeId>>,
    /// The deleted nodes with the times of their deletion, oldest first.
    deletions: VecDeque<(u64, NodeId)>,
    /// For each source, the UID of the latest child that had no root.
    latest_unattributed: BTreeMap<usize, String>,
    /// The kinds of intermediate owners, in the order of their discovery. The caller watches them.
    pub(crate) owner_kinds: Vec<Kind>,
}

impl Ownership {
    pub(crate) fn new(measured: Kind) -> Self {
        Self {
            measured,
            nodes: BTreeMap::new(),
            dependents: BTreeMap::new(),
            deletions: VecDeque::new(),
            latest_unattributed: BTreeMap::new(),
            owner_kinds: Vec::new(),
        }
    }

    /// Applies the event of a child. Returns the observations for the measured objects.
    pub(crate) fn on_child(
        &mut self,
        observation: Observation,
        owners: Vec<OwnerReference>,
    ) -> Vec<Observation> {
        let (source, uid) = (observation.source, observation.event.uid.clone());
        let id = (Some(source), uid.clone());
        let has_new_owners = self.update_node(&id, &observation.event, owners);
        let node = self.nodes.entry(id.clone()).or_default();
        let root = node.root.clone();
        if has_new_owners {
            node.states.clear();
        }
        node.hold(observation);
        // The root of a terminating child is still known when its intermediate owners are gone.
        let root = match has_new_owners {
            true => self.root_of_node(&id),
            false => root,
        };
        if root.is_none() {
            self.latest_unattributed.insert(source, uid);
        }
        (self.nodes.get_mut(&id)).map_or_else(Vec::new, |node| node.attribute(root))
    }

    /// Applies the event of an intermediate owner. Returns the observations of the children whose root has changed.
    pub(crate) fn on_owner(
        &mut self,
        event: &ObjectEvent,
        owners: Vec<OwnerReference>,
    ) -> Vec<Observation> {
        let id = (None, event.uid.clone());
        let is_known = self.nodes.contains_key(&id);
        if !self.update_node(&id, event, owners) {
            return Vec::new();
        }
        let mut observations = Vec::new();
        for child in self.children(&event.uid) {
            let root = self.root_of_node(&child);
            if let Some(node) = self.nodes.get_mut(&child).filter(|node| node.root != root) {
                if is_known {
                    node.restate_at(event);
                }
                observations.extend(node.attribute(root));
            }
        }
        observations
    }

    /// Returns the root of a listed child, whose events may be missing.
    pub(crate) fn root_of_listed(
        &self,
        observation: &Observation,
        owners: &[OwnerReference],
    ) -> Option<String> {
        let id = (Some(observation.source), observation.event.uid.clone());
        let known = self.nodes.get(&id).filter(|node| node.owners == owners);
        (known.and_then(|node| node.root.clone())).or_else(|| self.root(owners))
    }

    /// Returns the name of a child that has no root, and its chain of owners as far as it is known.
    pub(crate) fn unattributed_child(&self, source: usize) -> Option<(&str, Vec<&OwnerReference>)> {
        let uid = self.latest_unattributed.get(&source)?;
        let node = self.nodes.get(&(Some(source), uid.clone()))?;
        let name = &node.states.last()?.event.name;
        let chain = std::iter::successors(node.owners.first(), |owner| self.owners(owner).first());
        (node.root.is_none()).then(|| (name.as_str(), chain.take(MAX_LEVELS).collect()))
    }

    /// Forgets the objects that were deleted long ago.
    pub(crate) fn expire(&mut self, now_ns: u64) {
        while let Some((_, id)) =
            (self.deletions).pop_front_if(|(deleted_ns, _)| *deleted_ns + RETENTION_NS < now_ns)
        {
            // A child that matches its selector again has returned.
            if self.nodes.get(&id).is_some_and(|node| node.is_deleted) {
                self.set_owners(&id, Vec::new());
                self.nodes.remove(&id);
            }
        }
    }

    /// Returns true if the object is new, or its owners have changed.
    fn update_node(
        &mut self,
        id: &NodeId,
        event: &ObjectEvent,
        owners: Vec<OwnerReference>,
    ) -> bool {
        // A deletion that the host has inferred from a list has no owner references.
        let has_new_owners =
            (self.nodes.get(id)).is_none_or(|node| !event.deleted && node.owners != owners);
        if has_new_owners {
            self.discover_kinds(&owners);
            self.set_owners(id, owners);
        }
        self.nodes.entry(id.clone()).or_default().is_deleted = event.deleted;
        if event.deleted {
            self.deletions.push_back((event.received_ns, id.clone()));
        }
        has_new_owners
    }

    fn discover_kinds(&mut self, owners: &[OwnerReference]) {
        if owners.iter().any(|owner| owner.has_kind(&self.measured)) {
            return;
        }
        for owner in owners {
            if !self.owner_kinds.iter().any(|kind| owner.has_kind(kind)) {
                let kind = Kind::new(&owner.api_version, &owner.kind);
                self.owner_kinds.push(kind);
            }
        }
    }

    fn set_owners(&mut self, id: &NodeId, owners: Vec<OwnerReference>) {
        let node = self.nodes.entry(id.clone()).or_default();
        for previous in std::mem::replace(&mut node.owners, owners) {
            if let Some(dependents) = self.dependents.get_mut(&previous.uid) {
                dependents.remove(id);
                if dependents.is_empty() {
                    self.dependents.remove(&previous.uid);
                }
            }
        }
        for owner in &node.owners {
            let dependents = self.dependents.entry(owner.uid.clone()).or_default();
            dependents.insert(id.clone());
        }
    }

    fn owners(&self, owner: &OwnerReference) -> &[OwnerReference] {
        let node = self.nodes.get(&(None, owner.uid.clone()));
        node.map_or(&[], |node| &node.owners)
    }

    fn root_of_node(&self, id: &NodeId) -> Option<String> {
        self.root(&self.nodes.get(id)?.owners)
    }

    fn root(&self, owners: &[OwnerReference]) -> Option<String> {
        let mut level = Vec::from_iter(owners);
        for _ in 0..MAX_LEVELS {
            if let Some(root) = level.iter().find(|owner| owner.has_kind(&self.measured)) {
                return Some(root.uid.clone());
            }
            level = Vec::from_iter(level.into_iter().flat_map(|owner| self.owners(owner)));
            level.sort_by(|a, b| a.uid.cmp(&b.uid));
            level.dedup();
        }
        None
    }

    /// Returns the children at all levels below an intermediate owner.
    fn children(&self, uid: &str) -> Vec<NodeId> {
        let (mut found, mut owners) = (BTreeSet::new(), vec![uid]);
        while let Some(owner) = owners.pop() {
            for id @ (source, dependent) in self.dependents.get(owner).into_iter().flatten() {
                if found.insert(id) && source.is_none() {
                    owners.push(dependent);
                }
            }
        }
        let children = found.into_iter().filter(|(source, _)| source.is_some());
        children.cloned().collect()
    }
}

impl Node {
    /// Of consecutive events that satisfy the same checks, only the first and the last matter.
    fn hold(&mut self, observation: Observation) {
        if self.root.is_some() {
            self.states.clear();
        }
        let is_repeated = matches!(&self.states[..], [.., first, last]
            if first.event.satisfied == last.event.satisfied);
        if is_repeated || self.states.len() == MAX_HELD_STATES {
            self.states.pop();
        }
        self.states.push(observation);
    }

    /// An adoption or a release of an intermediate owner passes the child on in its latest state, at the time of that event.
    fn restate_at(&mut self, event: &ObjectEvent) {
        self.states.drain(..self.states.len().saturating_sub(1));
        if let Some(latest) = self.states.last_mut()
            && latest.event.received_ns < event.received_ns
        {
            (latest.event.received_ns, latest.event.exact) = (event.received_ns, event.exact);
        }
    }

    /// Sets the root, and returns the held states for it. To a previous root, the child appears deleted.
    fn attribute(&mut self, root: Option<String>) -> Vec<Observation> {
        let mut observations = Vec::new();
        let Some(mut latest) = self.states.last().cloned() else {
            return observations;
        };
        let previous = std::mem::replace(&mut self.root, root);
        if let Some(previous) = previous.filter(|previous| self.root.as_ref() != Some(previous)) {
            let mut release = latest.clone();
            (release.owner_uid, release.event.deleted) = (previous, true);
            release.event.satisfied.clear();
            observations.push(release);
        }
        if let Some(root) = &self.root {
            latest.event.captures = Vec::new();
            for mut state in std::mem::replace(&mut self.states, vec![latest]) {
                state.owner_uid.clone_from(root);
                observations.push(state);
            }
        }
        observations
    }
}

#[cfg(test)]
mod tests;
