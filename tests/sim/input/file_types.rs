//! `run FILE` selects a plugin by the file types that plugins declare.

use std::fs;

use kperf_tests::{ChildProcess, kperf, plugin_build::scripted};
use serde_json::{Value, json};

#[test]
fn rejected_files_are_explained_without_compiling_a_plugin() {
    let kperf = kperf!();
    let cache = kperf.path("empty-cache");
    fs::create_dir(&cache).unwrap();
    for (text, expected) in [
        ("version: 1\nspces: []\n", "spces"),
        ("hello: world\n", "`jobs` (kube-burner configuration)"),
        ("Time,AuditId,RequestUri\n", "az monitor log-analytics"),
        (
            "[{\n\"auditID\": \"a\",\n\"requestURI\": \"/\"\n}]\n",
            ".items[]? // . end' input",
        ),
    ] {
        kperf.write("input", text);
        let mut command = kperf.command(&["validate", "input"]);
        command.env("KPERF_CACHE_DIR", &cache);
        ChildProcess::start(command)
            .wait()
            .assert_exit_code(2)
            .assert_stderr_contains(&[expected]);
    }
    assert_eq!(fs::read_dir(cache).unwrap().count(), 0);
}

#[test]
fn third_party_file_type_gives_access_only_to_the_named_file() {
    let kperf = kperf!();
    let plugin = scripted("benchmark");
    let plugin = plugin.to_str().unwrap();
    kperf.write("data/mine.yaml", "script: first\n");
    kperf.write("data/other.yaml", "private: 1\n");
    let steps = json!([
        {"op": "file", "path": "mine.yaml"},
        {"op": "file", "path": "other.yaml"},
    ]);
    let steps = format!("steps={steps}");
    let run = |args: &[&str]| {
        let common = ["run", "--plugin", plugin, "--sim", "--set", &steps];
        let mut command = kperf.command(&[&common[..], args].concat());
        command.env("SCRIPT_TOKEN", "secret");
        ChildProcess::start(command).wait()
    };
    run(&["data/mine.yaml"])
        .assert_exit_code(0)
        .assert_stderr_contains(&[
            "input mine.yaml in [] with null",
            "--set environment.NAME=VALUE",
            "OK script: first",
            "ERR denied: reading `other.yaml` is not permitted",
        ]);
    run(&["data/other.yaml"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["expected `script` (script), a script suite"]);

    kperf.write("suite.yaml", "- scriptPath: data/mine.yaml\n");
    run(&["suite.yaml"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["requires --files DIR"]);
    run(&["suite.yaml", "--files", "data"])
        .assert_exit_code(0)
        .assert_stderr_contains(&["OK script: first", "OK private: 1"]);
    kperf.write(
        "suite.yaml",
        "- {scriptPath: data/mine.yaml, with: [suite.yaml]}\n",
    );
    run(&["suite.yaml", "--files", "data"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["suite.yaml is not inside --files data"]);
}

#[test]
fn inspect_lists_file_types() {
    let output = kperf!().run(&["plugin", "inspect", "replay", "--output", "json"]);
    let description: Value = serde_json::from_str(&output.assert_exit_code(0).stdout).unwrap();
    assert_eq!(
        description["file_types"],
        json!(["request trace", "Kubernetes audit log"])
    );
}
