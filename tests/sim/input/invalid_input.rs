//! Invalid input produces the right exit code and one message that names the file, line and key.

use kperf_tests::kperf;

fn profile(requests: &str) -> String {
    format!("version: 1\ndescription: test\nspecs:\n- total: 10\n  requests:\n{requests}")
}

#[test]
fn validation_errors_name_line_and_key() {
    let kperf = kperf!();
    let cases: &[(&str, String, &[&str])] = &[
        (
            "misspelt.yaml",
            profile("  - shares: 1\n    staleList:\n      version: v1\n      resorce: pods\n"),
            &["misspelt.yaml:9", "resorce", "resource"],
        ),
        (
            "top.yaml",
            "version: 1\nspecs: []\nspec_s: 1\n".to_owned(),
            &["top.yaml:3", "spec_s"],
        ),
        (
            "empty.yaml",
            "version: 1\nspecs:\n- {total: 1, requests: []}\n".to_owned(),
            &["requests"],
        ),
        (
            "zero.yaml",
            profile("  - {shares: 0, staleList: {version: v1, resource: pods}}\n"),
            &["shares"],
        ),
        (
            "patch.yaml",
            profile(
                "  - {shares: 1, patch: {version: v1, resource: configmaps, namespace: a, name: b, patchType: merge, body: '{}'}}\n",
            ),
            &["keySpaceSize"],
        ),
        (
            "postdel.yaml",
            profile(
                "  - {shares: 1, postDel: {version: v1, resource: services, namespace: a, deleteRatio: 0.1}}\n",
            ),
            &["postDel.resource", "pods"],
        ),
        (
            "limit.yaml",
            profile("  - {shares: 1, staleList: {version: v1, resource: pods, limit: 5}}\n"),
            &["stale list doesn't support pagination"],
        ),
        (
            "plugin.yaml",
            profile("  - {shares: 1, plugin: ./nowhere.wasm}\n"),
            &["nowhere.wasm"],
        ),
        (
            "version.yaml",
            "version: 2\nspecs: []\n".to_owned(),
            &["version should be 1"],
        ),
        ("broken.yaml", "version: [1\n".to_owned(), &["broken.yaml"]),
    ];
    for (name, text, expected) in cases {
        kperf.write(name, text);
        let output = kperf.run(&["validate", name]);
        assert!(
            output
                .code
                .is_some_and(|code| code == 2 || (code == 5 && *name == "plugin.yaml")),
            "{name}: exit {:?}\n{}",
            output.code,
            output.stderr
        );
        output.assert_stderr_contains(expected);
        assert!(!output.stderr.contains("panicked"), "{}", output.stderr);
    }
}

#[test]
fn lenient_flag_ignores_unknown_keys() {
    let kperf = kperf!();
    kperf.write(
        "p.yaml",
        &profile("  - {shares: 1, colour: red, staleList: {version: v1, resource: pods}}\n"),
    );
    kperf
        .run(&["validate", "p.yaml"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["colour"]);
    kperf
        .run(&["validate", "p.yaml", "--lenient"])
        .assert_exit_code(0)
        .assert_stderr_contains(&["warning", "colour"]);
}

#[test]
fn validate_show_flag_prints_profile_without_cluster() {
    let kperf = kperf!();
    kperf.write(
        "p.yaml",
        &profile("  - {shares: 1, staleList: {version: v1, resource: pods, seletor: app=x}}\n"),
    );
    let output = kperf
        .run(&["validate", "p.yaml", "--show"])
        .assert_exit_code(0);
    assert!(output.stdout.contains("version: 1"), "{}", output.stdout);
}

#[test]
fn errors_use_documented_exit_codes() {
    let kperf = kperf!();
    // No target at all.
    kperf
        .run(&["run", "--plugin", "quorum_list"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["--sim"]);
    // Nothing listens on this port.
    kperf
        .run(&[
            "run",
            "--plugin",
            "quorum_list",
            "--server",
            "https://127.0.0.1:1",
            "--insecure-skip-tls-verify",
        ])
        .assert_exit_code(4)
        .assert_stderr_contains(&["127.0.0.1:1", "refused"]);
    kperf
        .run(&["run", "--plugin", "no_such", "--sim"])
        .assert_exit_code(5)
        .assert_stderr_contains(&["error: --plugin no_such", "unknown plugin `no_such`"]);
    kperf.run(&["run", "--sim"]).assert_exit_code(2);
    kperf
        .run(&["run", "--plugin", "json", "--sim"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["error: --plugin json", "exporter"]);
    kperf
        .run(&["run", "--plugin", "quorum_list", "--sim", "pots=3"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["pots"]);
    kperf
        .run(&[
            "run",
            "--plugin",
            "quorum_list",
            "--sim",
            "--sim-faults",
            "explode=1",
        ])
        .assert_exit_code(2)
        .assert_stderr_contains(&["explode"]);
}

#[test]
fn rejects_flag_overrides_with_multiple_specs() {
    let kperf = kperf!();
    kperf.write(
        "p.yaml",
        "version: 1\nspecs:\n\
         - {total: 1, requests: [{shares: 1, staleList: {version: v1, resource: pods}}]}\n\
         - {total: 1, conns: 1, client: 1, contentType: json, requests: [{shares: 1, staleList: {version: v1, resource: pods}}]}\n",
    );
    kperf
        .run(&[
            "runner", "run", "--config", "p.yaml", "--sim", "--rate", "5",
        ])
        .assert_exit_code(2)
        .assert_stderr_contains(&[
            "CLI flag overrides are not allowed when config has multiple specs",
        ]);
}

/// Flags that apply to `--plugin` are rejected with `--profile`, and vice versa.
#[test]
fn rejects_mixing_plugin_and_profile_flags() {
    let kperf = kperf!();
    kperf.write(
        "p.yaml",
        &profile("  - {shares: 1, staleList: {version: v1, resource: pods}}\n"),
    );
    for (flag, value, expected) in [
        ("--set", "limit=5", "unknown variable `limit`"),
        ("--config", "c.yaml", "--config"),
    ] {
        kperf
            .run(&["run", "--profile", "p.yaml", "--sim", flag, value])
            .assert_exit_code(2)
            .assert_stderr_contains(&[expected]);
    }
}

/// As in kperf, a zero in the file is replaced by the default, but a zero in a flag is not.
#[test]
fn rejects_zero_and_negative_flag_values() {
    let kperf = kperf!();
    kperf.write(
        "p.yaml",
        "version: 1\nspecs:\n- {total: 5, conns: 0, client: 0, requests: [{shares: 1, staleList: {version: v1, resource: pods}}]}\n",
    );
    let run = |extra_args: &[&str]| {
        kperf.run(&[&["run", "--profile", "p.yaml", "--sim"][..], extra_args].concat())
    };
    run(&[]).assert_exit_code(0);
    for (flag, value, expected) in [
        ("--conns", "0", "conns requires > 0: 0"),
        ("--client", "0", "client requires > 0: 0"),
        ("--total", "0", "total requires > 0: 0"),
        ("--rate", "-5", "rate requires >= 0: -5"),
    ] {
        run(&[flag, value])
            .assert_exit_code(2)
            .assert_stderr_contains(&[&format!("{flag}: {expected}")]);
    }
    // `--total 0` turns a profile with a total into a run with a fixed duration.
    let by_duration = ["--total", "0", "--duration", "1", "--rate", "20"];
    run(&[&by_duration[..], &["--output", "json=r.json"]].concat()).assert_exit_code(0);
    let counters = &kperf.json("r.json")["phases"][0]["counters"];
    assert_eq!(counters["intended"], 20, "{counters}");
    run(&["--total", "5", "--duration", "1"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["--duration: both total:5 and duration:1 are set"]);
}

#[test]
fn rejects_two_outputs_to_same_file() {
    let kperf = kperf!();
    std::fs::create_dir(kperf.path("b")).unwrap();
    for (first, second) in [
        ("json=same.json", "kperf-json=same.json"),
        ("json=same.json", "kperf-json=./same.json"),
        ("json=b/../new/same.json", "kperf-json=new/same.json"),
    ] {
        kperf
            .run(&[
                "run",
                "--plugin",
                "stale_get",
                "--sim",
                "--total",
                "5",
                "--output",
                first,
                "--output",
                second,
            ])
            .assert_exit_code(2)
            .assert_stderr_contains(&["--output json", "--output kperf-json", "both write to"]);
        assert!(!kperf.path("same.json").exists());
    }
}

/// `-v=N`, `-v N`, and an empty kubeconfig for the pod's service account.
#[test]
fn runner_accepts_kperf_command_lines() {
    let kperf = kperf!();
    kperf.write(
        "p.yaml",
        "version: 1\nspecs:\n- {total: 5, requests: [{shares: 1, staleList: {version: v1, resource: pods}}]}\n",
    );
    for arguments in [
        &[
            "-v=2", "runner", "run", "--config", "p.yaml", "--sim", "--result", "r.json",
        ][..],
        &[
            "-v", "2", "runner", "run", "--config", "p.yaml", "--sim", "--result", "r.json",
        ],
        &[
            "runner", "run", "-v", "0", "--config", "p.yaml", "--sim", "--result", "r.json",
        ],
    ] {
        kperf.run(arguments).assert_exit_code(0);
        assert_eq!(kperf.json("r.json")["aggregated"]["total"], 5);
    }
    // kperf has no `--server-metrics`, but the flag works here too.
    let load = [
        "runner", "run", "--config", "p.yaml", "--sim", "--result", "r.json",
    ];
    let output = kperf
        .run(&[&load[..], &["--server-metrics=ends"]].concat())
        .assert_exit_code(0);
    assert!(output.stderr.contains("\nAPI server "), "{output:?}");
    let output = kperf
        .run(&[&load[..], &["--server-metrics=off"]].concat())
        .assert_exit_code(0);
    assert!(!output.stderr.contains("\nAPI server "), "{output:?}");
    kperf
        .run(&["runner", "run", "--config", "p.yaml", "--kubeconfig", ""])
        .assert_exit_code(4)
        .assert_stderr_contains(&["KUBERNETES_SERVICE_HOST"]);
    kperf
        .run(&["run", "--profile", "p.yaml", "--kubeconfig", ""])
        .assert_exit_code(2)
        .assert_stderr_contains(&["--kubeconfig is empty", "--in-cluster"]);
}

/// If an error message includes its cause, the cause is not appended again.
#[test]
fn error_cause_is_printed_once() {
    let kperf = kperf!();
    let output = kperf
        .run(&[
            "run",
            "--plugin",
            "stale_get",
            "--server",
            "https://127.0.0.1:1",
            "--ca-file",
            "nofile",
        ])
        .assert_exit_code(4);
    assert_eq!(
        output.stderr.matches("No such file").count(),
        1,
        "{}",
        output.stderr
    );
}

#[test]
fn thresholds_accept_every_load_metric_and_reject_benchmark_metrics() {
    let kperf = kperf!();
    let run = ["run", "--plugin", "quorum_list", "--sim", "--total", "50"];
    let output = ["--output", "json=r.json"];
    kperf.run(&[&run[..], &output].concat()).assert_exit_code(0);
    let report = kperf.json("r.json");
    let phase = &report["phases"][0];
    let metrics = [&report["metrics"], &phase["metrics"]];
    let metrics = metrics.iter().flat_map(|list| list.as_array().unwrap());
    let counters = phase["counters"].as_object().unwrap();
    let names = metrics
        .map(|metric| metric["name"].as_str().unwrap())
        .chain(counters.keys().map(String::as_str));
    // Whether a run has this metric depends on the server's latency.
    let thresholds: Vec<String> = names
        .filter(|name| *name != "server_bucket_boundary")
        .map(|name| format!("--threshold={name} >= 0"))
        .collect();
    assert!(thresholds.len() > 10, "{thresholds:?}");
    let thresholds: Vec<&str> = thresholds.iter().map(String::as_str).collect();
    kperf
        .run(&[&run[..], &thresholds].concat())
        .assert_exit_code(0);

    let impossible = ["--threshold", "pod_startup p99 < 1s"];
    let rejected = kperf
        .run(&[&run[..], &impossible].concat())
        .assert_exit_code(2);
    rejected.assert_stderr_contains(&["pod_startup p99 < 1s", "can never pass", "achieved_rate"]);
}

/// Output that cannot be written is lost, so every command must report the error.
#[test]
#[cfg(target_os = "linux")]
fn commands_fail_when_stdout_cannot_be_written() {
    let kperf = kperf!();
    for arguments in [
        &[
            "run",
            "--plugin",
            "stale_get",
            "--set",
            "name=node-1",
            "--sim",
            "--total",
            "5",
        ][..],
        &["plugin", "list"],
        &["completions", "bash"],
    ] {
        let full = std::fs::File::options()
            .write(true)
            .open("/dev/full")
            .unwrap();
        let output = kperf.command(arguments).stdout(full).output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(6), "{arguments:?}: {stderr}");
        assert!(stderr.contains("standard output"), "{stderr}");
    }
}
