//! Tests that also work on an existing cluster: they use the cluster of `KPERF_TEST_KUBECONFIG`.

use kperf_control_plane::{ControlPlane, Options};
use kperf_tests::kperf;

use crate::{admin_kubeconfig, api_server::run};

/// Works with any authentication method that the kubeconfig uses.
#[test]
#[ignore = "needs a control plane"]
fn lists_namespaces_with_each_protocol_and_encoding() {
    let plane = ControlPlane::start(Options::api_server()).unwrap();
    let kperf = kperf!();
    let kubeconfig = admin_kubeconfig(&plane);
    let target = ["--kubeconfig", &kubeconfig];
    for http in ["", "--disable-http2"] {
        for content_type in ["json", "protobuf"] {
            let flags = format!("--total 20 --content-type {content_type} {http}");
            let namespaces = "quorum_list version=v1 resource=namespaces";
            let report = run(&kperf, namespaces, &target, &flags);
            assert_eq!(report["overall"]["succeeded"], 20, "{flags}: {report:#}");
            // Every cluster has at least four namespaces.
            let received = report["overall"]["received_bytes"].as_u64().unwrap();
            assert!(received > 20 * 100, "{flags}: {report:#}");
        }
    }
}

/// Runs the conformance cases that the simulator must also pass.
#[test]
#[ignore = "needs a control plane"]
fn real_api_server_passes_conformance_cases() -> anyhow::Result<()> {
    let mut output = Vec::new();
    let result = kperf_conformance::run_on_real_server(&mut output);
    println!("{}", String::from_utf8_lossy(&output));
    result
}
