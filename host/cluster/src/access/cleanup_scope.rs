//! Where a cleanup must search if the run ends at this moment.
//!
//! A user who may not search the whole cluster cannot discover the namespaces of a run. So the run announces each
//! namespace before it requests the first object there.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use parking_lot::Mutex;

use super::{
    authorization_gate::is_review,
    grant::{Grant, Verb},
};

/// Stands for a namespace in the scope of a run that has cluster-scoped objects, or too many namespaces.
pub const WHOLE_CLUSTER: &str = "";
/// Bounds the memory of a scope, and the calls of its listener.
const MAX_NAMESPACES: usize = 64;

type Listener = Box<dyn Fn(&BTreeSet<String>) + Send + Sync>;

/// The namespaces in which a run may have objects.
#[derive(Default)]
pub struct CleanupScope {
    /// Number of creations per namespace that the server has not rejected.
    creations: Mutex<BTreeMap<String, u64>>,
    listener: Option<Listener>,
}

impl CleanupScope {
    /// `listener` receives the namespaces after each change, except for changes within [`WHOLE_CLUSTER`]. No creation
    /// proceeds until it returns.
    pub fn new(listener: Listener) -> Self {
        Self {
            creations: Mutex::default(),
            listener: Some(listener),
        }
    }

    /// Call this before requesting an object.
    pub fn add(&self, mut namespace: &str) {
        let mut creations = self.creations.lock();
        if creations.len() >= MAX_NAMESPACES && !creations.contains_key(namespace) {
            namespace = WHOLE_CLUSTER;
        }
        if let Some(count) = creations.get_mut(namespace) {
            *count += 1;
        } else {
            creations.insert(namespace.to_owned(), 1);
            self.announce(&creations, namespace);
        }
    }

    /// Adds the namespaces in which runners with these grants can create objects.
    pub fn add_grants(&self, grants: &[Grant]) {
        // The scope has the run's namespace already.
        let grants = grants.iter().filter(|grant| !grant.is_run_scoped());
        for request in grants.flat_map(Grant::requests) {
            if request.verb == Verb::Create
                && request.subresource.is_empty()
                && !is_review(&request)
            {
                self.add(request.namespace.unwrap_or(WHOLE_CLUSTER));
            }
        }
    }

    /// Undoes one [`Self::add`], because the server has rejected the object.
    pub(crate) fn reject(&self, namespace: &str) {
        let mut creations = self.creations.lock();
        match creations.get_mut(namespace) {
            Some(1) => {
                creations.remove(namespace);
                self.announce(&creations, namespace);
            }
            Some(count) => *count -= 1,
            None => {}
        }
    }

    pub fn namespaces(&self) -> BTreeSet<String> {
        names(&self.creations.lock())
    }

    fn announce(&self, creations: &BTreeMap<String, u64>, changed: &str) {
        if let Some(listener) = &self.listener
            && (changed == WHOLE_CLUSTER || !creations.contains_key(WHOLE_CLUSTER))
        {
            listener(&names(creations));
        }
    }
}

fn names(creations: &BTreeMap<String, u64>) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    names.extend(creations.keys().cloned());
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
    fn namespace_remains_until_all_of_its_creations_are_rejected() {
        let (scope, announced) = observed_scope();
        for namespace in ["a", "b", "b"] {
            scope.add(namespace);
        }
        scope.reject("b");
        assert_eq!(*announced.lock(), ["a", "a,b"]);
        scope.reject("b");
        assert_eq!(*announced.lock(), ["a", "a,b", "a"]);
    }

    #[test]
    fn rejected_cluster_scoped_object_reveals_the_namespaces_since() {
        let (scope, announced) = observed_scope();
        scope.add(WHOLE_CLUSTER);
        scope.add("a");
        scope.reject(WHOLE_CLUSTER);
        assert_eq!(*announced.lock(), ["", "a"]);
    }

    #[test]
    fn too_many_namespaces_become_the_whole_cluster() {
        let (scope, announced) = observed_scope();
        for index in 0..1000 {
            scope.add(&format!("n{index}"));
        }
        scope.reject("n999");
        assert!(scope.namespaces().contains(WHOLE_CLUSTER));
        assert_eq!(announced.lock().len(), MAX_NAMESPACES + 1);
    }

    #[test]
    fn only_grants_to_create_objects_add_namespaces() {
        let (scope, announced) = observed_scope();
        let grants = [
            "create:configmaps@a",
            "list:pods@b",
            "create:pods/eviction@c",
            "create:secrets@_run",
            "create:tokenreviews.authentication.k8s.io",
            "create:secrets@d",
            "create:nodes",
        ];
        scope.add_grants(&grants.map(|grant| grant.parse().unwrap()));
        assert_eq!(*announced.lock(), ["a", "a,d", ",a,d"]);
    }
}
