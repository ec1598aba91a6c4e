//! The values that `--set`, `--variables` and `--vary` pass to the templates of kube-burner and ClusterLoader2.

use kperf_tests::{Kperf, kperf};
use serde_json::Value;

use crate::input::unused_input::assert_rejected;

const SIM: &str = "--sim=pods=0";
const VERSION: &str = "jobs.0.objects.0.inputVars.version";

fn write_workloads() -> Kperf {
    let kperf = kperf!();
    kperf.write(
        "burner.yaml",
        r#"jobs:
  - name: maps
    namespace: maps
    qps: 50
    burst: 50
    jobIterations: {{index . "COUNT" | default 1}}
    objects:
      - objectTemplate: burner-map.yaml
        replicas: 1
        inputVars: {version: "{{index . "TAG" | default "a"}}", spare: 1}"#,
    );
    kperf.write(
        "burner-map.yaml",
        "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: map-{{.version}}-{{.Iteration}}",
    );
    kperf.write(
        "cl2.yaml",
        r#"name: maps-{{DefaultParam .CL2_TAG "a"}}
namespace: {number: 1}
steps:
  - measurements: [{identifier: pause, method: Sleep, params: {duration: 1ms}}]"#,
    );
    kperf
}

/// Checks the warnings in the JSON of `validate`. Each expected text is part of one warning.
#[track_caller]
fn assert_warnings(kperf: &Kperf, arguments: &[&str], expected: &[&str]) {
    let mut command = kperf.command(&[&["validate", "-o", "json"], arguments].concat());
    let output = command.env("CL2_OTHER_TEST", "1").output().unwrap();
    let results: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(results[0]["valid"], true, "{results}");
    let warnings = results[0]["warnings"].as_array().unwrap();
    assert_eq!(warnings.len(), expected.len(), "{arguments:?}: {results}");
    for (warning, part) in warnings.iter().zip(expected) {
        assert!(
            warning["message"].as_str().unwrap().contains(part),
            "{arguments:?}: {results}"
        );
    }
}

#[test]
fn warns_about_set_values_that_change() {
    let kperf = write_workloads();
    let (digits, word) = ("is written with other digits", "write `false`");
    let cases: [(&str, &[&str], &[&str]); 8] = [
        ("burner.yaml", &["TAG=1.30"], &[digits]),
        ("burner.yaml", &[&format!("{VERSION}=1234e5")], &[digits]),
        ("burner.yaml", &["TAG=\"1.30\"", "jobs.0.qps=5.0"], &[]),
        ("burner.yaml", &[&format!("{VERSION}=1.3")], &[]),
        ("cl2.yaml", &["CL2_TAG=1.30"], &[digits]),
        ("cl2.yaml", &["CL2_TAG=off"], &[word]),
        ("cl2.yaml", &["CL2_TAG=False"], &[word]),
        (
            "cl2.yaml",
            &["CL2_TAG=false", "ImageRegistry=example.com"],
            &[],
        ),
    ];
    for (file, settings, expected) in cases {
        let flags = settings.iter().flat_map(|setting| ["--set", *setting]);
        let arguments: Vec<&str> = flags.chain([file]).collect();
        assert_warnings(&kperf, &arguments, expected);
    }
}

#[test]
fn rejects_set_values_that_are_unused() {
    let kperf = write_workloads();
    for (file, setting, expected) in [
        ("burner.yaml", "TAGG=1", "no template uses: TAGG;"),
        (
            "burner.yaml",
            "jobs.0.objects.0.inputVars.verison=7",
            "no template uses: verison;",
        ),
        ("cl2.yaml", "CL2_TGA=1", "no template uses: CL2_TGA;"),
    ] {
        assert_rejected(
            &kperf,
            &["validate", file, "--set", setting],
            Some(expected),
        );
    }
}

#[test]
fn warnings_are_printed_before_the_run_and_are_findings() {
    let kperf = write_workloads();
    kperf.write("overrides.yaml", "CL2_TGA: 1");
    let flags = [
        "--set=CL2_TAG=no",
        "--variables=overrides.yaml",
        "--output=json=report.json",
    ];
    let output = kperf
        .run(&[&["run", "cl2.yaml", SIM], &flags[..]].concat())
        .assert_exit_code(0);
    let findings = kperf.json("report.json")["findings"].to_string();
    let message = "--set CL2_TAG: the value is a string";
    output.assert_stderr_contains(&[&format!("warning: {message}")]);
    assert!(findings.contains(message), "{findings}");
    // A file of variables may serve other tests too.
    assert!(findings.contains("no template uses: CL2_TGA"), "{findings}");
}

#[test]
fn varied_key_path_keeps_its_digits() {
    let kperf = write_workloads();
    let vary = format!("--vary={VERSION}=1.20,1.30");
    let text = kperf
        .run(&[
            "run",
            "burner.yaml",
            SIM,
            "--dry-run",
            &vary,
            "--vary=jobs.0.qps=5.0",
        ])
        .assert_exit_code(0)
        .text();
    for name in ["map-1.20-0", "map-1.30-0"] {
        assert!(text.contains(name), "{text}");
    }
}

#[test]
fn rejects_a_varied_variable_that_a_key_path_hides() {
    let kperf = write_workloads();
    for (set, is_hidden) in [("jobs.0.jobIterations=1", true), ("jobs.0.qps=5", false)] {
        let arguments = [
            "run",
            "burner.yaml",
            SIM,
            "--dry-run",
            "--vary=COUNT=1,2",
            "--set",
            set,
        ];
        assert_rejected(
            &kperf,
            &arguments,
            is_hidden.then_some("`COUNT` changes nothing"),
        );
    }
}

#[test]
fn error_names_the_line_of_the_rendered_file() {
    write_workloads()
        .run(&["validate", "burner.yaml", "--set=COUNT=many"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["burner.yaml, when rendered: line 6:"]);
}
