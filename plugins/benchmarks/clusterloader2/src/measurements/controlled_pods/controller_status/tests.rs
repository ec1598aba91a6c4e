use super::*;
use serde_json::json;

const EXACT: Tolerance = Tolerance {
    old_pods: false,
    missing_pods: 0,
};

fn controller(generation: u64, spec: &Value, status: Value) -> Controller {
    let text = |value: &Value| match value {
        Value::Null => String::new(),
        value => value.to_string(),
    };
    Controller::new(&[
        generation.to_string(),
        text(&spec["replicas"]),
        text(&spec["parallelism"]),
        text(&spec["completions"]),
        text(&spec["selector"]),
        text(&status),
    ])
}

#[test]
fn deployment_requires_updated_ready_replicas() {
    let with_status = |status| controller(2, &json!({"replicas": 3}), status);
    let done =
        json!({"observedGeneration": 2, "replicas": 3, "readyReplicas": 3, "updatedReplicas": 3});
    assert_eq!(
        with_status(done.clone()).shortfall("Deployment", EXACT),
        None
    );
    for (key, value, word) in [
        ("observedGeneration", 1, "observedGeneration is 1"),
        ("readyReplicas", 2, "ready"),
        ("updatedReplicas", 1, "updated"),
        ("replicas", 4, "too many pods"),
    ] {
        let mut status = done.clone();
        status[key] = json!(value);
        let shortfall = with_status(status).shortfall("Deployment", EXACT).unwrap();
        assert!(shortfall.contains(word), "{shortfall}");
    }
    let mut old = done;
    old["updatedReplicas"] = json!(0);
    old["readyReplicas"] = json!(2);
    let lenient = Tolerance {
        old_pods: true,
        missing_pods: 1,
    };
    assert_eq!(with_status(old).shortfall("Deployment", lenient), None);
    // A newly created controller has no status.
    assert!(
        with_status(Value::Null)
            .shortfall("Deployment", EXACT)
            .is_some()
    );
}

#[test]
fn missing_spec_replicas_defaults_to_one() {
    let status = json!({"observedGeneration": 1, "replicas": 1, "readyReplicas": 1});
    let single_replica = controller(1, &json!({}), status);
    assert_eq!(single_replica.shortfall("ReplicaSet", EXACT), None);
    assert!(
        single_replica.shortfall("StatefulSet", EXACT).is_some(),
        "no pod is updated"
    );
}

#[test]
fn daemon_set_and_job_readiness_uses_kind_specific_status_fields() {
    let status = json!({
        "observedGeneration": 1, "desiredNumberScheduled": 2, "currentNumberScheduled": 2,
        "numberReady": 2, "updatedNumberScheduled": 2
    });
    assert_eq!(
        controller(1, &json!({}), status).shortfall("DaemonSet", EXACT),
        None
    );
    let job = |status| {
        controller(1, &json!({"parallelism": 5, "completions": 3}), status).shortfall("Job", EXACT)
    };
    assert_eq!(job(json!({"ready": 2, "succeeded": 1})), None);
    assert!(job(json!({"ready": 2})).unwrap().contains("2 of 3"));
    let scaled_down = job(json!({"active": 8, "ready": 8}));
    assert_eq!(scaled_down.unwrap(), "too many pods: found 8, expected 5");
}

#[test]
fn waits_for_terminating_pods_unless_tolerated() {
    let status = json!({
        "observedGeneration": 1, "replicas": 1, "readyReplicas": 1, "updatedReplicas": 1, "terminatingReplicas": 2
    });
    let with_status = |status: &Value| controller(1, &json!({}), status.clone());
    let shortfall = with_status(&status).shortfall("Deployment", EXACT);
    assert_eq!(shortfall.unwrap(), "2 pods are terminating");
    let lenient = Tolerance {
        missing_pods: 1,
        ..EXACT
    };
    assert_eq!(with_status(&status).shortfall("Deployment", lenient), None);
    let mut gone = status;
    gone["terminatingReplicas"] = json!(0);
    assert_eq!(with_status(&gone).shortfall("Deployment", EXACT), None);
    let job = with_status(&json!({"ready": 1, "terminating": 1}));
    assert!(job.shortfall("Job", EXACT).is_some());
    assert_eq!(job.terminating("StatefulSet"), None);
    assert!(is_terminating(
        r#"{"metadata":{"deletionTimestamp":"2026-01-02T03:04:05Z"}}"#
    ));
    assert!(!is_terminating(r#"{"metadata":{"name":"a"}}"#));
}

#[test]
fn builds_pod_label_selector_from_spec() {
    let with_selector =
        |selector: Value| controller(1, &json!({ "selector": selector }), Value::Null);
    let labels = json!({"matchLabels": {"app": "a", "tier": "b"}});
    assert_eq!(
        with_selector(labels).pod_selector("Deployment").unwrap(),
        "app=a,tier=b"
    );
    let plain = with_selector(json!({"app": "a"}));
    assert_eq!(
        plain.pod_selector("ReplicationController").unwrap(),
        "app=a"
    );
    assert_eq!(with_selector(json!({})).pod_selector("Job"), None);
}
