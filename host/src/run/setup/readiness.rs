//! Decides whether an object of the set-up is ready.

use kperf_formats::json_pointer;
use serde_json::Value;

use crate::input::common_keys::Readiness;

/// Returns the reason why the object is not ready, as an error.
pub(super) fn check(readiness: &Readiness, object: &Value) -> Result<(), String> {
    match readiness {
        Readiness::ByKind => check_by_kind(object),
        Readiness::Condition(name) => check_condition(object, name),
        Readiness::Field { pointer, equals } => {
            let found = json_pointer::lookup(object, &json_pointer::parse(pointer)?);
            // The field's value is not printed, because it may be a secret.
            match (found, equals) {
                (None | Some(Value::Null), _) => Err(format!("{pointer} does not exist")),
                (Some(found), Some(expected)) if found != expected => {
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

/// Returns the reason why a Job has failed. `FailureTarget` is set first, while the Job's pods are terminating.
pub(super) fn job_failure(job: &Value) -> Option<String> {
    let failed = ["Failed", "FailureTarget"]
        .into_iter()
        .map(|name| condition(job, name))
        .find(|condition| condition["status"] == "True")?;
    Some(
        ["reason", "message"]
            .map(|key| failed[key].as_str().unwrap_or_default())
            .join(": "),
    )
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
    match condition["message"].as_str() {
        _ if condition["status"] == "True" => Ok(()),
        Some(message) => Err(format!("the condition {name} is not True: {message}")),
        None => Err(format!("the condition {name} is not True")),
    }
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
