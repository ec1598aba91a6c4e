//! The pods of a search for the highest pod creation rate, as an operator file.

use kperf_sdk::benchmark::prelude::*;
use operator_workload::{OperatorFile, OperatorWorkload};

use crate::{
    creation_rate::MIN_OBJECTS, names::metric, pod_capacity::free_pod_capacity, scale_step::LABEL,
};

/// The fraction of the cluster's free pod capacity that is used, because unschedulable pods would distort the result.
const USABLE_CAPACITY_RATIO: f64 = 0.8;
/// The timeout for deleted pods to disappear.
const DELETION_TIMEOUT_MS: u64 = 120_000;
/// The Kubernetes SLO for pods without volumes whose images are already on the node.
pub(crate) const DEFAULT_THRESHOLD: &str = "pod_startup p99 < 5s";

pub(crate) struct Pods {
    pod: Value,
    /// Prefix of the names of the pods, and value of [`LABEL`].
    name: String,
    pub(crate) namespace: String,
}

impl Pods {
    pub(crate) fn new(context: &RunContext, pod: &Value) -> Result<Self, Failure> {
        if pod["kind"] != "Pod"
            || pod["apiVersion"] != "v1"
            || !(pod["metadata"].is_object() || pod["metadata"].is_null())
        {
            let message = "must be a Pod manifest, with `apiVersion: v1` and `kind: Pod`";
            return Err(Failure::invalid_config("pod", message));
        }
        Ok(Self {
            pod: pod.clone(),
            name: context.name("search"),
            namespace: crate::namespace_for_copies(context),
        })
    }

    /// Creates the namespace. Returns the number of pods that the cluster has capacity for.
    pub(crate) fn prepare(&self) -> Result<u64, Failure> {
        cluster::create_namespace(&self.namespace, &[])?;
        let capacity = match free_pod_capacity(&self.pod) {
            Ok(free_pods) => free_pods * USABLE_CAPACITY_RATIO,
            Err(failure) if matches!(&*failure.code, "denied" | "forbidden" | "too-large") => {
                f64::INFINITY
            }
            Err(failure) => return Err(failure),
        };
        if capacity < MIN_OBJECTS {
            let message = format!(
                "not enough free pod capacity in the cluster for a search (usable capacity: {capacity:.0} pods, required: {MIN_OBJECTS:.0}); add nodes"
            );
            return Err(Failure::new("no-room", message));
        }
        Ok(capacity.ceil() as u64)
    }

    pub(crate) fn workload(
        &self,
        context: &RunContext,
        thresholds: Vec<String>,
    ) -> Result<OperatorWorkload, Failure> {
        // A pod manifest has no variables.
        let mut pod: Value = serde_json::from_str(&self.pod.to_string().replace('$', "$$"))?;
        pod["metadata"]["name"] = json!(format!("{}-$index", self.name));
        pod["metadata"]["namespace"] = json!(self.namespace);
        workload::manifest::add_labels(&mut pod, [(LABEL, self.name.as_str())]);
        let file = json!({"operator": "pods", "manifest": pod, "ready": {"condition": "Ready"}});
        let file: OperatorFile = serde_json::from_value(file)?;
        Ok(OperatorWorkload::new(context, &file, thresholds)?.until_ready(metric::POD_STARTUP))
    }

    /// Deletes the pods of a step, so that the next step starts without them.
    pub(crate) fn delete(&self) -> Result<(), Failure> {
        let kind = Kind::new("v1", "Pod");
        let scope = Scope::namespace(&self.namespace).labels(format!("{LABEL}={}", self.name));
        let options = TrackerOptions::new("pods that go", kind.clone(), scope.clone())
            .milestone(Milestone::new("seen"));
        let tracker = Tracker::start(&options)?;
        cluster::delete_all(&kind, &scope)?;
        tracker.wait("present", 0, DELETION_TIMEOUT_MS)
    }
}
