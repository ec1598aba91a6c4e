use super::*;
use crate::{report_store::DirectoryStore, runner_group::wait::newest_failure};

#[test]
fn reports_newest_failed_create_event() {
    let event = |reason: &str, timestamp: &str, message: &str| serde_json::json!({"reason": reason, "lastTimestamp": timestamp, "message": message});
    let events = [
        event("FailedCreate", "2026-01-01T00:00:09Z", "quota exceeded"),
        event(
            "FailedCreate",
            "2026-01-01T00:00:01Z",
            "error looking up service account",
        ),
        event("SuccessfulCreate", "2026-01-01T00:01:00Z", "created pod"),
    ];
    assert_eq!(
        newest_failure(&events).unwrap(),
        "cannot create pods: FailedCreate: quota exceeded"
    );
    assert_eq!(newest_failure(&events[2..]), None);
}

#[tokio::test]
async fn corrupt_status_fails_only_that_runner() {
    let directory = tempfile::tempdir().unwrap();
    let store = Store::Directory(DirectoryStore::new(directory.path()));
    let plan = Plan::new("g", "r", 3, 1);
    let status = StatusMessage::new(PodState::Done, "g-0", "n");
    store.deliver(0, 1, status, Some(b"{}")).await.unwrap();
    std::fs::write(directory.path().join("runner-1.json"), "\0").unwrap();
    let mut outcomes = Vec::new();
    collect(&store, &plan, &mut |runner| outcomes.push(runner.outcome))
        .await
        .unwrap();
    assert_eq!(outcomes[0], RunnerOutcome::Reported(b"{}".to_vec()));
    assert!(
        matches!(&outcomes[1], RunnerOutcome::Failed(reason) if reason.contains("runner-1.json"))
    );
    assert_eq!(outcomes[2], RunnerOutcome::NoReport { was_ready: false });
}
