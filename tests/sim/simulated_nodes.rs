//! Simulated nodes are excluded from controllers where possible, and a warning names the remaining effects.

use kperf_control_plane::Client;
use kperf_tests::{User, kperf};

const KUBELETS: &str =
    "run --plugin kubelets --set nodes=3 --set startSeconds=1 --conns 3 --client 15 --duration 2s";

#[test]
fn nodes_are_excluded_and_the_user_is_warned_once() {
    for command in [KUBELETS, "vc nodepool add example --nodes 3"] {
        let kperf = kperf!();
        let server = kperf.sim(&["--objects", "nodes=1,pods=0"]);
        let user = User {
            kperf: &kperf,
            kubeconfig: server.kubeconfig(),
        };
        let stderr = user.types(command).expect(0).stderr;
        for topic in ["pod CIDRs", "DaemonSets"] {
            assert_eq!(stderr.matches(topic).count(), 1, "{stderr}");
        }
        let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
        let selector = "node.kubernetes.io/exclude-from-external-load-balancers%3Dtrue,node.kubernetes.io/exclude-disruption";
        let nodes = client.get(&format!("/api/v1/nodes?labelSelector={selector}"));
        assert_eq!(nodes.unwrap().json()["items"].as_array().unwrap().len(), 3);
    }
}

#[test]
fn dry_run_of_kubelets_warns() {
    let arguments: Vec<&str> = KUBELETS.split(' ').chain(["--dry-run"]).collect();
    kperf!()
        .run(&arguments)
        .expect(0)
        .says(&["pod CIDRs", "DaemonSets"]);
}
