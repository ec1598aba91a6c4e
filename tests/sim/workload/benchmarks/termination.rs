//! Benchmarks that are interrupted or killed.

use std::{os::fd::OwnedFd, process::Command, thread, time::Duration};

use kperf_control_plane::Client;
use kperf_tests::{
    ChildProcess, Kperf, SimServer, eventually, kperf,
    plugin_build::{hostile, watch_propagation},
    report_assertions::distribution,
    send_signal,
};
use nix::pty::openpty;

/// Creates 400 ConfigMaps in two seconds, and deletes them in two more.
fn command(kperf: &Kperf, sim: &SimServer) -> Command {
    command_with_objects(kperf, sim, 400)
}

fn command_with_objects(kperf: &Kperf, sim: &SimServer, objects: u32) -> Command {
    kperf.command(&[
        "run",
        "--plugin",
        watch_propagation().to_str().unwrap(),
        "--set",
        &format!("objects={objects}"),
        "--set",
        "ratePerSecond=200",
        "--set",
        "listRate=20",
        "--kubeconfig",
        sim.kubeconfig(),
    ])
}

fn start(kperf: &Kperf, sim: &SimServer) -> ChildProcess {
    ChildProcess::start(command(kperf, sim))
}

/// A point in the progress of a run.
#[derive(Clone, Copy, Debug)]
enum Checkpoint {
    /// The run has printed its ID.
    Started,
    /// This many of the run's ConfigMaps exist.
    Created(usize),
    /// This many of the run's ConfigMaps have been deleted.
    Deleted(usize),
}

impl Checkpoint {
    /// Waits until the run reaches this checkpoint or ends.
    fn wait(self, run: &mut ChildProcess, sim: &SimServer) {
        if matches!(self, Self::Started) {
            run.wait_for_stderr_line("the run ID", |line| line.starts_with("run r"));
            return;
        }
        let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
        let mut peak = 0;
        eventually(&format!("{self:?}"), || {
            let list = "/api/v1/configmaps?labelSelector=watched%3Dtrue";
            let list = client.get(list).unwrap().json();
            let existing = list["items"].as_array().map_or(0, Vec::len);
            peak = peak.max(existing);
            let is_reached = match self {
                Self::Started => true,
                Self::Created(count) => existing >= count,
                Self::Deleted(count) => existing + count <= peak,
            };
            let is_reached = is_reached || run.has_exited();
            is_reached
                .then_some(())
                .ok_or(format!("{existing} ConfigMaps exist, the peak was {peak}"))
        });
    }
}

/// An interrupt at any point leaves no leftover objects.
#[test]
fn interrupt_at_any_point_cleans_up() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    // Before the handler is installed, the signal has the disposition inherited from the test runner. It either ends
    // the process or is ignored, as in a background job of a shell.
    let mut run = start(&kperf, &sim);
    run.interrupt();
    let code = run.wait().code;
    assert!(matches!(code, Some(130 | 0) | None), "{code:?}");
    kperf.assert_no_leftovers(sim.kubeconfig(), None);
    for checkpoint in [
        Checkpoint::Started,
        Checkpoint::Created(1),
        Checkpoint::Created(100),
        Checkpoint::Created(250),
        Checkpoint::Created(390),
        Checkpoint::Deleted(1),
        Checkpoint::Deleted(150),
        Checkpoint::Deleted(300),
        Checkpoint::Deleted(380),
    ] {
        let mut run = start(&kperf, &sim);
        checkpoint.wait(&mut run, &sim);
        run.interrupt();
        let output = run.wait();
        // The run may have finished before the signal.
        assert!(
            matches!(output.code, Some(130 | 0)),
            "{checkpoint:?}: {output:?}"
        );
        kperf.assert_no_leftovers(sim.kubeconfig(), None);
    }
}

/// Pod creation would take about two minutes. The run is interrupted after some pods have started.
#[test]
fn interrupt_preserves_pod_latencies() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "nodes=20,pods=0"]);
    kperf.write(
        "job.yml",
        "global: {measurements: [{name: podLatency}]}\n\
         jobs:\n- {name: j, namespace: j, qps: 20, burst: 1, objects: [{objectTemplate: pod.yml, replicas: 2000}]}\n",
    );
    kperf.write(
        "pod.yml",
        "apiVersion: v1\nkind: Pod\nmetadata: {name: 'p-{{.Replica}}'}\nspec: {containers: [{name: c, image: i}]}\n",
    );
    let clusterloader2_args = [
        "--plugin=pod_startup_latency",
        "--set=workload.pods=2000",
        "--set=workload.ratePerSecond=20",
    ];
    let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
    for (run, name) in [
        (&clusterloader2_args[..], "pod_startup"),
        (&["job.yml"], "pod_latency"),
    ] {
        let flags = ["--kubeconfig", sim.kubeconfig(), "--output=json=r.json"];
        let mut run = kperf.start(&[&["run"], run, &flags].concat());
        run.wait_until("ten running pods", || {
            let list = "/api/v1/pods?fieldSelector=status.phase%3DRunning";
            let list = client.get(list).unwrap().json();
            let count = list["items"].as_array().map_or(0, Vec::len);
            (count >= 10).then_some(()).ok_or(count.to_string())
        });
        run.interrupt();
        let _ = run.wait().assert_exit_code(130);
        let report = kperf.json("r.json");
        let latencies = &distribution(&report, name)["times"];
        assert!(
            latencies["count"].as_u64().unwrap() >= 5,
            "{name}: {latencies}"
        );
        if name == "pod_startup" {
            let phases = report["phases"].as_array().unwrap();
            let created = phases
                .iter()
                .find(|phase| phase["name"] == "[step: 02] create");
            let sent = created.and_then(|phase| phase["overall"]["sent"].as_u64());
            assert!(sent >= Some(10), "{phases:#?}");
        }
        kperf.assert_no_leftovers(sim.kubeconfig(), None);
    }
}

/// After a hangup, neither `tee` nor the terminal reads the output any more.
#[test]
fn sighup_saves_report_and_cleans_up() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let (pipe, into_pipe) = std::io::pipe().unwrap();
    let terminal = openpty(None, None).unwrap();
    for (report, reader, writer) in [
        ("pipe.json", OwnedFd::from(pipe), OwnedFd::from(into_pipe)),
        ("terminal.json", terminal.master, terminal.slave),
    ] {
        // Enough objects for 90 s, so that the run cannot finish before the signal on a busy machine.
        let run = command_with_objects(&kperf, &sim, 20_000);
        // The tests may run under `nohup`, in which case the run would ignore SIGHUP.
        let mut command = Command::new("env");
        command
            .arg("--default-signal=HUP")
            .arg(run.get_program())
            .args(run.get_args())
            .current_dir(kperf.dir());
        for (key, value) in run.get_envs() {
            match value {
                Some(value) => command.env(key, value),
                None => command.env_remove(key),
            };
        }

        command
            .args(["--output", &format!("json={report}")])
            .stdout(writer.try_clone().unwrap())
            .stderr(writer);
        let mut run = ChildProcess::spawn(command);
        Checkpoint::Created(1).wait(&mut run, &sim);
        drop(reader);
        // Both the shell and the kernel send SIGHUP.
        while !run.has_exited() {
            send_signal(run.id(), "HUP");
            thread::sleep(Duration::from_millis(50));
        }
        let _ = run.wait().assert_exit_code(130);
        assert_eq!(kperf.json(report)["ended"], "interrupted", "{report}");
        kperf.assert_no_leftovers(sim.kubeconfig(), None);
    }
}

#[test]
fn cleanup_deletes_leftovers_of_killed_run() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    for checkpoint in [Checkpoint::Created(1), Checkpoint::Deleted(50)] {
        let mut run = start(&kperf, &sim);
        checkpoint.wait(&mut run, &sim);
        run.kill();
        let listed = kperf
            .run(&["cleanup", "--list", "--kubeconfig", sim.kubeconfig()])
            .assert_exit_code(0);
        let run = listed.stdout.split('\t').next().unwrap().to_owned();
        assert!(run.starts_with('r'), "{checkpoint:?}: {listed:?}");
        kperf
            .run(&["cleanup", "--run", &run, "--kubeconfig", sim.kubeconfig()])
            .assert_exit_code(0)
            .assert_stderr_contains(&["deleted"]);
        kperf.assert_no_leftovers(sim.kubeconfig(), Some(&run));
    }
    // An invalid run ID must never become a label selector.
    for invalid_id in ["", "a,b", "a b", "!x"] {
        let _ = kperf
            .run(&[
                "cleanup",
                "--run",
                invalid_id,
                "--kubeconfig",
                sim.kubeconfig(),
            ])
            .assert_exit_code(2);
    }
}

#[test]
fn stops_benchmark_that_ignores_interrupt() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let mut run = kperf.start(&[
        "run",
        "--plugin",
        hostile("benchmark").to_str().unwrap(),
        "--set",
        "misbehave=deaf",
        "--kubeconfig",
        sim.kubeconfig(),
    ]);
    // The Deployment is the last object that the benchmark creates before it stops responding.
    let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
    run.wait_until("the benchmark's Deployment", || {
        let list = client.get("/apis/apps/v1/deployments").unwrap().json();
        let items = list["items"].as_array();
        let exists = items.is_some_and(|items| !items.is_empty());
        exists.then_some(()).ok_or(list.to_string())
    });
    run.interrupt();
    let _ = run.wait().assert_exit_code(130);
    kperf.assert_no_leftovers(sim.kubeconfig(), None);
}

/// Runtimes of other languages implement sleep by waiting until their clock reaches the deadline.
#[test]
fn benchmark_clock_advances_while_plugin_waits_for_deadline() {
    let kperf = kperf!();
    let component = hostile("benchmark");
    let output = kperf.run(&[
        "run",
        "--plugin",
        component.to_str().unwrap(),
        "--set=misbehave=sleep-by-clock",
        "--set=ms=100",
        "--sim",
    ]);
    let _ = output.assert_exit_code(0);
}
