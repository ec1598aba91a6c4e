//! Launches whose containers crash, that lose a worker, or that are interrupted.

use kperf_tests::{
    ChildProcess,
    report_assertions::{finding, metrics},
};
use serde_json::{Value, json};

use super::{CANCELLED, DONE, FAILED, IPERF3, Launch, results_with_status};
use crate::{
    cluster::{self, containers::Container},
    polling::with_backoff,
};

/// The run has far more samples than the test needs, so it cannot end before the interruption.
#[test]
#[ignore = "needs the real-node fixture"]
fn run_survives_container_restarts_and_ctrl_c_keeps_partial_results_on_fixture() {
    let cluster = cluster::restricted();
    let launch = Launch::new(&cluster, 2);
    let mut launcher = launch.start(&IPERF3, &["--samples=60"]);
    launch.wait_for_orchestrator_log(&mut launcher, "[2/120]");
    assert_orchestrator_resumes(&launch, &mut launcher);
    assert_worker_registers_again(&launch, &mut launcher);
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
    assert_eq!(results["lost"], Value::Null);
    // The first task ended before the orchestrator's restart, so its result comes from the journal.
    let first = &results["results"][0];
    assert_eq!(first["sample"], 1, "{first:#}");
    assert_eq!(first["task"]["server"]["worker"], "kperf-worker-0");
    assert_eq!(first["task"]["status"], DONE, "{first:#}");
    let [done, failed, cancelled] =
        [DONE, FAILED, CANCELLED].map(|status| results_with_status(&results, status).len());
    assert_eq!(done + failed + cancelled, 120, "{results:#}");
    // The task that the worker's crash interrupts may fail before the orchestrator notices the lost worker.
    assert!(failed <= 1, "{results:#}");

    let report = launch.kperf.json("report.json");
    let message = finding(&report, "network/cancelled").unwrap();
    assert!(
        message.starts_with(&format!("{cancelled} of 120 samples cancelled")),
        "{message}"
    );
    for error in metrics(&report, "network_error") {
        assert_ne!(error["labels"]["class"], "cancelled", "{error}");
    }
}

/// Requires that the first task has ended.
fn assert_orchestrator_resumes(launch: &Launch<'_>, launcher: &mut ChildProcess) {
    crash(launch, launcher, "kperf-orchestrator");
    let log = launch.wait_for_orchestrator_log(launcher, "bit/s");
    assert!(log.contains("2 of 2 workers registered"), "{log}");
    assert!(!log.contains("[1/120]"), "a task was repeated: {log}");
}

/// Every task needs both workers, so a further sample shows that the worker has registered again.
fn assert_worker_registers_again(launch: &Launch<'_>, launcher: &mut ChildProcess) {
    crash(launch, launcher, "kperf-worker-1");
    launcher.wait_until(
        "a task starts and succeeds after the crash",
        with_backoff(|| {
            let log = launch.orchestrator_log();
            let is_measured = log
                .split_once("worker kperf-worker-1 disconnected")
                .and_then(|(_, rest)| rest.split_once("/120]"))
                .is_some_and(|(_, rest)| rest.contains("bit/s"));
            is_measured.then_some(()).ok_or(log)
        }),
    );
}

/// Kills the container of a pod, and waits until the kubelet has restarted it.
fn crash(launch: &Launch<'_>, launcher: &mut ChildProcess, pod: &str) {
    let path = launch.path(&format!("pods/{pod}"));
    Container::find(launch.cluster, &path).kill();
    launcher.wait_until(
        "the container has restarted",
        with_backoff(|| {
            let status = &launch.cluster.get(&path)["status"]["containerStatuses"][0];
            let has_restarted =
                status["restartCount"] == 1 && status["state"]["running"].is_object();
            has_restarted
                .then_some(())
                .ok_or_else(|| status.to_string())
        }),
    );
}

/// The worker has about 25 s to terminate before its last task would start. After that, only the eight tasks between the
/// other workers take time.
#[test]
#[ignore = "needs a cluster with real nodes"]
fn run_completes_without_deleted_worker() {
    const DELETED: &str = "kperf-worker-2";
    let cluster = cluster::restricted();
    let launch = Launch::new(&cluster, 3);
    // The orchestrator waits this long for the lost worker. The timeout also applies to the registration.
    let mut launcher = launch.start(&IPERF3, &["--samples=4", "--timeout=60s"]);
    launch.wait_for_orchestrator_log(&mut launcher, "[1/24]");
    let path = launch.path(&format!("pods/{DELETED}"));
    let deleted = cluster.client().delete(&path).unwrap();
    deleted.error_for_status().unwrap();
    let output = launcher.wait().assert_exit_code(1);
    launch.assert_cleaned_up();
    output.assert_stderr_contains(&[&format!("lost workers: {DELETED}")]);

    let results = launch.results_file();
    assert_eq!(results["end"], "complete");
    assert_eq!(results["lost"], json!([DELETED]));
    let [done, failed, cancelled] =
        [DONE, FAILED, CANCELLED].map(|status| results_with_status(&results, status));
    assert_eq!(done.len() + failed.len() + cancelled.len(), 24);
    let without_deleted_worker = done.iter().filter(|result| {
        let task = &result["task"];
        task["client"]["worker"] != DELETED && task["server"]["worker"] != DELETED
    });
    assert_eq!(without_deleted_worker.count(), 8, "{results:#}");
    // The task that the deletion interrupts may fail before the orchestrator notices the lost worker.
    assert!(failed.len() <= 1 && !cancelled.is_empty(), "{results:#}");
    for result in cancelled {
        assert_eq!(result["error"]["class"], "worker_lost", "{result:#}");
    }
    let report = launch.kperf.json("report.json");
    assert!(finding(&report, "network/worker-lost").is_some());
}
