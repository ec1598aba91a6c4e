//! The namespaces that a cleanup must search if the run is killed.
//!
//! A user who may not search the whole cluster cannot discover the namespaces of a run. So the run announces each
//! namespace before it requests the first object there.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use parking_lot::Mutex;

/// Stands for a namespace in the scope of a run that has cluster-scoped objects, or too many namespaces.
pub const WHOLE_CLUSTER: &str = "";
/// Bounds the memory of a scope, and the calls of its listener.
const MAX_NAMESPACES: usize = 64;

type Listener = Box<dyn Fn(&BTreeSet<String>) + Send + Sync>;

/// What is known about the run's objects in a namespace. It only advances, so each namespace has few announcements.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    Requested,
    Denied,
    Used,
}

/// The namespaces in which a run may have objects.
#[derive(Default)]
pub struct CleanupScope {
    states: Mutex<BTreeMap<String, State>>,
    listener: Option<Listener>,
}

impl CleanupScope {
    /// `listener` receives the namespaces after each change. No creation proceeds until it returns.
    pub fn new(listener: Listener) -> Self {
        Self {
            states: Mutex::default(),
            listener: Some(listener),
        }
    }

    /// Call this before requesting an object, and [`Self::add`] or [`Self::deny`] afterwards.
    pub fn request(&self, namespace: &str) {
        self.advance(namespace, State::Requested);
    }

    /// Removes a namespace in which the server has forbidden a creation, until an object may exist there. The user
    /// probably cannot search it.
    pub fn deny(&self, namespace: &str) {
        self.advance(namespace, State::Denied);
    }

    /// Adds a namespace for the rest of the run.
    pub fn add(&self, namespace: &str) {
        self.advance(namespace, State::Used);
    }

    pub fn namespaces(&self) -> BTreeSet<String> {
        included_names(&self.states.lock())
    }

    fn advance(&self, mut namespace: &str, mut state: State) {
        let mut states = self.states.lock();
        if states.len() >= MAX_NAMESPACES && !states.contains_key(namespace) {
            (namespace, state) = (WHOLE_CLUSTER, State::Used);
        }
        let previous = states.get(namespace).copied();
        if previous >= Some(state) {
            return;
        }
        states.insert(namespace.to_owned(), state);
        let was_included = previous.is_some_and(|previous| previous != State::Denied);
        let is_included = state != State::Denied;
        if let Some(listener) = &self.listener
            && was_included != is_included
        {
            listener(&included_names(&states));
        }
    }
}

fn included_names(states: &BTreeMap<String, State>) -> BTreeSet<String> {
    let included = states.iter().filter(|(_, state)| **state != State::Denied);
    let mut names = BTreeSet::new();
    names.extend(included.map(|(name, _)| name.clone()));
    names
}

impl fmt::Debug for CleanupScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CleanupScope").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    /// Returns a scope, and the comma-separated namespaces of each announcement.
    fn observed_scope() -> (CleanupScope, Arc<Mutex<Vec<String>>>) {
        let announced = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&announced);
        let scope = CleanupScope::new(Box::new(move |namespaces| {
            let names: Vec<_> = namespaces.iter().map(String::as_str).collect();
            log.lock().push(names.join(","));
        }));
        (scope, announced)
    }

    #[test]
    fn denied_namespace_is_removed_until_it_is_used() {
        let (scope, announced) = observed_scope();
        scope.add("a");
        for namespace in ["a", "b", "b", "b"] {
            scope.request(namespace);
            scope.deny(namespace);
        }
        assert_eq!(*announced.lock(), ["a", "a,b", "a"]);
        scope.add("b");
        scope.deny("b");
        assert_eq!(*announced.lock(), ["a", "a,b", "a", "a,b"]);
    }

    #[test]
    fn too_many_namespaces_become_the_whole_cluster() {
        let (scope, announced) = observed_scope();
        for index in 0..1000 {
            scope.request(&format!("n{index}"));
        }
        scope.deny("n999");
        assert!(scope.namespaces().contains(WHOLE_CLUSTER));
        assert_eq!(announced.lock().len(), MAX_NAMESPACES + 1);
    }
}
