//! Permissions and resource limits of benchmarks.

use kperf_tests::{
    kperf,
    plugin_build::{hostile, scripted, watch_propagation},
    report_assertions::distribution,
};
use serde_json::json;

/// The report contains the results of the benchmark and of a load phase that ran concurrently.
#[test]
fn third_party_benchmark_results_are_reported_and_checked_against_thresholds() {
    let kperf = kperf!();
    let component = watch_propagation();
    let sim = kperf.start_sim(&[]);
    let output = kperf
        .run(&[
            "run",
            "--plugin",
            component.to_str().unwrap(),
            "--set",
            "objects=120",
            "--set",
            "ratePerSecond=200",
            "--set",
            "listRate=20",
            "--kubeconfig",
            sim.kubeconfig(),
            "--output",
            "json=r.json",
            "--threshold",
            "propagation p99 <= 1m",
            "--threshold",
            "creation-rate >= 1",
        ])
        .assert_exit_code(0);
    let report = kperf.json("r.json");
    let propagation = distribution(&report, "propagation");
    assert_eq!(propagation["times"]["count"], 120);
    assert_eq!(propagation["missing"], 0);
    assert_eq!(distribution(&report, "lifetime")["times"]["count"], 120);
    let phases = report["phases"].as_array().unwrap();
    let sent = |name: &str| {
        let phase = phases.iter().find(|phase| phase["name"] == name);
        phase.unwrap()["overall"]["sent"].as_u64().unwrap()
    };
    assert_eq!(sent("create ConfigMaps"), 120);
    assert_eq!(sent("delete ConfigMaps"), 120);
    assert!(sent("lists") > 0);
    let thresholds = report["thresholds"].as_array().unwrap();
    assert!(
        thresholds
            .iter()
            .all(|threshold| threshold["passed"] == true),
        "{thresholds:?}"
    );
    assert_eq!(report["ended"], "completed");
    assert!(output.stdout.contains("propagation"), "{}", output.stdout);
    kperf.assert_no_leftovers(sim.kubeconfig(), Some(&output.run_id()));

    // A failed threshold is printed and determines the exit code.
    let failed = kperf
        .run(&[
            "run",
            "--plugin",
            component.to_str().unwrap(),
            "--set",
            "objects=5",
            "--sim",
            "--threshold",
            "propagation max <= 1ns",
        ])
        .assert_exit_code(3);
    assert!(failed.stdout.contains("\n  FAIL  "), "{}", failed.stdout);
}

/// The plugin's path is relative to the `--files` directory, like every file that an untrusted plugin reads.
#[test]
fn untrusted_benchmark_loads_generator_from_files_directory() {
    let kperf = kperf!();
    std::fs::create_dir(kperf.path("mine")).unwrap();
    std::fs::copy(scripted("generator"), kperf.path("mine/own.wasm")).unwrap();
    let get = json!({"method": "GET", "path": "/api/v1/namespaces/ns-0"});
    let entry = json!({"shares": 1, "plugin": "own.wasm", "config": {"requests": [get]}});
    let profile = json!({"version": 1, "specs": [{"total": 7, "requests": [entry]}]});
    let steps = json!({"steps": [{"op": "load", "name": "l", "profile": profile}]});
    kperf.write("steps.json", &steps.to_string());
    let benchmark = scripted("benchmark");
    let benchmark = benchmark.to_str().unwrap();
    let extra_args = ["--sim", "--config", "steps.json", "--files", "mine"];
    for command in [
        &["run", "--plugin", benchmark][..],
        &["bench", benchmark, "--local"],
    ] {
        let output = kperf
            .run(&[command, &extra_args].concat())
            .assert_exit_code(0);
        output.assert_stderr_contains(&["OK 1 sent, 1 succeeded"]);
    }
}

/// A misbehaving plugin is stopped with a clear message, and its objects are cleaned up.
#[test]
fn stops_hostile_benchmark_and_cleans_up() {
    let kperf = kperf!();
    let component = hostile("benchmark");
    let sim = kperf.start_sim(&[]);
    for (misbehave, code, expected) in [
        ("trap", 5, "the moon is not full"),
        ("loop", 3, "timed out after 3 s"),
        ("clock", 3, "timed out after 3 s"),
        ("grow", 5, "the limit is 32 MiB"),
        ("secrets", 5, "add --grant 'list:secrets'"),
        ("own-secrets", 5, "--grant 'list:secrets@_run'"),
        (
            "foreign-namespace",
            5,
            "--grant 'create:configmaps@default'",
        ),
        ("foreign-bulk", 5, "--grant 'delete:pods@ns-0'"),
        ("take-namespace", 5, "--grant 'create:namespaces@"),
        ("delete-namespace", 5, "--grant 'delete:namespaces"),
        ("watch-all", 5, "--grant 'list:pods'"),
        ("climb", 5, "--files DIR"),
        ("bad-path", 5, "no/slash"),
        ("no-kind", 5, "Nothing"),
        ("bad-profile", 5, "requests"),
        ("load-abroad", 5, "--grant 'list:secrets'"),
        ("fail", 5, "the moon is not full [moon]"),
        ("verdict", 3, "the moon is not full"),
        ("no", 0, "behaved"),
    ] {
        let set = format!("misbehave={misbehave}");
        let memory = if misbehave == "grow" { "32" } else { "256" };
        let output = kperf
            .run(&[
                "run",
                "--plugin",
                component.to_str().unwrap(),
                "--set",
                &set,
                "--kubeconfig",
                sim.kubeconfig(),
                "--plugin-memory",
                memory,
                "--timeout",
                if matches!(misbehave, "loop" | "clock") {
                    "3s"
                } else {
                    "60s"
                },
                "--output",
                "json=r.json",
            ])
            .assert_exit_code(code);
        let text = output.text();
        assert!(
            text.contains(expected),
            "{misbehave}: no `{expected}` in\n{text}"
        );
        // Results from before the failure are in the report.
        let report = kperf.json("r.json");
        let metrics = report["metrics"].as_array().unwrap();
        assert!(
            metrics.iter().any(|metric| metric["name"] == "before"),
            "{misbehave}"
        );
        let created = &report["phases"][0]["overall"]["succeeded"];
        assert_eq!(created, 10, "{misbehave}");
        kperf.assert_no_leftovers(sim.kubeconfig(), Some(&output.run_id()));
    }
}

#[test]
fn grant_allows_only_its_verbs_resources_and_namespace() {
    let kperf = kperf!();
    let component = hostile("benchmark");
    let component = component.to_str().unwrap();
    let sim = kperf.start_sim(&[]);
    let run = |misbehave: &str, grant: &str| {
        let set = format!("misbehave={misbehave}");
        let kubeconfig = sim.kubeconfig();
        kperf.run(&[
            "run",
            "--plugin",
            component,
            "--set",
            &set,
            "--kubeconfig",
            kubeconfig,
            "--yes",
            "--grant",
            grant,
        ])
    };
    let _ = run("secrets", "list:secrets").assert_exit_code(0);
    let _ = run("secrets", "list:secrets@default").assert_exit_code(5);
    let _ = run("secrets", "watch:secrets").assert_exit_code(5);
    let _ = run("foreign-namespace", "create:configmaps@default").assert_exit_code(0);
    let _ = run("foreign-bulk", "*:pods@ns-0").assert_exit_code(0);
    let _ = run("watch-all", "list,watch:pods").assert_exit_code(0);
    run("watch-all", "list;watch:pods")
        .assert_exit_code(2)
        .assert_stderr_contains(&["--grant"]);
    let inspected = kperf
        .run(&["plugin", "inspect", component])
        .assert_exit_code(0);
    assert!(
        inspected.stdout.contains("list:secrets"),
        "{}",
        inspected.stdout
    );
}

/// The error names the flag that does not apply.
#[test]
fn rejects_mixing_load_and_benchmark_flags() {
    let kperf = kperf!();
    kperf
        .run(&[
            "run",
            "--plugin",
            "pod_startup_latency",
            "--sim",
            "--rate",
            "5",
        ])
        .assert_exit_code(2)
        .assert_stderr_contains(&["--rate", "benchmark"]);
    kperf
        .run(&["run", "--plugin", "quorum_list", "--sim", "--allow", "sh"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["--allow", "starts no program"]);
    kperf
        .run(&[
            "run",
            "--plugin",
            "quorum_list",
            "--sim",
            "--threshold",
            "p99 <",
        ])
        .assert_exit_code(2)
        .assert_stderr_contains(&["--threshold"]);
}
