//! Untrusted input that would exhaust time or memory is rejected quickly, with an error that names the input.

use kperf_tests::{kperf, plugin_build::endless_schema};
use serde_json::json;

#[test]
fn rejects_plugin_schema_that_is_too_expensive_to_validate() {
    let kperf = kperf!();
    let component = endless_schema();
    kperf
        .run(&["plugin", "inspect", component.to_str().unwrap()])
        .assert_exit_code(5)
        .assert_stderr_contains(&[
            "endless",
            "validation against the plugin's schema exceeded a resource limit",
            "it used more than",
        ]);
}

#[test]
fn rejects_a_file_beyond_its_limit_without_reading_it() {
    let kperf = kperf!();
    // Reading this sparse file would outlast the test.
    let file = std::fs::File::create(kperf.path("huge")).unwrap();
    file.set_len(1 << 40).unwrap();
    for command in [
        "report huge",
        "run --plugin=quorum_list --sim --config=huge",
    ] {
        let output = kperf.run(&Vec::from_iter(command.split(' ')));
        output
            .assert_exit_code(2)
            .assert_stderr_contains(&["huge", "exceeds the limit"]);
    }
}

#[test]
fn rejects_deeply_nested_yaml_and_alias_bombs() {
    let kperf = kperf!();
    // The `version` key makes `validate` treat these files as profiles.
    let deep = format!("version: 1\na: {}", "[".repeat(400_000));
    let mut growing = String::from("version: 1\na0: &a0 [x, x, x, x, x, x, x, x, x]\n");
    for level in 1..20 {
        let copies = vec![format!("*a{}", level - 1); 9].join(", ");
        growing += &format!("a{level}: &a{level} [{copies}]\n");
    }
    for (name, text, expected) in [
        ("deep.yaml", &deep, "nested more than 100 levels deep"),
        ("growing.yaml", &growing, "larger than 64 MiB"),
    ] {
        kperf.write(name, text);
        for command in [
            &["validate", name][..],
            &["run", "--profile", name, "--sim"],
            &["run", "--plugin", "quorum_list", "--config", name, "--sim"],
            &["rg", "run", "--local=2", "--sim", "--runnergroup", name],
            &[
                "audit",
                "--last=1m",
                "--prometheus=http://127.0.0.1:1",
                "--queries",
                name,
            ],
        ] {
            let output = kperf.run(command).assert_exit_code(2);
            output.assert_stderr_contains(&[name, expected]);
        }
        // A kubeconfig is read by a different parser, which has its own limits.
        let output = kperf.run(&["cleanup", "--kubeconfig", name, "--list"]);
        output.assert_exit_code(4).assert_stderr_contains(&[name]);
    }
}

/// These files are rendered as templates before they are parsed as YAML, so plugins parse them.
#[test]
fn rejects_deeply_nested_workload_files() {
    let kperf = kperf!();
    let deep = "[".repeat(100_000);
    kperf.write("deep.yml", &format!("kind: ConfigMap\ndata: {deep}\n"));
    for (name, text, reported_file) in [
        (
            "kube-burner.yml",
            format!("jobs:\n- name: a\n  objects: {deep}\n"),
            "kube-burner.yml",
        ),
        (
            "clusterloader2.yaml",
            format!("name: a\nsteps: {deep}\n"),
            "clusterloader2.yaml",
        ),
        (
            "template.yml",
            "jobs:\n- name: a\n  jobIterations: 1\n  namespace: a\n  objects: [{objectTemplate: deep.yml, replicas: 1}]\n"
                .to_owned(),
            "deep.yml",
        ),
    ] {
        kperf.write(name, &text);
        let output = kperf.run(&["run", "--dry-run", name]).assert_exit_code(2);
        let messages = output.text();
        assert!(
            messages.contains(reported_file) && messages.contains("nested more than 128 levels deep"),
            "{messages}"
        );
    }
}

#[test]
fn rejects_oversized_runner_group_profile_before_loading_plugins() {
    let kperf = kperf!();
    let entry = "    - {shares: 1, plugin: stale_get, config: {name: node-1, nonsense: 1}}\n";
    let text = format!(
        "count: 1\nloadProfile:\n  version: 1\n  specs:\n  - total: 1\n    conns: 1\n    client: 1\n    requests:\n{}",
        entry.repeat(12_000)
    );
    kperf.write("group.yaml", &text);
    kperf
        .run(&[
            "rg",
            "run",
            "--local=1",
            "--sim",
            "--runnergroup=group.yaml",
        ])
        .assert_exit_code(2)
        .assert_stderr_contains(&["the load profile is", "900 KiB for a Secret"]);
}

#[test]
fn detects_profiles_whose_keys_follow_megabytes_of_text() {
    let kperf = kperf!();
    let text = "é".repeat(2 << 20);
    let specs = r#"[{"total": 1, "requests": [{"request": {"path": "/version"}}]}]"#;
    for profile in [
        format!(r#"{{"description": "{text}", "version": 1, "specs": {specs}}}"#),
        format!("description: large\n# {text}\nversion: 1\nspecs: {specs}\n"),
    ] {
        kperf.write("large", &profile);
        kperf.run(&["validate", "large"]).assert_exit_code(0);
    }
}

#[test]
fn rejects_endless_devices() {
    let kperf = kperf!();
    // `merge` exits with 1 for any report that it cannot merge.
    for (command, code) in [("validate", 2), ("run", 2), ("top", 2), ("merge", 1)] {
        let output = kperf.run(&[command, "/dev/zero"]).assert_exit_code(code);
        output.assert_stderr_contains(&["/dev/zero", "it is a device"]);
    }
}

#[test]
fn rejects_counts_and_objects_that_would_exhaust_a_plugin() {
    let kperf = kperf!();
    let small =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "map-$index"}});
    let mut huge = small.clone();
    huge["data"] = json!({"text": "$padding(3000000)".repeat(1000)});
    kperf.write("small.yml", &small.to_string());
    kperf.write("large.yml", &format!("{small}\n# {}", "x".repeat(5 << 20)));
    let job = |template: &str, iterations: u64, replicas: u64| {
        let objects = json!([{"objectTemplate": template, "replicas": replicas}]);
        json!({"jobs": [{"name": "a", "namespace": "a", "jobIterations": iterations, "objects": objects}]})
    };
    let load = json!({"name": "reads", "rate": 1, "requests": [{"request": {"path": "/version"}}]});
    for (file, expected) in [
        (job("small.yml", 1_000_000_000_000, 1), "limit of 1000000"),
        (job("small.yml", 1, u64::MAX), "limit of 1000000"),
        (job("large.yml", 1, 1), "limit of 4 MiB"),
        (
            json!({"name": "a", "namespace": {"number": 2_000_000_000}, "steps": [{"measurements": []}]}),
            "limit of 100000 namespaces",
        ),
        (
            json!({"operator": "a", "manifest": huge, "ready": {"condition": "Ready"}}),
            "limit of 16 MiB",
        ),
        (
            json!({"incident": "a", "loads": [load], "disruptions": [{"name": "maps", "manifest": huge}]}),
            "limit of 16 MiB",
        ),
        (
            json!({"version": 1, "specs": [{"requests": [{"request": {"verb": "create", "manifest": huge}}]}]}),
            "limit of 8 MiB",
        ),
    ] {
        kperf.write("file.yaml", &file.to_string());
        let text = kperf
            .run(&["validate", "file.yaml"])
            .assert_exit_code(2)
            .text();
        let unwrapped = Vec::from_iter(text.split_whitespace()).join(" ");
        assert!(unwrapped.contains(expected), "{expected}: {text}");
    }
}

#[test]
fn accepts_a_trailing_document_marker_and_names_a_no_break_space() {
    let kperf = kperf!();
    let profile = "version: 1\nvariables: {path: /version}\nspecs: [{requests: [{request: {path: $path}}]}]\n---\n";
    kperf.write("p.yaml", profile);
    kperf.run(&["validate", "p.yaml"]).assert_exit_code(0);
    for variables in ["path:\u{a0}/livez\n", "path\u{a0}: /livez\n"] {
        kperf.write("v.yaml", variables);
        let output = kperf.run(&["validate", "p.yaml", "--variables=v.yaml"]);
        output
            .assert_exit_code(2)
            .assert_stderr_contains(&["v.yaml", "a no-break space"]);
    }
}
