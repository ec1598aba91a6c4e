use serde_json::json;

use super::*;

#[test]
fn derives_runner_group_state_from_job_status() {
    let job = |status: Value| {
        json!({
            "metadata": {"labels": {GROUP_LABEL: "g", RUN_LABEL: "r"}},
            "spec": {"completions": 3},
            "status": status,
        })
    };
    let states = BTreeMap::from([
        ("ready".to_owned(), [1].into()),
        ("done".to_owned(), [0].into()),
    ]);
    let group_status = |status| GroupStatus::from_job(&job(status), &states);
    assert_eq!(group_status(json!({})).state, GroupState::Unknown);
    let started = "2026-01-01T00:00:00Z";
    let running = group_status(json!({"startTime": started, "succeeded": 1, "failed": 1}));
    assert_eq!(running.state, GroupState::Running);
    assert_eq!((running.ready, running.reported), (2, 1));
    assert_eq!(running.active, 1);
    let killed = group_status(json!({"startTime": started, "failed": 1, "failedIndexes": "1"}));
    assert_eq!((killed.ready, killed.active), (2, 0));
    let finished = group_status(json!({"startTime": started, "succeeded": 2, "failed": 1}));
    assert_eq!(finished.state, GroupState::Finished);
    assert_eq!(finished.start.as_deref(), Some(started));
}
