//! Simulated nodes are excluded from controllers where possible, and a warning names the remaining effects.

use kperf_control_plane::Client;
use kperf_tests::{ClusterCli, kperf};

const KUBELETS: &str =
    "run --plugin kubelets --set nodes=3 --set startSeconds=1 --conns 3 --client 15 --duration 2s";

#[test]
fn excludes_simulated_nodes_from_load_balancers_and_warns_about_side_effects() {
    for (command, remaining) in [
        (KUBELETS, 0),
        (&format!("{KUBELETS} --keep"), 3),
        ("vc nodepool add example --nodes 3", 3),
    ] {
        let kperf = kperf!();
        let server = kperf.start_sim(&["--objects", "nodes=1,pods=0"]);
        let user = ClusterCli {
            kperf: &kperf,
            kubeconfig: server.kubeconfig(),
        };
        let stderr = user.run(command).assert_exit_code(0).stderr;
        for topic in ["pod CIDRs", "DaemonSets"] {
            assert_eq!(stderr.matches(topic).count(), 1, "{stderr}");
        }
        let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
        let selector = "node.kubernetes.io/exclude-from-external-load-balancers%3Dtrue,node.kubernetes.io/exclude-disruption";
        let nodes = client.get(&format!("/api/v1/nodes?labelSelector={selector}"));
        assert_eq!(
            nodes.unwrap().json()["items"].as_array().unwrap().len(),
            remaining
        );
    }
}

#[test]
fn kubelets_dry_run_warns_about_cluster_side_effects() {
    let arguments: Vec<&str> = KUBELETS.split(' ').chain(["--dry-run"]).collect();
    kperf!()
        .run(&arguments)
        .assert_exit_code(0)
        .assert_stderr_contains(&["pod CIDRs", "DaemonSets", "Cluster Autoscaler", "DNS"]);
}
