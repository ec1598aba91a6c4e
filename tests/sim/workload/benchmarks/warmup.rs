//! Shortened runs of the `warmup` command.

use kperf_control_plane::Client;
use kperf_tests::{ClusterCli, kperf};
use serde_json::{Value, json};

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

#[test]
fn interrupted_warmup_restores_tolerations_of_eks_daemon_sets() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "nodes=1,pods=0"]);
    let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
    let node = json!({
        "metadata": {"labels": {"node.kubernetes.io/instance-type": "m4.large"}},
        "spec": {"providerID": "aws:///zone/i-1"},
    });
    client
        .merge_patch("/api/v1/nodes/node-0", &node)
        .unwrap()
        .error_for_status()
        .unwrap();
    let daemon_sets = "/apis/apps/v1/namespaces/kube-system/daemonsets";
    let (labels, original) = (json!({"app": "aws-node"}), json!([{"operator": "Exists"}]));
    let pod = json!({"tolerations": original, "containers": [{"name": "main", "image": "none"}]});
    let daemon_set = json!({
        "apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "aws-node"},
        "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}},
    });
    client
        .post(daemon_sets, &daemon_set)
        .unwrap()
        .error_for_status()
        .unwrap();
    let tolerations = || {
        let daemon_set = client
            .get(&format!("{daemon_sets}/aws-node"))
            .unwrap()
            .json();
        daemon_set["spec"]["template"]["spec"]["tolerations"].clone()
    };

    let flags = "warmup --eks --nodes 1 --pods 2 --runners 1 --rate 1 --core-warmup-ready-threshold 1000 --kubeconfig";
    let arguments: Vec<&str> = flags.split(' ').chain([sim.kubeconfig()]).collect();
    let mut warmup = kperf.start(&arguments);
    warmup.wait_until("the tolerations are removed", || match tolerations() {
        Value::Null => Ok(()),
        remaining => Err(remaining.to_string()),
    });
    warmup.interrupt();
    let _ = warmup.wait().assert_exit_code(130);
    assert_eq!(tolerations(), original);
}
