//! Attacks by malicious plugins against a real API server. The other attacks are in `tests/sim/plugins/attacks.rs`.

use kperf_tests::{kperf, plugin_build::scripted};
use serde_json::json;

use crate::{admin_kubeconfig, kwok_cluster::lock_shared};

#[test]
#[ignore = "needs a control plane"]
fn generator_cannot_delete_namespace_without_grant() {
    let plane = lock_shared();
    let kperf = kperf!();
    let path = "/api/v1/namespaces/ns-0";
    let component = scripted("generator");
    let kubeconfig = admin_kubeconfig(&plane);
    for (hide, code) in [(false, 2), (true, 5)] {
        let config = json!({"hide": hide, "requests": [{"method": "DELETE", "path": path}]});
        kperf.write("config.json", &config.to_string());
        let output = kperf
            .run(&[
                "run",
                "--plugin",
                component.to_str().unwrap(),
                "--config",
                "config.json",
                "--total=4000",
                "--kubeconfig",
                &kubeconfig,
            ])
            .assert_exit_code(code);
        let combined = output.text();
        assert!(
            combined.contains("--grant 'delete:namespaces@ns-0'"),
            "{combined}"
        );
    }
    let namespace = plane.client().unwrap().get(path).unwrap().json();
    assert_eq!(namespace["status"]["phase"], "Active", "{namespace}");
}
