use super::*;
use crate::{group::wait::newest_failure, store::DirectoryStore};

#[test]
fn the_newest_event_says_why_there_are_no_pods() {
    let event = |reason: &str, at: &str, message: &str| serde_json::json!({"reason": reason, "lastTimestamp": at, "message": message});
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
async fn a_word_that_cannot_be_read_is_its_runners_failure() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::Directory(DirectoryStore::new(folder.path()));
    let plan = Plan::new("g", "r", 3, 1);
    let mail = Mail::new(MailState::Done, "g-0", "n");
    store.deliver(0, 1, mail, Some(b"{}")).await.unwrap();
    std::fs::write(folder.path().join("runner-1.json"), "\0").unwrap();
    let mut ends = Vec::new();
    collect(&store, &plan, &mut |runner| ends.push(runner.end))
        .await
        .unwrap();
    assert_eq!(ends[0], End::Reported(b"{}".to_vec()));
    assert!(matches!(&ends[1], End::Failed(why) if why.contains("runner-1.json")));
    assert_eq!(ends[2], End::Silent { was_ready: false });
}
