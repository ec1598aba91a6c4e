//! Virtual node pools on the simulator, which emulates KWOK.

use kperf_tests::{ClusterCli, kperf};
use serde_json::{Value, json};

#[test]
fn adds_lists_and_deletes_node_pools() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "nodes=1,namespaces=1,pods=1,configmaps=1"]);
    let user = ClusterCli {
        kperf: &kperf,
        kubeconfig: sim.kubeconfig(),
    };
    let added = user
        .run("vc nodepool add example --nodes=20 --cpu=32 --memory=96 --node-labels=team=blue --affinity=zone=a,b")
        .assert_exit_code(0);
    added.assert_stderr_contains(&["nodepool example: 20 nodes created, 20 ready"]);
    user.run("vc nodepool add example --nodes=20 --cpu=32 --memory=96 --node-labels=team=blue")
        .assert_exit_code(0)
        .assert_stderr_contains(&["already exists, 20 nodes ready"]);
    let conflicting = user
        .run("vc nodepool add example --nodes=21")
        .assert_exit_code(1);
    conflicting.assert_stderr_contains(&[
        "nodepool example already exists",
        "nodes=20 (not 21)",
        "cpu=32 (not 8)",
    ]);
    let listed = user.run("virtualcluster nodepool list").assert_exit_code(0);
    assert_eq!(
        listed.stdout,
        "NAME      NODES     CPU   MEMORY (GiB)   MAX PODS   STATUS\n\
         example   20 / 20   32    96             110        ready\n"
    );
    let pools = user.run_json("vc nodepool list");
    assert_eq!(pools[0]["ready"], 20, "{pools:#}");
    assert_eq!(pools[0]["nodeLabels"]["team"], "blue");
    let yaml = user.run("vc nodepool list -o yaml").assert_exit_code(0);
    assert!(yaml.stdout.contains("ready: 20"), "{}", yaml.stdout);

    user.run("vc nodepool batch-add batch --nodes=5 --batch-size=2")
        .assert_exit_code(0);
    let names = |pools: serde_json::Value| -> Vec<String> {
        pools
            .as_array()
            .unwrap()
            .iter()
            .map(|pool| format!("{} {}", pool["name"].as_str().unwrap(), pool["ready"]))
            .collect()
    };
    assert_eq!(
        names(user.run_json("vc nodepool list")),
        ["batch-0 2", "batch-1 2", "batch-2 1", "example 20"]
    );
    let deleted = user
        .run("vc nodepool del batch-0 batch-1 batch-2")
        .assert_exit_code(0);
    deleted.assert_stderr_contains(&["nodepool batch-2: deleted 1 node and"]);
    assert_eq!(names(user.run_json("vc nodepool list")), ["example 20"]);
    // kperf accepts `--kubeconfig` before the subcommand.
    kperf
        .run(&[
            "vc",
            "nodepool",
            "--kubeconfig",
            sim.kubeconfig(),
            "delete",
            "example",
        ])
        .assert_exit_code(0);
    user.run("vc nodepool delete example")
        .assert_exit_code(0)
        .assert_stderr_contains(&["nodepool example: not found"]);
    assert_eq!(user.run_json("vc nodepool list"), json!([]));
}

/// Ctrl-C keeps the nodes created so far, and adding the pool again creates the rest.
#[test]
fn interrupted_node_pool_add_can_be_resumed() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "nodes=1,namespaces=1,pods=1,configmaps=1"]);
    let user = ClusterCli {
        kperf: &kperf,
        kubeconfig: sim.kubeconfig(),
    };
    // Creating all nodes would take 20 s; the test waits only for the first node.
    let args = ["vc", "nodepool", "add", "example", "--nodes=40", "--qps=2"];
    let mut adding = kperf.start(&[&args[..], &["--kubeconfig", sim.kubeconfig()]].concat());
    let present = |pools: &Value| pools[0]["present"].as_u64().unwrap_or_default();
    adding.wait_until("the first nodes", || {
        let pools = user.run_json("vc nodepool list");
        (present(&pools) > 0).then_some(()).ok_or(pools.to_string())
    });
    adding.interrupt();
    let _ = adding.wait().assert_exit_code(130);
    let pools = user.run_json("vc nodepool list");
    assert!((1..40).contains(&present(&pools)), "{pools:#}");
    assert_eq!(pools[0]["status"], "not-ready");
    user.run("vc nodepool add example --nodes=40")
        .assert_exit_code(0)
        .assert_stderr_contains(&["created, 40 ready"]);
    user.run("vc nodepool delete example").assert_exit_code(0);
}

#[test]
fn node_pool_add_works_with_sim_flag() {
    let kperf = kperf!();
    kperf
        .run(&["vc", "nodepool", "add", "a", "--nodes", "3", "--sim"])
        .assert_exit_code(0)
        .assert_stderr_contains(&["3 nodes created, 3 ready"]);
}

#[test]
fn rejects_invalid_node_pool_arguments_before_connecting() {
    let kperf = kperf!();
    for (subcommand, expected) in [
        (&["add", "a", "--nodes", "0"][..], "invalid count=0"),
        (
            &["add", "a", "--max-pods", "0"],
            "required max pods > 0, but got 0",
        ),
        (
            &["add", "a-controller"],
            "name can't contain -controller as suffix",
        ),
        (&["add", "A"], "invalid nodepool name"),
        (
            &["add", "a", "--node-labels", "type=mine"],
            "reserved for identifying node pools",
        ),
        (&["add", "a", "--affinity", "zone"], "KEY=VALUE"),
        (&["add", "a", "--qps", "-1"], "--qps"),
        (&["delete"], "NAME"),
        (
            &[
                "batch-add",
                "a",
                "--nodes",
                "4000000000",
                "--batch-size",
                "1",
            ],
            "pools, which exceeds the limit of 10000",
        ),
    ] {
        let mut args = vec!["vc", "nodepool"];
        args.extend(subcommand);
        args.extend(["--server", "https://127.0.0.1:1"]);
        kperf
            .run(&args)
            .assert_exit_code(2)
            .assert_stderr_contains(&[expected]);
    }
}

#[test]
fn unreachable_cluster_error_names_failed_operation() {
    let kperf = kperf!();
    let output = kperf.run(&[
        "vc",
        "nodepool",
        "list",
        "--server",
        "https://127.0.0.1:1",
        "--insecure-skip-tls-verify",
    ]);
    output
        .assert_exit_code(4)
        .assert_stderr_contains(&["listing ConfigMaps"]);
}
