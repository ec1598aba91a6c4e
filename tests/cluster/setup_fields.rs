//! Unknown and defaulted fields in the set-up. The simulator neither validates fields nor applies the defaults of a CRD.

use kperf_control_plane::{Client, ControlPlane, Options};
use kperf_tests::{eventually, kperf};
use serde_json::json;

#[test]
#[ignore = "needs a control plane"]
fn misspelt_field_in_the_setup_is_rejected() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let kubeconfig = plane.kubeconfig();
    let kperf = kperf!();
    let map = |name| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}});
    let profile = json!({"version": 1, "specs": [{"total": 2, "requests": [{"request": {"path": "/version"}}]}]});
    let operator = json!({"operator": "test", "manifest": map("map-$index"), "ready": {"field": "/metadata/uid"}, "count": 1});
    for mut file in [profile, operator] {
        for (field, code) in [("data", 0), ("dta", 2)] {
            let mut manifest = map("settings");
            manifest[field] = json!({"key": "value"});
            file["setup"] = json!([{"manifest": manifest}]);
            kperf.write("test.yaml", &file.to_string());
            let output = kperf.run(&[
                "run",
                "test.yaml",
                "--namespace=default",
                "--kubeconfig",
                kubeconfig.to_str().unwrap(),
            ]);
            let text = output.assert_exit_code(code).text();
            let is_named = text.contains("setup[0]") && text.contains(r#"unknown field "dta""#);
            assert_eq!(is_named, code == 2, "{text}");
        }
    }
}

#[test]
#[ignore = "needs a control plane"]
fn default_status_does_not_make_a_custom_resource_ready() {
    let plane = ControlPlane::start(Options::api_server()).unwrap();
    let kubeconfig = super::admin_kubeconfig(&plane);
    let kperf = kperf!();
    let status = json!({"type": "object", "default": {"phase": "Pending"}, "properties": {"phase": {"type": "string"}}});
    let crd = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "pools.defaults.example.com"},
        "spec": {
            "group": "defaults.example.com", "scope": "Cluster", "names": {"plural": "pools", "kind": "Pool"},
            "versions": [{
                "name": "v1", "served": true, "storage": true, "subresources": {"status": {}},
                "schema": {"openAPIV3Schema": {"type": "object", "properties": {"status": status}}},
            }],
        },
    });
    let pool = json!({"apiVersion": "defaults.example.com/v1", "kind": "Pool", "metadata": {"name": "main"}});
    let start = |timeout: &str| {
        let profile = json!({
            "version": 1, "specs": [{"total": 1, "requests": [{"request": {"path": "/version"}}]}],
            "setup": [{"manifest": crd}, {"manifest": pool, "ready": true, "timeout": timeout}],
        });
        kperf.write("test.yaml", &profile.to_string());
        kperf.start(&["run", "test.yaml", "--kubeconfig", &kubeconfig])
    };
    let output = start("1ms").wait().assert_exit_code(1);
    output.assert_stderr_contains(&["no controller has written its status"]);

    let mut run = start("1m");
    let client = Client::from_kubeconfig(kubeconfig.as_ref()).unwrap();
    eventually("the Pool has a status", || {
        let path = "/apis/defaults.example.com/v1/pools/main/status";
        let response = client.merge_patch(path, &json!({"status": {"phase": "Active"}}));
        let result = response.unwrap().error_for_status();
        result.map(drop).map_err(|error| error.to_string())
    });
    run.wait().assert_exit_code(0);
}
