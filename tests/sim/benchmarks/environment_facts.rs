//! The facts that a benchmark adds to the report's `environment`.

use kperf_tests::{kperf, plugin_build};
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
