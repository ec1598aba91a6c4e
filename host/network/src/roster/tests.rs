use tokio::sync::{mpsc, oneshot};

use super::*;
use crate::schedule::tests::worker;

fn join(roster: &mut Roster, name: &str, connection: u64) -> Result<(), tonic::Code> {
    let (orders, kept) = mpsc::channel(4);
    std::mem::forget(kept);
    let (answer, mut answered) = oneshot::channel();
    roster.join(Joining {
        connection,
        info: worker(name, "", "", &["pod"]),
        orders,
        answer,
    });
    answered.try_recv().unwrap().map_err(|status| status.code())
}

#[test]
fn a_replacement_waits_for_the_end_of_the_task() {
    let mut roster = Roster::new("b", 3);
    for (connection, name) in (1..).zip(["a", "b", "c"]) {
        assert_eq!(join(&mut roster, name, connection), Ok(()));
    }
    roster.close();
    assert!(roster.occupy("a", "b"));
    assert_eq!(join(&mut roster, "a", 4), Err(tonic::Code::AlreadyExists));
    assert_eq!(join(&mut roster, "c", 5), Ok(()));
    roster.release();
    assert_eq!(join(&mut roster, "a", 6), Ok(()));
    // Closing the old connection must not affect the new connection.
    assert_eq!(roster.left(1), None);
    assert_eq!(roster.connection("a"), Some(6));
    assert_eq!(roster.left(6).as_deref(), Some("a"));
    assert_eq!(roster.absent(), ["a"]);
}

#[test]
fn no_more_and_no_others_than_expected() {
    let mut roster = Roster::new("b", 2);
    assert_eq!(join(&mut roster, "a", 1), Ok(()));
    assert_eq!(join(&mut roster, "b", 2), Ok(()));
    let refused = Err(tonic::Code::FailedPrecondition);
    assert_eq!(join(&mut roster, "c", 3), refused);
    assert_eq!(roster.left(1).as_deref(), Some("a"));
    assert_eq!(join(&mut roster, "c", 3), Ok(()));
    assert_eq!(join(&mut roster, "d", 4), refused);
    roster.forget_absent();
    let workers = roster.workers();
    let mut resumed = Roster::new("b", 9);
    resumed.resume(workers);
    assert_eq!(resumed.absent(), ["b", "c"]);
    assert_eq!(join(&mut resumed, "a", 1), refused);
    assert_eq!(join(&mut resumed, "b", 2), Ok(()));
    assert_eq!(resumed.connected(), 1);
}

#[test]
fn never_more_than_one_pair_is_busy() {
    let mut roster = Roster::new("b", 3);
    for (connection, name) in (1..).zip(["a", "b", "c"]) {
        join(&mut roster, name, connection).unwrap();
    }
    assert!(roster.occupy("a", "b"));
    assert!(!roster.occupy("b", "c"));
    assert!(!roster.occupy("c", "a"));
    roster.release();
    assert!(roster.occupy("c", "a"));
}
