//! Launches that are interrupted, or whose pods crash, are deleted or fail to start.

use kperf_tests::{Ran, kperf};

use super::{Launch, ORCHESTRATOR, count, keys};
use crate::{admin, processes::with_others};

#[test]
fn ctrl_c_keeps_what_was_measured_and_removes_everything() {
    let Some(world) = with_others() else { return };
    let kperf = kperf!();
    let space = "net-ctrl-c";
    let launch = Launch::iperf3(&world, kperf, space).with(&["--output", "json=r.json"]);
    let mut launcher = launch.start();
    world.until_said(&mut launcher, space, "[3/6]");
    launcher.interrupt();
    let Ran { stdout, stderr, .. } = launcher.end().expect(130);
    world.assert_gone(&launch.kperf, space);
    let results = launch.results();
    let (done, cancelled) = (count(&results, 4), count(&results, 7));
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
fn a_second_ctrl_c_gives_up_and_says_what_is_left() {
    let Some(world) = with_others() else { return };
    let kperf = kperf!();
    let space = "net-give-up";
    let launch = Launch::iperf3(&world, kperf, space);
    let mut launcher = launch.start();
    world.until_said(&mut launcher, space, "[1/6]");
    launcher.interrupt();
    // Wait until the first signal is handled: two pending signals would be merged into one.
    launcher.until_says("requesting partial results from the orchestrator");
    launcher.interrupt();
    let stderr = launcher.end().expect(130).stderr;
    assert!(stderr.contains("cleanup aborted"), "{stderr}");
    let namespace = world.get(&format!("/api/v1/namespaces/{space}"));
    let run = namespace["metadata"]["labels"]["kperf-host.io/run"].as_str();
    let admin = admin(&world.plane);
    let words = ["cleanup", "--run", run.unwrap(), "--kubeconfig", &admin];
    let _ = launch.kperf.run(&words).expect(0);
    world.assert_gone(&launch.kperf, space);
}

#[test]
fn an_orchestrator_that_dies_goes_on_where_it_was() {
    let Some(world) = with_others() else { return };
    let kperf = kperf!();
    let space = "net-restart";
    let launch = Launch::iperf3(&world, kperf, space);
    let mut launcher = launch.start();
    world.until_said(&mut launcher, space, "[3/6]");
    world.kubelet.crash(space, ORCHESTRATOR);
    let _ = launcher.end().expect(0);
    world.assert_gone(&launch.kperf, space);
    let results = launch.results();
    assert_eq!(count(&results, 4), 6, "{results:#}");
    let mut keys = keys(&results);
    keys.dedup();
    assert_eq!(keys.len(), 6);
    // The first two tasks each started only once, so they were not measured again.
    let log = world.log(space, ORCHESTRATOR);
    for first in ["[1/6]", "[2/6]"] {
        assert_eq!(log.matches(first).count(), 1, "{log}");
    }
    assert!(log.matches("3 of 3 workers").count() >= 2, "{log}");
}

#[test]
fn workers_that_die_come_back() {
    let Some(world) = with_others() else { return };
    let kperf = kperf!();
    let space = "net-crash";
    let launch = Launch::iperf3(&world, kperf, space).with(&["--samples", "2"]);
    let mut launcher = launch.start();
    world.until_said(&mut launcher, space, "[2/12]");
    world.kubelet.crash(space, "kperf-worker-1");
    world.until_said(&mut launcher, space, "worker kperf-worker-1 was lost");
    // If the worker was running a task, that task is lost too.
    let ran = launcher.end();
    assert!(matches!(ran.code, Some(0 | 1)), "{ran:?}");
    world.assert_gone(&launch.kperf, space);
    let results = launch.results();
    let (done, cancelled) = (count(&results, 4), count(&results, 7));
    assert!(
        done >= 10 && done + cancelled == 12,
        "{}\n{results:#}",
        ran.stderr
    );
    // The worker ran tasks again after it reconnected.
    let results = results["results"].as_array().unwrap();
    let later = results.iter().filter(|result| {
        let task = &result["task"];
        result["sample"] == 2 && task["client"]["worker"] == "kperf-worker-1"
    });
    assert_eq!(
        later.filter(|result| result["task"]["status"] == 4).count(),
        2
    );
}

#[test]
fn the_run_completes_without_a_worker_whose_pod_is_gone() {
    let Some(world) = with_others() else { return };
    let kperf = kperf!();
    let space = "net-gone";
    let launch = Launch::iperf3(&world, kperf, space).with(&["--timeout", "30s"]);
    let mut launcher = launch.start();
    world.until_said(&mut launcher, space, "[2/6]");
    let pod = format!("/api/v1/namespaces/{space}/pods/kperf-worker-2");
    world.client().delete(&pod).unwrap().success().unwrap();
    world.until_said(&mut launcher, space, "worker kperf-worker-2 was lost");
    let stderr = launcher.end().expect(1).stderr;
    world.assert_gone(&launch.kperf, space);
    let results = launch.results();
    assert_eq!(results["end"], "complete", "{results:#}");
    let (done, cancelled) = (count(&results, 4), count(&results, 7));
    assert!(done >= 2 && cancelled >= 1, "{results:#}");
    assert_eq!(done + cancelled, 6, "{results:#}");
    // All pairs without the deleted worker were measured.
    let others = results["results"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|result| {
            let task = &result["task"];
            let has = |end: &str| task[end]["worker"] == "kperf-worker-2";
            !has("client") && !has("server")
        });
    assert!(others.clone().all(|result| result["task"]["status"] == 4));
    assert_eq!(others.count(), 2);
    assert!(stderr.contains("lost workers: kperf-worker-2"), "{stderr}");
}

#[test]
fn pods_that_do_not_come_up_say_why() {
    let Some(world) = with_others() else { return };
    let kperf = kperf!();
    let space = "net-no-image";
    let launch = Launch::iperf3(&world, kperf, space).with(&[
        "--orch-image",
        "registry.example/kperf-host:1",
        "--timeout",
        "10s",
    ]);
    let mut launch = launch;
    for word in &mut launch.words {
        if word == "registry.example/kperf-host-worker:1" {
            *word = "registry.invalid/kperf-host-worker:1".to_owned();
        }
    }
    let stderr = launch.start().end().expect(1).stderr;
    assert!(stderr.contains("ErrImagePull"), "{stderr}");
    assert!(stderr.contains("kperf-worker-0"), "{stderr}");
    world.assert_gone(&launch.kperf, space);
}
