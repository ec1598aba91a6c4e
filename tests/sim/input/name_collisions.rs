//! Names with two meanings: a variable and a key, or a plugin's key and a name of the host.

use kperf_tests::{Kperf, kperf, plugin_build, repo_root, report_assertions::metric};
use serde_json::{Value, json};

use crate::workload::load::concurrent_loads::run;

const AMBIGUOUS: &str = "is both a variable and a key";

/// Writes an operator file whose title has the value of the variable `name`.
fn write_operator_file(kperf: &Kperf, name: &str, keys: &Value) {
    let mut file = json!({
        "operator": format!("value ${name}"),
        "variables": {name: 1},
        "manifest": {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "map-$index"}},
        "ready": {"field": "/metadata/uid"},
    });
    for (key, value) in keys.as_object().unwrap() {
        file[key] = value.clone();
    }
    kperf.write("test.yaml", &file.to_string());
}

/// Returns the value of the variable, and the number of objects that the run was to create.
#[track_caller]
fn variable_and_count(kperf: &Kperf, name: &str, flags: &str) -> [String; 2] {
    run(kperf, &format!("run test.yaml --sim -o r.json {flags}")).assert_exit_code(0);
    let environment = &kperf.json("r.json")["environment"];
    [format!("variable/{name}"), "setting/count".to_owned()]
        .map(|key| environment[key].as_str().unwrap().to_owned())
}

#[test]
fn ambiguous_name_is_rejected() {
    let kperf = kperf!();
    for name in ["count", "rate", "timeout", "duration", "lifetime", "idle"] {
        write_operator_file(&kperf, name, &json!({}));
        for command in [
            format!("validate test.yaml --set {name}=2"),
            format!("run test.yaml --sim --vary {name}=2,3"),
        ] {
            run(&kperf, &command)
                .assert_exit_code(2)
                .assert_stderr_contains(&[AMBIGUOUS, &format!("`variables.{name}`")]);
        }
    }
}

#[test]
fn qualified_name_sets_only_the_variable() {
    let kperf = kperf!();
    write_operator_file(&kperf, "count", &json!({"count": 3}));
    let values = variable_and_count(&kperf, "count", "--set variables.count=2");
    assert_eq!(values, ["2", "3"]);
}

#[test]
fn name_sets_the_variable_that_the_key_uses() {
    let kperf = kperf!();
    write_operator_file(&kperf, "count", &json!({"count": "$count"}));
    let values = variable_and_count(&kperf, "count", "--set count=2");
    assert_eq!(values, ["2", "2"]);
}

#[test]
fn single_value_cannot_mean_a_list_or_a_mapping() {
    let kperf = kperf!();
    for name in ["classes", "ready", "setup"] {
        write_operator_file(&kperf, name, &json!({"count": 3}));
        let values = variable_and_count(&kperf, name, &format!("--set {name}=2"));
        assert_eq!(values, ["2", "3"], "{name}");
        for value in ["null", "[]"] {
            run(&kperf, &format!("validate test.yaml --set {name}={value}"))
                .assert_exit_code(2)
                .assert_stderr_contains(&[AMBIGUOUS]);
        }
    }
}

#[test]
fn rule_applies_to_the_keys_of_the_host_except_for_metadata() {
    let kperf = kperf!();
    let file = "
count: 1
variables: {count: 1, version: 1}
loadProfile:
  version: 1
  specs: [{total: $count, requests: [{request: {path: /version?v=$version}}]}]
";
    kperf.write("group.yaml", file);
    run(&kperf, "validate group.yaml --set count=2")
        .assert_exit_code(2)
        .assert_stderr_contains(&[AMBIGUOUS]);
    let profile = "
variables: {count: 1, version: 1}
version: 1
specs: [{total: $count, requests: [{request: {path: /version?v=$version}}]}]
";
    kperf.write("load.yaml", profile);
    let command = "validate load.yaml --set version=7 --set count=2 --show";
    let shown = run(&kperf, command).assert_exit_code(0).stdout;
    assert!(shown.contains("/version?v=7"), "{shown}");
}

#[test]
fn set_reaches_the_keys_of_a_plugin_that_have_names_of_the_host() {
    let kperf = kperf!();
    let plugin = plugin_build::build(&repo_root().join("tests/fixture-plugins"), "colliding_keys");
    kperf.write("test.yaml", "observe: []\nrepeat: 1");
    let command = format!(
        "run --plugin {} --config test.yaml --sim -o r.json --set observe=2 --set experiment=3 --set repeat=4",
        plugin.display()
    );
    run(&kperf, &command).assert_exit_code(0);
    let report = kperf.json("r.json");
    let values = ["observe", "experiment", "repeat"].map(|name| metric(&report, name, &[]));
    assert_eq!(values, [2.0, 3.0, 4.0].map(Some));

    kperf.write("test.yaml", "variables: {observe: 1}\nrepeat: $observe");
    run(&kperf, &command)
        .assert_exit_code(2)
        .assert_stderr_contains(&[AMBIGUOUS]);
}
