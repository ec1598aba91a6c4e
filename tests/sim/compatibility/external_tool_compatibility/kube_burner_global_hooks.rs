//! The hooks of `global`, and the other keys of kube-burner 2.9.

use kperf_tests::{Kperf, kperf};
use serde_json::{Value, json};

fn hook(when: &str, script: &str) -> Value {
    json!({"when": when, "cmd": ["sh", "-c", script]})
}

fn write_config(kperf: &Kperf, config: &Value) {
    kperf.write(
        "cm.yml",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: 'cm-{{.Iteration}}'}}",
    );
    kperf.write("config.yml", &config.to_string());
}

#[test]
fn global_hooks_run_once_around_all_jobs() {
    for (before_status, job_status, after_status, exit_code) in
        [(0, 0, 0, 0), (1, 0, 0, 3), (0, 1, 0, 3), (0, 0, 1, 3)]
    {
        let kperf = kperf!();
        let log =
            |when: &str, status: i32| hook(when, &format!("echo {when} >>log; exit {status}"));
        let job =
            |name: &str| json!({"name": name, "hooks": [log("beforeJobExecution", job_status)]});
        // The run must not wait for this command.
        let monitor =
            json!({"when": "beforeAllJobs", "cmd": ["sh", "-c", "sleep 3600"], "background": true});
        let hooks = [
            log("afterAllJobs", after_status),
            log("beforeAllJobs", before_status),
            monitor,
        ];
        write_config(
            &kperf,
            &json!({"global": {"hooks": hooks}, "jobs": [job("a"), job("b")]}),
        );
        let _ = kperf
            .run(&["run", "config.yml", "--allow=sh", "--sim=nodes=1,pods=0"])
            .assert_exit_code(exit_code);
        assert_eq!(
            std::fs::read_to_string(kperf.path("log")).unwrap(),
            "beforeAllJobs\nbeforeJobExecution\nbeforeJobExecution\nafterAllJobs\n"
        );
    }
}

#[test]
fn hook_needs_a_stage_of_its_own_level() {
    let kperf = kperf!();
    for (global, job, key) in [
        (
            "beforeJobExecution",
            "beforeJobExecution",
            "global.hooks[0].when",
        ),
        ("beforeAllJobs", "beforeAllJobs", "jobs[0].hooks[0].when"),
    ] {
        let jobs = json!([{"name": "a", "hooks": [hook(job, "true")]}]);
        write_config(
            &kperf,
            &json!({"global": {"hooks": [hook(global, "true")]}, "jobs": jobs}),
        );
        let output = kperf.run(&["validate", "config.yml"]).assert_exit_code(2);
        assert!(output.stderr.contains(key), "{output:?}");
    }
}

#[test]
fn keys_that_change_neither_load_nor_result_are_notes() {
    let kperf = kperf!();
    let mut logged = hook("beforeJobExecution", "true");
    logged["outputFile"] = json!("hook.log");
    let job = json!({"name": "a", "namespace": "n", "hooks": [logged], "objects": [{"objectTemplate": "cm.yml"}],
        "incrementalLoad": {"totalIterations": 1, "scrapeMetricsPerStep": true}});
    let global = json!({"name": "nightly", "measurements": [{"name": "podLatency", "pprofStageCollection": true}]});
    write_config(
        &kperf,
        &json!({"global": global, "metricsEndpoints": [{"tokenFile": "token"}], "jobs": [job]}),
    );
    let _ = kperf
        .run(&[
            "run",
            "config.yml",
            "--allow=sh",
            "--sim=nodes=1,pods=0",
            "--output=json=r.json",
        ])
        .assert_exit_code(0);
    let report = kperf.json("r.json");
    let findings = report["findings"].as_array().unwrap();
    for key in [
        "outputFile",
        "scrapeMetricsPerStep",
        "global.name",
        "tokenFile",
        "pprofStageCollection",
    ] {
        let names_key = |finding: &&Value| finding["message"].as_str().unwrap().contains(key);
        let severities = findings
            .iter()
            .filter(names_key)
            .map(|finding| &finding["severity"]);
        assert_eq!(Vec::from_iter(severities), ["info"], "{key}: {findings:?}");
    }
}
