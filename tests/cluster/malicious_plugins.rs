//! Attacks by malicious plugins against a real API server. The other attacks are in `tests/sim/attacks.rs`.

use kperf_control_plane::{ControlPlane, Options};
use kperf_tests::{kperf, plugin_build::scripted};
use serde_json::{Value, json};

use crate::admin_kubeconfig;

fn config_with(requests: Value, hide: bool) -> Value {
    json!({"hide": hide, "requests": requests})
}

#[test]
fn generator_cannot_delete_namespace_without_grant() {
    let Some(plane) = ControlPlane::start_or_skip(Options::api_server().dedicated()).unwrap()
    else {
        return;
    };
    let client = plane.client().unwrap();
    let namespace = json!({"metadata": {"name": "ns-0"}});
    let created = client.post("/api/v1/namespaces", &namespace).unwrap();
    created.error_for_status().unwrap();
    let kperf = kperf!();
    let path = "/api/v1/namespaces/ns-0";
    let component = scripted("generator");
    let kubeconfig = admin_kubeconfig(&plane);
    for (hide, code) in [(false, 2), (true, 5)] {
        let config = config_with(json!([{"method": "DELETE", "path": path}]), hide);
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
    let namespace = client.get(path).unwrap().json();
    assert_eq!(namespace["status"]["phase"], "Active", "{namespace}");
}
