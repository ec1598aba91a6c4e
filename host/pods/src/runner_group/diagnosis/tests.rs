use serde_json::json;

use super::*;

fn pod(container_state: Value) -> Value {
    json!({
        "metadata": {"name": "g-0-abcde"},
        "status": {"containerStatuses": [{"state": container_state}]},
    })
}

fn waiting_pod(reason: &str) -> Value {
    pod(json!({"waiting": {"reason": reason}}))
}

#[test]
fn group_is_blocked_only_if_no_runner_can_start() {
    let is_blocked = |active_pods: u32, pending: &[Value], creation: Option<Persistence>| {
        let job = json!({"spec": {"completions": 3}, "status": {"active": active_pods}});
        let status = GroupStatus::from_job(&job, &BTreeMap::new());
        let creation = creation.map(|persistence| PodProblem {
            object: "Job/g".to_owned(),
            reason: "FailedCreate".to_owned(),
            message: String::new(),
            persistence,
        });
        StartProblems::new(&status, pending, creation).blocks_all_runners
    };
    let no_image = || waiting_pod("ErrImageNeverPull");
    let starting = || waiting_pod("ContainerCreating");
    let unschedulable = json!({"status": {"conditions": [
        {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"},
    ]}});
    assert!(is_blocked(0, &[], Some(Persistence::Permanent)));
    assert!(is_blocked(2, &[no_image(), no_image()], None));
    assert!(!is_blocked(0, &[], None));
    assert!(!is_blocked(0, &[], Some(Persistence::Transient)));
    assert!(!is_blocked(1, &[unschedulable], None));
    assert!(!is_blocked(2, &[no_image(), starting()], None));
    assert!(!is_blocked(0, &[starting()], Some(Persistence::Permanent)));
    // The second pod is running.
    assert!(!is_blocked(2, &[no_image()], None));
}

#[test]
fn separates_termination_reason_from_log() {
    let describe = |reason: &str, code: i64| {
        let terminated = json!({"reason": reason, "exitCode": code, "message": "text"});
        let runner = MissingRunner::from_pod(&pod(json!({"terminated": terminated}))).unwrap();
        assert!(runner.has_exited);
        [runner.reason, runner.log]
    };
    assert_eq!(describe("Error", 2), ["exit code 2", "text"]);
    assert_eq!(describe("Error", 137), ["exit code 137, signal 9", "text"]);
    assert_eq!(describe("StartError", 128), ["StartError: text", ""]);
    let [reason, log] = describe("OOMKilled", 137);
    assert!(reason.starts_with("OOMKilled (exit code 137"), "{reason}");
    assert_eq!(log, "text");
}

#[test]
fn eviction_takes_precedence_over_exit_code() {
    let mut evicted = pod(json!({"terminated": {"reason": "Error", "exitCode": 137}}));
    evicted["status"]["reason"] = json!("Evicted");
    evicted["status"]["message"] = json!("The node was low on resource: memory.");
    assert_eq!(
        MissingRunner::from_pod(&evicted).unwrap().reason,
        "Evicted: The node was low on resource: memory."
    );
}
