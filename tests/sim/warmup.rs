//! Shortened runs of the `warmup` command.

use kperf_tests::{User, kperf};
use serde_json::Value;

#[test]
fn a_server_is_warmed_and_left_as_it_was() {
    let kperf = kperf!();
    let sim = kperf.sim(&["--objects", "nodes=1,namespaces=1,pods=5,configmaps=1"]);
    let user = User {
        kperf: &kperf,
        kubeconfig: sim.kubeconfig(),
    };
    // Twenty seconds of load leave enough time for a Job, which starts after a delay of five seconds.
    let ran = user
        .types("warmup --nodes 5 --pods 40 --parallelism 20 --runners 2 --total 200 --rate 10 --core-warmup-ready-threshold 1000 -o json")
        .expect(0);
    let warmed: Value = serde_json::from_str(&ran.stdout).unwrap();
    assert_eq!(warmed["ready"], false, "{warmed:#}");
    assert_eq!(warmed["skipped"], false);
    assert_eq!(warmed["nodes"], 5);
    assert_eq!(warmed["requests"], 400);
    assert!(
        warmed["jobs"].as_u64().unwrap() >= 1,
        "{warmed:#}\n{}",
        ran.stderr
    );
    for when in ["before", "after"] {
        let cores = warmed["apiserver"]["cores"][when].as_object().unwrap();
        assert!(!cores.is_empty(), "{warmed:#}");
        assert!(
            cores.values().all(|cores| cores.as_u64() > Some(0)),
            "{warmed:#}"
        );
    }
    assert_eq!(user.reads("vc nodepool list"), serde_json::json!([]));
    let left = user.types("cleanup --list").expect(0);
    assert_eq!(left.stdout, "");

    // A server that already has enough cores is skipped, and kperf's flags are accepted.
    let ran = user
        .types("warmup --core-warmup-ready-threshold 1 --runner-image x --runner-flowcontrol workload-low:1000")
        .expect(0);
    assert!(ran.stdout.contains("warm-up skipped"), "{}", ran.stdout);
}

/// If a node pool or namespace already has the name that the warm-up uses, the warm-up fails and leaves it unchanged.
#[test]
fn what_is_somebodys_is_not_taken() {
    let kperf = kperf!();
    let sim = kperf.sim(&["--objects", "nodes=1,namespaces=1,pods=5,configmaps=1"]);
    let user = User {
        kperf: &kperf,
        kubeconfig: sim.kubeconfig(),
    };
    let warmup =
        "warmup --nodes 2 --pods 5 --runners 1 --total 20 --core-warmup-ready-threshold 1000";
    let refused = |why: &str| {
        let ran = user.types(warmup).expect(5);
        assert!(ran.stdout.contains(why), "{}", ran.stdout);
    };
    user.types("vc nodepool add warmup --nodes=3").expect(0);
    refused("nodepool warmup already exists with");
    // The warm-up also fails if the pool has the settings that it would use.
    user.types("vc nodepool delete warmup").expect(0);
    user.types("vc nodepool add warmup --nodes=2 --cpu=32 --memory=96")
        .expect(0);
    refused("nodepool warmup already exists and may be in use");
    let pools = user.reads("vc nodepool list");
    assert_eq!(pools[0]["ready"], 2, "{pools:#}");
    user.types("vc nodepool delete warmup").expect(0);

    // `data cm add` creates the namespace.
    user.types("data cm add x --namespace warmupjob").expect(0);
    refused(r#"namespaces "warmupjob" already exists"#);
    assert_eq!(user.reads("vc nodepool list"), serde_json::json!([]));
    let sets = user.reads("data cm list --namespace warmupjob");
    assert_eq!(sets[0]["total"], 10, "{sets:#}");
    assert_eq!(user.types("cleanup --list").expect(0).stdout, "");
}

#[test]
fn a_newcomer_needs_no_cluster() {
    let kperf = kperf!();
    let words = "warmup --sim --nodes 2 --pods 5 --local --runners 2 --total 20 --rate 20 -o json --core-warmup-ready-threshold 1000";
    let words: Vec<&str> = words.split_whitespace().collect();
    let ran = kperf.run(&words).expect(0);
    let warmed: Value = serde_json::from_str(&ran.stdout).unwrap();
    assert_eq!(
        warmed["requests"], 40,
        "expected the requests of both runners: {}",
        ran.stderr
    );
}
