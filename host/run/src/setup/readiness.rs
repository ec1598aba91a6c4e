//! Decides whether an object of the set-up is ready.

use kperf_formats::json_pointer;
use kperf_input::common_keys::Readiness;
use kperf_variables::equal_values;
use serde_json::Value;

/// Returns the reason why the object is not ready, as an error.
pub(super) fn check(readiness: &Readiness, object: &Value) -> Result<(), String> {
    match readiness {
        Readiness::ByKind => check_reconciled(object).and_then(|()| check_by_kind(object)),
        Readiness::Condition(name) => check_condition(object, name),
        Readiness::Field { pointer, equals } => {
            let found = json_pointer::lookup(object, &json_pointer::parse(pointer)?);
            // The field's value is not printed, because it may be a secret.
            match (found, equals) {
                (None | Some(Value::Null), _) => Err(format!("{pointer} does not exist")),
                (Some(found), Some(expected)) if !equal_values(expected).contains(found) => {
                    Err(format!("{pointer} has another value"))
                }
                _ => Ok(()),
            }
        }
    }
}

/// Returns whether a Job must complete to be ready.
pub(super) fn awaits_completion(readiness: &Readiness) -> bool {
    match readiness {
        Readiness::ByKind => true,
        Readiness::Condition(name) => name == "Complete",
        Readiness::Field { .. } => false,
    }
}

/// Returns the [`details`] of a Job's failure. `FailureTarget` is set first, while the Job's pods are terminating.
pub(super) fn job_failure(job: &Value) -> Option<String> {
    let failed = ["Failed", "FailureTarget"]
        .into_iter()
        .map(|name| condition(job, name))
        .find(|condition| condition["status"] == "True")?;
    Some(details(failed))
}

/// The checks that kstatus applies to every kind (`pkg/kstatus/status/generic.go` in kubernetes-sigs/cli-utils).
fn check_reconciled(object: &Value) -> Result<(), String> {
    let (metadata, observed) = (&object["metadata"], &object["status"]["observedGeneration"]);
    // The TTL controller deletes a Job as soon as it has finished.
    if !metadata["deletionTimestamp"].is_null() && object["apiVersion"] != "batch/v1" {
        return Err("it is terminating".to_owned());
    }
    // Argo Rollouts stores the generation as a string.
    let observed = observed
        .as_i64()
        .or_else(|| observed.as_str()?.parse().ok());
    if let Some((generation, observed)) = metadata["generation"].as_i64().zip(observed)
        && observed != generation
    {
        return Err(format!(
            "its controller has not observed generation {generation} (observedGeneration is {observed})"
        ));
    }
    for name in ["Stalled", "Reconciling"] {
        let condition = condition(object, name);
        if condition["status"] == "True" {
            return Err(format!(
                "the condition {name} is True{}",
                details(condition)
            ));
        }
    }
    Ok(())
}

fn check_by_kind(object: &Value) -> Result<(), String> {
    let (status, text) = (&object["status"], |key: &str| {
        object[key].as_str().unwrap_or_default()
    });
    let check_pods = |ready: &Value, desired: &Value| {
        let (ready, desired) = (ready.as_u64().unwrap_or(0), desired.as_u64().unwrap_or(1));
        if status["observedGeneration"].as_u64() < object["metadata"]["generation"].as_u64() {
            Err("its controller has not observed it".to_owned())
        } else if ready < desired {
            Err(format!("{ready} of {desired} pods are ready"))
        } else {
            Ok(())
        }
    };
    match (text("apiVersion"), text("kind")) {
        ("apps/v1", "Deployment" | "StatefulSet" | "ReplicaSet")
        | ("v1", "ReplicationController") => {
            check_pods(&status["readyReplicas"], &object["spec"]["replicas"])
        }
        ("apps/v1", "DaemonSet") => {
            check_pods(&status["numberReady"], &status["desiredNumberScheduled"])
        }
        ("batch/v1", "Job") => check_condition(object, "Complete"),
        ("apiregistration.k8s.io/v1", "APIService") => check_condition(object, "Available"),
        ("v1", "PersistentVolumeClaim") if status["phase"] != "Bound" => {
            Err("it is not bound".to_owned())
        }
        ("v1", "Pod") if status["phase"] == "Succeeded" => Ok(()),
        ("v1", "Pod") => check_condition(object, "Ready"),
        _ if condition(object, "Ready").is_null() => Ok(()),
        _ => check_condition(object, "Ready"),
    }
}

fn check_condition(object: &Value, name: &str) -> Result<(), String> {
    let condition = condition(object, name);
    if condition["status"] == "True" {
        return Ok(());
    }
    Err(format!(
        "the condition {name} is not True{}",
        details(condition)
    ))
}

/// Formats a condition as `: REASON: MESSAGE`, without the parts that it lacks.
fn details(condition: &Value) -> String {
    ["reason", "message"]
        .into_iter()
        .filter_map(|key| condition[key].as_str().filter(|text| !text.is_empty()))
        .flat_map(|text| [": ", text])
        .collect()
}

/// Returns null if the object has no condition of this type.
pub(super) fn condition<'a>(object: &'a Value, name: &str) -> &'a Value {
    let mut conditions = object["status"]["conditions"]
        .as_array()
        .into_iter()
        .flatten();
    conditions
        .find(|condition| condition["type"] == name)
        .unwrap_or(&Value::Null)
}
