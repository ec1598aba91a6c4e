//! Virtual node pools on the simulator, which emulates KWOK.

use kperf_tests::{User, kperf};
use serde_json::Value;

#[test]
fn a_pool_is_added_listed_and_deleted() {
    let kperf = kperf!();
    let sim = kperf.sim(&["--objects", "nodes=1,namespaces=1,pods=1,configmaps=1"]);
    let user = User {
        kperf: &kperf,
        kubeconfig: sim.kubeconfig(),
    };
    let added = user
        .types("vc nodepool add example --nodes=20 --cpu=32 --memory=96 --node-labels=team=blue --affinity=zone=a,b")
        .expect(0);
    added.says(&["nodepool example: 20 nodes created, 20 ready"]);
    user.types("vc nodepool add example --nodes=20 --cpu=32 --memory=96 --node-labels=team=blue")
        .expect(0)
        .says(&["already exists, 20 nodes ready"]);
    let other = user.types("vc nodepool add example --nodes=21").expect(1);
    other.says(&[
        "nodepool example already exists",
        "nodes=20 (not 21)",
        "cpu=32 (not 8)",
    ]);
    let listed = user.types("virtualcluster nodepool list").expect(0);
    assert_eq!(
        listed.stdout,
        "NAME      NODES     CPU   MEMORY (GiB)   MAX PODS   STATUS\n\
         example   20 / 20   32    96             110        ready\n"
    );
    let pools = user.reads("vc nodepool list");
    assert_eq!(pools[0]["ready"], 20, "{pools:#}");
    assert_eq!(pools[0]["nodeLabels"]["team"], "blue");
    let yaml = user.types("vc nodepool list -o yaml").expect(0);
    assert!(yaml.stdout.contains("ready: 20"), "{}", yaml.stdout);

    user.types("vc nodepool batch-add batch --nodes=5 --batch-size=2")
        .expect(0);
    let names = |pools: serde_json::Value| -> Vec<String> {
        let pools = pools.as_array().unwrap().iter();
        pools
            .map(|pool| format!("{} {}", pool["name"].as_str().unwrap(), pool["ready"]))
            .collect()
    };
    assert_eq!(
        names(user.reads("vc nodepool list")),
        ["batch-0 2", "batch-1 2", "batch-2 1", "example 20"]
    );
    let deleted = user
        .types("vc nodepool del batch-0 batch-1 batch-2")
        .expect(0);
    deleted.says(&["nodepool batch-2: deleted 1 node and"]);
    assert_eq!(names(user.reads("vc nodepool list")), ["example 20"]);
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
        .expect(0);
    user.types("vc nodepool delete example")
        .expect(0)
        .says(&["nodepool example: not found"]);
    assert_eq!(user.reads("vc nodepool list"), serde_json::json!([]));
}

/// Ctrl-C keeps the nodes created so far, and adding the pool again creates the rest.
#[test]
fn an_interrupted_pool_is_completed() {
    let kperf = kperf!();
    let sim = kperf.sim(&["--objects", "nodes=1,namespaces=1,pods=1,configmaps=1"]);
    let user = User {
        kperf: &kperf,
        kubeconfig: sim.kubeconfig(),
    };
    // Creating all nodes would take 20 s; the test waits only for the first node.
    let words = ["vc", "nodepool", "add", "example", "--nodes=40", "--qps=2"];
    let mut adding = kperf.start(&[&words[..], &["--kubeconfig", sim.kubeconfig()]].concat());
    let present = |pools: &Value| pools[0]["present"].as_u64().unwrap_or_default();
    adding.until("the first nodes", || {
        let pools = user.reads("vc nodepool list");
        (present(&pools) > 0).then_some(()).ok_or(pools.to_string())
    });
    adding.interrupt();
    let _ = adding.end().expect(130);
    let pools = user.reads("vc nodepool list");
    assert!((1..40).contains(&present(&pools)), "{pools:#}");
    assert_eq!(pools[0]["status"], "not-ready");
    user.types("vc nodepool add example --nodes=40")
        .expect(0)
        .says(&["created, 40 ready"]);
    user.types("vc nodepool delete example").expect(0);
}

#[test]
fn a_newcomer_needs_no_cluster() {
    let kperf = kperf!();
    kperf
        .run(&["vc", "nodepool", "add", "a", "--nodes", "3", "--sim"])
        .expect(0)
        .says(&["3 nodes created, 3 ready"]);
}

#[test]
fn what_cannot_be_is_said_before_anything_is_sent() {
    let kperf = kperf!();
    for (words, said) in [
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
            "reserved for identifying pools",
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
        let mut all = vec!["vc", "nodepool"];
        all.extend(words);
        all.extend(["--server", "https://127.0.0.1:1"]);
        kperf.run(&all).expect(2).says(&[said]);
    }
}

#[test]
fn a_cluster_that_is_not_there_is_named() {
    let kperf = kperf!();
    let ran = kperf.run(&[
        "vc",
        "nodepool",
        "list",
        "--server",
        "https://127.0.0.1:1",
        "--insecure-skip-tls-verify",
    ]);
    ran.expect(4).says(&["listing ConfigMaps"]);
}
