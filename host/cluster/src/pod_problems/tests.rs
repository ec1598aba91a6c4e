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
