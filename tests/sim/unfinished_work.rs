//! Runs whose work is unfinished or has failed do not pass.

use kperf_tests::{Kperf, kperf, plugin_build::scripted, send_signal};
use serde_json::json;

const RUN: [&str; 4] = ["run", "p.yaml", "--sim", "--output=json=r.json"];

fn write_long_think(kperf: &Kperf) {
    let get = |name: &str| json!({"name": name, "path": "/api/v1/nodes/node-1"});
    let visit = json!({"name": "visit", "steps": [get("first"), {"think": "10m"}, get("second")]});
    let profile = json!({"version": 1, "specs": [{"rate": 3, "duration": 1, "requests": [visit]}]});
    kperf.write("p.yaml", &profile.to_string());
}

#[test]
fn skipped_steps_make_the_run_inconclusive() {
    let kperf = kperf!();
    write_long_think(&kperf);
    let _ = kperf.run(&RUN).assert_exit_code(3);
    assert_eq!(kperf.json("r.json")["answer"]["outcome"], "no-answer");
}

#[test]
fn signal_during_the_last_iterations_interrupts_the_run() {
    let kperf = kperf!();
    write_long_think(&kperf);
    let mut run =
        kperf.start(&[&RUN[..], &["--drain=1h", "--threshold=errors count == 0"]].concat());
    run.wait_for_stderr_line("a progress line after the duration has elapsed", |line| {
        line.contains(" 3s ")
    });
    send_signal(run.id(), "TERM");
    let _ = run.wait().assert_exit_code(130);
    assert_eq!(kperf.json("r.json")["phases"][0]["ended"], "interrupted");
}

#[test]
fn benchmark_that_ignores_its_failed_load_does_not_pass() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    std::fs::copy(scripted("generator"), kperf.path("own.wasm")).unwrap();
    // The request without a grant comes after those that the host samples.
    let config = json!({"hide": true, "requests": [{"path": "/api/v1/nodes"}]});
    let entry = json!({"shares": 1, "plugin": "own.wasm", "config": config});
    let profile = json!({"version": 1, "specs": [{"total": 4000, "requests": [entry]}]});
    let steps = json!({"steps": [{"op": "load", "name": "l", "profile": profile}]});
    kperf.write("steps.json", &steps.to_string());
    let plugin = scripted("benchmark").display().to_string();
    let output = kperf
        .run(&[
            "run",
            "--plugin",
            &plugin,
            "--config=steps.json",
            "--files=.",
            "--kubeconfig",
            sim.kubeconfig(),
        ])
        .assert_exit_code(5);
    assert!(
        output.text().contains("load `l` failed"),
        "{}",
        output.text()
    );
}
