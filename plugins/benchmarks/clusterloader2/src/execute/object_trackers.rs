//! Trackers for the namespaces that a measurement selects. A tracker makes the host watch objects, and timestamp their
//! milestones, such as a pod being scheduled.

use std::collections::BTreeSet;

use kperf_sdk::benchmark::prelude::*;

use crate::{measurements::Selector, names::code};

/// Up to this many namespaces are watched individually. Per-namespace watches need no grant beyond the run's own
/// namespaces and see only the test's objects.
const MAX_NAMESPACE_WATCHES: usize = 16;

/// A wait expects no minimum number of objects, only those that its trackers have seen.
const NO_MIN_COUNT: u64 = 0;

/// The namespaces to watch if a selector has no namespace.
pub(crate) struct DefaultNamespaces {
    /// Namespaces of the test.
    pub(crate) names: Vec<String>,
    /// True if all other namespaces are included too, provided that the run may watch them.
    includes_others: bool,
}

impl DefaultNamespaces {
    pub(crate) fn only(names: Vec<String>) -> Self {
        Self {
            names,
            includes_others: false,
        }
    }

    /// Selects all namespaces, falling back to `names` if the run may not watch the others.
    pub(crate) fn all_or(names: Vec<String>) -> Self {
        Self {
            names,
            includes_others: true,
        }
    }

    /// Returns the namespaces to watch, and whether all other namespaces are included too.
    fn resolve(&self, selector: &Selector) -> (Vec<String>, bool) {
        match &*selector.namespace {
            "" => (self.names.clone(), self.includes_others),
            name => (vec![name.to_owned()], false),
        }
    }
}

/// The trackers of one measurement.
pub(crate) struct TrackerSet {
    trackers: Vec<Tracker>,
    scopes: Vec<Scope>,
    /// If set, a cluster-wide watch is filtered to these namespaces.
    namespace_filter: Option<BTreeSet<String>>,
    has_selector: bool,
    start_ns: u64,
}

impl TrackerSet {
    /// Starts the trackers. `options` returns the tracker options for a scope.
    pub(crate) fn start(
        selector: &Selector,
        namespaces: &DefaultNamespaces,
        options: impl Fn(Scope) -> TrackerOptions,
    ) -> Result<Self, Failure> {
        let scope = |namespace: &str| {
            Scope::namespace(namespace)
                .labels(&selector.labels)
                .fields(&selector.fields)
        };
        let filters = [&selector.namespace, &selector.labels, &selector.fields];
        let has_selector = filters.iter().any(|filter| !filter.is_empty());
        let (namespaces, includes_others) = namespaces.resolve(selector);
        if includes_others || namespaces.len() > MAX_NAMESPACE_WATCHES {
            match Tracker::start(&options(scope(""))) {
                Ok(tracker) => {
                    return Ok(Self {
                        trackers: vec![tracker],
                        scopes: vec![scope("")],
                        namespace_filter: (!includes_others)
                            .then(|| namespaces.into_iter().collect()),
                        has_selector,
                        start_ns: run::now_ns(),
                    });
                }
                // Fall back to the test's namespaces if a cluster-wide watch is denied or has too many objects.
                Err(failure) if matches!(&*failure.code, "denied" | "forbidden" | "too-large") => {
                    if includes_others {
                        let reason = failure.message;
                        let message = format!("watching only the test's own namespaces: {reason}");
                        findings::warning(code::OTHER_NAMESPACES, &message);
                    }
                }
                Err(failure) => return Err(failure),
            }
        }
        let scopes: Vec<Scope> = namespaces.iter().map(|name| scope(name)).collect();
        let trackers = scopes
            .iter()
            .map(|scope| Tracker::start(&options(scope.clone())))
            .collect::<Result<_, _>>()?;
        Ok(Self {
            trackers,
            scopes,
            namespace_filter: None,
            has_selector,
            start_ns: run::now_ns(),
        })
    }

    /// Returns the watched scopes, for listing the same objects.
    pub(crate) fn scopes(&self) -> &[Scope] {
        &self.scopes
    }

    /// True if the measurement includes objects of this namespace.
    pub(crate) fn includes(&self, namespace: &str) -> bool {
        self.namespace_filter
            .as_ref()
            .is_none_or(|filter| filter.contains(namespace))
    }

    /// Returns tracker options with the deletion milestone that [`Self::for_each_present`] requires.
    pub(crate) fn options_with_deletion(name: &str, kind: Kind, scope: Scope) -> TrackerOptions {
        TrackerOptions::new(name, kind, scope).milestone(Milestone::new("deleted").on_deletion())
    }

    /// True if an object tracked with [`Self::options_with_deletion`] has been deleted.
    pub(crate) fn is_deleted(object: &ObjectRecord) -> bool {
        object.timestamps.first().is_some_and(Timestamp::is_reached)
    }

    pub(crate) fn for_each_present(&self, mut visit: impl FnMut(&ObjectRecord)) {
        self.for_each(|object| {
            if !Self::is_deleted(object) {
                visit(object);
            }
        });
    }

    /// Returns every object, including deleted objects.
    pub(crate) fn objects(&self) -> impl Iterator<Item = ObjectRecord> {
        let objects = self.trackers.iter().flat_map(Tracker::all_records);
        objects.filter(|object| self.includes(&object.namespace))
    }

    pub(crate) fn for_each(&self, mut visit: impl FnMut(&ObjectRecord)) {
        self.objects().for_each(|object| visit(&object));
    }

    /// Returns an upper bound on the number of objects that reached a milestone. The count includes objects outside the
    /// test's namespaces.
    pub(crate) fn reached(&self, milestone: &str) -> u64 {
        self.trackers
            .iter()
            .flat_map(|tracker| tracker.counts().milestones)
            .filter(|count| count.name == milestone)
            .map(|count| count.reached)
            .sum()
    }

    pub(crate) fn observed_count(&self) -> u64 {
        let counts = self.trackers.iter().map(Tracker::counts);
        counts.map(|counts| counts.seen).sum()
    }

    /// Waits briefly for late watch events. Some objects may never reach the milestone.
    pub(crate) fn catch_up(&self, milestone: &str) -> Result<(), Failure> {
        workload::catch_up(
            self.trackers
                .iter()
                .map(|tracker| (tracker, milestone, NO_MIN_COUNT)),
        )
    }

    /// Waits until all objects have reached the milestone, or until the timeout.
    pub(crate) fn wait(&self, milestone: &str, timeout_ns: u64) -> Result<(), Failure> {
        let trackers = self
            .trackers
            .iter()
            .map(|tracker| (tracker, milestone, NO_MIN_COUNT));
        workload::wait_for_milestones(trackers, timeout_ns)
    }

    /// Collects the samples of these objects. `plural` is their resource.
    pub(crate) fn samples(
        &self,
        plural: &str,
        objects: impl IntoIterator<Item = LatencySample>,
    ) -> LatencySamples {
        let mut samples = LatencySamples::from_iter(objects);
        samples.creations = Some(tracking::Creations {
            plural: plural.to_owned(),
            since_ns: self.start_ns,
            is_filtered: self.has_selector,
        });
        samples
    }

    pub(crate) fn report_objects(&self) {
        self.trackers.iter().for_each(Tracker::report_objects);
    }

    /// Passes the objects to `--raw-data`. An object has succeeded at the milestone `goal`.
    pub(crate) fn report_results(&self, labels: &[Label], goal: &str) {
        for tracker in &self.trackers {
            tracker.report_results(labels, goal);
        }
    }

    /// Stops the watches. The tracked objects remain readable.
    pub(crate) fn stop(&self) {
        self.trackers.iter().for_each(Tracker::stop);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selector_without_namespace_falls_back_to_test_namespaces() {
        let selector = |namespace: &str| Selector {
            namespace: namespace.to_owned(),
            ..Selector::default()
        };
        let own = vec!["test-1".to_owned()];
        let all = DefaultNamespaces::all_or(own.clone());
        assert_eq!(all.resolve(&selector("")), (own.clone(), true));
        let single = (vec!["kube-system".to_owned()], false);
        assert_eq!(all.resolve(&selector("kube-system")), single);
        assert_eq!(
            DefaultNamespaces::only(own.clone()).resolve(&selector("")),
            (own, false)
        );
    }
}
