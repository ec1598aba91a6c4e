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

#[test]
fn only_a_threshold_on_the_same_requests_tolerates_their_failures() {
    let kperf = kperf!();
    let get = |name: &str, shares: u32| json!({"name": name, "shares": shares, "request": {"path": format!("/api/v1/nodes/{name}")}});
    let profile = json!({
        "version": 1, "thresholds": ["response p99 < 1m"],
        "specs": [{"total": 100, "requests": [get("node-1", 3), get("missing", 1)]}],
    });
    kperf.write("p.yaml", &profile.to_string());
    for (errors, passes) in [
        ("errors ratio < 90%", true),
        ("errors{name=\"missing\"} count < 90", true),
        ("errors{name=\"node-1\"} count == 0", false),
        ("errors count >= 0", false),
    ] {
        let output = kperf.run(&[&RUN[..], &["--seed=1", "--threshold", errors]].concat());
        assert_eq!(
            kperf.json("r.json")["thresholds"][0]["passed"],
            passes,
            "{}",
            output.text()
        );
    }
}

#[test]
fn iterations_in_progress_at_the_end_of_a_disruption_do_not_fail_it() {
    let kperf = kperf!();
    let get = |name: &str| json!({"name": name, "path": "/api/v1/nodes/node-1"});
    let visit = json!({"name": "visit", "steps": [get("first"), {"think": "1s"}, get("second")]});
    let incident = json!({
        "incident": "visits", "periods": {"before": 8, "during": 8, "after": 8}, "thresholds": ["workflow p99 < 1m"],
        "loads": [{"name": "reads", "rate": 5, "requests": [{"request": {"path": "/api/v1/nodes/node-1"}}]}],
        "disruptions": [{"name": "visits", "rate": 5, "requests": [visit]}],
    });
    kperf.write("p.yaml", &incident.to_string());
    let output = kperf.run(&RUN);
    let report = kperf.json("r.json");
    let is_saturated = report["verdict"] == "invalid";
    assert!(
        is_saturated || report["thresholds"][0]["passed"] == true,
        "{}",
        output.text()
    );
}

#[test]
fn search_step_with_unfinished_iterations_fails() {
    let kperf = kperf!();
    write_long_think(&kperf);
    let flags = "search p.yaml --sim --from=5 --to=10 --step=1s --timeout=10s";
    let args: Vec<&str> = flags
        .split(' ')
        .chain(["--threshold=response p50 < 5s"])
        .collect();
    let output = kperf.run(&args).assert_exit_code(3).text();
    assert!(
        output.contains("workflow iterations did not finish"),
        "{output}"
    );
}
