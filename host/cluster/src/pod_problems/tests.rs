use serde_json::json;

use super::*;

#[test]
fn reports_pod_failures_but_not_normal_startup() {
    let waiting = |reason: &str| json!({"containerStatuses": [{"state": {"waiting": {"reason": reason, "message": "details"}}}]});
    let crash = json!({"containerStatuses": [{
        "state": {"waiting": {"reason": "CrashLoopBackOff", "message": "back-off"}},
        "lastState": {"terminated": {"exitCode": 2, "message": "no config\n"}},
    }]});
    let unschedulable = json!({"phase": "Pending", "conditions": [
        {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "0/2 nodes"},
    ]});
    for (status, expected) in [
        (json!({}), None),
        (
            json!({"phase": "Running", "containerStatuses": [{"state": {"running": {}}}]}),
            None,
        ),
        (waiting("ContainerCreating"), None),
        (
            json!({"phase": "Succeeded", "containerStatuses": [{"state": {"terminated": {"exitCode": 0}}}]}),
            None,
        ),
        (
            waiting("ImagePullBackOff"),
            Some("p: ImagePullBackOff (details)"),
        ),
        (
            waiting("CreateContainerConfigError"),
            Some("p: CreateContainerConfigError (details)"),
        ),
        (
            crash,
            Some("p: CrashLoopBackOff (exited with code 2: no config; back-off)"),
        ),
        (unschedulable, Some("p: Unschedulable (0/2 nodes)")),
        (
            json!({"phase": "Failed", "reason": "Evicted", "message": "disk"}),
            Some("p: Evicted (disk)"),
        ),
        (
            json!({"containerStatuses": [{"state": {"terminated": {"exitCode": 137, "reason": "OOMKilled"}}}]}),
            Some("p: OOMKilled (exited with code 137)"),
        ),
    ] {
        let problem = diagnose_pod(&json!({"metadata": {"name": "p"}, "status": status}));
        assert_eq!(
            problem.map(|problem| problem.to_string()).as_deref(),
            expected,
            "{status}"
        );
    }
}

fn waiting_pod(name: &str, reason: &str, message: &str) -> Value {
    json!({
        "metadata": {"name": name},
        "spec": {"containers": [{"name": "main", "image": "app:1"}]},
        "status": {"containerStatuses": [
            {"name": "main", "imageID": "", "state": {"waiting": {"reason": reason, "message": message}}},
        ]},
    })
}

fn event(time: &str, message: &str) -> Value {
    json!({
        "reason": "FailedCreate", "lastTimestamp": time, "message": message,
        "involvedObject": {"kind": "Job", "name": "j"},
    })
}

#[test]
fn classifies_waiting_containers() {
    let config_error = "CreateContainerConfigError";
    for (reason, message, expected) in [
        ("InvalidImageName", "", Persistence::Permanent),
        ("ErrImageNeverPull", "", Persistence::Permanent),
        (
            config_error,
            "container has runAsNonRoot and image will run as root",
            Persistence::Permanent,
        ),
        (
            config_error,
            "secret \"s\" not found",
            Persistence::Transient,
        ),
        ("ErrImagePull", "", Persistence::ImagePull),
        ("CrashLoopBackOff", "", Persistence::Transient),
    ] {
        let problem = diagnose_pod(&waiting_pod("p", reason, message)).unwrap();
        assert_eq!(problem.persistence, expected, "{problem}");
    }
}

#[test]
fn classifies_denials_in_events_conditions_and_responses() {
    let quota = |used: &str| {
        format!(
            "pods \"p\" is forbidden: exceeded quota: q, requested: cpu=2,pods=1, used: {used}, limited: cpu=1,pods=1"
        )
    };
    for (message, expected) in [
        (
            "pods \"p\" is forbidden: violates PodSecurity \"restricted:latest\"",
            Persistence::Permanent,
        ),
        (
            "pods \"p\" is forbidden: failed quota: q: must specify cpu",
            Persistence::Permanent,
        ),
        (
            "admission webhook \"w\" denied the request: no",
            Persistence::Permanent,
        ),
        (
            "Pod \"p\" is invalid: spec.containers: Required value",
            Persistence::Permanent,
        ),
        (quota("cpu=0,pods=0").as_str(), Persistence::Permanent),
        (quota("cpu=0,pods=10").as_str(), Persistence::Transient),
        (
            "pods \"p\" is forbidden: error looking up service account n/default",
            Persistence::Transient,
        ),
    ] {
        let workload = json!({"status": {"conditions": [
            {"type": "ReplicaFailure", "status": "True", "reason": "FailedCreate", "message": message},
        ]}});
        for problem in [
            diagnose_events(&[event("", message)]).pop(),
            diagnose_workload("Deployment", &workload),
            diagnose_rejection("p", &ApiFailure::new(Code::Forbidden, message)),
        ] {
            assert_eq!(problem.unwrap().persistence, expected, "{message}");
        }
    }
    let outage = "Internal error occurred: failed calling webhook \"w\"";
    assert_eq!(
        diagnose_events(&[event("", outage)])[0].persistence,
        Persistence::Transient
    );
    assert_eq!(
        diagnose_rejection("p", &ApiFailure::new(Code::Failed, outage)),
        None
    );
}

#[test]
fn reports_the_latest_event_of_a_workload() {
    let events = [
        event("2026-01-01T00:00:09Z", "new\u{1b}"),
        event("2026-01-01T00:00:01Z", "old"),
    ];
    let problems = diagnose_events(&events);
    assert_eq!(problems.len(), 1);
    assert_eq!(problems[0].to_string(), "Job/j: FailedCreate (new\u{fffd})");
}

#[test]
fn failed_pulls_are_permanent_after_the_grace_period_unless_the_image_was_pulled() {
    let start = Instant::now();
    let end = start + IMAGE_PULL_GRACE_PERIOD;
    let mut history = ProblemHistory::default();
    let mut pods = ["a", "b"].map(|name| waiting_pod(name, "ErrImagePull", ""));
    assert_eq!(history.update(diagnose_pods(&pods), start).len(), 1);
    assert_eq!(history.permanent(start), None);

    pods[0] = waiting_pod("a", "ImagePullBackOff", "");
    assert!(history.update(diagnose_pods(&pods), end).is_empty());
    assert_eq!(history.permanent(end).unwrap().object, "a");

    pods[1]["status"]["containerStatuses"][0] =
        json!({"name": "main", "imageID": "sha256:1", "state": {"running": {}}});
    history.update(diagnose_pods(&pods), end);
    assert_eq!(history.permanent(end + IMAGE_PULL_GRACE_PERIOD), None);
}

#[test]
fn deployment_has_the_latest_event_of_its_replica_sets_since_its_condition() {
    let deployment = json!({
        "kind": "Deployment", "metadata": {"name": "web"},
        "status": {"conditions": [{
            "type": "ReplicaFailure", "status": "True", "reason": "FailedCreate",
            "lastTransitionTime": "2026-01-01T00:00:02Z",
        }]},
    });
    let event = |replica_set: &str, second: u8, message: &str| {
        json!({
            "involvedObject": {"kind": "ReplicaSet", "name": replica_set},
            "lastTimestamp": format!("2026-01-01T00:00:0{second}Z"), "message": message,
        })
    };
    let events = [
        event("web-old", 1, "outdated"),
        event("web-canary-new", 9, "another Deployment"),
        event("web-new", 4, "latest"),
        event("web-new", 3, "earlier"),
    ];
    assert_eq!(diagnose_workload_events(&deployment, &events[..2]), None);
    let problem = diagnose_workload_events(&deployment, &events).unwrap();
    assert_eq!(problem.to_string(), "Deployment/web: FailedCreate (latest)");
}

#[test]
fn throttled_pulls_stay_transient_during_the_back_off() {
    for (error, is_permanent) in [
        ("unexpected status code: 429 Too Many Requests", false),
        ("pull QPS exceeded", false),
        ("503 Service Unavailable", false),
        ("net/http: TLS handshake timeout", false),
        ("registry.example/timeout:429: not found", true),
        ("connect: connection refused", true),
    ] {
        for suffix in [String::new(), format!(": ErrImagePull: {error}")] {
            let start = Instant::now();
            let mut history = ProblemHistory::default();
            history.update(
                diagnose_pods(&[waiting_pod("p", "ErrImagePull", error)]),
                start,
            );
            let message = format!("Back-off pulling image{suffix}");
            let problems = diagnose_pods(&[waiting_pod("p", "ImagePullBackOff", &message)]);
            assert!(history.update(problems, start).is_empty(), "{error}");
            let permanent = history.permanent(start + IMAGE_PULL_GRACE_PERIOD);
            assert_eq!(permanent.is_some(), is_permanent, "{error}");
        }
    }
}
