//! Defines what "running" means for each kind of object, as milestones for a tracker.
//!
//! An object may pass through a phase between two watch events. A running object must have been pending earlier, so the
//! milestone of a phase also matches all later phases.

use std::fmt;

use kperf_formats::missing_samples::is_built_in_group;
use kperf_sdk::Failure;
use kperf_sdk::benchmark::tracking::{self, TrackerOptions};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::invalid;

/// A condition on a field of an object.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CheckConfig {
    /// A JSON pointer to the field. A `[key=value]` segment selects a list element:
    /// `/status/conditions/[type=Ready]/status`.
    pub path: String,
    /// The comparison operator.
    #[schemars(extend("enum" = ["exists", "absent", "equals", "not-equals", "one-of", "at-least", "at-most", "equals-field", "at-least-field"]))]
    pub op: String,
    /// The value to compare with: omitted for `exists` and `absent`, a list for `one-of`, and a path for `equals-field`
    /// and `at-least-field`.
    #[serde(default)]
    pub value: Option<Value>,
}

/// A comparison operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Op {
    /// The field exists and is not null.
    Exists,
    /// The field does not exist, or is null.
    Absent,
    Equals,
    NotEquals,
    OneOf,
    /// The field is a number greater than or equal to the value.
    AtLeast,
    /// The field is a number less than or equal to the value.
    AtMost,
    /// The field is equal to another field, whose path is the value.
    EqualsField,
    /// The field is a number greater than or equal to another field, whose path is the value. If the first field is
    /// absent, it counts as 0.
    AtLeastField,
}

impl Op {
    const ALL: [Self; 9] = [
        Self::Exists,
        Self::Absent,
        Self::Equals,
        Self::NotEquals,
        Self::OneOf,
        Self::AtLeast,
        Self::AtMost,
        Self::EqualsField,
        Self::AtLeastField,
    ];

    /// The operator's name in configurations and trackers.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Exists => "exists",
            Self::Absent => "absent",
            Self::Equals => "equals",
            Self::NotEquals => "not-equals",
            Self::OneOf => "one-of",
            Self::AtLeast => "at-least",
            Self::AtMost => "at-most",
            Self::EqualsField => "equals-field",
            Self::AtLeastField => "at-least-field",
        }
    }
}

/// A condition on a field.
#[derive(Clone, Debug, PartialEq)]
pub struct Check {
    /// A JSON pointer in which a `[key=value]` segment selects a list element.
    pub path: String,
    pub op: Op,
    /// Value or path to compare with; `None` for [`Op::Exists`] and [`Op::Absent`].
    pub value: Option<Value>,
}

impl Check {
    pub fn new(path: &str, op: Op, value: Value) -> Self {
        Self {
            path: path.to_owned(),
            op,
            value: Some(value),
        }
    }

    /// Validates and converts a check from the user's configuration.
    pub fn from_config(check: &CheckConfig, key: &str) -> Result<Self, Failure> {
        let op = Op::ALL.into_iter().find(|op| op.name() == check.op);
        let Some(op) = op else {
            let operators: Vec<_> = Op::ALL.iter().map(|op| op.name()).collect();
            let message = format!(
                "unknown operator {:?}; expected one of {}",
                check.op,
                operators.join(", ")
            );
            return Err(invalid(format!("{key}.op"), message));
        };
        check_path(&check.path).map_err(|reason| invalid(format!("{key}.path"), reason))?;
        let value_error = match (op, &check.value) {
            (Op::Exists | Op::Absent, None) | (Op::Equals | Op::NotEquals, Some(_)) => None,
            (Op::Exists | Op::Absent, Some(_)) => Some("must be omitted".to_owned()),
            (Op::OneOf, Some(Value::Array(values))) if !values.is_empty() => None,
            (Op::OneOf, _) => Some("must be a non-empty list of values".to_owned()),
            (Op::AtLeast | Op::AtMost, Some(Value::Number(_))) => None,
            (Op::AtLeast | Op::AtMost, _) => Some("must be a number".to_owned()),
            (Op::EqualsField | Op::AtLeastField, Some(Value::String(path))) => {
                check_path(path).err()
            }
            (Op::EqualsField | Op::AtLeastField, _) => {
                Some("must be the path of another field".to_owned())
            }
            (Op::Equals | Op::NotEquals, None) => Some("is required".to_owned()),
        };
        if let Some(reason) = value_error {
            let message = format!("{reason} when op is {}", op.name());
            return Err(invalid(format!("{key}.value"), message));
        }
        Ok(Self {
            path: check.path.clone(),
            op,
            value: check.value.clone(),
        })
    }
}

impl Check {
    /// Evaluates the check. `field` returns the object's value at a path.
    pub fn matches(&self, field: &dyn Fn(&str) -> Option<Value>) -> bool {
        let (left, right) = (field(&self.path), self.value.as_ref());
        let other = || field(right?.as_str()?);
        let number = |value: &Option<Value>| value.as_ref().and_then(Value::as_f64);
        let bound = right.and_then(Value::as_f64);
        match self.op {
            Op::Exists => left.is_some(),
            Op::Absent => left.is_none(),
            Op::Equals => left.as_ref() == right,
            Op::NotEquals => left.as_ref() != right,
            Op::OneOf => right
                .and_then(Value::as_array)
                .is_some_and(|values| values.iter().any(|value| left.as_ref() == Some(value))),
            Op::AtLeast => number(&left).zip(bound).is_some_and(|(n, min)| n >= min),
            Op::AtMost => number(&left).zip(bound).is_some_and(|(n, max)| n <= max),
            Op::EqualsField => left == other(),
            Op::AtLeastField => {
                number(&other()).is_some_and(|min| number(&left).unwrap_or(0.0) >= min)
            }
        }
    }
}

impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.path, self.op.name())?;
        self.value
            .iter()
            .try_for_each(|value| write!(f, " {value}"))
    }
}

/// Validates a path such as `/a/b`, in which `[key=value]` selects a list element.
fn check_path(path: &str) -> Result<(), String> {
    if !path.starts_with('/') {
        return Err(format!(
            "{path:?} is not a field path: it must start with /, as in /status/phase"
        ));
    }
    kperf_formats::json_pointer::parse(path).map(drop)
}

/// A point in an object's lifecycle.
#[derive(Clone, Debug, PartialEq)]
pub struct Milestone {
    /// Name in reports.
    pub name: String,
    /// Conditions that must all hold. Without any, the milestone is reached as soon as the object is seen.
    pub checks: Vec<Check>,
    /// Path of the field in which the object records when it reached the milestone, as an RFC 3339 timestamp.
    pub api_time: Option<String>,
    /// True if the object's own timestamp is wrong, so that the watch event must replace it.
    pub is_timed_by_watch: bool,
    /// True if the milestone is reached when the object is deleted, regardless of its checks.
    pub on_deletion: bool,
}

impl Milestone {
    fn new(name: &str, checks: Vec<Check>) -> Self {
        Self {
            name: name.to_owned(),
            checks,
            api_time: None,
            is_timed_by_watch: false,
            on_deletion: false,
        }
    }

    /// An object that is being deleted ends as succeeded or failed too, but that is not a result of its work.
    fn unless_terminating(mut self) -> Self {
        self.checks.push(Check {
            path: "/metadata/deletionTimestamp".to_owned(),
            op: Op::Absent,
            value: None,
        });
        self
    }

    fn with_api_time(mut self, api_time: &str) -> Self {
        self.api_time = Some(api_time.to_owned());
        self
    }
}

/// The lifecycle milestones of a kind of object.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Readiness {
    /// All milestones in order, from `created` to `deleted`.
    pub milestones: Vec<Milestone>,
    /// Name of the milestone that means "running".
    pub running: String,
    /// A milestone that follows `running`. The run waits for it too, but does not fail without it.
    pub follow_up: Option<String>,
    /// Milestones after which an object will never run.
    pub failed: Vec<String>,
}

impl Readiness {
    /// Returns the rules for an object that is about to be created. The user's `checks` replace the defaults for its
    /// kind.
    pub fn for_object(object: &Value, checks: Option<&[Check]>) -> Self {
        let text = |key: &str| object.get(key).and_then(Value::as_str).unwrap_or_default();
        let (group, kind) = match text("apiVersion").split_once('/') {
            Some((group, _)) => (group, text("kind")),
            None => ("", text("kind")),
        };
        if let Some(checks) = checks {
            return Self::from_milestones(
                vec![Milestone::new("ready", checks.to_vec())],
                "ready",
                &[],
            );
        }
        match (group, kind) {
            ("kubevirt.io", "VirtualMachineInstance") => virtual_machine_instance(object),
            ("kubevirt.io", "VirtualMachine") => {
                let ready = Check::new("/status/ready", Op::Equals, json!(true));
                Self::from_milestones(vec![kubevirt_ready(ready)], "ready", &[])
            }
            ("kubevirt.io", "VirtualMachineInstanceReplicaSet")
            | ("pool.kubevirt.io", "VirtualMachinePool") => {
                replicas(object, "/status/readyReplicas", None)
            }
            ("kubevirt.io", "VirtualMachineInstanceMigration")
            | ("cdi.kubevirt.io", "DataVolume") => {
                let phase = |name: &str, phase: &str| Milestone::new(name, vec![phase_is(phase)]);
                let milestones = vec![phase("succeeded", "Succeeded"), phase("failed", "Failed")];
                Self::from_milestones(milestones, "succeeded", &["failed"])
            }
            ("", "Pod") => pod(),
            ("apps", "Deployment") => replicas(
                object,
                "/status/availableReplicas",
                Some(generation_observed()),
            ),
            ("apps", "ReplicaSet" | "StatefulSet") | ("", "ReplicationController") => {
                replicas(object, "/status/readyReplicas", Some(generation_observed()))
            }
            ("apps", "DaemonSet") => {
                let scheduled = json!("/status/desiredNumberScheduled");
                let ready = vec![
                    generation_observed(),
                    Check::new("/status/numberReady", Op::AtLeastField, scheduled),
                ];
                Self::from_milestones(vec![Milestone::new("ready", ready)], "ready", &[])
            }
            ("batch", "Job") => {
                let milestones = vec![
                    condition_milestone("complete", "Complete"),
                    condition_milestone("failed", "Failed"),
                ];
                Self::from_milestones(milestones, "complete", &["failed"])
            }
            ("", "Node") => {
                Self::from_milestones(vec![condition_milestone("ready", "Ready")], "ready", &[])
            }
            ("", "Namespace") => Self::from_milestones(
                vec![Milestone::new("active", vec![phase_is("Active")])],
                "active",
                &[],
            ),
            ("", "PersistentVolumeClaim") => Self::from_milestones(
                vec![Milestone::new("bound", vec![phase_is("Bound")])],
                "bound",
                &[],
            ),
            // The other built-in kinds only hold data, and are ready as soon as they exist.
            (group, _) if is_built_in_group(group) => {
                Self::from_milestones(Vec::new(), "created", &[])
            }
            _ => Self::from_milestones(vec![condition_milestone("ready", "Ready")], "ready", &[]),
        }
    }

    /// Returns the index of a milestone, which is also the index of its stamp in a tracked object.
    pub(crate) fn position(&self, name: &str) -> Option<usize> {
        let mut milestones = self.milestones.iter();
        milestones.position(|milestone| milestone.name == name)
    }

    /// Adds the milestones to a tracker's options.
    pub fn add_to_tracker(&self, mut options: TrackerOptions) -> TrackerOptions {
        for definition in &self.milestones {
            let mut milestone = tracking::Milestone::new(&definition.name);
            for check in &definition.checks {
                milestone = milestone.when(tracking::Check {
                    path: check.path.clone(),
                    op: check.op.name().to_owned(),
                    value: check
                        .value
                        .as_ref()
                        .map_or_else(String::new, Value::to_string),
                });
            }
            if let Some(path) = &definition.api_time {
                milestone = milestone.api_time(path);
            }
            if definition.on_deletion {
                milestone = milestone.on_deletion();
            }
            options = options.milestone(milestone);
        }
        options
    }

    /// Puts `intermediate` between `created` and `deleted`. `running` and `failed` are names of milestones.
    fn from_milestones(intermediate: Vec<Milestone>, running: &str, failed: &[&str]) -> Self {
        let mut milestones = vec![
            Milestone::new("created", Vec::new()).with_api_time("/metadata/creationTimestamp"),
        ];
        milestones.extend(
            intermediate
                .into_iter()
                .map(|milestone| match &*milestone.name {
                    "succeeded" | "failed" => milestone.unless_terminating(),
                    _ => milestone,
                }),
        );
        milestones.push(Milestone {
            on_deletion: true,
            ..Milestone::new("deleted", Vec::new())
        });
        Self {
            milestones,
            running: running.to_owned(),
            follow_up: None,
            failed: failed.iter().map(|&name| name.to_owned()).collect(),
        }
    }
}

fn condition_path(kind: &str, field: &str) -> String {
    format!("/status/conditions/[type={kind}]/{field}")
}

fn condition_is_true(kind: &str) -> Check {
    Check::new(&condition_path(kind, "status"), Op::Equals, json!("True"))
}

fn condition_milestone(name: &str, kind: &str) -> Milestone {
    Milestone::new(name, vec![condition_is_true(kind)])
        .with_api_time(&condition_path(kind, "lastTransitionTime"))
}

fn phase_is(phase: &str) -> Check {
    Check::new("/status/phase", Op::Equals, json!(phase))
}

/// Returns a check that the status reflects the current generation of the spec.
fn generation_observed() -> Check {
    let generation = json!("/metadata/generation");
    Check::new("/status/observedGeneration", Op::AtLeastField, generation)
}

/// KubeVirt copies the transition time of the condition Ready from the launcher pod, which is ready before the guest runs
/// (`syncReadyConditionFromPod`, `syncReadyConditionFromVMI`).
fn kubevirt_ready(check: Check) -> Milestone {
    Milestone {
        is_timed_by_watch: true,
        ..Milestone::new("ready", vec![check])
    }
}

fn virtual_machine_instance(object: &Value) -> Readiness {
    let timestamp_path = |phase: &str| {
        format!("/status/phaseTransitionTimestamps/[phase={phase}]/phaseTransitionTimestamp")
    };
    // A VMI that succeeded must have been running. A failed VMI may have failed in any phase.
    let phases = ["Pending", "Scheduling", "Scheduled", "Running", "Succeeded"];
    let mut milestones: Vec<Milestone> = phases
        .iter()
        .enumerate()
        .map(|(index, phase)| {
            let reached = json!(phases.get(index..).unwrap_or_default());
            let check = Check::new("/status/phase", Op::OneOf, reached);
            Milestone::new(&phase.to_lowercase(), vec![check]).with_api_time(&timestamp_path(phase))
        })
        .collect();
    // `ready` lies between `running` and `succeeded`.
    milestones.insert(4, kubevirt_ready(condition_is_true("Ready")));
    milestones.push(
        Milestone::new("failed", vec![phase_is("Failed")]).with_api_time(&timestamp_path("Failed")),
    );
    // virt-handler sets the phase Running, and virt-controller then sets Ready. A paused VMI is never ready.
    let is_paused = object["spec"]["startStrategy"] == "Paused";
    Readiness {
        follow_up: (!is_paused).then(|| "ready".to_owned()),
        ..Readiness::from_milestones(milestones, "running", &["failed"])
    }
}

fn pod() -> Readiness {
    let phase = |values: Value| vec![Check::new("/status/phase", Op::OneOf, values)];
    let mut ready = phase(json!(["Running"]));
    ready.push(condition_is_true("Ready"));
    let milestones = vec![
        condition_milestone("scheduled", "PodScheduled"),
        // The pod's `startTime` is when the kubelet accepted it, before images are pulled, so use a container's start
        // time instead. The first container represents all of them.
        Milestone::new("running", phase(json!(["Running", "Succeeded"])))
            .with_api_time("/status/containerStatuses/0/state/running/startedAt"),
        Milestone::new("ready", ready)
            .with_api_time(&condition_path("Ready", "lastTransitionTime")),
        Milestone::new("failed", vec![phase_is("Failed")]),
    ];
    Readiness::from_milestones(milestones, "ready", &["failed"])
}

/// Ready when all replicas are ready. If the object has no `spec.replicas`, one replica is expected. `generation_check`
/// is `None` if the status is not compared with the generation.
fn replicas(object: &Value, ready_path: &str, generation_check: Option<Check>) -> Readiness {
    let has_replicas = object
        .pointer("/spec/replicas")
        .is_some_and(|replicas| !replicas.is_null());
    let enough = if has_replicas {
        Check::new(ready_path, Op::AtLeastField, json!("/spec/replicas"))
    } else {
        Check::new(ready_path, Op::AtLeast, json!(1))
    };
    let checks = generation_check.into_iter().chain([enough]).collect();
    Readiness::from_milestones(vec![Milestone::new("ready", checks)], "ready", &[])
}
