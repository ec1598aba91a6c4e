//! The pods and VMIs that manifests ask for. A watch cannot show those that a controller has yet to create.

use std::collections::{BTreeMap, BTreeSet};

use kperf_sdk::benchmark::prelude::*;

pub const POD: &str = "Pod";
const DAEMON_SET: &str = "DaemonSet";
const VMI: &str = "VirtualMachineInstance";

const POLL_INTERVAL_MS: u64 = 20;
const STATUS_POLL_INTERVAL_MS: u64 = 200;
/// Test configs disable a threshold by setting it to an hour, so a wait that a threshold determines needs a limit.
pub const MAX_WAIT_NS: u64 = 15_000_000_000;

/// The objects that a run's creations lead to.
#[derive(Default)]
pub struct PlannedObjects {
    by_kind: BTreeMap<&'static str, u64>,
    /// The namespace, the field selector and the label selector of DaemonSets. Only their controller knows the number of their pods.
    daemon_sets: BTreeSet<[String; 3]>,
}

impl PlannedObjects {
    /// Adds the objects that a manifest leads to, if the label selector matches them.
    pub fn add(&mut self, manifest: &Value, selector: &str) {
        let Some((kind, count)) = from_manifest(manifest, selector) else {
            return;
        };
        *self.by_kind.entry(kind).or_default() += count;
        let metadata = &manifest["metadata"];
        let Some(namespace) = metadata["namespace"].as_str() else {
            return;
        };
        if manifest["kind"] == DAEMON_SET {
            // Only the labels identify a DaemonSet with `generateName`.
            let name = metadata["name"].as_str();
            let field = name.map(|name| format!("metadata.name={name}"));
            let labels = metadata["labels"].as_object().into_iter().flatten();
            let terms: Vec<String> = labels
                .filter(|_| name.is_none())
                .filter_map(|(key, value)| Some(format!("{key}={}", value.as_str()?)))
                .collect();
            self.daemon_sets.insert([
                namespace.to_owned(),
                field.unwrap_or_default(),
                terms.join(","),
            ]);
        }
    }

    /// Returns the minimum number of objects of a kind. A DaemonSet whose status remains unknown counts as one pod.
    pub fn count(&self, kind: &str) -> u64 {
        let deadline_ns = run::now_ns() + crate::CATCH_UP_TIMEOUT_NS;
        let mut count = self.by_kind.get(kind).copied().unwrap_or(0);
        for [namespace, fields, labels] in self.daemon_sets.iter().filter(|_| kind == POD) {
            let scope = &Scope::namespace(namespace).fields(fields).labels(labels);
            let mut desired = desired_pods(scope);
            while desired.is_none()
                && run::now_ns() < deadline_ns
                && crate::background_task::sleep(STATUS_POLL_INTERVAL_MS).is_ok()
            {
                desired = desired_pods(scope);
            }
            count += desired.unwrap_or(1);
        }
        count
    }
}

/// Returns `None` until the controller has processed the DaemonSets. Unlike `get`, the cleanup already requires `list`.
fn desired_pods(scope: &Scope) -> Option<u64> {
    let daemon_sets = cluster::list(&Kind::new("apps/v1", DAEMON_SET), scope).ok()?;
    let desired = (daemon_sets.iter())
        .map(|daemon_set| desired_by_status(&serde_json::from_str(daemon_set).ok()?));
    desired.sum()
}

fn desired_by_status(daemon_set: &Value) -> Option<u64> {
    let status = &daemon_set["status"];
    let desired = status["desiredNumberScheduled"].as_u64().unwrap_or(0);
    status["observedGeneration"].is_u64().then_some(desired)
}

/// The fields that [`count_for_stored`] reads.
pub const STORED_PATHS: [&str; 12] = [
    "/metadata/labels",
    "/spec/template/metadata/labels",
    "/spec/replicas",
    "/spec/parallelism",
    "/spec/completions",
    "/spec/paused",
    "/spec/suspend",
    "/spec/running",
    "/spec/runStrategy",
    "/status/observedGeneration",
    "/status/desiredNumberScheduled",
    "/status/completionTime",
];

/// Returns the kind of the objects that a kind leads to, such as `Pod` for `Deployment` and for `Pod` itself.
pub fn resulting_kind(kind: &str) -> Option<&'static str> {
    // A VirtualMachine leads to a VMI only if it is started.
    let started = json!({"kind": kind, "spec": {"running": true}});
    from_manifest(&started, "").map(|(kind, _)| kind)
}

/// Returns how many pods or VMIs that match the label selector an object in the cluster asks for.
pub fn count_for_stored(object: &Value, selector: &str) -> u64 {
    match from_manifest(object, selector) {
        Some(_) if object["kind"] == DAEMON_SET => desired_by_status(object).unwrap_or(1),
        // A Job that is complete creates no further pods.
        Some((_, count)) if object["status"]["completionTime"].is_null() => count,
        _ => 0,
    }
}

/// Returns the kind and the number of the pods or VMIs that a manifest leads to, if the label selector matches them.
fn from_manifest(manifest: &Value, selector: &str) -> Option<(&'static str, u64)> {
    let spec = &manifest["spec"];
    let (template, count) = (&spec["template"], |key: &str| spec[key].as_u64());
    let replicas = count("replicas").unwrap_or(1);
    let is_started = spec["running"] == true || spec["runStrategy"] == "Always";
    let (kind, object, count) = match manifest["kind"].as_str()? {
        _ if spec["paused"] == true || spec["suspend"] == true => return None,
        POD => (POD, manifest, 1),
        VMI => (VMI, manifest, 1),
        "Deployment" | "ReplicaSet" | "ReplicationController" | "StatefulSet" => {
            (POD, template, replicas)
        }
        // The callers take the number from the DaemonSet's status.
        DAEMON_SET => (POD, template, 0),
        "Job" => {
            let parallelism = count("parallelism").unwrap_or(1);
            (
                POD,
                template,
                parallelism.min(count("completions").unwrap_or(u64::MAX)),
            )
        }
        "VirtualMachine" if is_started => (VMI, template, 1),
        "VirtualMachineInstanceReplicaSet" => (VMI, template, replicas),
        _ => return None,
    };
    // Any other operator than equality counts as a mismatch, so that the number remains a minimum.
    let matches = |term: &str| {
        term.split_once('=').is_some_and(|(key, value)| {
            object["metadata"]["labels"][key.trim()] == value.trim_start_matches('=').trim()
        })
    };
    selector
        .split_terminator(',')
        .all(matches)
        .then_some((kind, count))
}

/// Waits until `count_uncreated` returns 0, or has not changed for about `limit_ns`: a controller that is slow because
/// of its rate limit is healthy.
pub fn wait(limit_ns: u64, count_uncreated: impl Fn() -> u64) -> Result<(), Failure> {
    let timeout_ns = limit_ns.clamp(crate::CATCH_UP_TIMEOUT_NS, MAX_WAIT_NS);
    let (mut uncreated, mut changed_ns) = (count_uncreated(), run::now_ns());
    while uncreated > 0 && run::now_ns() - changed_ns < timeout_ns {
        crate::background_task::sleep(POLL_INTERVAL_MS)?;
        let current = count_uncreated();
        if current < uncreated {
            (uncreated, changed_ns) = (current, run::now_ns());
        }
    }
    Ok(())
}

/// True unless a label selector is known not to match the object. Only terms with `=` or `==` are evaluated.
pub fn may_match(object: &Value, selector: &str) -> bool {
    let mut terms = selector.split(',').filter_map(|term| term.split_once('='));
    terms.all(|(key, value)| {
        key.ends_with('!')
            || object["metadata"]["labels"][key.trim()] == value.trim_start_matches('=').trim()
    })
}
