//! Readiness waits: built-in rules for the kinds that kube-burner knows, and custom rules from `waitOptions`.

use std::collections::BTreeSet;

use kperf_sdk::benchmark::prelude::*;
use workload::{
    invalid, manifest, planned_objects,
    readiness::{Check, Op, Readiness},
};

use crate::{
    config_file::{Job, Object, format_selector},
    custom_status_paths,
    execute::{Execution, RUN_LABEL},
    expected_objects::{ExpectedObjects, selects_own_objects},
    names::code,
    object_selector::{report_unknown_kind, start_tracker},
    watch_scope,
};

/// Interval between readiness checks.
const POLL_INTERVAL_MS: u64 = 500;

/// The API server omits this field if it is 0.
const READY_REPLICAS: &str = "/status/readyReplicas";

/// Kinds that kube-burner waits for, with their usual API versions. Objects of other kinds count as ready immediately.
const KINDS: [(&str, &str); 16] = [
    ("Build", "build.openshift.io/v1"),
    ("BuildConfig", "build.openshift.io/v1"),
    ("DaemonSet", "apps/v1"),
    ("DataSource", "cdi.kubevirt.io/v1beta1"),
    ("DataVolume", "cdi.kubevirt.io/v1beta1"),
    ("Deployment", "apps/v1"),
    ("Job", "batch/v1"),
    ("PersistentVolumeClaim", "v1"),
    ("Pod", "v1"),
    ("ReplicaSet", "apps/v1"),
    ("ReplicationController", "v1"),
    ("StatefulSet", "apps/v1"),
    ("VirtualMachine", "kubevirt.io/v1"),
    ("VirtualMachineInstance", "kubevirt.io/v1"),
    ("VirtualMachineInstanceReplicaSet", "kubevirt.io/v1"),
    ("VolumeSnapshot", "snapshot.storage.k8s.io/v1"),
];

fn api_version(kind: &str) -> Option<&'static str> {
    let known = KINDS.iter().find(|(known, _)| *known == kind);
    known.map(|(_, api_version)| *api_version)
}

/// Returns the readiness rule of a kind, or `None` if kube-burner does not wait for it. Like kube-burner, this matches
/// only the kind's name and ignores its group.
fn readiness(kind: &str, spec: &Value) -> Option<Readiness> {
    // kube-burner counts a Deployment's ready pods, not its available pods, so `minReadySeconds` adds no delay.
    let rule = if kind == "Deployment" {
        "ReplicaSet"
    } else {
        kind
    };
    let object = json!({"apiVersion": api_version(kind)?, "kind": rule, "spec": spec});
    let checks = match kind {
        "Build" | "BuildConfig" => {
            let final_phases = json!(["Complete", "Failed", "Error", "Cancelled"]);
            Some(vec![Check::new("/status/phase", Op::OneOf, final_phases)])
        }
        "VolumeSnapshot" => Some(vec![Check::new(
            "/status/readyToUse",
            Op::Equals,
            json!(true),
        )]),
        _ => None,
    };
    let mut readiness = Readiness::for_object(&object, checks.as_deref());
    if kind == "VirtualMachineInstance" {
        "ready".clone_into(&mut readiness.running);
    }
    Some(readiness)
}

/// Returns the checks that a ready object passes.
fn ready_checks(readiness: &Readiness) -> Vec<Check> {
    let ready = readiness
        .milestones
        .iter()
        .find(|milestone| milestone.name == readiness.running);
    let mut checks = ready.map_or_else(Vec::new, |ready| ready.checks.clone());
    // After a scale-down, kube-burner waits until the surplus pods are gone.
    for check in &mut checks {
        if check.path == READY_REPLICAS && check.op == Op::AtLeastField {
            check.op = Op::EqualsField;
        }
    }
    checks
}

/// Returns the index of the first unsupported item of an object's `customStatusPaths`, and the reason.
pub(crate) fn first_unsupported_path(object: &Object) -> Option<(usize, String)> {
    let mut results = object
        .wait_options
        .custom_status_paths
        .iter()
        .map(custom_status_paths::to_check)
        .enumerate();
    results.find_map(|(index, result)| Some((index, result.err()?)))
}

fn status_checks(object: &Object) -> Result<Vec<Check>, Failure> {
    let checks = object
        .wait_options
        .custom_status_paths
        .iter()
        .map(custom_status_paths::to_check)
        .collect::<Result<_, _>>();
    checks.map_err(|reason| invalid("waitOptions.customStatusPaths", reason))
}

/// Describes how a job waits after it has created an object.
pub(crate) struct WaitSpec {
    /// The readiness rule for each created object; `None` if `waitOptions` selects other objects.
    pub(crate) object_readiness: Option<Readiness>,
    pub(crate) target: WaitTarget,
}

impl WaitSpec {
    /// `first` is the first object to be created. Returns `None` if the job does not wait.
    pub(crate) fn for_object(
        object: &Object,
        first: &Value,
        run_id: &str,
    ) -> Result<Option<Self>, Failure> {
        let (options, kind) = (&object.wait_options, manifest::Kind::from_manifest(first));
        let Some(mut target) = WaitTarget::for_object(object, kind.clone(), run_id)? else {
            return Ok(None);
        };
        let has_paths = !options.custom_status_paths.is_empty();
        // In a create job, kube-burner applies `customStatusPaths` to the created kind and ignores `waitOptions.kind`.
        let waits_for_other_kind = !has_paths && target.kind.kind != kind.kind;
        let object_readiness = if waits_for_other_kind || !options.label_selector.is_empty() {
            None
        } else if has_paths {
            Some(Readiness::for_object(first, Some(&target.checks)))
        } else {
            readiness(&kind.kind, &first["spec"])
        };
        if object_readiness.is_some() {
            target.kind = kind;
            target.has_controller = false;
            // A create job reports its failed creations itself.
            target.may_be_empty = true;
        }
        Ok(Some(Self {
            object_readiness,
            target,
        }))
    }
}

#[derive(Default)]
struct Counts {
    total: u64,
    /// The objects that pass the checks, including the failed ones.
    ready: u64,
    /// The namespaces and names of the objects whose operation ended with a failure.
    failed: Vec<String>,
}

/// The objects of the run that must be ready.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct WaitTarget {
    pub(crate) kind: manifest::Kind,
    pub(crate) selector: String,
    /// True if `waitOptions.kind` names the objects, so that a controller may still have to create them.
    has_controller: bool,
    /// True if the wait passes without any object.
    pub(crate) may_be_empty: bool,
    /// Only objects in these namespaces count; `None` = all namespaces.
    pub(crate) namespaces: Option<BTreeSet<String>>,
    /// Namespaces and names of objects to ignore.
    pub(crate) excluded: BTreeSet<(String, String)>,
    /// Number of objects that need not become ready, because their operation failed.
    pub(crate) tolerated: u64,
    pub(crate) checks: Vec<Check>,
    /// The path of a timestamp field, and the earliest value that counts as ready.
    pub(crate) since: Option<(&'static str, String)>,
    /// The path of a field that is true if the operation ended with a failure.
    pub(crate) failure_path: Option<&'static str>,
}

impl WaitTarget {
    /// `default_kind` is the kind of the entry's objects; `waitOptions` may override it. Returns `None` if the job does
    /// not wait.
    pub(crate) fn for_object(
        object: &Object,
        default_kind: manifest::Kind,
        run_id: &str,
    ) -> Result<Option<Self>, Failure> {
        let options = &object.wait_options;
        let kind = match &*options.kind {
            "" => default_kind,
            kind_name => manifest::Kind {
                api_version: match &*options.api_version {
                    "" => api_version(kind_name)
                        .unwrap_or(&default_kind.api_version)
                        .to_owned(),
                    explicit => explicit.to_owned(),
                },
                kind: kind_name.to_owned(),
            },
        };
        let mut checks = status_checks(object)?;
        if checks.is_empty() {
            // If the manifest has no `replicas`, the server sets 1.
            let Some(rule) = readiness(&kind.kind, &json!({"replicas": 1})) else {
                return Ok(None);
            };
            checks = ready_checks(&rule);
        }
        let labels = if object.kube_virt_op.is_empty() || !options.label_selector.is_empty() {
            &options.label_selector
        } else {
            &object.label_selector
        };
        let labels = Some(format_selector(labels)).filter(|labels| !labels.is_empty());
        let labels = labels.map_or_else(String::new, |labels| format!(",{labels}"));
        Ok(object.wait.then(|| Self {
            kind,
            selector: format!("{RUN_LABEL}={run_id}{labels}"),
            has_controller: !options.kind.is_empty(),
            may_be_empty: false,
            namespaces: None,
            excluded: BTreeSet::new(),
            tolerated: 0,
            checks,
            since: None,
            failure_path: None,
        }))
    }

    pub(crate) fn wait(&self, job: &Job, execution: &mut Execution<'_>) -> Result<(), Failure> {
        let deadline = run::now_ns().saturating_add(job.max_wait_ns());
        self.wait_until(deadline, job, execution)
    }

    /// Waits until all objects are ready at the same time.
    pub(crate) fn wait_until(
        &self,
        deadline: u64,
        job: &Job,
        execution: &mut Execution<'_>,
    ) -> Result<(), Failure> {
        let paths = self.paths();
        let activity = format!("wait for {} to be ready", self.kind.kind);
        let tracker = match self.track(&activity, &paths) {
            Ok(tracker) => tracker,
            Err(failure) if failure.code == "no-such-kind" => {
                report_unknown_kind(job, &failure, &mut execution.problems);
                return Ok(());
            }
            Err(failure) => return Err(failure),
        };
        // Objects that a controller has yet to create count as not ready.
        let expected = match self.has_controller {
            true => ExpectedObjects::start(execution, &self.kind.kind)?,
            false => ExpectedObjects::default(),
        };
        // Finding no object is a problem, unless the run knows from its own objects that none is expected.
        let needs_objects = !self.may_be_empty
            && (expected.is_partial
                || !selects_own_objects(execution, &self.kind.kind, &self.selector));
        let subject = format!("{}: wait for {}", job.name, self.kind.kind);
        // An operator needs time to create its first object. Later iterations do not repeat a futile wait.
        let first_object_deadline = match needs_objects
            && self.has_controller
            && !execution.without_objects.contains(&subject)
        {
            true => deadline.min(run::now_ns() + planned_objects::MAX_WAIT_NS),
            false => 0,
        };
        let timeout_message = loop {
            let counts = self.count(&tracker, &paths);
            let expected_count = expected.count(&self.selector, |object| self.is_included(object));
            let (ready, total) = (counts.ready, counts.total.max(expected_count));
            run::progress(&activity, ready, total);
            let now_ns = run::now_ns();
            let awaits_first_object = total == 0 && now_ns < first_object_deadline;
            if ready + self.tolerated >= total && !awaits_first_object {
                self.report_failed_operations(&counts, job, execution);
                if total == 0 && needs_objects {
                    let message = format!(
                        "no {} matches the selector `{}`; check its labels and the controller that creates the objects, \
                         or set `wait: false`",
                        self.kind.kind, self.selector
                    );
                    execution.report_no_objects(subject, &message);
                }
                return Ok(());
            }
            if now_ns >= deadline {
                let (seconds, kind) = (job.max_wait_ns() / 1_000_000_000, &self.kind.kind);
                let absent = match total - counts.total {
                    0 => String::new(),
                    absent => format!(", and {absent} had not been created"),
                };
                break format!(
                    "timed out after {seconds} s: {ready} of {total} {kind} objects were ready{absent}"
                );
            }
            match workload::background_task::sleep(POLL_INTERVAL_MS) {
                // As after a timeout, the job's measurements are reported and the next job runs.
                Err(failure) if failure.code == workload::PODS_CANNOT_START => {
                    break failure.message;
                }
                result => result?,
            }
        };
        execution.problems.add(code::WAIT_TIMEOUT, timeout_message);
        Ok(())
    }

    /// Starts a tracker that captures the fields at `paths`, and whose only milestone is the deletion of an object.
    fn track(&self, activity: &str, paths: &[&str]) -> Result<Tracker, Failure> {
        start_tracker(&mut self.kind.clone(), |kind| {
            let single_namespace = self.namespaces.as_ref().filter(|names| names.len() == 1);
            let scope = match single_namespace.and_then(BTreeSet::first) {
                Some(namespace) => Scope::namespace(namespace),
                None => watch_scope::for_kind(&kind),
            };
            let scope = scope.labels(&self.selector);
            let options = TrackerOptions::new(activity, kind, scope)
                .milestone(Milestone::new("deleted").on_deletion());
            (paths.iter()).fold(options, |options, path| options.capture(*path))
        })
    }

    fn report_failed_operations(&self, counts: &Counts, job: &Job, execution: &mut Execution<'_>) {
        let (job_name, kind) = (&job.name, &self.kind.kind);
        if let Some(first) = counts.failed.first() {
            let message = format!(
                "job {job_name}: the operation failed for {} of {} {kind} objects; check the status and the events of {first}",
                counts.failed.len(),
                counts.total
            );
            execution.problems.add(code::OPERATION_FAILED, message);
        }
    }

    /// Paths of all fields that the checks need. They are sorted, because [`Self::count`] finds a capture by binary search.
    fn paths(&self) -> Vec<&str> {
        let compared = self.checks.iter().filter_map(|check| match check.op {
            Op::EqualsField | Op::AtLeastField => check.value.as_ref()?.as_str(),
            _ => None,
        });
        let fields = self.checks.iter().map(|check| &*check.path);
        let since = self.since.iter().map(|(path, _)| *path);
        let mut paths: Vec<&str> = (fields.chain(compared).chain(since))
            .chain(self.failure_path)
            .collect();
        paths.sort_unstable();
        paths.dedup();
        paths
    }

    /// Returns true if the object exists and counts for this wait. The first milestone of its tracker must be its deletion.
    fn is_included(&self, object: &ObjectRecord) -> bool {
        let is_deleted = object.timestamps.first().is_some_and(Timestamp::is_reached);
        let names = self.namespaces.as_ref();
        !is_deleted
            && names.is_none_or(|names| names.contains(&object.namespace))
            && !self
                .excluded
                .contains(&(object.namespace.clone(), object.name.clone()))
    }

    fn count(&self, tracker: &Tracker, paths: &[&str]) -> Counts {
        let mut counts = Counts::default();
        for object in tracker
            .all_records()
            .filter(|object| self.is_included(object))
        {
            let field = |path: &str| {
                let index = paths.binary_search(&path).ok()?;
                serde_json::from_str(object.captures.get(index)?).ok()
            };
            counts.total += 1;
            if self.is_ready(&field) {
                counts.ready += 1;
                if self.failure_path.and_then(field) == Some(Value::Bool(true)) {
                    counts
                        .failed
                        .push(format!("{}/{}", object.namespace, object.name));
                }
            }
        }
        counts
    }

    fn is_ready(&self, field: &dyn Fn(&str) -> Option<Value>) -> bool {
        let field = &|path: &str| field(path).or((path == READY_REPLICAS).then(|| 0.into()));
        let is_recent = |(path, earliest): &(&str, String)| {
            let changed = field(path);
            // All API timestamps have the same format, so a string comparison is enough.
            changed.is_some_and(|changed| changed.as_str() >= Some(&**earliest))
        };
        self.since.as_ref().is_none_or(is_recent)
            && self.checks.iter().all(|check| check.matches(field))
    }
}

#[cfg(test)]
mod tests;
