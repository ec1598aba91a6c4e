//! A launch that loses a worker, and is then interrupted.

use kperf_tests::report_assertions::{finding, metrics};

use super::{CANCELLED, DONE, IPERF3, Launch, results_with_status};
use crate::cluster;

#[test]
fn run_outlives_deleted_worker_and_ctrl_c_keeps_partial_results() {
    let Some(cluster) = cluster::restricted() else {
        return;
    };
    let launch = Launch::new(&cluster, 3);
    let mut launcher = launch.start(&IPERF3, &["--samples=20"]);
    launch.wait_for_orchestrator_log(&mut launcher, "[1/120]");
    let deleted = cluster.client().delete(&launch.path("pods/kperf-worker-2"));
    deleted.unwrap().error_for_status().unwrap();
    launch.wait_for_orchestrator_log(&mut launcher, "worker kperf-worker-2 disconnected");
    let log_path = launch.path("pods/kperf-orchestrator/log");
    launcher.wait_until("a sample is measured without the worker", || {
        let log = cluster.client().get(&log_path).unwrap().text;
        let (_, rest) = log
            .split_once("worker kperf-worker-2 disconnected")
            .unwrap();
        rest.contains("bit/s").then_some(()).ok_or(log)
    });
    launcher.interrupt();
    let output = launcher.wait().assert_exit_code(130);
    launch.assert_cleaned_up();
    output.assert_stderr_contains(&["requesting partial results from the orchestrator"]);
    assert!(
        output.stdout.contains("bit/s (partial)"),
        "{}",
        output.stdout
    );

    let results = launch.results_file();
    assert_eq!(results["end"], "stopped");
    assert_eq!(results["lost"], serde_json::json!(["kperf-worker-2"]));
    let [done, cancelled] =
        [DONE, CANCELLED].map(|status| results_with_status(&results, status).len());
    // The task that the deletion interrupts may fail before the orchestrator notices the lost worker.
    assert!(done >= 1 && done + cancelled >= 119, "{results:#}");

    let report = launch.kperf.json("report.json");
    assert!(finding(&report, "network/worker-lost").is_some());
    let message = finding(&report, "network/cancelled").unwrap();
    assert!(
        message.starts_with(&format!("{cancelled} of 120 samples cancelled")),
        "{message}"
    );
    for error in metrics(&report, "network_error") {
        assert_ne!(error["labels"]["class"], "cancelled", "{error}");
    }
}
