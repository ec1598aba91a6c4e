//! A command that ends without a report must not leave the report of an earlier command in its output files.

use kperf_tests::{Kperf, kperf};

const LOAD: &str =
    "version: 1\nspecs: [{total: 1, requests: [{request: {path: /api/v1/nodes}}]}]\n";

#[track_caller]
fn assert_is_provisional(kperf: &Kperf, file: &str) {
    let report = kperf.json(file);
    assert_eq!(report["answer"]["outcome"], "incomplete");
    assert_eq!(report["overall"]["sent"], 0);
}

#[test]
fn failed_setup_replaces_the_reports_of_its_run_and_of_skipped_runs() {
    let kperf = kperf!();
    kperf.write("a.yaml", LOAD);
    kperf.write("b.yaml", LOAD);
    let command = ["run", "a.yaml", "b.yaml", "--sim=pods=0", "-o", "r.json"];
    let _ = kperf.run(&command).assert_exit_code(0);
    assert_eq!(kperf.json("r-2-b.json")["overall"]["succeeded"], 1);

    let existing = "{apiVersion: v1, kind: Node, metadata: {name: node-0}}";
    kperf.write(
        "a.yaml",
        &format!("{LOAD}setup: [{{manifest: {existing}}}]"),
    );
    kperf
        .run(&command)
        .assert_exit_code(2)
        .assert_stderr_contains(&["skipping the remaining runs: b.yaml"]);
    assert_is_provisional(&kperf, "r-1-a.json");
    assert_is_provisional(&kperf, "r-2-b.json");
}

#[test]
fn unresolved_target_replaces_the_report_but_invalid_input_does_not() {
    let kperf = kperf!();
    kperf.write("a.yaml", LOAD);
    kperf.write("invalid.yaml", "version: 1\nspecs: 1\n");
    let run = |file, target| kperf.run(&["run", file, target, "-o", "r.json"]);
    let _ = run("a.yaml", "--sim=pods=0").assert_exit_code(0);
    let _ = run("invalid.yaml", "--sim=pods=0").assert_exit_code(2);
    assert_eq!(kperf.json("r.json")["overall"]["succeeded"], 1);

    let _ = run("a.yaml", "--kubeconfig=missing").assert_exit_code(4);
    assert_is_provisional(&kperf, "r.json");
}
