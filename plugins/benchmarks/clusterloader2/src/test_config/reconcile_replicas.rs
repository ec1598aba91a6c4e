//! Compares the current and desired object counts and plans the actions that reconcile them.

use std::collections::BTreeMap;

/// Identifies the objects with the same kind and basename, which are counted together in each namespace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectSetKey {
    /// The object name without the index suffix.
    pub basename: String,
    /// For example `Deployment`.
    pub kind: String,
    /// For example `apps`; empty for the core group.
    pub group: String,
}

/// The operation to apply to a bundle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verb {
    /// Create every object of the bundle, in order.
    Create,
    /// Merge every manifest into its object, in order.
    Patch,
    /// Delete every object of the bundle, in reverse order.
    Delete,
}

impl Verb {
    /// Name of the verb in the report.
    pub fn name(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Patch => "patch",
            Self::Delete => "delete",
        }
    }
}

/// One action of a phase: an operation on one bundle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BundleAction {
    /// Index of the namespace in the phase's list.
    pub namespace: u32,
    pub index: u32,
    pub verb: Verb,
}

/// Maximum number of actions in a phase. A larger number is a mistake or would not fit in the plugin's memory.
pub const MAX_ACTIONS: u64 = 2_000_000;

/// Tracks the number of bundles that the test believes to exist.
#[derive(Clone, Debug, Default)]
pub struct Reconciler {
    counts: BTreeMap<(String, ObjectSetKey), u32>,
}

impl Reconciler {
    /// Returns the recorded object count, or `None` if the test has not handled these objects yet.
    pub fn count(&self, namespace: &str, key: &ObjectSetKey) -> Option<u32> {
        self.counts
            .get(&(namespace.to_owned(), key.clone()))
            .copied()
    }

    pub fn set_count(&mut self, namespace: &str, key: &ObjectSetKey, count: u32) {
        self.counts
            .insert((namespace.to_owned(), key.clone()), count);
    }

    /// Plans the actions that result in `replicas` bundles in each namespace, and updates the recorded counts.
    pub fn plan(
        &mut self,
        namespaces: &[String],
        bundle: &[ObjectSetKey],
        replicas: u32,
    ) -> Result<Vec<BundleAction>, String> {
        let mut actions = Vec::new();
        let Some(first) = bundle.first() else {
            return Ok(actions);
        };
        for (namespace_index, namespace) in namespaces.iter().enumerate() {
            let current = self.count(namespace, first).unwrap_or(0);
            for member in bundle {
                let member_count = self.count(namespace, member).unwrap_or(0);
                if member_count != current {
                    return Err(format!(
                        "all objects of an objectBundle must have the same replica count, but namespace {namespace} has {current} of `{}` and \
                         {member_count} of `{}`",
                        first.basename, member.basename
                    ));
                }
            }
            let (indices, verb) = match current.cmp(&replicas) {
                std::cmp::Ordering::Greater => (replicas..current, Verb::Delete),
                std::cmp::Ordering::Equal => (0..replicas, Verb::Patch),
                std::cmp::Ordering::Less => (current..replicas, Verb::Create),
            };
            if actions.len() as u64 + indices.len() as u64 > MAX_ACTIONS {
                return Err(format!(
                    "the phase exceeds the limit of {MAX_ACTIONS} create, update or delete actions"
                ));
            }
            actions.extend(indices.map(|index| BundleAction {
                namespace: namespace_index as u32,
                index,
                verb,
            }));
        }
        for namespace in namespaces {
            for member in bundle {
                self.set_count(namespace, member, replicas);
            }
        }
        Ok(actions)
    }
}

#[cfg(test)]
mod tests;
