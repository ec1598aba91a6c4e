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
        // `tests/cluster/local_figures.rs` runs this example.
        if command.ends_with("--control-plane") {
            continue;
        }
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

#[test]
fn dry_run_names_each_request() {
    let kperf = kperf!();
    let _ = kperf.run(&["new", "webhook"]).assert_exit_code(0);
    let output = kperf.run(&["run", "webhook.yaml", "--sim", "--dry-run"]);
    let text = output.assert_exit_code(0).text();
    for line in ["90% compliant pod: create", "10% violating pod: create"] {
        assert!(text.contains(line), "{text}");
    }
}

#[test]
fn missing_built_in_kind_points_to_the_simulator() {
    let kperf = kperf!();
    let _ = kperf.run(&["new", "webhook"]).assert_exit_code(0);
    kperf.write(
        "list.yaml",
        "{version: 1, specs: [{total: 1, requests: [request: {verb: list, \
         manifest: {apiVersion: apiregistration.k8s.io/v1, kind: APIService}}]}]}",
    );
    let sim = kperf.start_sim(&[]);
    for target in [&["--sim"][..], &["--kubeconfig", sim.kubeconfig()]] {
        for file in ["webhook.yaml", "list.yaml"] {
            let output = kperf.run(&[&["run", file], target].concat());
            let text = output.assert_exit_code(2).text();
            assert!(text.contains("the simulator lacks"), "{text}");
        }
    }
    let list = fs::read_to_string(kperf.path("list.yaml")).unwrap();
    kperf.write(
        "list.yaml",
        &list
            .replace("apiregistration.k8s.io", "example.com")
            .replace("APIService", "Widget"),
    );
    let text = kperf.run(&["run", "list.yaml", "--sim"]).text();
    assert!(text.contains("does not serve example.com/v1"), "{text}");
    assert!(!text.contains("the simulator lacks"), "{text}");
}

#[test]
fn messages_about_an_incident_cite_only_its_file() {
    let kperf = kperf!();
    let _ = kperf.run(&["new", "informer-storm"]).assert_exit_code(0);
    let dry_run = ["run", "informer-storm.yaml", "--sim", "--dry-run"];
    let text = kperf.run(&dry_run).assert_exit_code(0).text();
    assert!(text.contains("note: load `"), "{text}");
    assert!(!text.contains("profile:1:"), "{text}");

    let incident = fs::read_to_string(kperf.path("informer-storm.yaml")).unwrap();
    kperf.write(
        "informer-storm.yaml",
        &incident.replacen("{path:", "{pth:", 1),
    );
    let text = kperf.run(&dry_run).assert_exit_code(2).text();
    assert!(text.contains("informer-storm.yaml:"), "{text}");
    assert!(text.contains("did you mean `path`?"), "{text}");
    for noise in ["profile:1:", "sha256", "[invalid-config]"] {
        assert!(!text.contains(noise), "{text}");
    }
}
