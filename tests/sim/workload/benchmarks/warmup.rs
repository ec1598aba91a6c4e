//! Shortened runs of the `warmup` command.

use kperf_tests::{ClusterCli, kperf};
use serde_json::Value;

#[test]
fn warmup_runs_load_and_cleans_up() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "nodes=1,namespaces=1,pods=5,configmaps=1"]);
    let user = ClusterCli {
        kperf: &kperf,
        kubeconfig: sim.kubeconfig(),
    };
    // Twenty seconds of load leave enough time for a Job, which starts after a delay of five seconds.
    let output = user
        .run("warmup --nodes 5 --pods 40 --parallelism 20 --runners 2 --total 200 --rate 10 --core-warmup-ready-threshold 1000 -o json")
        .assert_exit_code(0);
    let result: Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(result["ready"], false, "{result:#}");
    assert_eq!(result["skipped"], false);
    assert_eq!(result["nodes"], 5);
    assert_eq!(result["requests"], 400);
    assert!(
        result["jobs"].as_u64().unwrap() >= 1,
        "{result:#}\n{}",
        output.stderr
    );
    for when in ["before", "after"] {
        let cores = result["apiserver"]["cores"][when].as_object().unwrap();
        assert!(!cores.is_empty(), "{result:#}");
        assert!(
            cores.values().all(|cores| cores.as_u64() > Some(0)),
            "{result:#}"
        );
    }
    assert_eq!(user.run_json("vc nodepool list"), serde_json::json!([]));
    let leftovers = user.run("cleanup --list").assert_exit_code(0);
    assert_eq!(leftovers.stdout, "");

    // A server that already has enough cores is skipped, and kperf's flags are accepted.
    let output = user
        .run("warmup --core-warmup-ready-threshold 1 --runner-image x --runner-flowcontrol workload-low:1000")
        .assert_exit_code(0);
    assert!(
        output.stdout.contains("warm-up skipped"),
        "{}",
        output.stdout
    );
}

/// If a node pool or namespace already has the name that the warm-up uses, the warm-up fails and leaves it unchanged.
#[test]
fn warmup_fails_if_pool_or_namespace_already_exists() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "nodes=1,namespaces=1,pods=5,configmaps=1"]);
    let user = ClusterCli {
        kperf: &kperf,
        kubeconfig: sim.kubeconfig(),
    };
    let warmup =
        "warmup --nodes 2 --pods 5 --runners 1 --total 20 --core-warmup-ready-threshold 1000";
    let assert_fails = |reason: &str| {
        let output = user.run(warmup).assert_exit_code(5);
        assert!(output.text().contains(reason), "{}", output.stdout);
    };
    user.run("vc nodepool add warmup --nodes=3")
        .assert_exit_code(0);
    assert_fails("nodepool warmup already exists with");
    // The warm-up also fails if the pool has the settings that it would use.
    user.run("vc nodepool delete warmup").assert_exit_code(0);
    user.run("vc nodepool add warmup --nodes=2 --cpu=32 --memory=96")
        .assert_exit_code(0);
    assert_fails("nodepool warmup already exists and may be in use");
    let pools = user.run_json("vc nodepool list");
    assert_eq!(pools[0]["ready"], 2, "{pools:#}");
    user.run("vc nodepool delete warmup").assert_exit_code(0);

    // `data cm add` creates the namespace.
    user.run("data cm add x --namespace warmupjob")
        .assert_exit_code(0);
    assert_fails(r#"namespaces "warmupjob" already exists"#);
    assert_eq!(user.run_json("vc nodepool list"), serde_json::json!([]));
    let sets = user.run_json("data cm list --namespace warmupjob");
    assert_eq!(sets[0]["total"], 10, "{sets:#}");
    assert_eq!(user.run("cleanup --list").assert_exit_code(0).stdout, "");
}

#[test]
fn warmup_runs_with_simulator_and_local_runners() {
    let kperf = kperf!();
    let args = "warmup --sim --nodes 2 --pods 5 --local --runners 2 --total 20 --rate 20 -o json --core-warmup-ready-threshold 1000";
    let args: Vec<&str> = args.split_whitespace().collect();
    let output = kperf.run(&args).assert_exit_code(0);
    let result: Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(
        result["requests"], 40,
        "expected the requests of both runners: {}",
        output.stderr
    );
}
