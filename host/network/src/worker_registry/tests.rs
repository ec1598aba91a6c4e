use tokio::sync::{mpsc, oneshot};

use super::*;
use crate::task_order::tests::worker;

fn join(registry: &mut WorkerRegistry, name: &str, connection: u64) -> Result<(), tonic::Code> {
    let (orders, order_receiver) = mpsc::channel(4);
    std::mem::forget(order_receiver);
    let (reply, mut reply_receiver) = oneshot::channel();
    registry.join(JoinRequest {
        connection,
        info: worker(name, "", "", &["pod"]),
        orders,
        reply,
    });
    reply_receiver
        .try_recv()
        .unwrap()
        .map_err(|status| status.code())
}

#[test]
fn rejects_reconnect_while_worker_is_busy() {
    let mut registry = WorkerRegistry::new("b", 3);
    for (connection, name) in (1..).zip(["a", "b", "c"]) {
        assert_eq!(join(&mut registry, name, connection), Ok(()));
    }
    registry.close_registration();
    assert!(registry.reserve_pair("a", "b"));
    assert_eq!(join(&mut registry, "a", 4), Err(tonic::Code::AlreadyExists));
    assert_eq!(join(&mut registry, "c", 5), Ok(()));
    registry.release();
    assert_eq!(join(&mut registry, "a", 6), Ok(()));
    // Closing the old connection must not affect the new connection.
    assert_eq!(registry.on_disconnect(1), None);
    assert_eq!(registry.connection("a"), Some(6));
    assert_eq!(registry.on_disconnect(6).as_deref(), Some("a"));
    assert_eq!(registry.disconnected_names(), ["a"]);
}

#[test]
fn rejects_surplus_and_unknown_workers() {
    let mut registry = WorkerRegistry::new("b", 2);
    assert_eq!(join(&mut registry, "a", 1), Ok(()));
    assert_eq!(join(&mut registry, "b", 2), Ok(()));
    let rejected = Err(tonic::Code::FailedPrecondition);
    assert_eq!(join(&mut registry, "c", 3), rejected);
    assert_eq!(registry.on_disconnect(1).as_deref(), Some("a"));
    assert_eq!(join(&mut registry, "c", 3), Ok(()));
    assert_eq!(join(&mut registry, "d", 4), rejected);
    registry.remove_disconnected();
    let workers = registry.workers();
    let mut resumed = WorkerRegistry::new("b", 9);
    resumed.resume(workers);
    assert_eq!(resumed.disconnected_names(), ["b", "c"]);
    assert_eq!(join(&mut resumed, "a", 1), rejected);
    assert_eq!(join(&mut resumed, "b", 2), Ok(()));
    assert_eq!(resumed.connected_count(), 1);
}

#[test]
fn reserves_only_one_pair_at_a_time() {
    let mut registry = WorkerRegistry::new("b", 3);
    for (connection, name) in (1..).zip(["a", "b", "c"]) {
        join(&mut registry, name, connection).unwrap();
    }
    assert!(registry.reserve_pair("a", "b"));
    assert!(!registry.reserve_pair("b", "c"));
    assert!(!registry.reserve_pair("c", "a"));
    registry.release();
    assert!(registry.reserve_pair("c", "a"));
}
