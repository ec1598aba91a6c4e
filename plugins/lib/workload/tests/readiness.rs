//! Tests the readiness rules against objects as API servers return them.

use serde_json::{Value, json};
use workload::readiness::Readiness;

fn field<'o>(object: &'o Value, path: &str) -> Option<&'o Value> {
    path.split('/')
        .skip(1)
        .try_fold(object, |current, segment| {
            let selector = segment
                .strip_prefix('[')
                .and_then(|step| step.strip_suffix(']'));
            match selector.and_then(|selector| selector.split_once('=')) {
                Some((key, value)) => current.as_array()?.iter().find(|item| item[key] == value),
                None => current.get(segment),
            }
        })
}

/// Returns the milestones that `object` matches, using the rules derived from `created`.
fn reached(created: &Value, object: &Value) -> Vec<String> {
    Readiness::for_object(created, None)
        .milestones
        .into_iter()
        .filter(|milestone| !milestone.on_deletion)
        .filter(|milestone| {
            milestone
                .checks
                .iter()
                .all(|check| check.matches(&|path| field(object, path).cloned()))
        })
        .map(|milestone| milestone.name)
        .collect()
}

fn new_object(api_version: &str, kind: &str) -> Value {
    json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": "a", "generation": 2}})
}

fn with_field(mut object: Value, key: &str, value: Value) -> Value {
    object[key] = value;
    object
}

#[test]
fn vmi_phase_implies_that_earlier_phases_were_reached() {
    let vmi = new_object("kubevirt.io/v1", "VirtualMachineInstance");
    let phase = |phase: &str| {
        reached(
            &vmi,
            &with_field(vmi.clone(), "status", json!({"phase": phase})),
        )
    };
    assert_eq!(reached(&vmi, &vmi), ["created"]);
    assert_eq!(phase("Pending"), ["created", "pending"]);
    assert_eq!(
        phase("Scheduled"),
        ["created", "pending", "scheduling", "scheduled"]
    );
    assert_eq!(
        phase("Running"),
        ["created", "pending", "scheduling", "scheduled", "running"]
    );
    assert_eq!(phase("Failed"), ["created", "failed"]);
    assert!(phase("Succeeded").ends_with(&["running".to_owned(), "succeeded".to_owned()]));
    let readiness = Readiness::for_object(&vmi, None);
    assert_eq!(
        (readiness.running.as_str(), readiness.failed.len()),
        ("running", 1)
    );
    let times: Vec<_> = readiness
        .milestones
        .iter()
        .map(|m| m.api_time.as_deref())
        .collect();
    assert_eq!(times[0], Some("/metadata/creationTimestamp"));
    let running = readiness
        .milestones
        .iter()
        .find(|m| m.name == "running")
        .unwrap();
    assert_eq!(
        running.api_time.as_deref(),
        Some("/status/phaseTransitionTimestamps/[phase=Running]/phaseTransitionTimestamp")
    );
    assert!(readiness.milestones.last().unwrap().on_deletion);
}

#[test]
fn readiness_follows_kind_specific_status_fields() {
    let conditions =
        |kind: &str, status: &str| json!({"conditions": [{"type": kind, "status": status}]});
    for (api_version, kind, running, status, not_yet) in [
        (
            "kubevirt.io/v1",
            "VirtualMachine",
            "ready",
            json!({"ready": true}),
            json!({"ready": false}),
        ),
        (
            "example.org/v1",
            "Widget",
            "ready",
            conditions("Ready", "True"),
            conditions("Ready", "False"),
        ),
        (
            "batch/v1",
            "Job",
            "complete",
            conditions("Complete", "True"),
            json!({"active": 1}),
        ),
        (
            "v1",
            "Node",
            "ready",
            conditions("Ready", "True"),
            conditions("Ready", "Unknown"),
        ),
        (
            "v1",
            "PersistentVolumeClaim",
            "bound",
            json!({"phase": "Bound"}),
            json!({"phase": "Pending"}),
        ),
        (
            "cdi.kubevirt.io/v1beta1",
            "DataVolume",
            "succeeded",
            json!({"phase": "Succeeded"}),
            json!({"phase": "Pending"}),
        ),
    ] {
        let object = new_object(api_version, kind);
        assert_eq!(
            Readiness::for_object(&object, None).running,
            running,
            "{kind}"
        );
        let ready = |status: &Value| {
            reached(
                &object,
                &with_field(object.clone(), "status", status.clone()),
            )
            .contains(&running.to_owned())
        };
        assert!(
            ready(&status) && !ready(&not_yet) && !ready(&json!({})),
            "{kind}"
        );
    }
    for (api_version, kind) in [
        ("v1", "ConfigMap"),
        ("rbac.authorization.k8s.io/v1", "Role"),
        ("policy/v1", "PodDisruptionBudget"),
    ] {
        assert_eq!(
            Readiness::for_object(&new_object(api_version, kind), None).running,
            "created"
        );
    }
}

#[test]
fn ready_replicas_are_compared_with_spec_replicas() {
    for (api_version, kind, field) in [
        (
            "kubevirt.io/v1",
            "VirtualMachineInstanceReplicaSet",
            "readyReplicas",
        ),
        ("apps/v1", "Deployment", "availableReplicas"),
        ("apps/v1", "StatefulSet", "readyReplicas"),
    ] {
        let object = with_field(
            new_object(api_version, kind),
            "spec",
            json!({"replicas": 3}),
        );
        let ready = |object: &Value, count: u64| {
            let status = json!({field: count, "observedGeneration": 2});
            reached(object, &with_field(object.clone(), "status", status))
                .contains(&"ready".to_owned())
        };
        assert!(
            ready(&object, 3) && ready(&object, 4) && !ready(&object, 2),
            "{kind}"
        );
        let default = with_field(object, "spec", json!({}));
        assert!(ready(&default, 1) && !ready(&default, 0), "{kind}");
    }
    let deployment = with_field(
        new_object("apps/v1", "Deployment"),
        "spec",
        json!({"replicas": 1}),
    );
    let stale = with_field(
        deployment.clone(),
        "status",
        json!({"availableReplicas": 1, "observedGeneration": 1}),
    );
    assert_eq!(reached(&deployment, &stale), ["created"]);
}

#[test]
fn pod_is_ready_when_running_with_ready_condition() {
    let pod = new_object("v1", "Pod");
    let status = |phase: &str, ready: &str| {
        let conditions =
            json!([{"type": "PodScheduled", "status": "True"}, {"type": "Ready", "status": ready}]);
        reached(
            &pod,
            &with_field(
                pod.clone(),
                "status",
                json!({"phase": phase, "conditions": conditions}),
            ),
        )
    };
    assert_eq!(status("Pending", "False"), ["created", "scheduled"]);
    assert_eq!(
        status("Running", "False"),
        ["created", "scheduled", "running"]
    );
    assert_eq!(
        status("Running", "True"),
        ["created", "scheduled", "running", "ready"]
    );
    assert_eq!(
        status("Succeeded", "False"),
        ["created", "scheduled", "running"]
    );
    assert_eq!(
        status("Failed", "False"),
        ["created", "scheduled", "failed"]
    );
}

#[test]
fn pod_running_timestamp_is_container_start_time() {
    let readiness = Readiness::for_object(&new_object("v1", "Pod"), None);
    let milestones = &readiness.milestones;
    let running = milestones
        .iter()
        .find(|milestone| milestone.name == "running")
        .unwrap();
    let pod = json!({"status": {
        "startTime": "2024-07-29T19:29:40Z",
        "containerStatuses": [{"state": {"running": {"startedAt": "2024-07-29T19:29:52Z"}}}]
    }});
    let timestamp = pod.pointer(running.api_time.as_deref().unwrap());
    assert_eq!(timestamp, Some(&json!("2024-07-29T19:29:52Z")));
}

#[test]
fn terminating_object_neither_fails_nor_succeeds() {
    for (api_version, kind) in [("kubevirt.io/v1", "VirtualMachineInstance"), ("v1", "Pod")] {
        for phase in ["Failed", "Succeeded"] {
            let mut object = with_field(
                new_object(api_version, kind),
                "status",
                json!({"phase": phase}),
            );
            object["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
            let milestones = reached(&object, &object);
            assert!(
                !milestones.contains(&phase.to_lowercase()),
                "{kind}: {milestones:?}"
            );
        }
    }
}
