//! An API server that sheds load, with GOAWAY frames or with HTTP 429.

use kperf_control_plane::{Client, ControlPlane, Options};
use kperf_tests::{eventually, kperf};
use serde_json::{Value, json};

use super::{counter, error_counts, path_str, run};

const LIST_NAMESPACES: &str = "quorum_list version=v1 resource=namespaces";

#[test]
#[ignore = "needs a control plane"]
fn random_goaways_fail_no_requests() {
    let kperf = kperf!();
    let options = Options::api_server().api_server_flag("--goaway-chance=0.02");
    let plane = ControlPlane::start(options).unwrap();
    let kubeconfig = plane.kubeconfig();
    let target = ["--kubeconfig", path_str(&kubeconfig)];
    let flags = "--total 2000 --conns 4 --client 16";
    let report = run(&kperf, LIST_NAMESPACES, &target, flags);
    assert_eq!(report["overall"]["succeeded"], 2000, "{report:#}");
    // About 40 GOAWAY frames are expected, and each closes a connection.
    assert!(counter(&report, "goaways") >= 5, "{report:#}");
    assert!(counter(&report, "redials") >= 5);
}

#[test]
#[ignore = "needs a control plane"]
fn reports_429_responses_and_retries_them_with_max_retries_flag() {
    let kperf = kperf!();
    let options = Options::api_server()
        .api_server_flag("--enable-priority-and-fairness=false")
        .api_server_flag("--max-requests-inflight=1")
        .api_server_flag("--max-mutating-requests-inflight=1");
    let plane = ControlPlane::start(options).unwrap();
    // Members of system:masters are never throttled, so use another user.
    let client = plane.client().unwrap();
    let binding = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRoleBinding",
        "metadata": {"name": "reader"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": "reader"}],
    });
    let bindings = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";
    eventually("the role binding is created", || {
        let response = client.post(bindings, &binding).unwrap();
        (response.status == 201).then_some(()).ok_or(response.text)
    });
    let reader = plane.kubeconfig_for_user("reader", &[]).unwrap();
    // The role binding takes effect after a short delay.
    let reader_client = Client::from_kubeconfig(&reader).unwrap();
    eventually("the reader may list namespaces", || {
        let response = reader_client.get("/api/v1/namespaces").unwrap();
        (response.status == 200).then_some(()).ok_or(response.text)
    });
    let target = ["--kubeconfig", path_str(&reader)];
    let flags =
        "--total 600 --conns 2 --client 16 --threshold status_429>0 --threshold status_429<=600";
    let report = run(&kperf, LIST_NAMESPACES, &target, flags);
    let rejected = error_counts(&report);
    assert_eq!(rejected.len(), 1, "{rejected:?}");
    assert_eq!(rejected[0].0, "http/429");
    assert_eq!(report["overall"]["sent"], 600);

    let flags = "--total 40 --conns 2 --client 16 --max-retries 60 --raw-data";
    let report = run(&kperf, LIST_NAMESPACES, &target, flags);
    assert_eq!(report["overall"]["sent"], 40);
    let retries = counter(&report, "retries");
    assert!(retries > 0, "{report:#}");
    // The server always sends `Retry-After: 1`, and the response time of a retried request includes the waits.
    let raw = &report["phases"][0]["raw"];
    let waited_ns: u64 = column_values(&raw["response_ns"]).sum();
    assert!(
        waited_ns >= retries * 1_000_000_000,
        "{retries} retries within {waited_ns} ns: {raw}"
    );
}

fn column_values(column: &Value) -> impl Iterator<Item = u64> {
    column
        .as_array()
        .expect("a column")
        .iter()
        .map(|number| number.as_u64().expect("a number"))
}
