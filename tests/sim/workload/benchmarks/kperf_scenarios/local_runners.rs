//! Scenarios whose load comes from local runner processes.

use kperf_tests::kperf;
use serde_json::{Value, json};

use super::bench;

/// Each local runner sends the whole profile. The kperf-format result and the report combine all runners into one load.
#[test]
fn merges_local_runners_into_one_result() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let run = bench(
        &kperf,
        &sim,
        "node10_job1_pod100",
        &["--local", "--runners", "3", "--total", "40", "--pods", "20"],
    );
    assert_eq!(run.request_counts(), (120, 0));
    assert_eq!(run.result["loadSpec"]["count"], 3);
    let runners = &run.result["info"]["runners"][0];
    assert_eq!(
        (&runners["place"], &runners["count"], &runners["reported"]),
        (&json!("local"), &json!(3), &json!(3))
    );
    assert!(runners["startSkewSeconds"].is_number(), "{runners}");
    assert_eq!(run.sent("load"), 120);
    let metrics = run.report["metrics"].as_array().unwrap();
    let sent_per_runner: Vec<&Value> = metrics
        .iter()
        .filter(|metric| metric["name"] == "runner_sent")
        .map(|metric| &metric["value"])
        .collect();
    assert_eq!(sent_per_runner, [&json!(40.0); 3]);
    let series = run.report["phases"][0]["series"].as_array().unwrap();
    let counted: u64 = series
        .iter()
        .map(|series| series["response_time"]["count"].as_u64().unwrap())
        .sum();
    assert_eq!(
        counted, 120,
        "the histograms must include the latencies of all runners"
    );
    assert!(run.metric("jobs_completed") >= 1.0);
}

/// The plugin chooses the number of runners, but the host limits the number of local processes.
#[test]
fn rejects_more_than_64_local_runners() {
    let kperf = kperf!();
    kperf
        .run(&[
            "bench",
            "list_configmaps",
            "--sim",
            "--local",
            "--configmap-amount",
            "5",
            "--runners",
            "65",
        ])
        .assert_exit_code(5)
        .assert_stderr_contains(&["65 concurrent local runner processes exceed the limit of 64"]);
}
