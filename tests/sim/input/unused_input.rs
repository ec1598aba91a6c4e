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
        std::fs::remove_file(kperf.path("report.json")).ok();
        assert_warnings(
            &warnings(&kperf, command, exit_code),
            &["requests[1]: this request is never sent, because it has no `shares`"],
        );
    }
    for file in ["load.yaml", "group.yaml"] {
        assert_eq!(warned_keys(&kperf, file), json!(["specs[0].requests[1]"]));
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
