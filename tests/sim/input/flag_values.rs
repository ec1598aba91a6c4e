//! The spellings of values on the command line, and their origin in errors.

use kperf_tests::{Kperf, ProcessOutput, kperf};

const PROFILE: &str = "version: 1
variables: {count: 1}
spec: {total: $count, maxRetries: 3, requests: [request: {path: /version}]}";

fn run(kperf: &Kperf, line: &str) -> ProcessOutput {
    kperf.run(&Vec::from_iter(line.split(' ')))
}

#[test]
fn accepts_the_flag_values_of_kperf() {
    let kperf = kperf!();
    kperf.write("load.yaml", PROFILE);
    run(&kperf, "run load.yaml --sim --max-retries -1 -o r.json").assert_exit_code(0);
    assert_eq!(
        kperf.json("r.json")["phases"][0]["settings"]["max_retries"],
        "0"
    );
    for value in [true, false] {
        let line = format!("runner run --config load.yaml --sim --raw-data={value}");
        let output = run(&kperf, &line).assert_exit_code(0);
        assert_eq!(output.stdout.contains("\"latenciesByURL"), value);
    }
    let line = "bench cilium_cr_list --eks=false --install-cilium-crds=1 --sim --dry-run";
    run(&kperf, line).assert_exit_code(0);
}

#[test]
fn messages_name_the_file_that_sets_a_variable() {
    let kperf = kperf!();
    kperf.write("load.yaml", PROFILE);
    let line = "validate load.yaml --variables values.yaml";
    for (values, exit_code) in [("cuont: 1", 0), ("count: many", 2)] {
        kperf.write("values.yaml", values);
        run(&kperf, line)
            .assert_exit_code(exit_code)
            .assert_stderr_contains(&["is set by --variables values.yaml"]);
    }
    let output = run(&kperf, &format!("{line} --set count=few")).assert_exit_code(2);
    assert!(!output.stderr.contains("values.yaml"), "{}", output.stderr);
}

#[test]
fn command_of_an_incident_keeps_the_text_of_variables() {
    let kperf = kperf!();
    let incident = "incident: test
variables: {program: ./upgrade, release: 1.30}
loads: [{name: reads, rate: 1, requests: [request: {path: /version}]}]
disruptions: [{name: upgrade, command: [$program, $release]}]";
    kperf.write("test.yaml", incident);
    let output = run(&kperf, "validate test.yaml --set program=true").assert_exit_code(0);
    assert!(output.text().contains("runs true 1.30"), "{output:?}");
}
