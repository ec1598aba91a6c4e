//! Cleanup after a scenario is interrupted, killed or loses its stderr, and handling of existing node pools.

use std::process::Stdio;

use kperf_control_plane::Client;
use kperf_tests::{Kperf, Program, SimServer, kperf};

use super::{assert_clean, assert_no_pool};

/// Starts a scenario and waits until it reports progress.
#[track_caller]
fn at_work(kperf: &Kperf, sim: &SimServer) -> Program {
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
    scenario.until_says("background Jobs completed");
    scenario
}

/// After Ctrl-C, the partial result is written and the nodes are deleted.
#[test]
fn an_interrupted_scenario_leaves_nothing() {
    let kperf = kperf!();
    let sim = kperf.sim(&[]);
    let mut scenario = at_work(&kperf, &sim);
    scenario.interrupt();
    let ran = scenario.end().expect(130);
    let whole = kperf.json("result.json");
    assert!(whole["result"]["total"].as_u64().unwrap() > 0, "{whole:#}");
    assert_clean(&kperf, &sim, &ran);
}

/// SIGKILL prevents the run's own cleanup. `cleanup` lists and deletes the leftover objects, including the nodes and
/// their kwok controllers.
#[test]
fn a_killed_scenario_is_cleaned_up_after() {
    let kperf = kperf!();
    let sim = kperf.sim(&[]);
    let mut scenario = at_work(&kperf, &sim);
    scenario.kill();
    // The node controllers use the requested kwok image.
    let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
    let controllers = "/apis/apps/v1/namespaces/virtualnodes-kperf-io/statefulsets";
    let controllers = client.get(controllers).unwrap().text;
    assert!(
        controllers.contains("registry.example/kwok:1"),
        "{controllers}"
    );

    let cleanup = |words: &[&str]| {
        let head = ["cleanup", "--kubeconfig", sim.kubeconfig()];
        kperf.run(&[&head[..], words].concat()).expect(0)
    };
    let listed = cleanup(&["--list"]).stdout;
    let fields: Vec<&str> = listed.trim_end().split('\t').collect();
    let [run, _, left] = fields[..] else {
        panic!("{listed}")
    };
    let left: Vec<&str> = left.split(',').collect();
    assert_eq!(
        left,
        ["job1pod100", "nodepool/node10job1pod100"],
        "{}",
        scenario.said()
    );
    cleanup(&["--run", run]).says(&["deleted node pool node10job1pod100 with 10 nodes"]);
    kperf.assert_clean(sim.kubeconfig(), Some(run));
    assert_no_pool(&kperf, &sim);
}

/// As with `2>&1 | head -1`: messages are discarded, and the run continues.
#[test]
fn a_closed_stderr_ends_nothing() {
    let kperf = kperf!();
    let sim = kperf.sim(&[]);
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
    let _ = Program::spawn(command).end().expect(0);
    assert_eq!(kperf.json("result.json")["result"]["total"], 20);
    kperf.assert_clean(sim.kubeconfig(), None);
    assert_no_pool(&kperf, &sim);
}

/// A scenario does not take over nodes that it did not create.
#[test]
fn a_pool_of_that_name_is_somebodys() {
    let kperf = kperf!();
    let sim = kperf.sim(&[]);
    let pool = |words: &[&str]| {
        let head = ["vc", "nodepool", "--kubeconfig", sim.kubeconfig()];
        let _ = kperf.run(&[&head[..], words].concat()).expect(0);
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
        .expect(5)
        .says(&["already", "vc nodepool delete node10job1pod100"]);
    pool(&["delete", "node10job1pod100"]);
    assert_no_pool(&kperf, &sim);
}
