//! Definitions of kube-burner's measurements: the objects and the fields that each one tracks.

mod table;

use kperf_formats::report_names::MetricName;
use kperf_sdk::benchmark::prelude::*;
use workload::dry_run_preview::Need;

pub(super) use self::table::MEASUREMENTS;
use super::{
    latency_documents::{self, CAPTURES, DocumentSchema},
    network_policy_latency, pvc_resize,
};
use crate::{
    config_file::{Job, Measurement},
    watch_scope,
};

const CREATION_TIMESTAMP_PATH: &str = "/metadata/creationTimestamp";

/// Defines a measurement and how its objects are tracked.
pub(super) struct MeasurementDefinition {
    /// The name in kube-burner's files.
    pub(super) name: &'static str,
    /// Name of the distribution in the report.
    pub(super) distribution: &'static MetricName<'static>,
    pub(super) api_version: &'static str,
    pub(super) kind: &'static str,
    objects: ObjectFilter,
    /// The job types to which this measurement applies; empty = all.
    pub(super) job_types: &'static [&'static str],
    /// Pairs of kube-burner's condition name and the check that detects the condition:
    ///
    /// - `Ready`: this status condition is true.
    /// - `Ready@Running`: the same, but the object's own timestamp is that of this phase.
    /// - `no/MemoryPressure`: this status condition is false.
    /// - `phase/Running`: the object has reached this phase.
    /// - `has/status/x`: this field exists.
    /// - `at/status/x`: this field exists and holds the timestamp.
    /// - `is/status/x`: this field is true.
    /// - `seen`: the object exists.
    /// - empty: only helper pods can detect the condition.
    pub(super) conditions: &'static [(&'static str, &'static str)],
    /// The condition that most objects have reached after a job has waited for them; empty if there is none.
    pub(super) ready_condition: &'static str,
    /// The schema of the per-object documents, if kube-burner writes them.
    pub(super) document: Option<DocumentSchema>,
}

/// Which objects of a kind are measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ObjectFilter {
    /// Objects that jobs create, which have the run's label.
    Labelled,
    /// The virt-launcher pods of the labelled VMs.
    Launchers,
    /// All objects in the job's namespaces, because controllers create them without labels.
    InNamespaces,
    All,
}

/// The last captured field of an object if [`MeasurementDefinition::includes_changed_objects`] is true.
const RESOURCE_VERSION_PATH: &str = "/metadata/resourceVersion";

/// Path of the VM name in a virt-launcher pod. It is captured from each pod.
const OWNER_VMI_PATH: &str = "/metadata/ownerReferences/[kind=VirtualMachineInstance]/name";

/// The statistics to which a threshold can apply.
pub(crate) const METRICS: [&str; 6] = ["P99", "P95", "P50", "Min", "Max", "Avg"];

/// Returns the conditions of a measurement, or `None` if the measurement is unknown.
pub(crate) fn conditions(measurement: &str) -> Option<Vec<&'static str>> {
    if measurement == network_policy_latency::NAME {
        return Some(network_policy_latency::CONDITIONS.to_vec());
    }
    let definitions = MEASUREMENTS
        .iter()
        .filter(|definition| definition.name == measurement);
    let mut conditions: Vec<&str> = definitions
        .flat_map(|definition| definition.conditions)
        .map(|(name, _)| *name)
        .collect();
    conditions.extend((measurement == pvc_resize::NAME).then_some(pvc_resize::CONDITION));
    Some(conditions).filter(|conditions| !conditions.is_empty())
}

impl MeasurementDefinition {
    pub(super) fn applies_to(&self, job: &Job) -> bool {
        self.job_types.is_empty()
            || self.job_types.contains(&&*job.job_type)
            || job.metrics_aggregate
    }

    /// Starts tracking the measured objects. `selector` matches the labelled objects.
    pub(super) fn start_tracker(&self, selector: &str, job: &Job) -> Result<Tracker, Failure> {
        let kind = Kind::new(self.api_version, self.kind);
        let (mut scope, mut captures) = (watch_scope::for_kind(&kind), CAPTURES.to_vec());
        match self.objects {
            ObjectFilter::Labelled => scope = scope.labels(selector),
            ObjectFilter::Launchers => {
                let launchers = ["kubevirt.io=virt-launcher", selector];
                let terms = launchers.into_iter().filter(|term| !term.is_empty());
                scope = scope.labels(terms.collect::<Vec<_>>().join(","));
                captures.push(OWNER_VMI_PATH);
            }
            ObjectFilter::InNamespaces | ObjectFilter::All => {}
        }
        let fields = self.document.into_iter().flat_map(|schema| schema.fields);
        captures.extend(fields.map(|(_, path)| *path));
        captures.extend(
            self.includes_changed_objects()
                .then_some(RESOURCE_VERSION_PATH),
        );
        let name = format!("{} of {}", self.name, job.name);
        let options = TrackerOptions::new(name, kind, scope)
            .milestone(Milestone::new("created").api_time(CREATION_TIMESTAMP_PATH));
        let options = captures.into_iter().fold(options, TrackerOptions::capture);
        let conditions = self
            .conditions
            .iter()
            .filter(|(_, condition)| !condition.is_empty());
        let mut options = conditions.fold(options, |options, (name, condition)| {
            options.milestone(milestone(name, condition))
        });
        if self.may_lose_unready_objects(job) {
            let terminating = Check::exists("/metadata/deletionTimestamp");
            options = options
                .milestone(Milestone::new("terminating").when(terminating))
                .milestone(Milestone::new("deleted").on_deletion());
        }
        Tracker::start(&options)
    }

    /// If so, the last two milestones of the tracker are the start and the end of the deletion.
    pub(super) fn may_lose_unready_objects(&self, job: &Job) -> bool {
        job.churn().is_some() && !job.wait_when_finished && !self.ready_condition.is_empty()
    }

    /// Starts tracking the objects from whose creation the latencies are measured, if that is not the measured object
    /// itself. For a VMI, this is its VirtualMachine. For a pod, it is its VirtualMachine or else its VMI.
    pub(super) fn start_vm_trackers(
        &self,
        selector: &str,
        job: &Job,
        measurement: &Measurement,
    ) -> Result<Vec<Tracker>, Failure> {
        let start_tracker = |kind: &&str| {
            let name = format!("{kind}s of {}", job.name);
            let kind = Kind::new("kubevirt.io/v1", *kind);
            let scope = watch_scope::for_kind(&kind).labels(selector);
            let options = TrackerOptions::new(name, kind, scope);
            Tracker::start(
                &options.milestone(Milestone::new("created").api_time(CREATION_TIMESTAMP_PATH)),
            )
        };
        let starts_at_vm = measurement.baseline_phase.is_empty();
        self.vm_kinds()
            .iter()
            .filter(|kind| starts_at_vm || **kind != "VirtualMachine")
            .map(start_tracker)
            .collect()
    }

    fn vm_kinds(&self) -> &'static [&'static str] {
        match (self.kind, self.objects) {
            ("VirtualMachineInstance", _) => &["VirtualMachine"],
            (_, ObjectFilter::Launchers) => &["VirtualMachine", "VirtualMachineInstance"],
            _ => &[],
        }
    }

    pub(super) fn declare_watches(&self) {
        watch_scope::declare(Need::Required, &Kind::new(self.api_version, self.kind));
        for kind in self.vm_kinds() {
            watch_scope::declare(Need::Required, &Kind::new("kubevirt.io/v1", *kind));
        }
    }

    /// Returns the name of the VM to which an object belongs.
    pub(super) fn vm_name(&self, object: &ObjectRecord) -> String {
        match self.objects {
            ObjectFilter::Launchers => latency_documents::captured(object, CAPTURES.len()),
            _ => object.name.clone(),
        }
    }

    /// True if objects from before the job may be measured once they have changed. kube-burner also does this for pods,
    /// so a job that deletes pods would report their startup again, depending on which events arrive before its end.
    pub(super) fn includes_changed_objects(&self) -> bool {
        ["Job", "DataVolume", "Node", "VirtualMachineInstance"].contains(&self.kind)
    }

    /// True if the objects of other jobs must be filtered out by namespace.
    pub(super) fn filters_by_namespace(&self) -> bool {
        self.objects == ObjectFilter::InNamespaces
    }
}

/// Returns an object's resource version. Requires [`MeasurementDefinition::includes_changed_objects`].
pub(super) fn resource_version(object: &ObjectRecord) -> String {
    object.captures.last().cloned().unwrap_or_default()
}

/// Phases in the order in which objects pass through them.
const PHASES: [&str; 9] = [
    "Pending",
    "Scheduling",
    "Scheduled",
    "PreparingTarget",
    "TargetReady",
    "Running",
    "Bound",
    "Succeeded",
    "Lost",
];

fn phase_timestamp_path(phase: &str) -> String {
    format!("/status/phaseTransitionTimestamps/[phase={phase}]/phaseTransitionTimestamp")
}

fn milestone(name: &str, condition: &str) -> Milestone {
    if condition == "seen" {
        return Milestone::new(name).api_time(CREATION_TIMESTAMP_PATH);
    }
    if let Some(phase) = condition.strip_prefix("phase/") {
        // A running object was pending before, even if no watch event showed that phase.
        let later = PHASES
            .into_iter()
            .skip_while(|candidate| *candidate != phase);
        return Milestone::new(name)
            .when(Check::one_of("/status/phase", later))
            .api_time(phase_timestamp_path(phase));
    }
    if let Some((condition, phase)) = condition.split_once('@') {
        return Milestone::new(name)
            .when(Check::condition(condition))
            .api_time(phase_timestamp_path(phase));
    }
    let condition_path =
        |kind: &str, field: &str| format!("/status/conditions/[type={kind}]/{field}");
    let milestone = Milestone::new(name);
    match condition.split_once('/') {
        Some(("has", field)) => milestone.when(Check::exists(format!("/{field}"))),
        Some(("at", field)) => milestone
            .when(Check::exists(format!("/{field}")))
            .api_time(format!("/{field}")),
        Some(("is", field)) => milestone.when(Check::equals(format!("/{field}"), true)),
        Some((_, condition)) => milestone
            .when(Check::equals(condition_path(condition, "status"), "False"))
            .api_time(condition_path(condition, "lastTransitionTime")),
        None => milestone
            .when(Check::condition(condition))
            .api_time(condition_path(condition, "lastTransitionTime")),
    }
}
