//! Input that has no effect is reported by `validate`, before the run, and as a finding.

use kperf_tests::{Kperf, kperf, metrics_endpoint::MetricsEndpoint};
use serde_json::{Value, json};

const GET: &str = "{request: {path: /api/v1/nodes/node-1}}";

fn profile(spec_keys: &str) -> String {
    format!("{{version: 1, specs: [{{{spec_keys}, requests: [{GET}]}}]}}")
}

/// Returns the input warnings in the report of a command, and checks that the command has printed them.
#[track_caller]
fn warnings(kperf: &Kperf, command: &str, exit_code: i32) -> Vec<String> {
    let command = format!("{command} --sim=pods=0 --server-metrics=off --output json=report.json");
    // A dry run does not replace a report.
    std::fs::remove_file(kperf.path("report.json")).ok();
    let arguments: Vec<&str> = command.split_whitespace().collect();
    let output = kperf.run(&arguments).assert_exit_code(exit_code);
    let report = kperf.json("report.json");
    let findings = report["findings"].as_array().unwrap().iter();
    let messages: Vec<String> = findings
        .filter(|finding| finding["code"] == "input/warning")
        .map(|finding| finding["message"].as_str().unwrap())
        .map(|message| message.trim_start_matches("in 2 of 2 runs: ").to_owned())
        .collect();
    for message in &messages {
        let printed = output
            .stderr
            .matches(&format!("warning: {message}"))
            .count();
        assert_eq!(printed, 1, "{message}\n{}", output.stderr);
    }
    messages
}

#[track_caller]
fn assert_warnings(actual: &[String], expected: &[&str]) {
    let mut pairs = actual.iter().zip(expected);
    assert!(
        actual.len() == expected.len() && pairs.all(|(message, part)| message.contains(part)),
        "expected {expected:#?}, got {actual:#?}"
    );
}

/// Returns the keys about which `validate` warns.
fn warned_keys(kperf: &Kperf, file: &str) -> Value {
    let output = kperf.run(&["validate", file, "-o", "json"]);
    let results: Value = serde_json::from_str(&output.assert_exit_code(0).stdout).unwrap();
    let warnings = results[0]["warnings"].as_array().unwrap().iter();
    warnings.map(|warning| warning["key"].clone()).collect()
}

#[test]
fn request_without_shares_is_reported_in_every_kind_of_run() {
    let kperf = kperf!();
    let requests = format!(
        "requests: [{GET}, {{staleList: {{version: v1, resource: nodes}}}}, {{shares: 0, staleList: {{version: v1, resource: pods}}}}]"
    );
    let load = format!("{{version: 1, specs: [{{total: 4, conns: 2, client: 2, {requests}}}]}}");
    kperf.write("load.yaml", &load);
    kperf.write("group.yaml", &format!("{{count: 1, loadProfile: {load}}}"));
    kperf.write(
        "loads.yaml",
        &format!(
            "{{version: 1, loads: [{{total: 2, {requests}}}, {{total: 2, requests: [{GET}]}}]}}"
        ),
    );
    for (command, exit_code) in [
        ("run load.yaml", 0),
        ("run loads.yaml", 0),
        ("run load.yaml --local --runners 2", 0),
        ("run load.yaml --repeat 2", 0),
        ("rg run --local --runnergroup group.yaml", 0),
        ("search load.yaml --dry-run", 0),
    ] {
        assert_warnings(
            &warnings(&kperf, command, exit_code),
            &["requests[1]: this request is never sent, because it has no `shares`"],
        );
    }
    for file in ["load.yaml", "group.yaml"] {
        assert_eq!(warned_keys(&kperf, file), json!(["specs[0].requests[1]"]));
    }
    let incident = format!(
        "incident: test\nloads: [{{name: a, rate: 5, {requests}}}]\ndisruptions: [{{name: b, rate: 5, requests: [{GET}]}}]\n"
    );
    for experiment in ["", "experiment: {repeat: 2}"] {
        kperf.write("incident.yaml", &format!("{incident}{experiment}"));
        assert_eq!(warned_keys(&kperf, "incident.yaml"), json!([null]));
    }
}

#[test]
fn later_spec_warns_only_about_different_connection_keys() {
    let kperf = kperf!();
    let spec = |keys: &str| format!("{{total: 2, client: 1, {keys}, requests: [{GET}]}}");
    let specs = [
        "conns: 2, contentType: json",
        "conns: 2, contentType: json, disableHTTP2: false",
        "conns: 3, contentType: protobuf, disableHTTP2: true",
    ]
    .map(spec)
    .join(", ");
    let unused = ["conns", "contentType", "disableHTTP2"].map(|key| format!("specs[2].{key}"));
    for (key, expected) in [("specs", json!(unused)), ("loads", json!([]))] {
        kperf.write("load.yaml", &format!("{{version: 1, {key}: [{specs}]}}"));
        assert_eq!(warned_keys(&kperf, "load.yaml"), expected);
    }
}

#[test]
fn observe_file_applies_thresholds_and_reports_other_keys() {
    let kperf = kperf!();
    let endpoint = MetricsEndpoint::planted(0.5, 100 << 20);
    kperf.write("load.yaml", &profile("total: 2"));
    for (limit, other_key, exit_code, expected) in [
        ("50MiB", "", 3, &[][..]),
        ("200MiB", "setup: []", 0, &["setup: has no effect"]),
    ] {
        let url = endpoint.url();
        kperf.write(
            "components.yaml",
            &format!(
                "observe: [{{name: app, url: '{url}'}}]\nthresholds: ['component_memory max < {limit}']\n{other_key}"
            ),
        );
        let command = "run load.yaml --observe components.yaml";
        assert_warnings(&warnings(&kperf, command, exit_code), expected);
    }
}

#[test]
fn second_document_of_a_variables_file_is_reported() {
    let kperf = kperf!();
    let load = profile("total: $n").replace("version: 1", "version: 1, variables: {n: 1}");
    kperf.write("load.yaml", &load);
    for (text, expected) in [
        ("---\nn: 2\n---\n", &[][..]),
        (
            "n: 2\n---\nn: 3\n",
            &["values.yaml:2:1: a second YAML document"],
        ),
    ] {
        kperf.write("values.yaml", text);
        let command = "run load.yaml --variables values.yaml";
        assert_warnings(&warnings(&kperf, command, 0), expected);
        assert_eq!(kperf.json("report.json")["overall"]["sent"], 2);
    }
}

#[test]
fn flag_that_hides_a_setting_is_reported() {
    let kperf = kperf!();
    let variables = "version: 1, variables: {speed: 100, spare: 1}";
    let load = profile("total: 2, rate: $speed").replace("version: 1", variables);
    kperf.write("load.yaml", &load);
    kperf.write(
        "group.yaml",
        &format!("{{count: 1, loadProfile: {}}}", profile("total: 2")),
    );
    let hidden = "--rate overrides `specs.0.rate`, so";
    for (command, expected) in [
        (
            "run load.yaml --set specs.0.rate=50 --rate 200",
            &[hidden][..],
        ),
        ("run load.yaml --set speed=50 --rate 200", &[hidden]),
        ("run load.yaml --set speed=200 --rate 200 --total 3", &[]),
        (
            "run load.yaml --set spare=2",
            &["--set spare has no effect"],
        ),
        (
            "search load.yaml --set speed=50 --dry-run",
            &["the search overrides `specs.0.rate`"],
        ),
        (
            "rg run --runnergroup group.yaml --set count=2 --local 1",
            &["--runners overrides `count`"],
        ),
    ] {
        assert_warnings(&warnings(&kperf, command, 0), expected);
    }
}

#[test]
fn flag_without_its_feature_is_reported() {
    let kperf = kperf!();
    kperf.write("load.yaml", &profile("total: 2"));
    kperf.write(
        "group.yaml",
        &format!("{{count: 1, loadProfile: {}}}", profile("total: 2")),
    );
    for (command, expected) in [
        (
            "run load.yaml --rate 100 --tick 1ms --deadline 5s --lenient",
            &[][..],
        ),
        (
            "run load.yaml --tick 1ms --rg-affinity a=b",
            &["--rg-affinity has no effect", "--tick has no effect"],
        ),
        (
            "rg run --runnergroup group.yaml --local --affinity a=b",
            &["--affinity has no effect"],
        ),
        (
            "run --plugin pod_startup_latency --deadline 5s --dry-run",
            &["--deadline has no effect"],
        ),
        (
            "bench list_configmaps --eks --cpu 2 --total 1 --set total=2 --dry-run --result result.json",
            &[
                "--total overrides `total`",
                "--cpu has no effect",
                "--eks has no effect",
            ],
        ),
        (
            "bench node10_job1_pod100 --eks --dry-run --result result.json",
            &[],
        ),
    ] {
        assert_warnings(&warnings(&kperf, command, 0), expected);
    }
}

#[test]
fn payload_without_a_reference_is_reported() {
    let kperf = kperf!();
    for (value, count) in [("text", 2), ("$payload", 0)] {
        let entry = |name: &str| {
            format!(
                "payload: 10, manifest: {{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}, namespace: $namespace}}, data: {{a: {value}}}}}"
            )
        };
        let (setup, request) = (entry("a"), entry("b"));
        kperf.write(
            "load.yaml",
            &format!(
                "{{version: 1, setup: [{{{setup}}}], specs: [{{total: 1, requests: [{{request: {{verb: create, {request}}}}}]}}]}}"
            ),
        );
        let expected = vec!["`payload` has no effect"; count];
        assert_warnings(&warnings(&kperf, "run load.yaml", 0), &expected);
    }
}

#[test]
fn experiment_reports_hidden_and_replaced_values() {
    let kperf = kperf!();
    let experiment =
        "version: 1, experiment: {vary: {level: {a: {specs.0.total: 1}, b: {specs.0.total: 2}}}}";
    kperf.write(
        "named.yaml",
        &profile("total: 1").replace("version: 1", experiment),
    );
    kperf.write("load.yaml", &profile("total: 1"));
    for (command, expected, count) in [
        (
            "run named.yaml --total 3",
            "--total overrides `specs.0.total`",
            1,
        ),
        ("run named.yaml --rate 100", "overrides", 0),
        (
            "run load.yaml --vary total=1,2 --total 3",
            "--total has no effect",
            1,
        ),
    ] {
        let mut messages = warnings(&kperf, command, 0);
        messages.retain(|message| message.contains(expected));
        assert_eq!(messages.len(), count, "{command}: {messages:?}");
    }
}

#[test]
fn unused_keys_of_a_generator_are_reported() {
    let kperf = kperf!();
    let watch = "version: v1, resource: nodes, holdSeconds: 1, resumed: 1";
    for (plugin, config, expected) in [
        ("request", "path: '/version?$a', variables: {a: 1}", &[][..]),
        (
            "request",
            "path: '/version?$a', variables: {a: 1, b: 2}",
            &["`variables.b` has no effect"],
        ),
        ("watch", watch, &["`resumed` has no effect"]),
        ("watch", &format!("{watch}, resourceVersion: 1"), &[]),
    ] {
        let config = format!("{{{config}}}");
        kperf.write("config.yaml", &config);
        let entry = format!("{{shares: 1, plugin: {plugin}, config: {config}}}");
        kperf.write("load.yaml", &profile("total: 1").replace(GET, &entry));
        let command = format!("run --plugin {plugin} --config config.yaml --total 1");
        assert_warnings(&warnings(&kperf, &command, 0), expected);
        let keys = vec!["specs[0].requests[0].config"; expected.len()];
        assert_eq!(warned_keys(&kperf, "load.yaml"), json!(keys));
    }
}

#[test]
fn unused_value_of_a_variables_file_is_reported() {
    let kperf = kperf!();
    let variables = "version: 1, variables: {n: 1, spare: 1}";
    kperf.write(
        "load.yaml",
        &profile("total: $n").replace("version: 1", variables),
    );
    kperf.write("values.yaml", "{n: 2, spare: 2}");
    let messages = warnings(&kperf, "run load.yaml --variables values.yaml", 0);
    assert_warnings(&messages, &["`spare` of --variables has no effect"]);
}

#[test]
fn unused_payload_of_a_disruption_is_reported() {
    let kperf = kperf!();
    for (value, expected) in [("text", json!(["disruptions[0]"])), ("$payload", json!([]))] {
        let manifest = format!(
            "{{apiVersion: v1, kind: ConfigMap, metadata: {{name: a}}, data: {{a: {value}}}}}"
        );
        kperf.write(
            "incident.yaml",
            &format!(
                "incident: test\nloads: [{{name: a, rate: 5, requests: [{GET}]}}]\ndisruptions: [{{name: b, payload: 5, manifest: {manifest}}}]\n"
            ),
        );
        assert_eq!(warned_keys(&kperf, "incident.yaml"), expected);
    }
}

#[test]
fn second_document_of_a_clusterloader2_file_is_reported_once() {
    let kperf = kperf!();
    let step = "{measurements: [{method: Sleep, identifier: a, params: {duration: 0s}}]}";
    kperf.write(
        "test.yaml",
        &format!("name: t\nsteps: [{step}]\n---\nname: u\n"),
    );
    kperf.write("config.yaml", "testConfig: test.yaml");
    for input in ["test.yaml", "--plugin clusterloader2 --config config.yaml"] {
        let messages = warnings(&kperf, &format!("run {input} --dry-run"), 0);
        assert_warnings(&messages, &["test.yaml:3:1: a second YAML document"]);
        let findings = kperf.json("report.json")["findings"].to_string();
        assert!(!findings.contains("multiple documents"), "{findings}");
    }
}
