//! `plugin test` runs plugins against the simulator; scripted responses.

use std::path::Path;

use kperf_tests::{Kperf, ProcessOutput, kperf, plugin_build, repo_root};
use serde_json::json;

const WIDGET: &str = "/apis/example.com/v1/namespaces/$namespace/widgets/w-0";

/// The timeout is long, so that a busy machine cannot end a run early.
fn test_plugin(kperf: &Kperf, plugin: &Path, flags: &[&str]) -> ProcessOutput {
    let command = [
        "plugin",
        "test",
        plugin.to_str().unwrap(),
        "--timeout",
        "60s",
    ];
    kperf.run(&[&command, flags].concat())
}

#[track_caller]
fn assert_check(output: &ProcessOutput, status: &str, name: &str, parts: &[&str]) {
    let prefix = format!("{status:<9}{name}");
    let mut lines = output.stdout.lines();
    let line = lines.find(|line| line.starts_with(&prefix));
    let has_parts = line.is_some_and(|line| parts.iter().all(|part| line.contains(part)));
    assert!(
        has_parts,
        "expected {prefix} with {parts:?} in\n{}",
        output.text()
    );
}

fn example(name: &str) -> String {
    let path = repo_root().join("examples/conflicts").join(name);
    path.display().to_string()
}

#[test]
fn reactive_generator_gets_scripted_responses_and_captures_of_setup_objects() {
    let kperf = kperf!();
    let get = json!({"path": WIDGET, "capture": ["/spec/writer"]});
    kperf.write(
        "c.json",
        &json!({"tell": true, "requests": [get, get, get]}).to_string(),
    );
    let (crd, widget) = (example("widget-crd.yaml"), example("widget.yaml"));
    // The set-up creates a widget too, and must not get the scripted response.
    let faults = "respond=500:create:widgets,respond=409:get:widgets.example.com:2";
    let flags = [
        "--config",
        "c.json",
        "--setup",
        &crd,
        "--setup",
        &widget,
        "--sim-faults",
        faults,
    ];
    let output = test_plugin(&kperf, &plugin_build::scripted("generator"), &flags);
    output.assert_stderr_contains(&[r#"status 200, failure none, captured ["setup"]"#]);
    assert_check(
        &output,
        "ok",
        "full run",
        &["3 requests", "1 succeeded", "2 failed", "409"],
    );
    assert_check(
        &output,
        "warning",
        "grants",
        &["get:widgets.example.com@_run", "x-grants"],
    );
    assert_check(&output, "warning", "manifest", &["plugin component"]);
    let unmatched = ["no request matched respond=500:create:widgets;"];
    assert_check(&output, "warning", "responses", &unmatched);
}

#[test]
fn workflow_step_that_depends_on_a_capture_is_sent() {
    let kperf = kperf!();
    let flags = ["--set", "then=/api/v1/namespaces/ns-0/secrets/missing"];
    let output =
        test_plugin(&kperf, &plugin_build::scripted("workflow"), &flags).assert_exit_code(0);
    assert_check(&output, "ok", "full run", &["later steps of workflows"]);
    assert_check(&output, "warning", "grants", &["get:secrets@ns-0"]);
}

#[test]
fn only_a_crash_fails_the_run_of_a_benchmark() {
    let kperf = kperf!();
    let hostile = plugin_build::hostile("benchmark");
    let output = test_plugin(&kperf, &hostile, &["--set", "misbehave=trap"]).assert_exit_code(5);
    let location = "panicked at benchmark/src/lib.rs:";
    assert_check(
        &output,
        "FAILED",
        "full run",
        &[location, "the moon is not full"],
    );

    let faults = "respond=403:create:deployments";
    let flags = ["--set", "misbehave=trap", "--sim-faults", faults];
    let output = test_plugin(&kperf, &hostile, &flags).assert_exit_code(0);
    assert_check(&output, "warning", "full run", &["forbidden"]);

    let scripted = plugin_build::scripted("benchmark");
    let verdict = r#"steps=[{"op": "verdict", "passed": false, "message": "too slow"}]"#;
    let output = test_plugin(&kperf, &scripted, &["--set", verdict]);
    assert_check(&output, "warning", "full run", &["too slow"]);

    let sleep = r#"steps=[{"op": "sleep", "ms": 600000}]"#;
    let plugin = scripted.to_str().unwrap();
    let output = kperf.run(&[
        "plugin",
        "test",
        plugin,
        "--set",
        sleep,
        "--timeout",
        "100ms",
    ]);
    assert_check(&output, "warning", "full run", &["raise --timeout"]);
}

#[test]
fn panics_of_all_worlds_name_their_source_file() {
    let kperf = kperf!();
    for (plugin, set, location) in [
        (
            plugin_build::hostile("generator"),
            "misbehave=panic",
            "generator/src/lib.rs:",
        ),
        (
            plugin_build::hostile("exporter"),
            "misbehave=panic",
            "exporter/src/lib.rs:",
        ),
        (
            plugin_build::scripted("tool"),
            r#"client=["panic"]"#,
            "scripted/tool/src/lib.rs:",
        ),
    ] {
        let output = test_plugin(&kperf, &plugin, &["--set", set]).assert_exit_code(5);
        let expected = format!("panicked at {location}");
        assert!(output.stdout.contains(&expected), "{}", output.stdout);
    }
}

#[test]
fn invalid_setup_is_a_usage_error() {
    let kperf = kperf!();
    kperf.write(
        "s.yaml",
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n---\n- 1\n",
    );
    kperf
        .run(&["plugin", "test", "stale_get", "--setup", "s.yaml"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["--setup s.yaml, document 2"]);
}

#[test]
fn run_gets_scripted_responses_in_order_after_the_preflight() {
    let kperf = kperf!();
    let args = "run --plugin request --set path=/api/v1/namespaces/default --sim=pods=0 --total 10 --output json=r.json \
                --sim-faults respond=503:get:namespaces:1,respond=404:get:namespaces:2,respond=500:list:namespaces";
    let output = kperf.run(&args.split(' ').collect::<Vec<_>>());
    let overall = &kperf.json("r.json")["overall"];
    assert_eq!(overall["succeeded"], 7, "{}", output.text());
    assert_eq!(overall["errors"], json!({"http/404": 2, "http/503": 1}));
}

#[test]
fn benchmark_file_has_the_common_keys_of_a_run() {
    let kperf = kperf!();
    // The measured object needs the CRD of the set-up.
    let crd = std::fs::read_to_string(example("widget-crd.yaml")).unwrap();
    kperf.write("crd.yaml", &crd);
    let file = json!({
        "operator": "test", "variables": {"objects": 1}, "count": "$objects",
        "setup": [{"file": "crd.yaml"}], "thresholds": ["create_to_ready p99 < 1m"],
        "manifest": {"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "w-$index"}},
        "ready": {"field": "/metadata/uid"},
    });
    kperf.write("o.yaml", &file.to_string());
    let test = |flags: &[&str]| {
        let flags = [&["--config", "o.yaml"], flags].concat();
        test_plugin(&kperf, Path::new("operator"), &flags)
    };
    let output = test(&[]).assert_exit_code(0);
    assert_check(&output, "ok", "full run", &[]);
    assert_check(&output, "skipped", "common keys", &["`thresholds`"]);
    let output = test(&["--set", "setup=[]"]);
    assert_check(&output, "warning", "full run", &["Widget"]);
    let output = test(&["--set", "objects=0"]).assert_exit_code(5);
    assert_check(&output, "FAILED", "configuration", &["`/count`"]);
}
