//! Plugin workflows for authors and users: listing, inspecting, creating, building, configuring and mixing plugins.

use kperf_tests::{kperf, plugin};
use serde_json::{Value, json};

#[test]
fn all_first_party_plugins_are_bundled() {
    let kperf = kperf!();
    let ran = kperf.run(&["plugin", "list", "--output", "json"]).expect(0);
    let list: Value = serde_json::from_str(&ran.stdout).unwrap();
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
        "pushgateway",
    ] {
        assert!(names.contains(&name), "{name} is not in {names:?}");
    }
}

#[test]
fn inspect_tells_world_interfaces_and_configuration() {
    let kperf = kperf!();
    let ran = kperf
        .run(&["plugin", "inspect", "post-del.wasm", "--output", "json"])
        .expect(0);
    let plugin: Value = serde_json::from_str(&ran.stdout).unwrap();
    assert_eq!(plugin["name"], "post_del");
    assert_eq!(plugin["world"], "reactive-generator");
    assert_eq!(plugin["bundled"], true);
    assert!(plugin["config_schema"]["properties"]["deleteRatio"].is_object());
    let ran = kperf.run(&["plugin", "inspect", "quorum_list"]).expect(0);
    assert!(ran.stdout.contains("fieldSelector"), "{}", ran.stdout);
}

#[test]
fn configuration_is_checked_before_anything_runs() {
    let kperf = kperf!();
    let run = |more: &[&str]| {
        kperf.run(
            &[
                &["run", "--plugin", "quorum_list", "--sim", "--total", "1"][..],
                more,
            ]
            .concat(),
        )
    };
    run(&["--set", "limt=5"])
        .expect(2)
        .says(&["limt", "quorum_list"]);
    run(&[
        "--set",
        "version=v1",
        "--set",
        "resource=pods",
        "--set",
        "limit=many",
    ])
    .expect(2)
    .says(&["limit"]);
    run(&[
        "--set",
        "version=v1",
        "--set",
        "resource=pods",
        "--set",
        "limit=-1",
    ])
    .expect(2)
    .says(&["limit"]);
}

/// `--set` overrides only the given keys. The other keys come from `--config` or the plugin's defaults.
#[test]
fn set_goes_on_top_of_the_default_configuration() {
    let kperf = kperf!();
    let requests = |more: &[&str]| {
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
                    more,
                ]
                .concat(),
            )
            .expect(0);
        let report = kperf.json("r.json");
        report["series"][0]["name"].as_str().unwrap().to_owned()
    };
    assert_eq!(
        requests(&["--set", "limit=500"]),
        "LIST /api/v1/pods?limit=500&timeout=1m0s"
    );
    kperf.write("config.yaml", "version: v1\nresource: nodes\n");
    assert_eq!(
        requests(&["--config", "config.yaml", "--set", "limit=5"]),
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
        .expect(2)
        .says(&["resource: is required"]);
    kperf.write(
        "p.yaml",
        "version: 1\nspecs:\n- {total: 1, requests: [{shares: 1, quorumList: {limit: 5}}]}\n",
    );
    kperf
        .run(&["validate", "p.yaml"])
        .expect(2)
        .says(&["version: is required", "resource: is required"]);
}

#[test]
fn choices_and_defaults_can_be_discovered() {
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
        let ran = kperf.run(&["plugin", "inspect", plugin]).expect(0);
        for part in parts {
            assert!(
                ran.stdout.contains(part),
                "`{part}` not found in\n{}",
                ran.stdout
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
        .expect(2)
        .says(&["latency", "must be one of histogram, summary"]);
    kperf
        .run(&["run", "--plugin", "patch", "--sim", "--set", "patchType=no"])
        .expect(2)
        .says(&["patchType", "must be one of json, merge, strategic-merge"]);
}

/// The generator is built as a third party would build it. In a mix, the shares determine the request counts.
#[test]
fn a_third_partys_generator() {
    let kperf = kperf!();
    let component = plugin::hot_configmaps();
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
        .expect(0);
    assert_eq!(kperf.json("r.json")["overall"]["succeeded"], 200);

    let listed = |ours: u32, theirs: u32| {
        let profile = kperf.write(
            "mix.yaml",
            &format!(
                "version: 1\nspecs:\n- total: 400\n  client: 4\n  requests:\n  \
                 - {{shares: {ours}, staleList: {{version: v1, resource: nodes}}}}\n  \
                 - {{shares: {theirs}, plugin: {component}}}\n"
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
            .expect(0);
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
    let few = listed(1, 9);
    let many = listed(9, 1);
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
fn a_generator_hears_why_requests_failed() {
    let kperf = kperf!();
    let component = plugin::scripted("generator");
    let wanted = ["/details/name", "header:content-type"];
    let config = json!({"tell": true, "requests": [
        {"path": "/api/v1/namespaces/default/pods/none", "capture": wanted},
        {"path": "/api/v1/pods", "capture": wanted, "deadlineMs": 10, "ownHeaders": {"x-request-id": "1"}},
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
        .expect(3)
        .says(&[
            r#"status 404, failure http, captured ["none","application/json"]"#,
            "status 0, failure timeout, captured",
        ]);
}

/// Projects from `plugin new` build and run unmodified. The attack tests cover the exporter template.
#[test]
fn a_new_project_builds_and_runs() {
    let kperf = kperf!();
    kperf
        .run(&["plugin", "new", "my-generator", "--world", "generator"])
        .expect(0);
    let component = plugin::build(&kperf.path("my-generator"), "my_generator");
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
        .expect(0);
    assert_eq!(kperf.json("r.json")["overall"]["sent"], 50);

    kperf
        .run(&["plugin", "new", "my-tool", "--world", "tool"])
        .expect(0);
    let component = plugin::build(&kperf.path("my-tool"), "my_tool");
    let words = ["plugin", "test", component.to_str().unwrap()];
    let _ = kperf.run(&words).expect(0);

    kperf
        .run(&["plugin", "new", "my-generator"])
        .expect(2)
        .says(&["my-generator"]);
    // The Python toolchain is not available, so only check the generated files.
    let words = ["plugin", "new", "mine", "--language", "python"];
    let _ = kperf.run(&words).expect(0);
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
        .expect(2)
        .says(&["available for c: generator"]);
    kperf.run(&["plugin", "new", "../Bad Name"]).expect(2);
}

/// `examples/languages/c-generator`, built as described in its README.
const IN_C: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/data/released/2026-12-24/components/generator-c.wasm"
);

#[test]
fn a_plugin_in_another_language_runs() {
    let kperf = kperf!();
    let words = ["run", "--plugin", IN_C, "--sim=namespaces=10,pods=100"];
    let ran = kperf
        .run(&[&words[..], &["--total", "50", "--output", "json=r.json"]].concat())
        .expect(0);
    assert_eq!(
        kperf.json("r.json")["overall"]["succeeded"],
        50,
        "{}",
        ran.stdout
    );
}

#[test]
fn first_party_plugins_pass_their_own_test() {
    let kperf = kperf!();
    for plugin in kperf_plugins::all() {
        let tested = kperf.run(&["plugin", "test", plugin.name]);
        assert_eq!(tested.code, Some(0), "{}{}", tested.stdout, tested.stderr);
        // The summary in `plugin list` matches the plugin's own description, even if several plugins share a component.
        let inspected = kperf.run(&["plugin", "inspect", plugin.name]).expect(0);
        let own_words = format!("{} 0.1.0\n  {}\n", plugin.name, plugin.summary);
        assert!(
            inspected.stdout.starts_with(&own_words),
            "{}",
            inspected.stdout
        );
    }
}

#[test]
fn what_is_wrong_with_a_plugin_is_said_before_it_is_used() {
    let kperf = kperf!();
    let tested = kperf
        .run(&["plugin", "test", IN_C, "--output", "junit=p.xml"])
        .expect(0);
    for line in ["ok       requests", "ok       same seed"] {
        assert!(tested.stdout.contains(line), "{}", tested.stdout);
    }
    kperf.write("broken.wasm", "not a component");
    let tested = kperf
        .run(&["plugin", "test", "broken.wasm", "--output", "junit=b.xml"])
        .expect(5);
    assert!(
        tested.stdout.contains("FAILED   loads"),
        "{}",
        tested.stdout
    );
    let read = |name: &str| std::fs::read_to_string(kperf.path(name)).unwrap();
    assert!(!read("p.xml").contains("<failure"), "{}", read("p.xml"));
    assert!(read("b.xml").contains("<failure"), "{}", read("b.xml"));

    for (component, set, words) in [
        (
            plugin::scripted("generator"),
            r#"requests=[{"own": "/a b"}]"#,
            "`/a b`",
        ),
        (
            plugin::hostile("exporter"),
            "misbehave=no-finish",
            "call `finish` on every output",
        ),
    ] {
        let tested = kperf.run(&["plugin", "test", component.to_str().unwrap(), "--set", set]);
        let tested = tested.expect(5);
        assert!(tested.stdout.contains(words), "{}", tested.stdout);
    }
}

#[test]
fn a_dry_run_tries_the_generator_and_names_its_grants() {
    let kperf = kperf!();
    let stranger = plugin::hot_configmaps();
    let stranger = ["run", "--dry-run", "--plugin", stranger.to_str().unwrap()];
    kperf.run(&[&stranger[..], &["--sim"]].concat()).expect(0);
    // Nothing listens on this port.
    let elsewhere = ["--server", "http://127.0.0.1:1"];
    kperf
        .run(&[&stranger[..], &elsewhere].concat())
        .expect(2)
        .says(&["add --grant"]);
    let hostile = plugin::hostile("generator");
    let hostile = [
        "run",
        "--dry-run",
        "--sim",
        "--plugin",
        hostile.to_str().unwrap(),
    ];
    kperf
        .run(&[&hostile[..], &["--set", "misbehave=panic"]].concat())
        .expect(5)
        .says(&["the moon is not full"]);
}

/// Plugin authors can see `println!`, `eprintln!` and log output.
#[test]
fn what_a_plugin_prints_is_in_the_log() {
    let kperf = kperf!();
    let hostile = plugin::hostile("generator");
    let run = [
        "run",
        "--sim",
        "--total",
        "9",
        "--plugin",
        hostile.to_str().unwrap(),
    ];
    let run = [&run[..], &["--set", "misbehave=stderr"]].concat();
    // The plugin requests random pods. They do not exist, which does not matter here.
    let quiet = kperf.run(&run);
    assert!(!quiet.stderr.contains("call 0"), "{}", quiet.stderr);
    kperf.run(&[&run[..], &["-v"]].concat()).says(&["call 0"]);
}

/// The user can choose any directory for the cache. The cache size limit is 1 GiB.
#[test]
fn compiled_plugins_make_no_room_among_files_of_the_user() {
    let kperf = kperf!();
    let image = kperf.write("cache/disk.img", "");
    std::fs::File::create(&image)
        .unwrap()
        .set_len(2 << 30)
        .unwrap();
    let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    std::fs::set_permissions(kperf.path("cache"), private).unwrap();
    let component = plugin::scripted("tool");
    let mut command = kperf.command(&["plugin", "inspect", component.to_str().unwrap()]);
    command.env("KPERF_CACHE_DIR", kperf.path("cache"));
    kperf_tests::Program::start(command).end().expect(0);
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
fn a_lock_is_not_written_through_a_link() {
    let kperf = kperf!();
    let component = plugin::scripted("generator");
    let entry = json!({"shares": 1, "plugin": component});
    let profile = json!({"version": 1, "specs": [{"total": 1, "requests": [entry]}]});
    kperf.write("theirs/load.yaml", &profile.to_string());
    let lock = kperf.path("theirs/kperf-plugins.lock");
    std::os::unix::fs::symlink(kperf.path(".bashrc"), &lock).unwrap();
    let locked = kperf.run(&["plugin", "lock", "theirs/load.yaml"]).expect(0);
    locked.says(&["was a symbolic link to", "pinned 1 third-party plugin"]);
    assert!(!kperf.path(".bashrc").exists());
    assert!(
        std::fs::read_to_string(lock)
            .unwrap()
            .contains("component: sha256:")
    );
}

#[test]
fn only_core_modules_that_know_the_interface_become_plugins() {
    let kperf = kperf!();
    kperf.write("text.wasm", "(module)");
    let write = |name: &str, bytes: &[u8]| std::fs::write(kperf.path(name), bytes).unwrap();
    write("empty.wasm", b"\0asm\x01\0\0\0");
    let plugin = kperf_plugins::find("quorum_list").unwrap();
    write("plugin.wasm", &plugin.wasm());
    for (file, why) in [
        ("text.wasm", "not a WebAssembly module"),
        ("empty.wasm", "the module exports no kperf-host interface"),
        ("plugin.wasm", "already a component"),
    ] {
        let ran = kperf.run(&["plugin", "component", file, "--output", "out.wasm"]);
        ran.expect(5).says(&[file, why]);
        assert!(!kperf.path("out.wasm").exists());
    }
}
