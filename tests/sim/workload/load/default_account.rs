//! A load that creates pods waits until its new namespace has the service account `default`.

use std::fs;

use kperf_control_plane::Client;
use kperf_tests::{Kperf, SimServer, kperf};
use serde_json::{Value, json};

const RUN: [&str; 3] = ["run", "load.yaml", "--kubeconfig=cluster.yaml"];

/// Starts a simulator that the program takes for a real cluster, and writes a load that creates one object.
fn prepare(kperf: &Kperf, kind: &str, faults: &[&str]) -> SimServer {
    let sim = kperf.start_sim(&[&["--audit-log=audit.log"], faults].concat());
    let kubeconfig = fs::read_to_string(&sim.kubeconfig).unwrap();
    kperf.write("cluster.yaml", &kubeconfig.replace("kperf-sim", "cluster"));
    let mut manifest =
        json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": "load-$unique"}});
    if kind == "Pod" {
        manifest["spec"] = json!({"containers": [{"name": "a", "image": "a"}]});
    }
    let requests = json!([{"request": {"verb": "create", "manifest": manifest}}]);
    let profile = json!({"version": 1, "specs": [{"total": 1, "requests": requests}]});
    kperf.write("load.yaml", &profile.to_string());
    sim
}

/// Returns the status of each read of the account.
fn reads(kperf: &Kperf) -> Vec<u64> {
    let log = fs::read_to_string(kperf.path("audit.log")).unwrap();
    let lines = log
        .lines()
        .filter(|line| line.contains("/serviceaccounts/default"));
    let events = lines.filter_map(|line| serde_json::from_str::<Value>(line).ok());
    Vec::from_iter(events.filter_map(|event| event["responseStatus"]["code"].as_u64()))
}

fn create_account(sim: &SimServer, namespace: &str) {
    let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
    let account =
        json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default"}});
    let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts");
    client
        .post(&path, &account)
        .unwrap()
        .error_for_status()
        .unwrap();
}

#[test]
fn waits_until_the_account_exists() {
    let kperf = kperf!();
    let sim = prepare(&kperf, "Pod", &[]);
    // This account shows that the cluster has a controller manager.
    create_account(&sim, "default");
    let mut run = kperf.start(&RUN);
    let namespace = kperf_tests::eventually("a read of the account", || {
        let stderr = run.stderr();
        let namespace = stderr
            .split("using namespace ")
            .nth(1)
            .and_then(|rest| rest.lines().next());
        let namespace = namespace.filter(|_| reads(&kperf).len() > 1);
        namespace.map(str::to_owned).ok_or(stderr.clone())
    });
    create_account(&sim, &namespace);
    let _ = run.wait().assert_exit_code(0);
    let reads = reads(&kperf);
    assert_eq!((reads[0], reads.last()), (404, Some(&200)), "{reads:?}");
}

#[test]
fn starts_without_the_account() {
    let forbidden = ["--faults=respond=403:get:serviceaccounts"];
    let unknown_controllers = ["--faults=respond=403:list:serviceaccounts"];
    for (kind, faults, expected_reads) in [
        ("Pod", &[][..], 1..=1),
        ("Pod", &unknown_controllers, 2..=usize::MAX),
        ("Pod", &forbidden, 1..=1),
        ("ConfigMap", &[], 0..=0),
    ] {
        let kperf = kperf!();
        let _sim = prepare(&kperf, kind, faults);
        let _ = kperf.run(&RUN).assert_exit_code(0);
        let reads = reads(&kperf);
        assert!(expected_reads.contains(&reads.len()), "{kind}: {reads:?}");
    }
}
