//! What a dry run and an experiment do with their outputs before anything is measured.

use kperf_tests::kperf;

const LOAD: &str = "version: 1
warmUp: 2
specs:
  - rate: 10
    total: 30
    requests: [{request: {verb: create, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: c-$unique, namespace: default}}}}]
";

#[test]
fn dry_run_of_a_benchmark_neither_replaces_a_result_nor_passes() {
    let kperf = kperf!();
    let earlier = ["old.json", "result.json"].map(|name| kperf.write(name, "earlier"));
    let command = "bench list_configmaps --sim --dry-run --result result.json -o old.json -o new.json -o new.xml";
    kperf
        .run(&Vec::from_iter(command.split(' ')))
        .assert_exit_code(0)
        .assert_stderr_contains(&["old.json exists, and is left unchanged"]);
    for path in earlier {
        assert_eq!(std::fs::read_to_string(path).unwrap(), "earlier");
    }
    assert_eq!(kperf.json("new.json")["answer"]["outcome"], "incomplete");
    let junit = std::fs::read_to_string(kperf.path("new.xml")).unwrap();
    assert!(
        junit.contains("<error") || junit.contains("<failure"),
        "{junit}"
    );
    for command in ["report", "merge"] {
        let _ = kperf.run(&[command, "new.json"]).assert_exit_code(1);
    }
}

#[test]
fn unsupported_destination_is_rejected_before_the_first_run() {
    let kperf = kperf!();
    kperf.write("load.yaml", LOAD);
    for flags in [
        &["--repeat=2"][..],
        &["--repeat=2", "--dry-run"],
        &["--dry-run"],
    ] {
        let command = ["run", "load.yaml", "--sim", "--output=json=dir/"];
        let text = kperf
            .run(&[&command, flags].concat())
            .assert_exit_code(5)
            .text();
        assert!(
            text.contains("wrong-kind") && !text.contains("run 1 of"),
            "{text}"
        );
    }
}

#[test]
fn preview_examines_all_requests_of_a_short_load_with_a_warm_up() {
    let kperf = kperf!();
    kperf.write("load.yaml", LOAD);
    let output = kperf.run(&["run", "load.yaml", "--sim", "--dry-run"]);
    let text = output.assert_exit_code(0).text();
    assert!(!text.contains("only a sample"), "{text}");
}

#[test]
fn dry_run_rejects_a_test_that_needs_its_own_namespaces() {
    let kperf = kperf!();
    let config = kperf_tests::repo_root().join("examples/workloads/clusterloader2/config.yaml");
    let config = config.to_str().unwrap();
    kperf
        .run(&["run", config, "--sim", "--namespace=default", "--dry-run"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["needs its own namespace"]);
}

#[test]
fn preview_describes_the_cleanup() {
    let kperf = kperf!();
    kperf.write(
        "load.yaml",
        &LOAD.replace("version: 1\n", "version: 1\ncleanup: false\n"),
    );
    for (flag, line) in [
        (
            "--yes",
            "a load's objects outside the run's namespaces need --cleanup",
        ),
        (
            "--cleanup",
            "cleanup: delete the objects that the run and its loads create; --keep skips",
        ),
        ("--keep", "cleanup: skipped (--keep)"),
    ] {
        kperf
            .run(&["run", "load.yaml", "--sim", "--dry-run", flag])
            .assert_exit_code(0)
            .assert_stderr_contains(&[line]);
    }
}
