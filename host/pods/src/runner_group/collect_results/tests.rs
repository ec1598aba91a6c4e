use super::*;
use crate::report_store::DirectoryStore;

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
