//! Checks that the trace to which the generator `kubelets` is held still describes a real kubelet.

use std::{fs, path::Path};

use kperf_formats::rfc3339;
use kperf_tests::{
    eventually,
    kubelet_trace::{self, Request},
};
use serde_json::Value;

use crate::cluster;

const LAST_OF_STARTUP: &str = "create leases";
const ADVICE: &str = "the kubelet has changed; see tests/data/kubelet/README.md";

fn requests_of_node(audit_log: &Path, node: &str) -> Vec<Request> {
    let user = format!(r#""user":{{"username":"system:node:{node}""#);
    let log = fs::read(audit_log).unwrap();
    let log = String::from_utf8_lossy(&log);
    // kubeadm uses the node's credentials too.
    let is_kubelet =
        |line: &&str| line.contains(&user) && line.contains(r#""userAgent":"kubelet/"#);
    let lines = log.lines().filter(is_kubelet);
    // The server may still be writing the last line.
    let events = lines.filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let to_request = |event: Value| {
        let text = |key: &str| event[key].as_str().unwrap().to_owned();
        Request {
            seconds: rfc3339::parse_unix_ns(&text("requestReceivedTimestamp")).unwrap() as f64
                / 1e9,
            verb: text("verb"),
            uri: text("requestURI").replace(node, "$node"),
        }
    };
    let mut requests: Vec<Request> = events.map(to_request).collect();
    requests.sort_by(|left, right| left.seconds.total_cmp(&right.seconds));
    requests
}

/// The requests of the start-up that do not depend on pods; `None` if the start-up is incomplete.
fn startup(mut requests: Vec<Request>) -> Option<Vec<Request>> {
    let first = |operation| {
        requests
            .iter()
            .position(|request| request.operation() == operation)
    };
    let end = first(LAST_OF_STARTUP)?.max(first("watch pods")?);
    requests.truncate(end + 1);
    // On a slow machine, the first renewal can precede the end of the start-up.
    requests.retain(|request| !request.is_in_pod_namespace() && request.verb != "update");
    Some(requests)
}

#[test]
fn live_kubelets_start_as_in_the_trace() {
    let Some(cluster) = cluster::restricted() else {
        return;
    };
    let Some(audit_log) = cluster.audit_log() else {
        return cluster::report_skip("the cluster has no audit log");
    };
    let recorded = startup(kubelet_trace::recorded()).unwrap();
    for node in cluster.node_names() {
        let live = eventually(
            "the kubelet has created its lease and watches its pods",
            || startup(requests_of_node(&audit_log, &node)).ok_or_else(|| node.clone()),
        );
        assert_eq!(
            kubelet_trace::patterns(&live),
            kubelet_trace::patterns(&recorded),
            "{ADVICE}"
        );
        assert_eq!(
            kubelet_trace::operations(&live),
            kubelet_trace::operations(&recorded),
            "{ADVICE}"
        );
        kubelet_trace::assert_startup_order(&live);
    }
}
