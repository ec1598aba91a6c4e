//! Several files in one `run`.

use kperf_tests::{Kperf, ProcessOutput, kperf};

const PROFILE: &str = "version: 1\nspec: {total: 1, requests: [request: {path: /version}]}";

fn run(kperf: &Kperf, line: &str) -> ProcessOutput {
    kperf.run(&Vec::from_iter(line.split(' ')))
}

#[test]
fn empty_file_is_skipped_only_among_logs() {
    let kperf = kperf!();
    kperf.write("empty.log", "");
    kperf.write("a.log", "0 GET /api/v1/nodes/node-1\n");
    kperf.write("load.yaml", PROFILE);
    run(&kperf, "run empty.log a.log empty.log --sim -o r.json")
        .assert_exit_code(0)
        .assert_stderr_contains(&["empty.log is empty"]);
    assert_eq!(kperf.json("r-2-a.json")["overall"]["succeeded"], 1);
    for other in ["empty.log", "load.yaml"] {
        run(&kperf, &format!("run {other} empty.log --sim")).assert_exit_code(2);
    }
}

#[test]
fn invalid_later_benchmark_prevents_the_first_run() {
    let kperf = kperf!();
    kperf.write("load.yaml", PROFILE);
    kperf.write(
        "map.yaml",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}",
    );
    let file = "jobs: [{name: a, namespace: a, jobIterations: 1, objects: [{objectTemplate: map.yaml, replicas: 1}]}]";
    kperf.write("valid.yaml", file);
    kperf.write("typo.yaml", &file.replace("jobIterations", "jobIteration"));
    for later in ["typo.yaml", "valid.yaml --set spec.total=2"] {
        run(&kperf, &format!("run load.yaml {later} --sim"))
            .assert_exit_code(2)
            .assert_stderr_contains(&["nothing was run"]);
    }
    run(&kperf, "run load.yaml valid.yaml --sim").assert_exit_code(0);
}

#[test]
fn later_template_need_only_be_valid_for_the_target() {
    let kperf = kperf!();
    kperf.write("load.yaml", PROFILE);
    let template = "name: a
{{if ne .Nodes 3}}
namespace: {number: many}
{{end}}
steps: [measurements: [{Identifier: a, Method: Sleep, Params: {duration: 1ms}}]]";
    kperf.write("test.yaml", template);
    run(&kperf, "run load.yaml test.yaml --sim=nodes=3,pods=0").assert_exit_code(0);
    run(&kperf, "run load.yaml test.yaml --sim=nodes=2,pods=0")
        .assert_stderr_contains(&["nothing was run"]);
}
