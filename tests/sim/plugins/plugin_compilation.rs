//! When plugins are compiled: only if they run, before a benchmark's first load, and not at all with precompiled code.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt as _,
};

use kperf_tests::{ChildProcess, Kperf, ProcessOutput, kperf, plugin_build};

/// Runs a command with the test's own cache and precompiled directories.
fn run(kperf: &Kperf, arguments: &str) -> ProcessOutput {
    let mut command = kperf.command(&arguments.split(' ').collect::<Vec<_>>());
    command.env("KPERF_CACHE_DIR", kperf.path("cache"));
    if kperf.path("precompiled").exists() {
        command.env("KPERF_PRECOMPILED_DIR", kperf.path("precompiled"));
    }
    ChildProcess::start(command).wait()
}

/// Empties the cache, and returns the number of plugins that were compiled into it.
fn take_cache_entries(kperf: &Kperf) -> usize {
    let count = fs::read_dir(kperf.path("cache")).map_or(0, Iterator::count);
    fs::remove_dir_all(kperf.path("cache")).ok();
    count
}

#[test]
fn commands_compile_only_the_plugins_that_they_run() {
    let kperf = kperf!();
    kperf.write("faulty.yaml", "version: 1\nspecz: []\n");
    kperf.write(
        "valid.yaml",
        "version: 1\nspecs: [{total: 1, requests: [{shares: 1, staleList: {version: v1, resource: pods}}]}]\n",
    );
    for (arguments, exit_code, compiled) in [
        ("validate faulty.yaml", 2, 0),
        ("run faulty.yaml --sim", 2, 0),
        ("plugin list", 0, 0),
        ("plugin lock valid.yaml", 0, 0),
        ("bench list_configmaps --help", 0, 0),
        ("completions bash", 0, 0),
        ("validate valid.yaml", 0, 1),
    ] {
        let _ = run(&kperf, arguments).assert_exit_code(exit_code);
        assert_eq!(take_cache_entries(&kperf), compiled, "{arguments}");
    }
}

#[test]
fn precompiled_code_replaces_compilation_unless_others_can_write_it() {
    let kperf = kperf!();
    let _ = run(
        &kperf,
        "plugin compile stale_list json --output precompiled",
    )
    .assert_exit_code(0);
    assert_eq!(take_cache_entries(&kperf), 0);
    for entry in fs::read_dir(kperf.path("precompiled")).unwrap() {
        // An image runs as another user than the one that built it.
        let mode = entry.unwrap().metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o644);
    }

    let load = "run --plugin stale_list --sim --total 3 --output json=report.json";
    let _ = run(&kperf, load).assert_exit_code(0);
    assert_eq!(kperf.json("report.json")["overall"]["succeeded"], 3);
    assert_eq!(take_cache_entries(&kperf), 0);

    // The directory has no code for this exporter.
    let _ = run(&kperf, "report report.json --output csv=report.csv").assert_exit_code(0);
    assert_eq!(take_cache_entries(&kperf), 1);

    fs::set_permissions(kperf.path("precompiled"), Permissions::from_mode(0o777)).unwrap();
    run(&kperf, "report report.json --output json=copy.json")
        .assert_exit_code(0)
        .assert_stderr_contains(&["ignoring the precompiled plugins in"]);
    assert_eq!(take_cache_entries(&kperf), 1);
    let _ = run(&kperf, "plugin compile json --output precompiled").assert_exit_code(6);
}

#[test]
fn third_party_plugin_can_be_precompiled() {
    let kperf = kperf!();
    fs::copy(plugin_build::scripted("tool"), kperf.path("mine.wasm")).unwrap();
    let _ = run(&kperf, "plugin compile mine.wasm --output precompiled").assert_exit_code(0);
    let _ = run(&kperf, "plugin compile mine.wasm").assert_exit_code(0);
    assert_eq!(take_cache_entries(&kperf), 0);
}

#[test]
fn compile_without_output_fills_the_cache() {
    let kperf = kperf!();
    let _ = run(&kperf, "plugin compile json").assert_exit_code(0);
    assert_eq!(take_cache_entries(&kperf), 1);
    let _ = run(&kperf, "plugin compile no_such_plugin").assert_exit_code(5);
    let mut command = kperf.command(&["plugin", "compile", "json"]);
    command.env("KPERF_CACHE_DIR", "");
    let _ = ChildProcess::start(command).wait().assert_exit_code(2);
}

#[test]
fn benchmarks_load_all_generators_before_their_first_load_starts() {
    let kperf = kperf!();
    kperf.write(
        "incident.yaml",
        "incident: lists
loads:
  - {name: alpha, rate: 5, requests: [{shares: 1, quorumGet: {version: v1, resource: nodes, name: node-1}}]}
disruptions:
  - {name: beta, rate: 5, requests: [{shares: 1, staleList: {version: v1, resource: nodes}}]}
",
    );
    kperf.write(
        "burner.yaml",
        "jobs:
  - name: watched
    jobIterations: 1
    qps: 10
    burst: 10
    watchers: [{kind: ConfigMap, replicas: 1}]
    objects: [{objectTemplate: map.yaml, replicas: 1}]
",
    );
    kperf.write(
        "map.yaml",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: map}}",
    );
    for (arguments, generators) in [
        ("run incident.yaml", &["quorum_get", "stale_list"][..]),
        ("run burner.yaml", &["stale_list", "watch"]),
        (
            "bench list_configmaps --configmap-amount 1",
            &["stale_list", "quorum_list"],
        ),
        ("search --grow watchers", &["watch"]),
    ] {
        let arguments = format!("-v {arguments} --sim");
        let mut program = kperf.start(&arguments.split(' ').collect::<Vec<_>>());
        program.wait_for_stderr("starting load ");
        let log = program.stderr();
        let (before, _) = log.split_once("starting load ").unwrap();
        for generator in generators {
            let event = format!("loaded plugin {generator}\n");
            assert!(before.contains(&event), "{arguments}: {generator}\n{log}");
        }
    }
}

#[test]
fn load_that_waits_for_the_compiler_gets_a_warning() {
    let kperf = kperf!();
    fs::copy(plugin_build::scripted("benchmark"), kperf.path("mine.wasm")).unwrap();
    kperf.write(
        "config.yaml",
        "steps:
  - op: load
    name: reads
    profile: {version: 1, specs: [{total: 1, requests: [{request: {method: GET, path: /version}}]}]}
",
    );
    let run_benchmark = || {
        let arguments =
            "run --plugin mine.wasm --config config.yaml --sim --output json=report.json";
        let output = run(&kperf, arguments).assert_exit_code(0);
        let findings = kperf.json("report.json")["findings"].to_string();
        (output.stderr, findings.contains("load/late-start"))
    };
    // The progress line and the warning both need one second, which a fast machine does not reach.
    let (cold_log, has_warning) = run_benchmark();
    assert!(
        has_warning || !cold_log.contains("compiling plugin request"),
        "{cold_log}"
    );
    let (warm_log, _) = run_benchmark();
    assert!(!warm_log.contains("compiling plugin"), "{warm_log}");
}
