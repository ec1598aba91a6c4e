//! Plugin workflows for authors and users: listing, inspecting, creating, building, configuring and mixing plugins.

use kperf_tests::{kperf, plugin_build};
use serde_json::{Value, json};

#[test]
fn plugin_list_includes_builtin_plugins() {
    let kperf = kperf!();
    let output = kperf
        .run(&["plugin", "list", "--output", "json"])
        .assert_exit_code(0);
    let list: Value = serde_json::from_str(&output.stdout).unwrap();
    let names: Vec<&str> = list
        .as_array()
        .unwrap()
        .iter()
        .map(|plugin| plugin["name"].as_str().unwrap())
        .collect();
    for name in [
        "stale_list",
        "quorum_list",
        "watch_list",
        "stale_get",
        "quorum_get",
        "get_pod_log",
        "patch",
        "put",
        "post_del",
        "json",
        "kperf_json",
        "perf_data",
        "junit",
        "markdown",
        "pushgateway",
    ] {
        assert!(names.contains(&name), "{name} is not in {names:?}");
    }
}

#[test]
fn required_key_with_a_default_may_be_omitted() {
    let kperf = kperf!();
    let plugin = kperf_tests::plugin_build::scripted("workflow");
    let plugin = plugin.to_str().unwrap();
    let inspected = kperf
        .run(&["plugin", "inspect", plugin])
        .assert_exit_code(0);
    assert!(
        !inspected.stdout.contains("(required)"),
        "{}",
        inspected.stdout
    );
    let run = [
        "run", "--plugin", plugin, "--sim", "--total", "1", "-o", "r.json",
    ];
    kperf.run(&run).assert_exit_code(0);
    assert_eq!(kperf.json("r.json")["overall"]["succeeded"], 2);
}

#[test]
fn inspect_shows_wit_world_and_config_schema() {
    let kperf = kperf!();
    let output = kperf
        .run(&["plugin", "inspect", "post-del.wasm", "--output", "json"])
        .assert_exit_code(0);
    let plugin: Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(plugin["name"], "post_del");
    assert_eq!(plugin["world"], "reactive-generator");
    assert_eq!(plugin["bundled"], true);
    assert!(plugin["config_schema"]["properties"]["deleteRatio"].is_object());
    let output = kperf
        .run(&["plugin", "inspect", "quorum_list"])
        .assert_exit_code(0);
    assert!(output.stdout.contains("fieldSelector"), "{}", output.stdout);
}

#[test]
fn rejects_invalid_plugin_config_before_run() {
    let kperf = kperf!();
    let run = |extra_args: &[&str]| {
        kperf.run(
            &[
                &["run", "--plugin", "quorum_list", "--sim", "--total", "1"][..],
                extra_args,
            ]
            .concat(),
        )
    };
    run(&["--set", "limt=5"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["limt", "quorum_list"]);
    run(&[
        "--set",
        "version=v1",
        "--set",
        "resource=pods",
        "--set",
        "limit=many",
    ])
    .assert_exit_code(2)
    .assert_stderr_contains(&["limit"]);
    run(&[
        "--set",
        "version=v1",
        "--set",
        "resource=pods",
        "--set",
        "limit=-1",
    ])
    .assert_exit_code(2)
    .assert_stderr_contains(&["limit"]);
}

/// `--set` overrides only the given keys. The other keys come from `--config` or the plugin's defaults.
#[test]
fn set_flag_overrides_plugin_defaults_and_config_file() {
    let kperf = kperf!();
    let series_name = |extra_args: &[&str]| {
        kperf
            .run(
                &[
                    &[
                        "run",
                        "--plugin",
                        "quorum_list.wasm",
                        "--sim",
                        "--total",
                        "1",
                        "--output",
                        "json=r.json",
                    ][..],
                    extra_args,
                ]
                .concat(),
            )
            .assert_exit_code(0);
        let report = kperf.json("r.json");
        report["series"][0]["name"].as_str().unwrap().to_owned()
    };
    assert_eq!(
        series_name(&["--set", "limit=500"]),
        "LIST /api/v1/pods?limit=500&timeout=1m0s"
    );
    kperf.write("config.yaml", "version: v1\nresource: nodes\n");
    assert_eq!(
        series_name(&["--config", "config.yaml", "--set", "limit=5"]),
        "LIST /api/v1/nodes?limit=5&timeout=1m0s"
    );
    // A config file replaces the defaults entirely. In a profile, kperf's required fields are still required.
    kperf.write("part.yaml", "limit: 5\n");
    kperf
        .run(&[
            "run",
            "--plugin",
            "quorum_list",
            "--sim",
            "--config",
            "part.yaml",
            "--set",
            "version=v1",
        ])
        .assert_exit_code(2)
        .assert_stderr_contains(&["resource: is required"]);
    kperf.write(
        "p.yaml",
        "version: 1\nspecs:\n- {total: 1, requests: [{shares: 1, quorumList: {limit: 5}}]}\n",
    );
    kperf
        .run(&["validate", "p.yaml"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["version: is required", "resource: is required"]);
}

#[test]
fn inspect_and_config_errors_list_allowed_values() {
    let kperf = kperf!();
    for (plugin, parts) in [
        (
            "pushgateway",
            &[
                "histogram|summary",
                "[default: histogram]",
                "PUT|POST",
                "[default: PUT]",
                "[default: kperf]",
            ][..],
        ),
        (
            "kperf_json",
            &[
                "envelope|flat",
                "[default: envelope]",
                "map|classic",
                "[default: map]",
            ],
        ),
        ("patch", &["json|merge|strategic-merge"]),
    ] {
        let output = kperf
            .run(&["plugin", "inspect", plugin])
            .assert_exit_code(0);
        for part in parts {
            assert!(
                output.stdout.contains(part),
                "`{part}` not found in\n{}",
                output.stdout
            );
        }
    }
    kperf
        .run(&[
            "run",
            "--plugin",
            "stale_get",
            "--sim",
            "--output",
            "pushgateway=push.txt",
            "--output-set",
            "pushgateway.latency=percentiles",
        ])
        .assert_exit_code(2)
        .assert_stderr_contains(&["latency", "must be one of histogram, summary"]);
    kperf
        .run(&["run", "--plugin", "patch", "--sim", "--set", "patchType=no"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["patchType", "must be one of json, merge, strategic-merge"]);
}

/// The generator is built as a third party would build it. In a mix, the shares determine the request counts.
#[test]
fn third_party_generator_runs_alone_and_in_weighted_request_mix() {
    let kperf = kperf!();
    let component = plugin_build::hot_configmaps();
    let component = component.to_str().unwrap();
    kperf
        .run(&[
            "run",
            "--plugin",
            component,
            "--sim",
            "--total",
            "200",
            "--output",
            "json=r.json",
        ])
        .assert_exit_code(0);
    assert_eq!(kperf.json("r.json")["overall"]["succeeded"], 200);

    let count_lists = |list_shares: u32, plugin_shares: u32| {
        let profile = kperf.write(
            "mix.yaml",
            &format!(
                "version: 1\nspecs:\n- total: 400\n  client: 4\n  requests:\n  \
                 - {{shares: {list_shares}, staleList: {{version: v1, resource: nodes}}}}\n  \
                 - {{shares: {plugin_shares}, plugin: {component}}}\n"
            ),
        );
        kperf
            .run(&[
                "run",
                "--profile",
                profile.to_str().unwrap(),
                "--sim",
                "--seed",
                "1",
                "--output",
                "json=r.json",
            ])
            .assert_exit_code(0);
        let report = kperf.json("r.json");
        assert_eq!(report["overall"]["succeeded"], 400);
        report["series"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|series| {
                series["name"]
                    .as_str()
                    .unwrap()
                    .starts_with("LIST /api/v1/nodes?")
            })
            .map(|series| series["sent"].as_u64().unwrap())
            .sum::<u64>()
    };
    let few = count_lists(1, 9);
    let many = count_lists(9, 1);
    assert!(
        (15..=75).contains(&few),
        "expected about 40 lists in 400 requests, got {few}"
    );
    assert!(
        (325..=385).contains(&many),
        "expected about 360 lists in 400 requests, got {many}"
    );
}

/// An error response is delivered with its captured values. A request without a response is delivered with the cause.
#[test]
fn generator_receives_status_and_cause_of_failed_requests() {
    let kperf = kperf!();
    let component = plugin_build::scripted("generator");
    let captures = ["/details/name", "header:content-type"];
    let config = json!({"tell": true, "requests": [
        {"path": "/api/v1/namespaces/default/pods/none", "capture": captures},
        {"path": "/api/v1/pods", "capture": captures, "deadlineMs": 10, "ownHeaders": {"x-request-id": "1"}},
    ]});
    let config = kperf.write("config.json", &config.to_string());
    kperf
        .run(&[
            "run",
            "--plugin",
            component.to_str().unwrap(),
            "--config",
            config.to_str().unwrap(),
            "--sim",
            "--sim-faults",
            "latency=1s",
        ])
        .assert_exit_code(3)
        .assert_stderr_contains(&[
            r#"status 404, failure http, captured ["none","application/json"]"#,
            "status 0, failure timeout, captured",
        ]);
}

/// Projects from `plugin new` build and run unmodified. The attack tests cover the exporter template.
#[test]
fn projects_created_by_plugin_new_build_and_run() {
    let kperf = kperf!();
    kperf
        .run(&["plugin", "new", "my-generator", "--world", "generator"])
        .assert_exit_code(0);
    let component = plugin_build::build(&kperf.path("my-generator"), "my_generator");
    kperf
        .run(&[
            "run",
            "--plugin",
            component.to_str().unwrap(),
            "--sim",
            "--total",
            "50",
            "--output",
            "json=r.json",
        ])
        .assert_exit_code(0);
    assert_eq!(kperf.json("r.json")["overall"]["sent"], 50);
    let assert_clean_test = |component: &str| {
        let checks = kperf
            .run(&["plugin", "test", component, "--timeout=1m"])
            .assert_exit_code(0)
            .stdout;
        let is_clean = checks.contains("ok       full run") && !checks.contains("failed with");
        assert!(is_clean, "{checks}");
    };
    assert_clean_test(component.to_str().unwrap());

    kperf
        .run(&["plugin", "new", "my-benchmark", "--world", "benchmark"])
        .assert_exit_code(0);
    let component = plugin_build::build(&kperf.path("my-benchmark"), "my_benchmark");
    let benchmark = component.to_str().unwrap();
    assert_clean_test(benchmark);
    for (threshold, code) in [
        ("startup p99 < 1m", 0),
        ("scheduling p99 < 1m", 0),
        ("startpu p99 < 1m", 2),
    ] {
        let args = [
            "run",
            "--sim",
            "--dry-run",
            "--plugin",
            benchmark,
            "--threshold",
            threshold,
        ];
        let _ = kperf.run(&args).assert_exit_code(code);
    }

    kperf
        .run(&["plugin", "new", "my-tool", "--world", "tool"])
        .assert_exit_code(0);
    let component = plugin_build::build(&kperf.path("my-tool"), "my_tool");
    let args = ["plugin", "test", component.to_str().unwrap()];
    let _ = kperf.run(&args).assert_exit_code(0);

    kperf
        .run(&["plugin", "new", "my-generator"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["my-generator"]);
    // The Python toolchain is not available, so only check the generated files.
    let args = ["plugin", "new", "mine", "--language", "python"];
    let _ = kperf.run(&args).assert_exit_code(0);
    let source = std::fs::read_to_string(kperf.path("mine/plugin.py")).unwrap();
    assert!(source.contains("name=\"mine\""), "{source}");
    assert!(kperf.path("mine/wit/worlds.wit").is_file());
    kperf
        .run(&[
            "plugin",
            "new",
            "other",
            "--language",
            "c",
            "--world",
            "tool",
        ])
        .assert_exit_code(2)
        .assert_stderr_contains(&["available for c: generator"]);
    kperf
        .run(&["plugin", "new", "../Bad Name"])
        .assert_exit_code(2);
}

/// `examples/languages/c-generator`, built as described in its README.
const C_GENERATOR: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/data/released/2026-12-24/components/generator-c.wasm"
);

#[test]
fn generator_written_in_c_runs() {
    let kperf = kperf!();
    let args = [
        "run",
        "--plugin",
        C_GENERATOR,
        "--sim=namespaces=10,pods=100",
    ];
    let output = kperf
        .run(&[&args[..], &["--total", "50", "--output", "json=r.json"]].concat())
        .assert_exit_code(0);
    assert_eq!(
        kperf.json("r.json")["overall"]["succeeded"],
        50,
        "{}",
        output.stdout
    );
}

#[test]
fn builtin_plugins_pass_plugin_test() {
    let kperf = kperf!();
    for plugin in kperf_plugins::all() {
        let tested = kperf.run(&[
            "plugin",
            "test",
            plugin.name,
            "--timeout",
            "50ms",
            "--sim=pods=1,configmaps=1",
        ]);
        assert_eq!(tested.code, Some(0), "{}{}", tested.stdout, tested.stderr);
        // The summary in `plugin list` matches the plugin's own description, even if several plugins share a component.
        let inspected = kperf
            .run(&["plugin", "inspect", plugin.name])
            .assert_exit_code(0);
        let expected_header = format!("{} 0.1.0\n  {}\n", plugin.name, plugin.summary);
        assert!(
            inspected.stdout.starts_with(&expected_header),
            "{}",
            inspected.stdout
        );
    }
}

#[test]
fn plugin_test_reports_plugin_defects() {
    let kperf = kperf!();
    let tested = kperf
        .run(&["plugin", "test", C_GENERATOR, "--output", "junit=p.xml"])
        .assert_exit_code(0);
    for line in ["ok       requests", "ok       same seed"] {
        assert!(tested.stdout.contains(line), "{}", tested.stdout);
    }
    kperf.write("broken.wasm", "not a component");
    let tested = kperf
        .run(&["plugin", "test", "broken.wasm", "--output", "junit=b.xml"])
        .assert_exit_code(5);
    assert!(
        tested.stdout.contains("FAILED   loads"),
        "{}",
        tested.stdout
    );
    let read = |name: &str| std::fs::read_to_string(kperf.path(name)).unwrap();
    assert!(!read("p.xml").contains("<failure"), "{}", read("p.xml"));
    assert!(read("b.xml").contains("<failure"), "{}", read("b.xml"));

    for (component, set, expected) in [
        (
            plugin_build::scripted("generator"),
            r#"requests=[{"own": "/a b"}]"#,
            "`/a b`",
        ),
        (
            plugin_build::hostile("exporter"),
            "misbehave=no-finish",
            "call `finish` on every output",
        ),
    ] {
        let tested = kperf.run(&["plugin", "test", component.to_str().unwrap(), "--set", set]);
        let tested = tested.assert_exit_code(5);
        assert!(tested.stdout.contains(expected), "{}", tested.stdout);
    }
}

#[test]
fn dry_run_samples_generator_and_lists_required_grants() {
    let kperf = kperf!();
    let third_party = plugin_build::hot_configmaps();
    let args = [
        "run",
        "--dry-run",
        "--plugin",
        third_party.to_str().unwrap(),
    ];
    kperf
        .run(&[&args[..], &["--sim"]].concat())
        .assert_exit_code(0);
    // Nothing listens on this port.
    let unreachable_server = ["--server", "http://127.0.0.1:1"];
    kperf
        .run(&[&args[..], &unreachable_server].concat())
        .assert_exit_code(2)
        .assert_stderr_contains(&["add --grant"]);
    let hostile = plugin_build::hostile("generator");
    let hostile_args = [
        "run",
        "--dry-run",
        "--sim",
        "--plugin",
        hostile.to_str().unwrap(),
    ];
    kperf
        .run(&[&hostile_args[..], &["--set", "misbehave=panic"]].concat())
        .assert_exit_code(5)
        .assert_stderr_contains(&["the moon is not full"]);
}

/// Plugin authors can see `println!`, `eprintln!` and log output.
#[test]
fn plugin_stderr_is_logged_only_when_verbose() {
    let kperf = kperf!();
    let hostile = plugin_build::hostile("generator");
    let args = [
        "run",
        "--sim",
        "--total",
        "9",
        "--plugin",
        hostile.to_str().unwrap(),
    ];
    let args = [&args[..], &["--set", "misbehave=stderr"]].concat();
    // The plugin requests random pods. They do not exist, which does not matter here.
    let quiet = kperf.run(&args);
    assert!(!quiet.stderr.contains("call 0"), "{}", quiet.stderr);
    kperf
        .run(&[&args[..], &["-v"]].concat())
        .assert_stderr_contains(&["call 0"]);
}

/// The user can choose any directory for the cache. The cache size limit is 1 GiB.
#[test]
fn cache_eviction_does_not_delete_user_files() {
    let kperf = kperf!();
    let image = kperf.write("cache/disk.img", "");
    std::fs::File::create(&image)
        .unwrap()
        .set_len(2 << 30)
        .unwrap();
    let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    std::fs::set_permissions(kperf.path("cache"), private).unwrap();
    let component = plugin_build::scripted("tool");
    let mut command = kperf.command(&["plugin", "inspect", component.to_str().unwrap()]);
    command.env("KPERF_CACHE_DIR", kperf.path("cache"));
    kperf_tests::ChildProcess::start(command)
        .wait()
        .assert_exit_code(0);
    let files = std::fs::read_dir(kperf.path("cache")).unwrap();
    assert_eq!(
        files.count(),
        2,
        "expected the user's file and one compiled plugin"
    );
    assert_eq!(std::fs::metadata(image).unwrap().len(), 2 << 30);
}

/// An untrusted repository could contain such a link.
#[test]
fn lock_file_is_not_written_through_symlink() {
    let kperf = kperf!();
    let component = plugin_build::scripted("generator");
    let entry = json!({"shares": 1, "plugin": component});
    let profile = json!({"version": 1, "specs": [{"total": 1, "requests": [entry]}]});
    kperf.write("theirs/load.yaml", &profile.to_string());
    let lock = kperf.path("theirs/kperf-plugins.lock");
    std::os::unix::fs::symlink(kperf.path(".bashrc"), &lock).unwrap();
    let locked = kperf
        .run(&["plugin", "lock", "theirs/load.yaml"])
        .assert_exit_code(0);
    locked.assert_stderr_contains(&["was a symbolic link to", "pinned 1 third-party plugin"]);
    assert!(!kperf.path(".bashrc").exists());
    assert!(
        std::fs::read_to_string(lock)
            .unwrap()
            .contains("component: sha256:")
    );
}

#[test]
fn plugin_component_command_rejects_files_other_than_plugins() {
    let kperf = kperf!();
    kperf.write("text.wasm", "(module)");
    let write = |name: &str, bytes: &[u8]| std::fs::write(kperf.path(name), bytes).unwrap();
    write("empty.wasm", b"\0asm\x01\0\0\0");
    write("component.wasm", b"\0asm\x0d\0\x01\0");
    for (file, expected) in [
        ("text.wasm", "not a WebAssembly module"),
        ("empty.wasm", "the module exports no kperf-host interface"),
        ("component.wasm", "is not a kperf plugin"),
    ] {
        let output = kperf.run(&["plugin", "component", file, "--output", "out.wasm"]);
        output
            .assert_exit_code(5)
            .assert_stderr_contains(&[file, expected]);
        assert!(!kperf.path("out.wasm").exists());
    }
}
