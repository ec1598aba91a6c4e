//! The [ledger](super::ledger) as the journal of an experiment and the flags of `kperf-host cleanup` store it.

use std::collections::BTreeSet;

use super::ledger::{Creations, Entry, Ledger, WHOLE_CLUSTER, Writer};
use crate::api::Resource;

/// These limits keep the printed command and the journal short.
const MAX_NAMESPACES: usize = 64;
const MAX_COLLECTIONS: usize = 128;

/// Where a later cleanup must search for the objects of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CleanupScope {
    /// The namespaces in which the run may have objects (`--namespace`).
    pub included: BTreeSet<String>,
    /// The other namespaces that the run has tried to use (`--if-permitted`). The user may have gained access since.
    pub denied: BTreeSet<String>,
    /// The collections in which the run may have objects, as `NAMESPACE/RESOURCE` (`--collection`).
    pub collections: BTreeSet<String>,
    /// Whether a limit was exceeded. `included` then has [`WHOLE_CLUSTER`].
    pub(super) is_truncated: bool,
}

impl CleanupScope {
    pub fn from_lists(included: &[String], denied: &[String], collections: &[String]) -> Self {
        Self {
            included: included.iter().cloned().collect(),
            denied: denied.iter().cloned().collect(),
            collections: collections.iter().cloned().collect(),
            is_truncated: false,
        }
    }

    /// Returns the scope of all objects that the run may have, including those whose creation is in flight.
    pub fn of_run(ledger: &Ledger) -> Self {
        let mut scope = Self::default();
        for entry in ledger.entries() {
            if entry.may_have_objects || entry.creations == Creations::Pending {
                scope.add_collection(&entry);
            } else {
                scope.add_denied(entry.namespace);
            }
        }
        for (namespace, creations) in ledger.namespaces() {
            match creations {
                Creations::Pending if scope.denied.contains(namespace) => {}
                Creations::Rejected => scope.add_denied(namespace),
                _ => scope.add_included(namespace),
            }
        }
        scope.finish(ledger)
    }

    /// Returns the scope of the objects that the loads and runners have created.
    pub fn of_loads(ledger: &Ledger) -> Self {
        let mut scope = Self::default();
        for entry in ledger.entries() {
            if entry.writer != Writer::Session && entry.may_have_objects {
                scope.add_collection(&entry);
            }
        }
        scope.finish(ledger)
    }

    pub fn is_empty(&self) -> bool {
        self.included.is_empty() && self.denied.is_empty() && self.collections.is_empty()
    }

    pub fn to_ledger(&self) -> Ledger {
        let mut ledger = Ledger::default();
        for namespace in &self.denied {
            ledger.record_namespace(namespace, Creations::Rejected);
        }
        for namespace in &self.included {
            ledger.record_namespace(namespace, Creations::Possible);
        }
        for (namespace, name) in self
            .collections
            .iter()
            .filter_map(|key| key.split_once('/'))
        {
            let (plural, group) = name.split_once('.').unwrap_or((name, ""));
            let resource = Resource::unresolved(group, plural).into();
            // A collection implies `--if-permitted`. As with a runner, only the name of its kind is known.
            ledger.record_namespace(namespace, Creations::Rejected);
            ledger.record(Writer::Runner, &resource, namespace, Creations::Accepted);
        }
        ledger
    }

    fn add_collection(&mut self, entry: &Entry<'_>) {
        self.add_included(entry.namespace);
        // A search of the whole cluster needs no list of kinds.
        if entry.namespace != WHOLE_CLUSTER && self.included.contains(entry.namespace) {
            let key = format!("{}/{}", entry.namespace, entry.resource);
            self.is_truncated |= !insert_within(MAX_COLLECTIONS, &mut self.collections, &key);
        }
    }

    fn add_included(&mut self, namespace: &str) {
        self.is_truncated |= !insert_within(MAX_NAMESPACES, &mut self.included, namespace);
    }

    fn add_denied(&mut self, namespace: &str) {
        self.is_truncated |= !insert_within(MAX_NAMESPACES, &mut self.denied, namespace);
    }

    fn finish(mut self, ledger: &Ledger) -> Self {
        if self.is_truncated || ledger.has_unnamed_kinds() {
            self.included.insert(WHOLE_CLUSTER.to_owned());
        }
        self.denied = &self.denied - &self.included;
        self
    }
}

/// Returns false if the set is full.
fn insert_within(limit: usize, set: &mut BTreeSet<String>, value: &str) -> bool {
    if set.len() < limit {
        set.insert(value.to_owned());
    }
    set.contains(value)
}
