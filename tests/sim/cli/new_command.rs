//! `new` writes examples that work without the repository.

use std::fs;

use kperf_tests::{kperf, repo_root};

#[test]
fn every_example_is_valid_with_its_suggested_command() {
    let kperf = kperf!();
    let list = kperf.run(&["new"]).assert_exit_code(0).stdout;
    let names = list
        .lines()
        .filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    for name in names {
        let stdout = kperf.run(&["new", name]).assert_exit_code(0).stdout;
        let _ = kperf
            .run(&["validate", &format!("{name}.yaml")])
            .assert_exit_code(0);
        let command = stdout
            .lines()
            .find_map(|line| line.strip_prefix("  kperf-host "))
            .unwrap();
        let command = command.replace("./YOUR-SCRIPT", "pwd");
        let mut arguments = Vec::from_iter(command.split(' '));
        if !arguments.contains(&"--dry-run") {
            arguments.push("--dry-run");
        }
        let _ = kperf.run(&arguments).assert_exit_code(0);
    }
    for incident in fs::read_dir(repo_root().join("examples/incidents")).unwrap() {
        let name = incident.unwrap().file_name();
        assert!(kperf.dir().join(&name).exists(), "{name:?}");
    }
}

#[test]
fn writes_nothing_if_one_file_exists() {
    let kperf = kperf!();
    kperf.write("policy.yaml", "mine");
    kperf
        .run(&["new", "webhook"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["policy.yaml already exists"]);
    assert_eq!(
        fs::read_to_string(kperf.path("policy.yaml")).unwrap(),
        "mine"
    );
    assert!(!kperf.path("webhook.yaml").exists());
}
