//! Runs the `rg` commands and `search --runner-image` with exactly the roles in `docs/reference/rbac.md`.
//! `kperf_scenarios.rs` does the same for `bench` and `warmup`, and `tests/cluster/rbac.rs` for the commands that need
//! no running pods.

use std::fs;

use kperf_tests::{
    ClusterCli, kperf,
    rbac::{REQUESTS, RUNNER_GROUPS, Roles},
    repo_root,
    report_assertions::metrics,
};

use crate::{
    cluster::{self, images},
    kperf_scenarios::assert_no_runners,
};

/// The load is cluster-wide, so the group also has a ClusterRole. The role for runner groups already permits its request.
const GROUP: &str = "count: 1
loadProfile:
  version: 1
  specs: [{rate: 20, total: 5, requests: [{shares: 1, staleList: {version: v1, resource: configmaps}}]}]
";

#[test]
#[ignore = "needs a cluster with real nodes"]
fn runner_groups_need_exactly_the_documented_roles() {
    let cluster = cluster::restricted();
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
    roles.assert_matches_audit_log(&cluster.audit_log(), &cluster.user_name(kubeconfig));
}

/// The lock is exclusive because `search` always creates its groups in the default namespace for runners.
#[test]
#[ignore = "needs a cluster with real nodes"]
fn search_with_runner_pods_needs_only_the_documented_roles() {
    let cluster = cluster::restricted_exclusive();
    let roles = Roles::for_command(REQUESTS).with_role(RUNNER_GROUPS);
    let kubeconfig = &cluster.kubeconfig_with_rules("search", &roles.cluster_rules(), &[]);
    let kperf = &kperf!();
    let profile = repo_root().join("examples/search/lists.yaml");
    fs::copy(profile, kperf.path("lists.yaml")).unwrap();

    // The first step always runs, and the timeout prevents a retry. One step cannot find a capacity, so the search is
    // inconclusive on any machine.
    let search = format!(
        "search lists.yaml --from 2 --to 2 --step 3s --timeout 1s --output json=report.json \
         --grant list:configmaps --runner-image {}",
        images::KPERF_HOST
    );
    let output = ClusterCli { kperf, kubeconfig }
        .run(&search)
        .assert_exit_code(3);
    output.assert_stderr_contains(&["deleted namespace runnergroups-kperf-io"]);

    let report = kperf.json("report.json");
    assert_eq!(
        metrics(&report, "search_step").len(),
        1,
        "{}",
        output.text()
    );
    let overall = &report["phases"][0]["overall"];
    assert!(overall["succeeded"].as_u64() > Some(0), "{}", output.text());
    assert_eq!(overall["failed"], 0, "{}", output.text());
    assert_no_runners(&cluster);
    kperf.assert_no_leftovers(cluster.kubeconfig(), Some(&output.run_id()));
    roles.assert_no_unexpected_denials(&cluster.audit_log(), &cluster.user_name(kubeconfig));
}
