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

type Listener = Box<dyn Fn(&Namespaces) + Send + Sync>;

/// The current state of a [`CleanupScope`].
#[derive(Clone, Debug, Default)]
pub struct Namespaces {
    /// Where the run may have objects.
    pub included: BTreeSet<String>,
    /// Where the server has denied a creation or its access review, and is not known to have accepted a creation.
    pub denied: BTreeSet<String>,
}

/// What is known about the run's objects in a namespace. It only advances, so each namespace has few announcements.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    Requested,
    Denied,
    /// Runners may create objects with the permissions of another user.
    Delegated,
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

    /// Marks a namespace in which the user may not create objects, until an object may exist there. The user
    /// probably cannot search it.
    pub fn deny(&self, namespace: &str) {
        self.advance(namespace, State::Denied);
    }

    /// Adds a namespace in which only the reports of runners can show whether objects exist.
    pub(crate) fn delegate(&self, namespace: &str) {
        self.advance(namespace, State::Delegated);
    }

    /// Adds a namespace for the rest of the run.
    pub fn add(&self, namespace: &str) {
        self.advance(namespace, State::Used);
    }

    pub fn namespaces(&self) -> Namespaces {
        partition(&self.states.lock())
    }

    /// Returns whether the run has no objects in a namespace. Call this once all requests and runners have finished.
    pub fn is_unused(&self, namespace: &str) -> bool {
        let states = self.states.lock();
        states
            .get(namespace)
            .is_some_and(|state| *state != State::Used)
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
        let was_denied = previous.map(|previous| previous == State::Denied);
        if let Some(listener) = &self.listener
            && was_denied != Some(state == State::Denied)
        {
            listener(&partition(&states));
        }
    }
}

fn partition(states: &BTreeMap<String, State>) -> Namespaces {
    let mut namespaces = Namespaces::default();
    for (name, state) in states {
        match state {
            State::Denied => namespaces.denied.insert(name.clone()),
            State::Requested | State::Delegated | State::Used => {
                namespaces.included.insert(name.clone())
            }
        };
    }
    namespaces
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
            let names: Vec<_> = namespaces.included.iter().map(String::as_str).collect();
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
        assert_eq!(Vec::from_iter(scope.namespaces().denied), ["b"]);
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
        assert!(scope.namespaces().included.contains(WHOLE_CLUSTER));
        assert_eq!(announced.lock().len(), MAX_NAMESPACES + 1);
    }
}
