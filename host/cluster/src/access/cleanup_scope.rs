//! The namespaces and collections that a cleanup must search if the run is killed.
//!
//! A user who may not search the whole cluster cannot discover the namespaces of a run, or whether a forbidden kind
//! has objects of the run. So the run announces each collection before it requests the first object there.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use parking_lot::Mutex;

/// Stands for a namespace in the scope of a run that has cluster-scoped objects, or too many namespaces or collections.
pub const WHOLE_CLUSTER: &str = "";
/// These limits bound the memory of a scope, and the calls of its listener.
const MAX_NAMESPACES: usize = 64;
const MAX_COLLECTIONS: usize = 128;

type Listener = Box<dyn Fn(&ScopeSnapshot) + Send + Sync>;

/// The current state of a [`CleanupScope`].
#[derive(Clone, Debug, Default)]
pub struct ScopeSnapshot {
    /// Where the run may have objects.
    pub included: BTreeSet<String>,
    /// Where the server has denied a creation or its access review, and is not known to have accepted a creation.
    pub denied: BTreeSet<String>,
    /// The collections in these namespaces in which the run may have objects, as in [`collection_key`].
    pub collections: BTreeSet<String>,
}

impl ScopeSnapshot {
    pub fn from_lists(included: &[String], denied: &[String], collections: &[String]) -> Self {
        let mut scope = Self::default();
        scope.included.extend(included.iter().cloned());
        scope.denied.extend(denied.iter().cloned());
        scope.collections.extend(collections.iter().cloned());
        scope
    }

    pub fn is_empty(&self) -> bool {
        self.included.is_empty() && self.denied.is_empty() && self.collections.is_empty()
    }
}

/// Returns `NAMESPACE/RESOURCE`, or `NAMESPACE/RESOURCE.GROUP` outside the core group.
pub(crate) fn collection_key(resource: &dyn fmt::Display, namespace: &str) -> String {
    format!("{namespace}/{resource}")
}

/// A namespace, and optionally one of its collections.
pub struct Location<'a> {
    namespace: &'a str,
    collection: Option<String>,
}

impl<'a> Location<'a> {
    /// `resource` is `RESOURCE` or `RESOURCE.GROUP`.
    pub fn collection(resource: &dyn fmt::Display, namespace: &'a str) -> Self {
        Self {
            namespace,
            // A cluster-wide search fails for any forbidden kind, so it needs no record.
            collection: (namespace != WHOLE_CLUSTER).then(|| collection_key(resource, namespace)),
        }
    }

    pub fn namespace(namespace: &'a str) -> Self {
        Self {
            namespace,
            collection: None,
        }
    }
}

/// What is known about the run's objects in a location. It only advances while requests are sent, so each location has
/// few announcements.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    Requested,
    Denied,
    /// Runners may create objects with the permissions of another user.
    Delegated,
    Used,
}

#[derive(Default)]
struct States {
    namespaces: BTreeMap<String, State>,
    collections: BTreeMap<String, State>,
}

/// The locations in which a run may have objects.
#[derive(Default)]
pub struct CleanupScope {
    states: Mutex<States>,
    listener: Option<Listener>,
}

impl CleanupScope {
    /// `listener` receives a snapshot after each change. No creation proceeds until it returns.
    pub fn new(listener: Listener) -> Self {
        Self {
            states: Mutex::default(),
            listener: Some(listener),
        }
    }

    /// Call this before requesting an object, and [`Self::add`] or [`Self::deny`] afterwards.
    pub fn request(&self, location: &Location<'_>) {
        self.advance(location, State::Requested);
    }

    /// Marks a location in which the user may not create objects, until an object may exist there. The user
    /// probably cannot search it.
    pub fn deny(&self, location: &Location<'_>) {
        self.advance(location, State::Denied);
    }

    /// Adds a location in which only the reports of runners can show whether objects exist.
    pub(crate) fn delegate(&self, location: &Location<'_>) {
        self.advance(location, State::Delegated);
    }

    /// Adds a location for the rest of the run. A creation without a response counts too, even after a denial: the user
    /// may have gained the permission, or a quota may have been freed.
    pub fn add(&self, location: &Location<'_>) {
        self.advance(location, State::Used);
    }

    /// Call this once the reports of all runners have been added. They have no objects in the other delegated locations.
    pub(crate) fn end_delegations(&self) {
        let states = &mut *self.states.lock();
        let collection_count = states.collections.len();
        states
            .collections
            .retain(|_, state| *state != State::Delegated);
        let mut has_changed = states.collections.len() < collection_count;
        let namespaces = states.namespaces.values_mut();
        for state in namespaces.filter(|state| **state == State::Delegated) {
            *state = State::Denied;
            has_changed = true;
        }
        if has_changed {
            self.announce(states);
        }
    }

    pub fn snapshot(&self) -> ScopeSnapshot {
        self.states.lock().snapshot()
    }

    /// Returns whether the run has no objects in a namespace. Call this once all requests and runners have finished.
    pub fn is_unused(&self, namespace: &str) -> bool {
        let states = self.states.lock();
        let state = states.namespaces.get(namespace);
        state.is_some_and(|state| *state != State::Used)
    }

    fn advance(&self, location: &Location<'_>, state: State) {
        let states = &mut *self.states.lock();
        let (namespaces, collections) = (&mut states.namespaces, &mut states.collections);
        let mut has_changed = false;
        let mut is_recorded = has_capacity(namespaces, location.namespace, state, MAX_NAMESPACES);
        if is_recorded {
            has_changed |= raise(namespaces, location.namespace, state);
        }
        if let Some(key) = &location.collection {
            is_recorded &= has_capacity(collections, key, state, MAX_COLLECTIONS);
            has_changed |= is_recorded && raise(collections, key, state);
        }
        if !is_recorded {
            let fallback = match state {
                State::Delegated => State::Delegated,
                _ => State::Used,
            };
            has_changed |= raise(namespaces, WHOLE_CLUSTER, fallback);
        }
        if has_changed {
            self.announce(states);
        }
    }

    fn announce(&self, states: &States) {
        if let Some(listener) = &self.listener {
            listener(&states.snapshot());
        }
    }
}

/// Delegated locations are counted separately, so that they leave room for the locations that the run really uses.
fn has_capacity(states: &BTreeMap<String, State>, key: &str, state: State, limit: usize) -> bool {
    let shares_limit =
        |other: &&State| (**other == State::Delegated) == (state == State::Delegated);
    states.contains_key(key) || states.values().filter(shares_limit).count() < limit
}

/// Advances an entry to `state`. Returns whether that changes the [`ScopeSnapshot`].
fn raise(states: &mut BTreeMap<String, State>, key: &str, state: State) -> bool {
    let previous = states.get(key).copied();
    if previous >= Some(state) {
        return false;
    }
    states.insert(key.to_owned(), state);
    previous.map(|previous| previous == State::Denied) != Some(state == State::Denied)
}

impl States {
    fn snapshot(&self) -> ScopeSnapshot {
        let mut snapshot = ScopeSnapshot::default();
        for (name, state) in &self.namespaces {
            match state {
                State::Denied => snapshot.denied.insert(name.clone()),
                State::Requested | State::Delegated | State::Used => {
                    snapshot.included.insert(name.clone())
                }
            };
        }
        for (key, state) in &self.collections {
            if *state != State::Denied {
                snapshot.collections.insert(key.clone());
            }
        }
        snapshot
    }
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
        let scope = CleanupScope::new(Box::new(move |snapshot| {
            let names: Vec<_> = snapshot.included.iter().map(String::as_str).collect();
            log.lock().push(names.join(","));
        }));
        (scope, announced)
    }

    #[test]
    fn denied_namespace_is_removed_until_it_is_used() {
        let (scope, announced) = observed_scope();
        scope.add(&Location::namespace("a"));
        for namespace in ["a", "b", "b", "b"] {
            scope.request(&Location::namespace(namespace));
            scope.deny(&Location::namespace(namespace));
        }
        assert_eq!(*announced.lock(), ["a", "a,b", "a"]);
        assert_eq!(Vec::from_iter(scope.snapshot().denied), ["b"]);
        scope.add(&Location::namespace("b"));
        scope.deny(&Location::namespace("b"));
        assert_eq!(*announced.lock(), ["a", "a,b", "a", "a,b"]);
    }

    #[test]
    fn too_many_namespaces_become_the_whole_cluster() {
        let (scope, announced) = observed_scope();
        for index in 0..1000 {
            scope.request(&Location::namespace(&format!("n{index}")));
        }
        scope.deny(&Location::namespace("n999"));
        assert!(scope.snapshot().included.contains(WHOLE_CLUSTER));
        assert_eq!(announced.lock().len(), MAX_NAMESPACES + 1);
    }

    fn collections(scope: &CleanupScope) -> Vec<String> {
        Vec::from_iter(scope.snapshot().collections)
    }

    #[test]
    fn denial_removes_only_its_own_collection() {
        let scope = CleanupScope::default();
        let [secrets, pods] = ["secrets", "pods"].map(|name| Location::collection(&name, "a"));
        scope.request(&secrets);
        assert_eq!(collections(&scope), ["a/secrets"]);
        scope.deny(&secrets);
        assert!(scope.snapshot().included.is_empty() && collections(&scope).is_empty());

        scope.add(&pods);
        scope.deny(&pods);
        assert_eq!(Vec::from_iter(scope.snapshot().included), ["a"]);
        assert_eq!(collections(&scope), ["a/pods"]);
    }

    #[test]
    fn delegated_location_is_removed_if_no_runner_has_used_it() {
        let (scope, announced) = observed_scope();
        let [used, unused] = ["a", "b"].map(|name| Location::collection(&"pods", name));
        scope.delegate(&used);
        scope.delegate(&unused);
        scope.add(&used);
        scope.end_delegations();
        assert_eq!(*announced.lock(), ["a", "a,b", "a"]);
        assert_eq!(collections(&scope), ["a/pods"]);
    }

    #[test]
    fn too_many_delegated_collections_require_the_whole_cluster_only_until_the_reports_arrive() {
        let scope = CleanupScope::default();
        for index in 0..1000 {
            scope.delegate(&Location::collection(&index, "a"));
        }
        assert!(scope.snapshot().included.contains(WHOLE_CLUSTER));
        scope.add(&Location::collection(&999, "a"));
        scope.end_delegations();
        assert_eq!(Vec::from_iter(scope.snapshot().included), ["a"]);
        assert_eq!(collections(&scope), ["a/999"]);
    }

    #[test]
    fn too_many_collections_become_the_whole_cluster() {
        let (scope, announced) = observed_scope();
        for index in 0..1000 {
            scope.request(&Location::collection(&index, "a"));
        }
        assert!(scope.snapshot().included.contains(WHOLE_CLUSTER));
        assert_eq!(announced.lock().len(), MAX_COLLECTIONS + 1);
    }
}
