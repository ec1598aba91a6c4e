//! The exit code of a failed set-up follows its cause. The relation `any_ending` has an object that never becomes ready.

use kperf_tests::kperf;
use serde_json::json;

#[test]
fn exit_code_follows_the_cause_in_every_kind_of_file() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--faults=respond=403:create:secrets"]);
    let load = json!({"name": "load", "rate": 5, "requests": [{"request": {"path": "/version"}}]});
    let config_map =
        |name| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}});
    let profile = json!({"version": 1, "specs": [{"total": 1, "requests": load["requests"]}]});
    let operator = json!({"operator": "test", "manifest": config_map("c-$index"), "ready": {"field": "/metadata/uid"}, "count": 1, "thresholds": ["create_to_ready p99 < 1s"]});
    let incident = json!({"incident": "test", "loads": [load], "disruptions": [{"name": "more", "rate": 5, "requests": load["requests"]}]});
    for (command, file) in [
        ("run", &profile),
        ("run", &incident),
        ("run", &operator),
        ("search", &operator),
    ] {
        for (kind, name, message, code) in [
            ("ConfigMap", "cm-0", "already exists", 2),
            ("Secret", "new", "forbidden", 4),
        ] {
            let mut file = file.clone();
            let metadata = json!({"name": name, "namespace": "ns-0"});
            file["setup"] =
                json!([{"manifest": {"apiVersion": "v1", "kind": kind, "metadata": metadata}}]);
            kperf.write("test.yaml", &file.to_string());
            let mut arguments = Vec::from_iter(command.split(' '));
            arguments.extend([
                "test.yaml",
                "-o",
                "r.json",
                "--kubeconfig",
                sim.kubeconfig(),
            ]);
            let output = kperf.run(&arguments);
            assert_eq!(output.code, Some(code), "{file}: {output:?}");
            output.assert_stderr_contains(&["setup[0]", message]);
            kperf.assert_no_leftovers(sim.kubeconfig(), None);
        }
        let _ = kperf.run(&["report", "r.json"]).assert_exit_code(4);
    }
}

#[test]
fn denied_request_of_a_benchmark_has_the_exit_code_of_a_denied_setup() {
    let kperf = kperf!();
    kperf.write(
        "operator.yaml",
        "{operator: test, count: 2, ready: {field: /metadata/uid},
          manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index}}}",
    );
    kperf.write(
        "map.yml",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: map}}",
    );
    kperf.write(
        "burner.yml",
        "jobs: [{name: maps, namespace: maps, jobIterations: 1, qps: 20, burst: 20, objects: [{objectTemplate: map.yml, replicas: 1}]}]",
    );
    for (file, denied) in [
        ("operator.yaml", "watch:configmaps"),
        ("burner.yml", "create:namespaces"),
    ] {
        let command = ["run", file, "--sim", "--output=json=r.json"];
        kperf.run(&command).assert_exit_code(0);
        let faults = format!("--sim-faults=respond=403:{denied}");
        let output = kperf.run(&[&command[..], &[faults.as_str()]].concat());
        let text = output.assert_exit_code(4).text();
        assert!(text.contains("the server denied a request"), "{text}");
        assert!(!text.contains("plugin failed"), "{text}");
        let facts = kperf.json("r.json")["facts"].to_string();
        assert!(facts.contains("access-denied"), "{facts}");
        kperf.run(&["report", "r.json"]).assert_exit_code(4);
    }
}
