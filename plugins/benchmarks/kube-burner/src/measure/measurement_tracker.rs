//! Tracks the objects of one measurement during a job.

use kperf_formats::missing_samples::RelatedCreations;
use kperf_sdk::benchmark::prelude::*;
use workload::{MissingSamples, planned_objects, tracked_objects};

use super::definitions::{self, MeasurementDefinition};
use crate::{
    config_file::{Job, Threshold},
    execute::Execution,
    namespaces,
};

/// The kinds of all measurements, and of their owners, have a regular plural.
fn plural(kind: &str) -> String {
    format!("{}s", kind.to_lowercase())
}

/// The objects that are tracked for one measurement.
pub(super) struct MeasurementTracker {
    pub(super) definition: &'static MeasurementDefinition,
    pub(super) tracker: Tracker,
    /// Trackers of the VMs from whose creation the latencies are measured.
    pub(super) vm_trackers: Vec<Tracker>,
    /// Number of objects that existed before the measurement started.
    pub(super) preexisting: u64,
    /// Resource versions of the pre-existing objects, if the measurement includes objects that have changed since.
    initial_versions: Vec<String>,
    pub(super) thresholds: Vec<Threshold>,
    /// Measure only objects in the namespaces of this job; `None` measures all tracked objects.
    pub(super) namespace_filter: Option<Job>,
    pub(super) start_unix_us: u64,
    /// The length of [`Execution::creations`] when the measurement started.
    earlier_creations: usize,
    /// The creations of the measured objects and of their owners. Known once the job has ended.
    pub(super) creations: RelatedCreations,
    /// The minimum number of objects that those creations lead to, if the objects must become ready.
    planned: u64,
    /// When the watch was stopped.
    end_ns: u64,
}

impl MeasurementTracker {
    pub(super) fn start(
        execution: &Execution<'_>,
        job: &Job,
        definition: &'static MeasurementDefinition,
        thresholds: &[Threshold],
    ) -> Result<Self, Failure> {
        let selector = &execution.measurement_selector;
        // Track the VMs first, because the latencies of the other objects are measured from their creation.
        let vm_trackers = definition.start_vm_trackers(selector, job)?;
        let tracker = definition.start_tracker(selector, job)?;
        let has_jobs = !execution.source.file.jobs.is_empty();
        let preexisting = tracker.counts().seen;
        let mut initial_versions = Vec::new();
        if definition.includes_changed_objects() {
            initial_versions.extend(
                tracked_objects::objects(&tracker)
                    .map(|object| definitions::resource_version(&object)),
            );
        }
        Ok(Self {
            definition,
            preexisting,
            initial_versions,
            tracker,
            vm_trackers,
            thresholds: thresholds.to_vec(),
            namespace_filter: (definition.filters_by_namespace() && has_jobs).then(|| job.clone()),
            start_unix_us: execution.start_unix_us + run::now_ns() / 1000,
            earlier_creations: execution.creations.len(),
            creations: RelatedCreations::default(),
            planned: 0,
            end_ns: 0,
        })
    }

    /// Number of measured objects.
    pub(super) fn count(&self) -> u64 {
        if self.namespace_filter.is_none() && self.initial_versions.is_empty() {
            return self.tracker.counts().seen - self.preexisting;
        }
        let mut count = 0;
        self.for_each(|_, _| count += 1);
        count
    }

    pub(super) fn count_creations(&mut self, execution: &Execution<'_>) {
        let measured = plural(self.definition.kind);
        for (kind, creations, planned) in execution.creations.iter().skip(self.earlier_creations) {
            self.creations
                .add(kind.group(), &plural(&kind.kind), &measured, *creations);
            if !self.definition.ready_condition.is_empty() {
                self.planned += planned.count(self.definition.kind);
            }
        }
    }

    /// Number of objects that controllers have yet to create.
    pub(super) fn count_uncreated(&self) -> u64 {
        (self.preexisting + self.planned).saturating_sub(self.tracker.counts().seen)
    }

    pub(super) fn stop(&mut self) {
        self.tracker.stop();
        self.vm_trackers.iter().for_each(Tracker::stop);
        self.end_ns = run::now_ns();
    }

    /// Returns the ages at `end_ns` of the objects that have not reached a condition.
    fn pending_ages_ns(&self, condition: &str, end_ns: u64) -> Vec<u64> {
        let milestones = self.tracker.counts().milestones;
        let index = milestones
            .iter()
            .position(|milestone| milestone.name == condition);
        let mut ages_ns = Vec::new();
        self.for_each(|object, _| {
            ages_ns.extend(
                index.and_then(|index| tracked_objects::pending_age_ns(object, index, end_ns)),
            );
        });
        ages_ns
    }

    /// Explains the missing samples of the next distribution.
    pub(super) fn describe_missing_samples(&self, condition: &str, has_given_up: bool) {
        let plural = plural(self.definition.kind);
        let mut description = MissingSamples::for_resource(&plural, self.start_unix_us, false);
        description.uncreated = self.count_uncreated();
        for age_ns in self.pending_ages_ns(condition, self.end_ns) {
            match has_given_up {
                true => description.unfinished += 1,
                false => description.add_pending(age_ns),
            }
        }
        workload::describe_missing_samples(&description);
    }

    /// Gives the youngest objects, for which the job may not have waited, as much time as the thresholds allow.
    pub(super) fn wait_until_due(&self) -> Result<(), Failure> {
        let limits = self
            .thresholds
            .iter()
            .map(|threshold| threshold.threshold.ns);
        let limit_ns = limits.max().and_then(|ns| u64::try_from(ns).ok());
        let condition = self.definition.ready_condition;
        let Some(limit_ns) = limit_ns.filter(|_| !condition.is_empty()) else {
            return Ok(());
        };
        planned_objects::wait(limit_ns, || self.count_uncreated())?;
        // The watch may not have delivered the youngest objects yet.
        let expected = self.preexisting + self.creations.known.succeeded;
        workload::catch_up([(&self.tracker, "created", expected)])?;
        let youngest_ns = self
            .pending_ages_ns(condition, run::now_ns())
            .into_iter()
            .min();
        youngest_ns.map_or(Ok(()), |age_ns| {
            let timeout_ns = limit_ns.saturating_sub(age_ns);
            workload::wait_for_milestones([(&self.tracker, condition, 0)], timeout_ns)
        })
    }

    /// Calls `visit` for each measured object. The second argument is false for objects created since the measurement
    /// started, and true for older objects that have changed since.
    pub(super) fn for_each(&self, mut visit: impl FnMut(&Tracked, bool)) {
        // kube-burner omits objects that never became ready.
        let required = self.definition.document.map(|names| names.required);
        let milestones = self.tracker.counts().milestones;
        let required = milestones
            .iter()
            .position(|milestone| Some(&*milestone.name) == required);
        for (index, object) in tracked_objects::objects(&self.tracker).enumerate() {
            let is_new = index as u64 >= self.preexisting;
            let version = self.initial_versions.get(index);
            let has_changed =
                version.is_some_and(|initial| *initial != definitions::resource_version(&object));
            let mut job = self.namespace_filter.iter();
            let is_in_job = job.all(|job| namespaces::belongs_to_job(job, &object.namespace));
            let was_ready = || {
                let stamp = required.and_then(|index| object.stamps.get(index));
                // An object that was ready before the job also changes when it is patched or stopped, which must not
                // count as a start. `nodeLatency` covers the nodes that the cluster already has.
                let is_node = self.definition.kind == "Node";
                stamp.is_some_and(|stamp| stamp.api_unix_us > 0 && (stamp.exact || is_node))
            };
            if is_in_job && (is_new || has_changed && was_ready()) {
                visit(&object, !is_new);
            }
        }
    }
}
