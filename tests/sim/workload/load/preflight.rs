//! The preflight check reports missing resources and objects before the load starts, and suggests alternatives.

use kperf_tests::kperf;

#[test]
fn preflight_reports_missing_resources_and_objects() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "nodes=3,namespaces=1,pods=1,configmaps=1"]);
    for (flags, code, expected) in [
        ("", 2, "nothing to run: specify a file"),
        ("--plugin quorumlist", 5, "did you mean `quorum_list`?"),
        (
            "--plugin quorum_list --set resource=pod",
            2,
            "--plugin quorum_list: resource `pod` not found in v1; did you mean `pods`?",
        ),
        (
            "--plugin stale_list --set resource=deployments",
            2,
            "it exists in group `apps`, version `v1`",
        ),
        (
            "--plugin stale_get --set name=node-9",
            2,
            "Node `node-9` not found; existing objects include node-0, node-1, node-2",
        ),
        (
            "--plugin quorum_get --set namespace=no",
            2,
            "Pod `pod-0` not found in namespace no; existing objects include pod-0 in ns-0",
        ),
        (
            "--plugin stale_get --set resource=pods --set name=pod-0",
            2,
            "pods are namespaced; set `namespace`",
        ),
        (
            "--plugin patch --set name=x",
            2,
            "ConfigMap `x-0` not found in namespace ns-0",
        ),
    ] {
        let flags = flags.split_whitespace();
        let args = ["run", "--kubeconfig", sim.kubeconfig(), "--total=1"];
        let args: Vec<&str> = args.into_iter().chain(flags).collect();
        kperf
            .run(&args)
            .assert_exit_code(code)
            .assert_stderr_contains(&[expected]);
    }
    // A profile may request a missing object on purpose, so it only gets a warning.
    kperf.write(
        "none.yaml",
        "version: 1\nspecs:\n- total: 5\n  requests:\n  - shares: 1\n    staleGet: {version: v1, resource: nodes, name: none}\n",
    );
    let args = ["run", "none.yaml", "--kubeconfig", sim.kubeconfig()];
    kperf
        .run(&args)
        .assert_exit_code(3)
        .assert_stderr_contains(&["warning: none.yaml:", "Node `none` not found"]);
}
