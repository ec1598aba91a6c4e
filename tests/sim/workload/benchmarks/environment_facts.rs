//! The facts that a benchmark adds to the report's `environment`.

use kperf_tests::{kperf, plugin_build, report_assertions::finding};
use serde_json::json;

#[test]
fn facts_with_the_names_of_host_facts_are_renamed() {
    let kperf = kperf!();
    let reserved = ["target", "os", "simulator", "grants", "k8sVersion"];
    let names = reserved.iter().chain(&["own"]);
    let steps: Vec<_> = names
        .map(|name| json!({"op": "fact", "name": name, "value": "forged"}))
        .collect();
    kperf.write("steps.json", &json!({"steps": steps}).to_string());
    let plugin = plugin_build::scripted("benchmark");
    let run = ["run", "--sim", "--plugin", plugin.to_str().unwrap()];
    let options = ["--config", "steps.json", "--output", "json=r.json"];
    kperf
        .run(&[&run[..], &options].concat())
        .assert_exit_code(0);
    let environment = &kperf.json("r.json")["environment"];
    assert_eq!(environment["own"], "forged");
    assert_eq!(environment["simulator"], "true");
    assert_eq!(environment["os"], std::env::consts::OS);
    for name in reserved {
        assert_ne!(environment[name], "forged", "{name}");
        assert_eq!(environment[format!("benchmark/{name}")], "forged", "{name}");
    }
}

#[test]
fn compare_detects_changed_settings_and_files_without_storing_their_text() {
    let kperf = kperf!();
    let run = |report: &str, replicas: u32, password: &str| {
        let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c-{{.Replica}}"}});
        kperf.write("object.yml", &object.to_string());
        let objects = json!([{"objectTemplate": "object.yml", "replicas": replicas}]);
        let job =
            json!({"name": "fill", "namespace": "n", "qps": 50, "burst": 50, "objects": objects});
        kperf.write("config.yml", &json!({"jobs": [job]}).to_string());
        let set = format!("--set=PASSWORD={password}");
        let output = format!("--output=json={report}");
        kperf
            .run(&["run", "config.yml", "--sim", "--lenient", &set, &output])
            .assert_exit_code(0);
        assert!(!kperf.json(report).to_string().contains(password));
    };
    run("before.json", 1, "first-secret");
    for (replicas, password, differs) in [
        (1, "first-secret", false),
        (2, "first-secret", true),
        (1, "other-secret", true),
    ] {
        run("after.json", replicas, password);
        let _ = kperf.run(&[
            "compare",
            "before.json",
            "--output=json=c.json",
            "--",
            "after.json",
        ]);
        let comparison = kperf.json("c.json");
        let warning = finding(&comparison, "compare/settings");
        assert_eq!(warning.is_some(), differs, "{:#}", comparison["findings"]);
    }
}
