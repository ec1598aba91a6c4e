//! Launches that are interrupted, or whose pods crash, are deleted or fail to start.

use kperf_tests::{ProcessOutput, kperf};

use super::{Launch, ORCHESTRATOR, count_with_status, result_keys};
use crate::{admin_kubeconfig, local_pod_cluster::lock_shared};

#[test]
fn ctrl_c_saves_partial_results_and_cleans_up() {
    let Some(world) = lock_shared() else { return };
    let kperf = kperf!();
    let namespace = "net-ctrl-c";
    let launch = Launch::iperf3(&world, kperf, namespace).with_args(&["--output", "json=r.json"]);
    let mut launcher = launch.start();
    world.wait_for_orchestrator_log(&mut launcher, namespace, "[3/6]");
    launcher.interrupt();
    let ProcessOutput { stdout, stderr, .. } = launcher.wait().assert_exit_code(130);
    world.assert_cleaned_up(&launch.kperf, namespace);
    let results = launch.results();
    let (done, cancelled) = (
        count_with_status(&results, 4),
        count_with_status(&results, 7),
    );
    assert!(done >= 2, "{results:#}");
    assert_eq!(done + cancelled, 6, "{results:#}");
    assert_eq!(results["end"], "stopped");
    assert!(stdout.contains("bit/s"), "{stdout}");
    assert!(
        stderr.contains("requesting partial results from the orchestrator"),
        "{stderr}"
    );
    let report = launch.kperf.json("r.json");
    assert!(!report["metrics"].as_array().unwrap().is_empty());
}

#[test]
fn second_ctrl_c_aborts_cleanup() {
    let Some(world) = lock_shared() else { return };
    let kperf = kperf!();
    let namespace = "net-give-up";
    let launch = Launch::iperf3(&world, kperf, namespace);
    let mut launcher = launch.start();
    world.wait_for_orchestrator_log(&mut launcher, namespace, "[1/6]");
    launcher.interrupt();
    // Wait until the first signal is handled: two pending signals would be merged into one.
    launcher.wait_for_stderr("requesting partial results from the orchestrator");
    launcher.interrupt();
    let stderr = launcher.wait().assert_exit_code(130).stderr;
    assert!(stderr.contains("cleanup aborted"), "{stderr}");
    let namespace_object = world.get(&format!("/api/v1/namespaces/{namespace}"));
    let run_id = namespace_object["metadata"]["labels"]["kperf-host.io/run"].as_str();
    let kubeconfig = admin_kubeconfig(&world.plane);
    let args = [
        "cleanup",
        "--run",
        run_id.unwrap(),
        "--kubeconfig",
        &kubeconfig,
    ];
    let _ = launch.kperf.run(&args).assert_exit_code(0);
    world.assert_cleaned_up(&launch.kperf, namespace);
}

#[test]
fn orchestrator_resumes_after_crash() {
    let Some(world) = lock_shared() else { return };
    let kperf = kperf!();
    let namespace = "net-restart";
    let launch = Launch::iperf3(&world, kperf, namespace);
    let mut launcher = launch.start();
    world.wait_for_orchestrator_log(&mut launcher, namespace, "[3/6]");
    world.kubelet.crash(namespace, ORCHESTRATOR);
    let _ = launcher.wait().assert_exit_code(0);
    world.assert_cleaned_up(&launch.kperf, namespace);
    let results = launch.results();
    assert_eq!(count_with_status(&results, 4), 6, "{results:#}");
    let mut keys = result_keys(&results);
    keys.dedup();
    assert_eq!(keys.len(), 6);
    // The first two tasks each started only once, so they were not measured again.
    let log = world.log(namespace, ORCHESTRATOR);
    for progress in ["[1/6]", "[2/6]"] {
        assert_eq!(log.matches(progress).count(), 1, "{log}");
    }
    assert!(log.matches("3 of 3 workers").count() >= 2, "{log}");
}

#[test]
fn crashed_worker_reconnects_and_resumes() {
    let Some(world) = lock_shared() else { return };
    let kperf = kperf!();
    let namespace = "net-crash";
    let launch = Launch::iperf3(&world, kperf, namespace).with_args(&["--samples", "2"]);
    let mut launcher = launch.start();
    world.wait_for_orchestrator_log(&mut launcher, namespace, "[2/12]");
    world.kubelet.crash(namespace, "kperf-worker-1");
    world.wait_for_orchestrator_log(
        &mut launcher,
        namespace,
        "worker kperf-worker-1 disconnected",
    );
    // If the worker was running a task, that task is lost too.
    let output = launcher.wait();
    assert!(matches!(output.code, Some(0 | 1)), "{output:?}");
    world.assert_cleaned_up(&launch.kperf, namespace);
    let results = launch.results();
    let (done, cancelled) = (
        count_with_status(&results, 4),
        count_with_status(&results, 7),
    );
    assert!(
        done >= 10 && done + cancelled == 12,
        "{}\n{results:#}",
        output.stderr
    );
    // The worker ran tasks again after it reconnected.
    let results = results["results"].as_array().unwrap();
    let second_samples = results.iter().filter(|result| {
        let task = &result["task"];
        result["sample"] == 2 && task["client"]["worker"] == "kperf-worker-1"
    });
    assert_eq!(
        second_samples
            .filter(|result| result["task"]["status"] == 4)
            .count(),
        2
    );
}

#[test]
fn run_completes_after_worker_pod_is_deleted() {
    let Some(world) = lock_shared() else { return };
    let kperf = kperf!();
    let namespace = "net-gone";
    let launch = Launch::iperf3(&world, kperf, namespace).with_args(&["--timeout", "30s"]);
    let mut launcher = launch.start();
    world.wait_for_orchestrator_log(&mut launcher, namespace, "[2/6]");
    let pod = format!("/api/v1/namespaces/{namespace}/pods/kperf-worker-2");
    world
        .client()
        .delete(&pod)
        .unwrap()
        .error_for_status()
        .unwrap();
    world.wait_for_orchestrator_log(
        &mut launcher,
        namespace,
        "worker kperf-worker-2 disconnected",
    );
    let stderr = launcher.wait().assert_exit_code(1).stderr;
    world.assert_cleaned_up(&launch.kperf, namespace);
    let results = launch.results();
    assert_eq!(results["end"], "complete", "{results:#}");
    let (done, cancelled) = (
        count_with_status(&results, 4),
        count_with_status(&results, 7),
    );
    assert!(done >= 2 && cancelled >= 1, "{results:#}");
    assert_eq!(done + cancelled, 6, "{results:#}");
    // All pairs without the deleted worker were measured.
    let others = results["results"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|result| {
            let task = &result["task"];
            let is_deleted_worker = |role: &str| task[role]["worker"] == "kperf-worker-2";
            !is_deleted_worker("client") && !is_deleted_worker("server")
        });
    assert!(others.clone().all(|result| result["task"]["status"] == 4));
    assert_eq!(others.count(), 2);
    assert!(stderr.contains("lost workers: kperf-worker-2"), "{stderr}");
}

#[test]
fn reports_image_pull_error_of_worker_pods() {
    let Some(world) = lock_shared() else { return };
    let kperf = kperf!();
    let namespace = "net-no-image";
    let launch = Launch::iperf3(&world, kperf, namespace).with_args(&[
        "--orch-image",
        "registry.example/kperf-host:1",
        "--timeout",
        "10s",
    ]);
    let mut launch = launch;
    for arg in &mut launch.args {
        if arg == "registry.example/kperf-host-worker:1" {
            *arg = "registry.invalid/kperf-host-worker:1".to_owned();
        }
    }
    let stderr = launch.start().wait().assert_exit_code(1).stderr;
    assert!(stderr.contains("ErrImagePull"), "{stderr}");
    assert!(stderr.contains("kperf-worker-0"), "{stderr}");
    world.assert_cleaned_up(&launch.kperf, namespace);
}
