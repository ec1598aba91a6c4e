//! The record of where a run may have objects.
//!
//! The session, the loads and the runners write to one ledger, and the cleanup reads it. A user who cannot search the whole
//! cluster has no other way to find the objects, so a collection is recorded before its first creation is sent.
//!
//! A *collection* is the objects of one resource in one namespace, and a *creation* is a request that may create an object.
//! A runner is another process, so its grants stand in for its collections until its group has reported them.

use std::{collections::BTreeMap, sync::Arc};

use super::grant::Grant;
use crate::api::Resource;

/// The namespace of cluster-scoped objects, and of objects that may be in any namespace.
pub const WHOLE_CLUSTER: &str = "";
/// A load can use any number of kinds and namespaces, so these limits bound its memory.
const MAX_LOAD_KINDS: usize = 256;
const MAX_LOAD_NAMESPACES: usize = 64;

/// Who requests the objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Writer {
    /// The set-up or a benchmark. The session also records the UIDs of these objects.
    Session,
    /// A load of this process. Only the run label identifies its objects.
    Load,
    /// A load of another process.
    Runner,
}

/// What is known about the creations in a collection. The state only advances in this order, so the ledger
/// changes, and must be announced to other processes, only a few times for each collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Creations {
    /// The first creation is about to be sent.
    Pending,
    /// The server has rejected a creation, or the access review of a runner's grant.
    Rejected,
    /// A creation got no response, or a runner has a grant for the collection.
    Possible,
    Accepted,
}

/// One collection of one writer.
pub struct Entry<'a> {
    pub writer: Writer,
    /// A load knows only the path of the resource, and a runner's grant only its name.
    pub resource: &'a Arc<Resource>,
    pub namespace: &'a str,
    pub creations: Creations,
    /// Whether the cleanup must be able to list the collection.
    pub may_have_objects: bool,
}

/// The collections of one writer and one resource.
#[derive(Clone, Debug)]
struct Kind {
    resource: Arc<Resource>,
    /// The highest state of any creation. `resource` comes from that request, because the server may not serve the API
    /// version of a failed request.
    highest_state: Creations,
    namespaces: BTreeMap<String, Creations>,
}

#[derive(Clone, Debug, Default)]
pub struct Ledger {
    /// By writer and by the name of the resource.
    kinds: BTreeMap<(Writer, String), Kind>,
    /// The namespaces that the run uses for unknown kinds, such as that of `--namespace`.
    namespaces: BTreeMap<String, Creations>,
    /// The runners' wildcard grants that could not be expanded to kinds.
    wildcards: Vec<Grant>,
    has_too_many_kinds: bool,
    /// The number of runner groups that have not reported their collections.
    pub(super) missing_reports: u32,
    /// Counts the changes.
    pub(super) revision: u64,
}

impl Ledger {
    pub fn record(
        &mut self,
        writer: Writer,
        resource: &Arc<Resource>,
        namespace: &str,
        creations: Creations,
    ) {
        let key = (writer, resource.to_string());
        let is_bounded = writer == Writer::Load;
        if is_bounded && !self.has_capacity(&key, creations) {
            // The kind gets no entry. If it may have objects, the cleanup must search for every kind.
            let is_first_overflow = creations >= Creations::Possible && !self.has_too_many_kinds;
            self.revision += u64::from(is_first_overflow);
            self.has_too_many_kinds |= is_first_overflow;
            return;
        }
        let kind = self.kinds.entry(key).or_insert_with(|| Kind {
            resource: Arc::clone(resource),
            highest_state: creations,
            namespaces: BTreeMap::new(),
        });
        if creations > kind.highest_state {
            (kind.resource, kind.highest_state) = (Arc::clone(resource), creations);
        }
        let has_changed = if !is_bounded || kind.has_capacity(namespace, creations) {
            advance(&mut kind.namespaces, namespace, creations)
        } else if creations == Creations::Rejected {
            // One rejection does not stand for the whole cluster: the other namespaces may accept the creations.
            false
        } else {
            // There are too many namespaces to name, so the objects count as being anywhere.
            advance(&mut kind.namespaces, WHOLE_CLUSTER, creations)
        };
        self.revision += u64::from(has_changed);
    }

    /// Kinds whose creations were rejected do not displace those with objects.
    fn has_capacity(&self, key: &(Writer, String), creations: Creations) -> bool {
        let competitors = (self.kinds.iter()).filter(|((writer, _), kind)| {
            *writer == Writer::Load && kind.highest_state >= creations
        });
        self.kinds.contains_key(key) || competitors.count() < MAX_LOAD_KINDS
    }

    /// Records a namespace, or [`WHOLE_CLUSTER`], without naming the kinds.
    pub fn record_namespace(&mut self, namespace: &str, creations: Creations) {
        self.revision += u64::from(advance(&mut self.namespaces, namespace, creations));
    }

    pub(crate) fn record_wildcard(&mut self, grant: Grant) {
        self.wildcards.push(grant);
        self.revision += 1;
    }

    /// Makes the runners' grants count as used until [`Self::complete_reports`].
    pub(crate) fn expect_reports(&mut self) {
        self.missing_reports += 1;
        self.revision += 1;
    }

    /// Call this once all collections of a runner group are recorded.
    pub(crate) fn complete_reports(&mut self) {
        self.missing_reports = self.missing_reports.saturating_sub(1);
        self.revision += 1;
    }

    pub fn has_missing_reports(&self) -> bool {
        self.missing_reports > 0
    }

    /// Returns the collections, those of the session first.
    pub fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        self.kinds.iter().flat_map(move |(&(writer, _), kind)| {
            kind.namespaces
                .iter()
                .map(move |(namespace, &creations)| Entry {
                    writer,
                    resource: &kind.resource,
                    namespace,
                    creations,
                    may_have_objects: self.may_have_objects(writer, creations),
                })
        })
    }

    pub fn entries_of(&self, writer: Writer) -> impl Iterator<Item = Entry<'_>> {
        self.entries().filter(move |entry| entry.writer == writer)
    }

    /// Returns the kinds of which the loads of this process may have objects, with their namespaces.
    pub fn load_kinds(&self) -> BTreeMap<&Arc<Resource>, Vec<&str>> {
        let mut kinds = BTreeMap::<_, Vec<_>>::new();
        for entry in self
            .entries_of(Writer::Load)
            .filter(|entry| entry.may_have_objects)
        {
            kinds
                .entry(entry.resource)
                .or_default()
                .push(entry.namespace);
        }
        kinds
    }

    fn may_have_objects(&self, writer: Writer, creations: Creations) -> bool {
        match (writer, creations) {
            // A load advances the state after every outcome that may have created an object. A cancelled request of the
            // session has no outcome, so it stays pending although it may have created one.
            (_, Creations::Pending) => writer == Writer::Session,
            (_, Creations::Rejected) => false,
            (Writer::Runner, Creations::Possible) => self.has_missing_reports(),
            (_, Creations::Possible | Creations::Accepted) => true,
        }
    }

    /// See [`Self::record_namespace`].
    pub fn namespaces(&self) -> impl Iterator<Item = (&str, Creations)> {
        self.namespaces
            .iter()
            .map(|(name, &creations)| (name.as_str(), creations))
    }

    pub(crate) fn may_have_objects_in(&self, namespace: &str) -> bool {
        self.namespaces.get(namespace) >= Some(&Creations::Possible)
            || self
                .entries()
                .any(|entry| entry.may_have_objects && entry.namespace == namespace)
    }

    /// Returns whether a runner has a grant that can create objects.
    pub(crate) fn has_runner_collections(&self) -> bool {
        self.entries_of(Writer::Runner).next().is_some() || !self.wildcards.is_empty()
    }

    /// Returns whether loads or runners may have objects of kinds that have no entry.
    pub fn has_unnamed_kinds(&self) -> bool {
        self.has_too_many_kinds || (self.has_missing_reports() && !self.wildcards.is_empty())
    }

    /// Returns the namespaces in which loads or runners may have objects of this resource without an entry.
    pub(crate) fn unnamed_collections(&self, resource: &Resource) -> impl Iterator<Item = &str> {
        let of_runners = self
            .wildcard_namespaces(resource)
            .filter(|_| self.has_missing_reports());
        of_runners.chain(self.has_too_many_kinds.then_some(WHOLE_CLUSTER))
    }

    fn wildcard_namespaces(&self, resource: &Resource) -> impl Iterator<Item = &str> {
        self.wildcards
            .iter()
            .filter(|grant| grant.allows_creation_of(&resource.group, &resource.plural))
            .map(|grant| grant.namespace().unwrap_or(WHOLE_CLUSTER))
    }

    /// Returns whether a load or a runner was able to create a labelled object in this collection.
    pub(crate) fn is_used_by_loads(&self, resource: &Resource, namespace: &str) -> bool {
        let places = [namespace, WHOLE_CLUSTER];
        let is_recorded = |writer| {
            let kind = self.kinds.get(&(writer, resource.to_string()));
            let mut states = places
                .iter()
                .filter_map(|place| kind?.namespaces.get(*place));
            states.any(|&creations| creations >= Creations::Possible)
        };
        self.has_too_many_kinds
            || is_recorded(Writer::Load)
            || is_recorded(Writer::Runner)
            || self
                .wildcard_namespaces(resource)
                .any(|place| places.contains(&place))
    }

    /// Returns whether the session has requested an object of this kind.
    pub(crate) fn is_session_kind(&self, resource: &Resource) -> bool {
        self.kinds
            .contains_key(&(Writer::Session, resource.to_string()))
    }
}

impl Kind {
    /// Namespaces that have rejected the creations do not displace those with objects.
    fn has_capacity(&self, namespace: &str, creations: Creations) -> bool {
        let competitors = self
            .namespaces
            .values()
            .filter(|&&other| other >= creations);
        self.namespaces.contains_key(namespace) || competitors.count() < MAX_LOAD_NAMESPACES
    }
}

/// Returns whether the state has changed.
fn advance(states: &mut BTreeMap<String, Creations>, key: &str, creations: Creations) -> bool {
    let is_advance = states.get(key) < Some(&creations);
    if is_advance {
        states.insert(key.to_owned(), creations);
    }
    is_advance
}

#[cfg(test)]
mod tests;
