//! Attacks by malicious plugins against a real API server. The other attacks are in `tests/sim/attacks.rs`.

use kperf_tests::{kperf, plugin_build::scripted};
use serde_json::{Value, json};

use crate::{admin_kubeconfig, local_pod_cluster::lock_shared};

fn config_with(requests: Value, hide: bool) -> Value {
    json!({"hide": hide, "requests": requests})
}

#[test]
fn generator_cannot_delete_namespace_without_grant() {
    let Some(world) = lock_shared() else { return };
    let kperf = kperf!();
    let path = "/api/v1/namespaces/ns-0";
    let component = scripted("generator");
    let kubeconfig = admin_kubeconfig(&world.plane);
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
    let namespace = world.get(path);
    assert_eq!(namespace["status"]["phase"], "Active", "{namespace}");
}

/// A runner group's service account may write the objects that coordinate its runners. A plugin may not, regardless of
/// its grants.
#[test]
fn plugin_cannot_forge_runner_group_start_signal() {
    let Some(world) = lock_shared() else { return };
    let kperf = kperf!();
    let namespace = "hostile-runners";
    let start = format!("/api/v1/namespaces/{namespace}/configmaps/forged.start");
    let config = config_with(
        json!([{
            "method": "PATCH",
            "path": start,
            "headers": {"content-type": "application/merge-patch+json"},
            "body": "{\"data\": {\"forged\": \"yes\"}}",
        }]),
        false,
    );
    let entry = json!({"shares": 1, "plugin": scripted("generator"), "config": config});
    let group = json!({
        "name": "forged",
        "count": 1,
        "grants": ["patch:configmaps"],
        "loadProfile": {"version": 1, "specs": [{"total": 1, "requests": [entry]}]},
    });
    kperf.write("forged.yaml", &group.to_string());
    let kubeconfig = admin_kubeconfig(&world.plane);
    let rg = |args: &[&str]| {
        let target = ["--namespace", namespace, "--kubeconfig", &kubeconfig];
        kperf.run(&[&["rg"], args, &target].concat())
    };
    let output = rg(&[
        "run",
        "--wait",
        "--runner-image=kperf-host:test",
        "--runnergroup=forged.yaml",
    ]);
    let combined = output.text();
    let denial = "the namespace is reserved for the runner group, so no grant can allow it";
    assert!(combined.contains(denial), "{combined}");
    let signal = world.get(&start);
    assert_eq!(signal["data"]["forged"], Value::Null, "{signal}");
    rg(&["delete"]).assert_exit_code(0);
}
