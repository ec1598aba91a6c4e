//! Compares the current and desired object counts and plans the actions that reconcile them.

use std::collections::BTreeMap;

/// Identifies the objects with the same kind and basename, which are counted together in each namespace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Identity {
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
pub struct Unit {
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
    counts: BTreeMap<(String, Identity), u32>,
}

impl Reconciler {
    /// Returns the recorded object count, or `None` if the test has not handled these objects yet.
    pub fn known(&self, namespace: &str, identity: &Identity) -> Option<u32> {
        self.counts
            .get(&(namespace.to_owned(), identity.clone()))
            .copied()
    }

    pub fn set(&mut self, namespace: &str, identity: &Identity, count: u32) {
        self.counts
            .insert((namespace.to_owned(), identity.clone()), count);
    }

    /// Plans the actions that result in `replicas` bundles in each namespace, and updates the recorded counts.
    pub fn plan(
        &mut self,
        namespaces: &[String],
        bundle: &[Identity],
        replicas: u32,
    ) -> Result<Vec<Unit>, String> {
        let mut units = Vec::new();
        let Some(first) = bundle.first() else {
            return Ok(units);
        };
        for (at, namespace) in namespaces.iter().enumerate() {
            let there = self.known(namespace, first).unwrap_or(0);
            for member in bundle {
                let of_member = self.known(namespace, member).unwrap_or(0);
                if of_member != there {
                    return Err(format!(
                        "all objects of a bundle must have the same replica count, but namespace {namespace} has {there} of `{}` and \
                         {of_member} of `{}`",
                        first.basename, member.basename
                    ));
                }
            }
            let (indices, verb) = match there.cmp(&replicas) {
                std::cmp::Ordering::Greater => (replicas..there, Verb::Delete),
                std::cmp::Ordering::Equal => (0..replicas, Verb::Patch),
                std::cmp::Ordering::Less => (there..replicas, Verb::Create),
            };
            if units.len() as u64 + indices.len() as u64 > MAX_ACTIONS {
                return Err(format!(
                    "the phase exceeds the limit of {MAX_ACTIONS} actions"
                ));
            }
            units.extend(indices.map(|index| Unit {
                namespace: at as u32,
                index,
                verb,
            }));
        }
        for namespace in namespaces {
            for member in bundle {
                self.set(namespace, member, replicas);
            }
        }
        Ok(units)
    }
}

#[cfg(test)]
mod tests;
