//! Counts the pods of kinds with an unknown status format, such as an operator's custom resources.
//!
//! The rules follow ClusterLoader2's `wait_for_controlled_pods.go` and `wait_for_pods.go`. A pod belongs to the object
//! in its controller reference. The desired number of pods is `spec.replicas`. A pod is updated if it matches
//! `spec.template`.

use std::collections::BTreeMap;

use kperf_formats::quantity;
use kperf_sdk::benchmark::prelude::*;
use workload::tracked_objects::capture;

use super::controller_status::Tolerance;
use crate::{
    execute::{DefaultNamespaces, TrackerSet},
    measurements::Selector,
};

/// The fields that a tracker captures for each owner.
pub(super) const OWNER_CAPTURES: [&str; 5] = [
    "/metadata/generation",
    "/spec/replicas",
    "/spec/parallelism",
    "/status/desiredNumberScheduled",
    "/spec/template/spec",
];
/// Indices into [`OWNER_CAPTURES`].
const REPLICAS: usize = 1;
const PARALLELISM: usize = 2;
const DESIRED_SCHEDULED: usize = 3;
const TEMPLATE_SPEC: usize = 4;

/// Only the containers of the pod spec are captured. The full spec differs between pods, so the tracker could not
/// deduplicate it.
const POD_CAPTURES: [&str; 5] = [
    "/metadata/ownerReferences",
    "/metadata/deletionTimestamp",
    "/status/phase",
    "/status/conditions/[type=Ready]/status",
    "/spec/containers",
];
/// Indices into [`POD_CAPTURES`].
const OWNER_REFERENCES: usize = 0;
const DELETION_TIMESTAMP: usize = 1;
const PHASE: usize = 2;
const READY_STATUS: usize = 3;
const CONTAINERS: usize = 4;

/// A watch on all pods in the namespaces of a measurement.
pub(super) struct OwnedPods(TrackerSet);

impl OwnedPods {
    /// The label and field selectors apply to owners, not to their pods.
    pub(super) fn start(
        owners: &Selector,
        namespaces: &DefaultNamespaces,
    ) -> Result<Self, Failure> {
        let selector = Selector {
            namespace: owners.namespace.clone(),
            ..Selector::default()
        };
        let options = |scope| {
            let name = "pods of WaitForControlledPodsRunning";
            let options = TrackerSet::options_with_deletion(name, Kind::new("v1", "Pod"), scope);
            POD_CAPTURES
                .into_iter()
                .fold(options, TrackerOptions::capture)
        };
        TrackerSet::start(&selector, namespaces, options).map(Self)
    }

    pub(super) fn by_owner(&self) -> PodsByOwner {
        let mut pods: BTreeMap<String, Vec<Pod>> = BTreeMap::new();
        self.0.for_each_present(|pod| {
            let references = capture(pod, OWNER_REFERENCES);
            let mut references = references.as_array().into_iter().flatten();
            let controller = references.find(|reference| reference["controller"] == true);
            if let Some(uid) = controller.and_then(|reference| reference["uid"].as_str()) {
                pods.entry(uid.to_owned()).or_default().push(Pod::new(pod));
            }
        });
        PodsByOwner(pods)
    }

    pub(super) fn stop(&self) {
        self.0.stop();
    }
}

/// Existing pods by the UID of their controller.
pub(super) struct PodsByOwner(BTreeMap<String, Vec<Pod>>);

impl PodsByOwner {
    pub(super) fn get(&self, uid: &str) -> &[Pod] {
        self.0.get(uid).map_or(&[], Vec::as_slice)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PodState {
    Ready,
    /// Succeeded or failed.
    Inactive,
    /// Pending, not ready, or terminating.
    Other,
}

#[derive(Debug)]
pub(super) struct Pod {
    state: PodState,
    /// The containers as JSON, parsed only for comparison. Empty if the tracker had no capacity left to capture them.
    containers: String,
}

impl Pod {
    fn new(pod: &ObjectRecord) -> Self {
        let state = match capture(pod, PHASE).as_str() {
            _ if !capture(pod, DELETION_TIMESTAMP).is_null() => PodState::Other,
            Some("Running") if capture(pod, READY_STATUS) == "True" => PodState::Ready,
            Some("Succeeded" | "Failed") => PodState::Inactive,
            _ => PodState::Other,
        };
        Self {
            state,
            containers: pod.captures.get(CONTAINERS).cloned().unwrap_or_default(),
        }
    }
}

/// The desired pods of an owner object.
#[derive(Debug)]
pub(super) struct Owner {
    replicas: u64,
    /// The containers of its pod template; null if it has none.
    containers: Value,
}

impl Owner {
    pub(super) const DELETED: Self = Self {
        replicas: 0,
        containers: Value::Null,
    };

    /// Parses the values of [`OWNER_CAPTURES`].
    pub(super) fn new(kind: &str, captures: &[String]) -> Self {
        let value = |index: usize| -> Value {
            let json = captures.get(index).map_or("", String::as_str);
            serde_json::from_str(json).unwrap_or_default()
        };
        let replicas = match kind {
            "Job" => value(PARALLELISM),
            "DaemonSet" => value(DESIRED_SCHEDULED),
            _ => value(REPLICAS),
        };
        Self {
            replicas: replicas.as_u64().unwrap_or(0),
            containers: value(TEMPLATE_SPEC)
                .get("containers")
                .cloned()
                .unwrap_or_default(),
        }
    }

    /// Describes what is missing; `None` if the owner has exactly its pods.
    pub(super) fn shortfall(&self, pods: &[Pod], tolerance: Tolerance) -> Option<String> {
        let in_state = |state| pods.iter().filter(move |pod| pod.state == state);
        let inactive = in_state(PodState::Inactive).count() as u64;
        let active = pods.len() as u64 - inactive;
        let ready = in_state(PodState::Ready).count() as u64;
        let updated = in_state(PodState::Ready)
            .filter(|pod| tolerance.old_pods || self.is_updated(pod))
            .count() as u64;
        let (desired, margin) = (self.replicas, tolerance.missing_pods);
        let is_complete = active <= desired
            && updated + margin >= desired
            && (updated == desired || inactive <= margin);
        (!is_complete).then(|| {
            format!(
                "{ready} of {desired} pods are ready, {updated} are ready and updated, {active} are active"
            )
        })
    }

    fn is_updated(&self, pod: &Pod) -> bool {
        serde_json::from_str(&pod.containers).map_or(true, |containers| {
            is_derived(&self.containers, &containers, "")
        })
    }
}

/// True if `actual` has every value that `template` sets, as in apimachinery's `DeepDerivative`. `parent` is the key
/// that contains both values.
fn is_derived(template: &Value, actual: &Value, parent: &str) -> bool {
    match template {
        Value::Null => true,
        // The API server rewrites quantities: `0.5` is stored as `500m`.
        Value::Object(resources) if matches!(parent, "requests" | "limits") => {
            resources.iter().all(|(name, amount)| {
                quantity::parse_milli(amount) == quantity::parse_milli(&actual[name])
            })
        }
        Value::Object(fields) => fields
            .iter()
            .all(|(key, value)| is_derived(value, &actual[key], key)),
        Value::Array(items) => {
            (items.iter().enumerate()).all(|(index, item)| is_derived(item, &actual[index], parent))
        }
        // The API server omits zero values, or replaces them with defaults.
        zero if *zero == "" || (actual.is_null() && (*zero == false || *zero == 0)) => true,
        value => value == actual,
    }
}

#[cfg(test)]
mod tests;
