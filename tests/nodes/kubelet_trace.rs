//! Checks that the trace to which the generator `kubelets` is held still describes a real kubelet.

use std::{collections::BTreeSet, fs, path::Path};

use kperf_formats::rfc3339;
use kperf_tests::kubelet_trace::{self, Request};
use serde_json::Value;

use crate::{cluster, polling::eventually};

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

/// Returns the first request of each operation, except for the requests in the namespaces of pods.
fn first_of_each_operation(mut requests: Vec<Request>) -> Vec<Request> {
    let mut seen = BTreeSet::new();
    requests.retain(|request| !request.is_in_pod_namespace() && seen.insert(request.operation()));
    requests
}

#[test]
#[ignore = "needs a cluster with real nodes"]
fn live_kubelets_start_as_in_the_trace() {
    let cluster = cluster::restricted();
    let audit_log = cluster.audit_log();
    let recorded = first_of_each_operation(kubelet_trace::recorded());
    let expected = kubelet_trace::operations(&recorded);
    for node in cluster.node_names() {
        // Concurrent goroutines send the requests, so no request marks the end of the start-up.
        let mut live = eventually("the kubelet has sent each request of the trace", || {
            let live = first_of_each_operation(requests_of_node(&audit_log, &node));
            let missing = &expected - &kubelet_trace::operations(&live);
            (missing.is_empty().then_some(live))
                .ok_or_else(|| format!("{node} has not sent {missing:?}; {ADVICE}"))
        });
        // Other tests cause further requests, such as an access review for `kubectl logs`, but no further watches.
        live.retain(|request| request.verb == "watch" || expected.contains(&request.operation()));
        assert_eq!(
            kubelet_trace::patterns(&live),
            kubelet_trace::patterns(&recorded),
            "{ADVICE}"
        );
        kubelet_trace::assert_startup_order(&live);
    }
}
