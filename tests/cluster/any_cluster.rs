//! Tests that also work on an existing cluster: they use the cluster of `KPERF_TEST_KUBECONFIG`.

use kperf_control_plane::{ControlPlane, Options};
use kperf_tests::{kperf, skip};

use crate::{admin, api_server::run};

/// Works with any authentication method that the kubeconfig uses.
#[test]
fn what_every_cluster_has_is_listed() {
    let Some(plane) = ControlPlane::start_or_skip(Options::api_server()).unwrap() else {
        return;
    };
    let kperf = kperf!();
    let kubeconfig = admin(&plane);
    let target = ["--kubeconfig", &kubeconfig];
    for http in ["", "--disable-http2"] {
        for content_type in ["json", "protobuf"] {
            let load = format!("--total 20 --content-type {content_type} {http}");
            let namespaces = "quorum_list version=v1 resource=namespaces";
            let report = run(&kperf, namespaces, &target, &load);
            assert_eq!(report["overall"]["succeeded"], 20, "{load}: {report:#}");
            // Every cluster has at least four namespaces.
            let received = report["overall"]["received_bytes"].as_u64().unwrap();
            assert!(received > 20 * 100, "{load}: {report:#}");
        }
    }
}

/// Runs the conformance cases that the simulator must also pass.
#[test]
fn a_real_server_answers_by_the_table() -> anyhow::Result<()> {
    if skip("a control plane") {
        return Ok(());
    }
    let mut said = Vec::new();
    let result = kperf_conformance::on_real_server(&mut said);
    println!("{}", String::from_utf8_lossy(&said));
    result
}
