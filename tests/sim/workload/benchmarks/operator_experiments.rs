//! Operator files in searches and comparisons.

use std::fs;

use kperf_tests::{
    report_assertions::{finding, metric},
    widget_controller::Behaviour,
};
use serde_json::{Value, json};

use super::operator_benchmark::{Testbed, assert_all_delayed};

#[test]
fn search_evaluates_the_file_thresholds_in_each_step() {
    let mut testbed = Testbed::new();
    let _controller = testbed.start_controller(Behaviour::GenerationInStatus);
    testbed.file["thresholds"] = json!(["update_to_reconciled p50 < 40ms"]);
    // The first step runs whatever the timeout.
    let (output, report) = testbed.run(
        "search",
        &[
            "--from=20",
            "--step=1s",
            "--timeout=1s",
            "--output=html=r.html",
            "--output=markdown=r.md",
        ],
        3,
    );
    let read = |name| fs::read_to_string(testbed.kperf.path(name)).unwrap();
    for text in [output.stdout, read("r.html"), read("r.md").replace('`', "")] {
        assert!(
            text.to_lowercase().contains("steps (update_to_reconciled)"),
            "{text}"
        );
    }
    assert_all_delayed(&report, 20);
    let step = [("step", "20/s"), ("result", "fail")];
    assert_eq!(metric(&report, "search_step", &step), Some(20.0));
    let message = finding(&report, "benchmark/failed").unwrap();
    // A pause of a busy machine can explain the excess of 10 ms.
    let threshold = "`update_to_reconciled p50 < 40ms`";
    let is_named = |result| message.contains(&format!("{threshold} {result}"));
    assert!(
        is_named("failed") || is_named("is inconclusive"),
        "{message}"
    );
}

#[test]
fn search_does_not_take_a_burst_for_the_capacity() {
    let mut testbed = Testbed::new();
    // The controller sustains 20 objects per second. Its burst lasts for 3 s at 30 per second.
    let _controller = testbed.start_controller(Behaviour::RateLimited { burst: 30 });
    testbed.file.as_object_mut().unwrap().remove("update");
    let flags = ["--from=30", "--step=1s", "--precision=100"];
    let (output, report) = testbed.run("search", &flags, 0);
    let capacity = metric(&report, "highest_rate", &[]).unwrap();
    assert!(capacity <= 22.0, "{}", output.stdout);
    let heading = format!("Slowest objects at {capacity}/s");
    assert!(output.stdout.contains(&heading), "{}", output.stdout);
    // On a busy machine, the first step may fail.
    if metric(
        &report,
        "search_step",
        &[("step", "30/s"), ("result", "pass")],
    )
    .is_some()
    {
        assert!(output.stdout.contains(", long"), "{}", output.stdout);
    }
}

#[test]
fn search_step_starts_without_the_backlog_of_the_previous_step() {
    let mut testbed = Testbed::new();
    // The controller sustains 20 objects per second, and also spends its tokens on deleted objects.
    let _controller = testbed.start_controller(Behaviour::RateLimited { burst: 1 });
    (testbed.file["update"], testbed.file["timeout"]) = (json!(null), json!("4s"));
    // A reconcile takes 50 ms, so every step fails, however many steps fit into the timeout.
    testbed.file["thresholds"] = json!(["create_to_ready p99 < 40ms"]);
    let flags = ["--from=100", "--step=4s", "--timeout=60s"];
    let (output, report) = testbed.run("search", &flags, 3);
    let latencies = report["distributions"].as_array().unwrap().iter();
    let (first, later): (Vec<_>, Vec<_>) = latencies
        .filter(|latency| latency["name"] == "create_to_ready")
        .partition(|latency| latency["labels"]["part"] == "100/s");
    let objects = |latencies: &[&Value]| {
        let latency = latencies.first().expect(&output.stdout);
        [&latency["times"]["count"], &latency["missing"]].map(|count| count.as_u64().unwrap_or(0))
    };
    // The first step has clearly failed, so it is not extended. It still leaves about 12 s of work.
    let [ready, missing] = objects(&first);
    assert_eq!(ready + missing, 400, "{}", output.stdout);
    // Behind that work, all objects of the second step would time out.
    let [ready, _] = objects(&later);
    assert!(ready >= 10, "{}", output.stdout);
}

#[test]
fn search_warns_once_about_missing_controller_metrics() {
    let mut testbed = Testbed::new();
    let controller = testbed.start_controller(Behaviour::GenerationInStatus);
    testbed.file["metrics"] = json!({"url": controller.metrics_url(), "controller": "absent"});
    testbed.file["thresholds"] = json!(["create_to_ready p50 < 1ns"]);
    let (_, report) = testbed.run("search", &["--from=20", "--step=1s", "--timeout=10s"], 3);
    let findings = report["findings"].to_string();
    assert_eq!(findings.matches("no valid series").count(), 1, "{findings}");
}

#[test]
fn compare_knows_the_direction_of_each_metric() {
    let mut testbed = Testbed::new();
    let controller = testbed.start_controller(Behaviour::GenerationInStatus);
    testbed.file["metrics"] = json!({"url": controller.metrics_url(), "controller": "widget"});
    let (_, report) = testbed.run("run", &[], 0);
    for (side, factor) in [("before", 1.0), ("after", 2.0)] {
        for run in 0..5 {
            let mut report = report.clone();
            report["run_id"] = json!(format!("{side}{run}"));
            for metric in report["metrics"].as_array_mut().unwrap() {
                let name = metric["name"].as_str().unwrap();
                if name.starts_with("controller_") || name == "reconcile_throughput" {
                    let noise = 1.0 + f64::from(run) / 1000.0;
                    metric["value"] = json!(metric["value"].as_f64().unwrap() * factor * noise);
                }
            }
            testbed
                .kperf
                .write(&format!("{side}/{run}.json"), &report.to_string());
        }
    }
    let output = testbed.kperf.run(&["compare", "before", "--", "after"]);
    let output = output.assert_exit_code(3);
    let (main, other) = output.stdout.split_once("Other metrics").unwrap();
    let (regressions, _) = other.split_once("  equivalent\n").unwrap();
    let (_, improvements) = main.split_once("  improvement\n").unwrap();
    let (improvements, _) = improvements.split_once("  equivalent\n").unwrap();
    for row in [
        "CPU per object",
        "requests per object",
        "peak memory",
        "mean queue wait",
    ] {
        assert!(regressions.contains(row), "{row}: {}", output.stdout);
    }
    assert!(
        improvements.contains("update throughput"),
        "{}",
        output.stdout
    );
}

#[test]
fn request_thresholds_of_a_step_cover_all_of_its_writes() {
    let mut testbed = Testbed::new();
    let _controller = testbed.start_controller(Behaviour::GenerationInStatus);
    testbed.file["thresholds"] = json!(["sent < 1"]);
    let (_, report) = testbed.run("search", &["--from=20", "--step=1s", "--timeout=1s"], 3);
    let message = finding(&report, "benchmark/failed").unwrap();
    assert!(message.contains("(measured 60"), "{message}");
}
