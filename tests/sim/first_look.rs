//! The preflight check reports missing resources and objects before the load starts, and suggests alternatives.

use kperf_tests::kperf;

#[test]
fn what_is_not_there_is_said_before_the_load() {
    let kperf = kperf!();
    let sim = kperf.sim(&["--objects", "nodes=3,namespaces=1,pods=1,configmaps=1"]);
    for (words, code, said) in [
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
        let words = words.split_whitespace();
        let run = ["run", "--kubeconfig", sim.kubeconfig(), "--total=1"];
        let run: Vec<&str> = run.into_iter().chain(words).collect();
        kperf.run(&run).expect(code).says(&[said]);
    }
    // A profile may request a missing object on purpose, so it only gets a warning.
    kperf.write(
        "none.yaml",
        "version: 1\nspecs:\n- total: 5\n  requests:\n  - shares: 1\n    staleGet: {version: v1, resource: nodes, name: none}\n",
    );
    let run = ["run", "none.yaml", "--kubeconfig", sim.kubeconfig()];
    kperf
        .run(&run)
        .expect(3)
        .says(&["warning: none.yaml:", "Node `none` not found"]);
}
