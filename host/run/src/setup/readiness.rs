//! Decides whether an object of the set-up is ready.

use kperf_input::common_keys::Readiness;
use object_state::{Expected, State, Subject, Test, find_condition, is_truthy};
use serde_json::Value;

/// The reason for a custom resource that [`lacks_status`].
pub(super) const NO_STATUS: &str = "no controller has written its status; start the controller earlier in `setup`, \
    or remove `ready: true` from this entry if its kind never gets a status";

/// Returns the reason why the object is not ready, as an error.
pub(super) fn check(readiness: &Readiness, object: &Value) -> Result<(), String> {
    match readiness {
        Readiness::ByKind => check_reconciled(object).and_then(|()| check_by_kind(object)),
        Readiness::State(state) => check_state(state, object),
    }
}

/// Returns true if the object is ready only if its kind is built in, or has no status subresource.
pub(super) fn lacks_status(readiness: &Readiness, object: &Value) -> bool {
    *readiness == Readiness::ByKind && !has_written_status(object)
}

/// A CRD can fill the status with defaults. Only `managedFields` shows whether a client has written it.
fn has_written_status(object: &Value) -> bool {
    let managers = object["metadata"]["managedFields"].as_array();
    let any_manager = |key: &str, value: &str| {
        managers.is_some_and(|managers| managers.iter().any(|manager| manager[key] == value))
    };
    // A server that has not recorded the set-up's create, such as the simulator, does not record a status update either.
    let records_updates = any_manager("operation", "Update");
    is_truthy(&object["status"]) && (!records_updates || any_manager("subresource", "status"))
}

fn check_state(state: &State, object: &Value) -> Result<(), String> {
    let is_met = |test: &Test| test.is_met(test.input(object));
    if state.holds(&is_met) {
        return Ok(());
    }
    let unmet = state.deciding_tests(&is_met).into_iter();
    Err(Vec::from_iter(unmet.map(|test| explain(test, object))).join("; "))
}

/// Explains why a test is not met. A field's value is not printed, because it may be a secret.
fn explain(test: &Test, object: &Value) -> String {
    match (&test.subject, &test.expected) {
        (Subject::Condition(name), expected) => {
            let problem = match expected {
                Expected::Status(status) => format!("is not {status}"),
                Expected::Absent => "exists".to_owned(),
                _ => "does not exist".to_owned(),
            };
            let details = details(condition(object, name));
            format!("the condition {name} {problem}{details}")
        }
        (Subject::Field(path), _) if test.input(object).is_null() => {
            format!("{path} does not exist")
        }
        (Subject::Field(path), Expected::Absent) => format!("{path} exists"),
        (Subject::Field(path), Expected::Truthy) => format!("{path} is false or empty"),
        (Subject::Field(path), _) => format!("{path} has another value"),
    }
}

/// Returns whether a Job must complete to be ready.
pub(super) fn awaits_completion(readiness: &Readiness) -> bool {
    let is_completion = |test: &Test| {
        matches!(&test.subject, Subject::Condition(name) if name.eq_ignore_ascii_case("Complete"))
            && test.expected == Expected::Status("True")
    };
    match readiness {
        Readiness::ByKind => true,
        Readiness::State(state) => !state.holds(&|test| !is_completion(test)),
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
    find_condition(&object["status"]["conditions"], name)
}
