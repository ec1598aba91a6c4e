//! An unknown field in the set-up is invalid input. The simulator does not validate fields.

use kperf_control_plane::{ControlPlane, Options};
use kperf_tests::kperf;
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
