//! Pods on a cluster that serves OpenShift's security API group.

use kperf_tests::{ClusterCli, kperf, openshift::SecurityGroup};
use serde_json::json;

use crate::{
    cluster::{self, images},
    network_launch::IPERF3,
};

/// Nothing assigns IDs here, so the pods run as the user of their image, and their volumes belong to root. Network
/// benchmarks are the only pods that mount Secrets.
#[test]
#[ignore = "needs a cluster with real nodes"]
fn network_benchmark_runs_without_user_and_group_ids() {
    // Exclusive, because the API group changes the pods of other tests.
    let cluster = cluster::restricted_exclusive();
    let _group = SecurityGroup::install(cluster.client());
    let namespace = cluster.unique_name("openshift");
    let user = ClusterCli {
        kperf: &kperf!(),
        kubeconfig: cluster.kubeconfig(),
    };
    user.run(&format!(
        "net launch {} --set durationSeconds=1 --namespace {namespace} --worker-image {} --keep",
        IPERF3.join(" "),
        images::WORKER
    ))
    .assert_exit_code(0);
    let path = format!("/api/v1/namespaces/{namespace}");
    let pods = cluster.items(&format!("{path}/pods"));
    assert!(pods.len() >= 3, "{pods:#?}");
    for pod in pods {
        assert_eq!(
            pod["spec"]["securityContext"],
            json!({"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}})
        );
    }
    // Wait for the deletion, because the next test may look for leftover namespaces.
    cluster
        .kubectl(&["delete", "namespace", &namespace])
        .assert_exit_code(0);
}
