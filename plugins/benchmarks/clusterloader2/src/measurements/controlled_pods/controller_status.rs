//! Determines from a controller's status whether it has all its pods.
//!
//! ClusterLoader2 counts the pods. The status gives the same result slightly later, and needs a watch on a few
//! controllers instead of a watch on many pods.

use serde_json::Value;

/// The fields that a tracker captures for each controller, in the order of [`Controller`]'s fields.
pub(super) const CAPTURES: [&str; 6] = [
    "/metadata/generation",
    "/spec/replicas",
    "/spec/parallelism",
    "/spec/completions",
    "/spec/selector",
    "/status",
];

/// Last known state of a controller.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Controller {
    /// Increases with each change of the spec.
    generation: u64,
    replicas: u64,
    parallelism: u64,
    completions: Option<u64>,
    selector: Value,
    status: Value,
}

/// Accepted deviations from the desired state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tolerance {
    /// Also count pods of an older template.
    pub old_pods: bool,
    /// Number of pods that may be missing.
    pub missing_pods: u64,
}

impl Controller {
    /// Parses the values of [`CAPTURES`].
    pub(super) fn new(captures: &[String]) -> Self {
        let value = |index: usize| -> Value {
            captures
                .get(index)
                .and_then(|json| serde_json::from_str(json).ok())
                .unwrap_or_default()
        };
        Self {
            generation: value(0).as_u64().unwrap_or(0),
            replicas: value(1).as_u64().unwrap_or(1),
            parallelism: value(2).as_u64().unwrap_or(1),
            completions: value(3).as_u64(),
            selector: value(4),
            status: value(5),
        }
    }

    fn status(&self, key: &str) -> u64 {
        self.status.get(key).and_then(Value::as_u64).unwrap_or(0)
    }

    /// Returns the number of terminating pods, or `None` if the status does not report it.
    pub(super) fn terminating(&self, kind: &str) -> Option<u64> {
        let key = match kind {
            "Job" => "terminating",
            _ => "terminatingReplicas",
        };
        self.status.get(key).and_then(Value::as_u64)
    }

    /// Describes the missing, surplus or terminating pods. Returns `None` if the controller has exactly its desired
    /// pods.
    pub(super) fn shortfall(&self, kind: &str, tolerance: Tolerance) -> Option<String> {
        self.replica_mismatch(kind, tolerance).or_else(|| {
            let terminating = self.terminating(kind).unwrap_or(0);
            (terminating > 0 && tolerance.missing_pods == 0).then(|| {
                format!(
                    "{} terminating",
                    kperf_text::count_as(terminating, "pod is", "pods are")
                )
            })
        })
    }

    fn replica_mismatch(&self, kind: &str, tolerance: Tolerance) -> Option<String> {
        if kind == "Job" {
            // A Job's status has no `observedGeneration`. Succeeded pods do not count as missing.
            let active = self.status("active");
            if active > self.parallelism {
                return Some(format!(
                    "too many pods: found {active}, expected {}",
                    self.parallelism
                ));
            }
            let desired = self.completions.map_or(self.parallelism, |completions| {
                completions.min(self.parallelism)
            });
            let (ready, succeeded) = (self.status("ready"), self.status("succeeded"));
            let enough = ready + succeeded + tolerance.missing_pods >= desired;
            return (!enough)
                .then(|| format!("{ready} of {desired} pods are ready, {succeeded} succeeded"));
        }
        let observed = self.status("observedGeneration");
        if observed < self.generation {
            return Some(format!(
                "observedGeneration is {observed}, expected {}",
                self.generation
            ));
        }
        let (desired, current, ready, updated) = match kind {
            "DaemonSet" => (
                self.status("desiredNumberScheduled"),
                self.status("currentNumberScheduled"),
                self.status("numberReady"),
                self.status("updatedNumberScheduled"),
            ),
            _ => (
                self.replicas,
                self.status("replicas"),
                self.status("readyReplicas"),
                self.status("updatedReplicas"),
            ),
        };
        let has_updated = matches!(kind, "Deployment" | "StatefulSet" | "DaemonSet");
        let enough = |pods: u64| pods + tolerance.missing_pods >= desired;
        if current > desired {
            return Some(format!(
                "too many pods: found {current}, expected {desired}"
            ));
        }
        if !enough(ready) {
            return Some(format!("{ready} of {desired} pods are ready"));
        }
        if has_updated && !tolerance.old_pods && !enough(updated) {
            return Some(format!("{updated} of {desired} pods are updated"));
        }
        None
    }

    /// Returns the label selector of the controller's pods in kubectl syntax. Only equality terms are used; returns
    /// `None` if there are none.
    pub(super) fn pod_selector(&self, kind: &str) -> Option<String> {
        let labels = match kind {
            "ReplicationController" => &self.selector,
            _ => self.selector.get("matchLabels")?,
        };
        let terms: Vec<String> = labels
            .as_object()?
            .iter()
            .filter_map(|(key, value)| Some(format!("{key}={}", value.as_str()?)))
            .collect();
        (!terms.is_empty()).then(|| terms.join(","))
    }
}

/// True if the pod, given as JSON, has a deletion timestamp.
pub(super) fn is_terminating(pod: &str) -> bool {
    let pod: Value = serde_json::from_str(pod).unwrap_or_default();
    pod.pointer("/metadata/deletionTimestamp").is_some()
}

#[cfg(test)]
mod tests;
