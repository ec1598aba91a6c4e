//! Cleanup after a scenario is interrupted, killed or loses its stderr, and handling of existing node pools.

use std::process::Stdio;

use kperf_control_plane::Client;
use kperf_tests::{ChildProcess, Kperf, SimServer, kperf};

use super::{assert_clean, assert_no_pool};

/// Starts a scenario and waits until it reports progress.
#[track_caller]
fn start_scenario(kperf: &Kperf, sim: &SimServer) -> ChildProcess {
    let mut scenario = kperf.start(&[
        "bench",
        "node10_job1_pod100",
        "--kubeconfig",
        sim.kubeconfig(),
        "--total",
        "100000",
        "--kwok-image=registry.example/kwok:1",
        "--result",
        "result.json",
    ]);
    scenario.wait_for_stderr("background Jobs completed");
    scenario
}

/// After Ctrl-C, the partial result is written and the nodes are deleted.
#[test]
fn interrupted_scenario_writes_result_and_cleans_up() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let mut scenario = start_scenario(&kperf, &sim);
    scenario.interrupt();
    let output = scenario.wait().assert_exit_code(130);
    let document = kperf.json("result.json");
    assert!(
        document["result"]["total"].as_u64().unwrap() > 0,
        "{document:#}"
    );
    assert_clean(&kperf, &sim, &output);
}

/// SIGKILL prevents the run's own cleanup. `cleanup` lists and deletes the leftover objects, including the nodes and
/// their kwok controllers.
#[test]
fn cleanup_deletes_leftovers_of_killed_scenario() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let mut scenario = start_scenario(&kperf, &sim);
    scenario.kill();
    // The node controllers use the requested kwok image.
    let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
    let controllers = "/apis/apps/v1/namespaces/virtualnodes-kperf-io/statefulsets";
    let controllers = client.get(controllers).unwrap().text;
    assert!(
        controllers.contains("registry.example/kwok:1"),
        "{controllers}"
    );

    let cleanup = |args: &[&str]| {
        let prefix = ["cleanup", "--kubeconfig", sim.kubeconfig()];
        kperf.run(&[&prefix[..], args].concat()).assert_exit_code(0)
    };
    let listed = cleanup(&["--list"]).stdout;
    let fields: Vec<&str> = listed.trim_end().split('\t').collect();
    let [run, _, leftovers] = fields[..] else {
        panic!("{listed}")
    };
    let leftovers: Vec<&str> = leftovers.split(',').collect();
    assert_eq!(
        leftovers,
        ["job1pod100", "nodepool/node10job1pod100"],
        "{}",
        scenario.stderr()
    );
    cleanup(&["--run", run])
        .assert_stderr_contains(&["deleted node pool node10job1pod100 with 10 nodes"]);
    kperf.assert_no_leftovers(sim.kubeconfig(), Some(run));
    assert_no_pool(&kperf, &sim);
}

/// As with `2>&1 | head -1`: messages are discarded, and the run continues.
#[test]
fn closed_stderr_does_not_abort_scenario() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let mut command = kperf.command(&[
        // Log output also goes to stderr.
        "-vv",
        "bench",
        "node10_job1_pod100",
        "--kubeconfig",
        sim.kubeconfig(),
        "--total",
        "20",
        "--result",
        "result.json",
    ]);
    // Close the read end of the pipe, so that every write fails.
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    command.stdout(Stdio::null()).stderr(writer);
    let _ = ChildProcess::spawn(command).wait().assert_exit_code(0);
    assert_eq!(kperf.json("result.json")["result"]["total"], 20);
    kperf.assert_no_leftovers(sim.kubeconfig(), None);
    assert_no_pool(&kperf, &sim);
}

/// A scenario does not take over nodes that it did not create.
#[test]
fn scenario_fails_if_node_pool_already_exists() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let pool = |args: &[&str]| {
        let prefix = ["vc", "nodepool", "--kubeconfig", sim.kubeconfig()];
        let _ = kperf.run(&[&prefix[..], args].concat()).assert_exit_code(0);
    };
    pool(&["add", "node10job1pod100", "--nodes", "2"]);
    kperf
        .run(&[
            "bench",
            "node10_job1_pod100",
            "--kubeconfig",
            sim.kubeconfig(),
            "--total",
            "10",
        ])
        .assert_exit_code(5)
        .assert_stderr_contains(&["already", "vc nodepool delete node10job1pod100"]);
    pool(&["delete", "node10job1pod100"]);
    assert_no_pool(&kperf, &sim);
}
