//! Tracks the objects of one measurement during a job.
//!
//! A *milestone* is a state that the tracker timestamps, such as a condition. The *planned* objects are those that the job's
//! creations should lead to, such as the pods of a Deployment.

use kperf_formats::missing_samples::RelatedCreations;
use kperf_sdk::benchmark::prelude::*;
use workload::{planned_objects, tracked_objects};

use super::definitions::{self, MeasurementDefinition};
use crate::{
    config_file::{Job, Measurement, Threshold},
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
    pub(super) start_ns: u64,
    /// The length of [`Execution::creations`] when the measurement started.
    earlier_creations: usize,
    /// The creations of the measured objects and of their owners. Known once the job has ended.
    pub(super) creations: RelatedCreations,
    /// The minimum number of objects that those creations lead to, if the objects must become ready.
    planned: u64,
    /// Churn may delete objects that have had no time to become ready.
    pub(super) may_lose_objects: bool,
    /// When the watch was stopped.
    end_ns: u64,
}

impl MeasurementTracker {
    pub(super) fn start(
        execution: &Execution<'_>,
        job: &Job,
        definition: &'static MeasurementDefinition,
        measurement: &Measurement,
    ) -> Result<Self, Failure> {
        let selector = &execution.measurement_selector;
        // Track the VMs first, because the latencies of the other objects are measured from their creation.
        let vm_trackers = definition.start_vm_trackers(selector, job, measurement)?;
        let tracker = definition.start_tracker(selector, job)?;
        let has_jobs = !execution.source.file.jobs.is_empty();
        let preexisting = tracker.counts().seen;
        let mut initial_versions = Vec::new();
        if definition.includes_changed_objects() {
            initial_versions.extend(
                tracker
                    .all_records()
                    .map(|object| definitions::resource_version(&object)),
            );
        }
        Ok(Self {
            definition,
            preexisting,
            initial_versions,
            tracker,
            vm_trackers,
            thresholds: measurement.thresholds.clone(),
            namespace_filter: (definition.filters_by_namespace() && has_jobs).then(|| job.clone()),
            start_ns: run::now_ns(),
            earlier_creations: execution.creations.len(),
            creations: RelatedCreations::default(),
            planned: 0,
            may_lose_objects: definition.may_lose_unready_objects(job),
            end_ns: 0,
        })
    }

    /// Number of measured objects.
    pub(super) fn count(&self) -> u64 {
        if self.namespace_filter.is_none()
            && self.initial_versions.is_empty()
            && !self.may_lose_objects
        {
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
        if !self.definition.ready_condition.is_empty() {
            self.planned = self.planned.max(self.planned_after_churn(execution));
        }
    }

    /// The replacements of the last churn cycle add to the objects that had appeared before that cycle.
    fn planned_after_churn(&self, execution: &Execution<'_>) -> u64 {
        let (start_ns, replacements) = &execution.last_churn_cycle;
        let is_earlier_job = *start_ns < self.start_ns;
        if replacements.is_empty() || is_earlier_job {
            return 0;
        }
        let earlier = self.tracker.all_records().filter(|object| {
            let created = object.timestamps.first();
            created.is_none_or(|stamp| stamp.received_ns < *start_ns)
        });
        let kind = self.definition.kind;
        let replaced: u64 = replacements.iter().map(|planned| planned.count(kind)).sum();
        (earlier.count() as u64).saturating_sub(self.preexisting) + replaced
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

    pub(super) fn milestone_index(&self, name: &str) -> Option<usize> {
        let milestones = self.tracker.counts().milestones;
        milestones
            .iter()
            .position(|milestone| milestone.name == name)
    }

    /// Returns when churn deleted the object, if that is known.
    fn deleted_ns(&self, object: &ObjectRecord) -> Option<u64> {
        // With `may_lose_objects`, the last two milestones are the start and the end of the deletion.
        let stamps = object
            .timestamps
            .last_chunk::<2>()
            .filter(|_| self.may_lose_objects)?;
        stamps
            .iter()
            .map(|stamp| stamp.received_ns)
            .find(|ns| *ns > 0)
    }

    /// Returns the arrival and the age of each object that has not reached a condition. The age is taken at `end_ns`, or
    /// at the object's deletion.
    fn pending_ages_ns(&self, condition: &str, end_ns: u64) -> Vec<(u64, u64)> {
        let index = self.milestone_index(condition);
        let mut ages_ns = Vec::new();
        // Reading all objects is expensive, and usually none is pending.
        let counts = self.tracker.counts();
        let reached = index.and_then(|index| counts.milestones.get(index));
        if reached.is_none_or(|milestone| milestone.reached == counts.seen) {
            return ages_ns;
        }
        self.for_each(|object, _| {
            let end_ns = self.deleted_ns(object).unwrap_or(end_ns);
            let age_ns =
                index.and_then(|index| tracked_objects::pending_age_ns(object, index, end_ns));
            ages_ns.extend(age_ns.map(|age_ns| (object.arrival_ns(), age_ns)));
        });
        ages_ns
    }

    /// Returns the age of an object that churn deleted before it was ready.
    fn age_at_early_deletion_ns(&self, object: &ObjectRecord, ready: Option<usize>) -> Option<u64> {
        tracked_objects::pending_age_ns(object, ready?, self.deleted_ns(object)?)
    }

    /// Returns twice the median time to ready, or 0 if it is not needed.
    fn usual_ready_ns(&self, ready: Option<usize>) -> u64 {
        let Some(ready) = ready.filter(|_| self.may_lose_objects) else {
            return 0;
        };
        let latencies = self.tracker.all_records().filter_map(|object| {
            let (created, ready) = (object.timestamps.first()?, object.timestamps.get(ready)?);
            ready.received_ns.checked_sub(created.received_ns)
        });
        let mut latencies = Vec::from_iter(latencies);
        latencies.sort_unstable();
        latencies
            .get(latencies.len() / 2)
            .map_or(0, |median| 2 * median)
    }

    /// Completes the samples of the objects that have reached a condition with all other objects.
    pub(super) fn all_samples(
        &self,
        mut objects: Vec<(u64, LatencySample)>,
        condition: &str,
        has_given_up: bool,
    ) -> (LatencySamples, Vec<u64>) {
        let ages_ns = self.pending_ages_ns(condition, self.end_ns).into_iter();
        objects.extend(ages_ns.map(|(arrival_ns, age_ns)| match has_given_up {
            true => (arrival_ns, LatencySample::Unfinished),
            false => (arrival_ns, LatencySample::Pending(age_ns)),
        }));
        let (arrivals_ns, objects) = objects.into_iter().unzip();
        let samples = LatencySamples {
            objects,
            uncreated: self.count_uncreated(),
            failed: 0,
            creations: Some(self.measured_creations()),
        };
        (samples, arrivals_ns)
    }

    /// Selects the requests whose failures count against the thresholds.
    pub(super) fn measured_creations(&self) -> tracking::Creations {
        tracking::Creations {
            plural: plural(self.definition.kind),
            since_ns: self.start_ns,
            is_filtered: false,
        }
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
            .map(|(_, age_ns)| age_ns)
            .min();
        youngest_ns.map_or(Ok(()), |age_ns| {
            let timeout_ns = limit_ns.saturating_sub(age_ns);
            match self.may_lose_objects {
                true => self.wait_for_remaining_objects(condition, timeout_ns),
                false => workload::wait_for_milestones([(&self.tracker, condition, 0)], timeout_ns),
            }
        })
    }

    fn wait_for_remaining_objects(&self, condition: &str, timeout_ns: u64) -> Result<(), Failure> {
        let ready = self.milestone_index(condition);
        let remaining = self
            .tracker
            .all_records()
            .filter(|object| self.age_at_early_deletion_ns(object, ready).is_none())
            .count() as u64;
        match self
            .tracker
            .wait(condition, remaining, workload::ms(timeout_ns))
        {
            Err(failure) if failure.code == "interrupted" => Err(failure),
            _ => Ok(()),
        }
    }

    /// Calls `visit` for each measured object. The second argument is false for objects created since the measurement
    /// started, and true for older objects that have changed since.
    pub(super) fn for_each(&self, mut visit: impl FnMut(&ObjectRecord, bool)) {
        // kube-burner omits objects that never became ready.
        let required = self.definition.document.map(|names| names.required);
        let required = required.and_then(|name| self.milestone_index(name));
        let ready = self.milestone_index(self.definition.ready_condition);
        let usual_ready_ns = self.usual_ready_ns(ready);
        for (index, object) in self.tracker.all_records().enumerate() {
            let is_new = index as u64 >= self.preexisting;
            let version = self.initial_versions.get(index);
            let has_changed =
                version.is_some_and(|initial| *initial != definitions::resource_version(&object));
            let is_in_job = self
                .namespace_filter
                .as_ref()
                .is_none_or(|job| namespaces::belongs_to_job(job, &object.namespace));
            let has_started = || {
                let stamp = required.and_then(|index| object.timestamps.get(index));
                // An object that was ready before the job also changes when it is patched or stopped, which must not
                // count as a start. `nodeLatency` covers the nodes that the cluster already has.
                let is_node = self.definition.kind == "Node";
                stamp.is_some_and(|stamp| stamp.api_unix_us > 0 && (stamp.exact || is_node))
            };
            // An object that churn deleted within the usual time to ready may have been healthy.
            let age_ns = self.age_at_early_deletion_ns(&object, ready);
            let was_deleted_early = age_ns.is_some_and(|age_ns| age_ns <= usual_ready_ns);
            if is_in_job && !was_deleted_early && (is_new || (has_changed && has_started())) {
                visit(&object, !is_new);
            }
        }
    }
}
