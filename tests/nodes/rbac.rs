//! Runs the `rg` commands with exactly the roles in `docs/guides/rbac.md`. `tests/cluster/rbac.rs` covers the commands
//! that need no running pods.

use kperf_tests::{
    ClusterCli, kperf,
    rbac::{RUNNER_GROUPS, Roles},
};

use crate::cluster::{self, images};

/// The load is cluster-wide, so the group also has a ClusterRole. The role for runner groups already permits its request.
const GROUP: &str = "count: 1
loadProfile:
  version: 1
  specs: [{rate: 20, total: 5, requests: [{shares: 1, staleList: {version: v1, resource: configmaps}}]}]
";

#[test]
fn runner_groups_need_exactly_the_documented_roles() {
    let Some(cluster) = cluster::restricted() else {
        return;
    };
    let roles = Roles::for_command(RUNNER_GROUPS).only_first();
    let kubeconfig = &cluster.kubeconfig_with_rules("rg", &roles.cluster_rules(), &[]);
    let kperf = &kperf!();
    kperf.write("rbac.yaml", GROUP);
    let namespace = cluster.unique_name("rbac");
    let user = ClusterCli { kperf, kubeconfig };
    let rg = |args: &str| format!("rg {args} --namespace {namespace}");

    let run = format!(
        "run --runnergroup rbac.yaml --runner-image {}",
        images::KPERF_HOST
    );
    user.run(&rg(&run)).assert_exit_code(0);
    let group = user.run_json(&rg("status"))[0]["name"].take();
    let report = user.run_json(&rg("result"));
    assert_eq!(report["overall"]["succeeded"], 5, "{report}");
    user.run(&rg("delete")).assert_exit_code(0);

    let response = cluster
        .client()
        .get(&format!("/api/v1/namespaces/{namespace}"));
    assert_eq!(response.unwrap().status, 404);
    let selector = format!("kperf-host.io%2Frunner-group%3D{}", group.as_str().unwrap());
    for path in [
        "/apis/rbac.authorization.k8s.io/v1/clusterroles",
        "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
        "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas",
    ] {
        let leftovers = cluster.items(&format!("{path}?labelSelector={selector}"));
        assert!(leftovers.is_empty(), "{leftovers:#?}");
    }
    match cluster.audit_log() {
        Some(log) => roles.assert_matches_audit_log(&log, &cluster.user_name(kubeconfig)),
        None => cluster::report_skip("the cluster has no audit log"),
    }
}
