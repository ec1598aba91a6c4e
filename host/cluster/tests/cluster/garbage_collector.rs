//! The garbage collector against a server that ends watches with an error event.

use std::time::{Duration, Instant};

use kperf_cluster::garbage_collector;
use serde_json::json;
use tokio::{sync::mpsc, time::timeout};

use crate::{
    fault_proxy::{ProxyAction, proxied_cluster},
    harness::TestCluster,
};

const TIMEOUT: Duration = Duration::from_secs(120);

fn error_event() -> ProxyAction {
    ProxyAction::WatchEvent(json!({"type": "ERROR", "object": {"kind": "Status", "code": 500}}))
}

/// Runs the collector until it has sent `count` requests that start with `prefix`. Returns their timestamps.
async fn await_requests(
    prefix: &'static str,
    count: usize,
    rule: fn(&str) -> ProxyAction,
) -> Vec<Instant> {
    let test = TestCluster::start_plain().await;
    let (sender, mut receiver) = mpsc::unbounded_channel();
    let kubeconfig = test.sim.kubeconfig();
    let cluster = proxied_cluster(test.sim.address(), &kubeconfig, move |request| {
        if request.starts_with(prefix) {
            sender.send(Instant::now()).ok();
        }
        rule(request)
    });
    tokio::spawn(garbage_collector::run(cluster.await));
    let mut timestamps = Vec::new();
    for _ in 0..count {
        let received = timeout(TIMEOUT, receiver.recv()).await;
        timestamps.push(received.expect(prefix).unwrap());
    }
    timestamps
}

#[tokio::test]
async fn error_events_cause_a_backoff() {
    const WATCH: &str = "GET /api/v1/secrets?watch=true";
    let watches = await_requests(WATCH, 4, |request| match request.starts_with(WATCH) {
        true => error_event(),
        false => ProxyAction::Forward,
    })
    .await;
    for (pair, min_ms) in watches.windows(2).zip([200, 400, 800]) {
        let delay = pair[1] - pair[0];
        assert!(delay >= Duration::from_millis(min_ms), "{delay:?}");
    }
}

/// Only the list shows the child, and only a watch from the list's version shows the deletion of its owner.
#[tokio::test]
async fn watch_resumes_from_a_list_after_an_error_event() {
    const DELETE: &str = "DELETE /api/v1/namespaces/ns-0/configmaps/child";
    await_requests(DELETE, 1, |request| {
        let child = json!({"namespace": "ns-0", "name": "child", "uid": "b", "ownerReferences": [{"uid": "a"}]});
        let list = json!({"metadata": {"resourceVersion": "7"}, "items": [{"metadata": child}]});
        let owner = json!({"metadata": {"uid": "a", "resourceVersion": "8"}});
        match request.strip_prefix("GET /api/v1/configmaps?") {
            None => ProxyAction::Forward,
            Some(query) if !query.starts_with("watch=true") => ProxyAction::Respond(list),
            Some(query) if query.ends_with("resourceVersion=7") => {
                ProxyAction::WatchEvent(json!({"type": "DELETED", "object": owner}))
            }
            Some(_) => error_event(),
        }
    })
    .await;
}
