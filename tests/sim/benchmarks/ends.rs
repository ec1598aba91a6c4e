//! Benchmarks that are interrupted, killed, or run with `--keep`.

use std::{os::fd::OwnedFd, process::Command, thread, time::Duration};

use kperf_control_plane::Client;
use kperf_tests::{
    Kperf, Program, SimServer, eventually, kperf,
    plugin::{hostile, scripted, watch_propagation},
    report::distribution,
    signal,
};
use nix::pty::openpty;
use serde_json::json;

/// Creates 400 ConfigMaps in two seconds, and deletes them in two more.
fn command(kperf: &Kperf, sim: &SimServer) -> Command {
    kperf.command(&[
        "run",
        "--plugin",
        watch_propagation().to_str().unwrap(),
        "--set",
        "objects=400",
        "--set",
        "ratePerSecond=200",
        "--set",
        "listRate=20",
        "--kubeconfig",
        sim.kubeconfig(),
    ])
}

fn start(kperf: &Kperf, sim: &SimServer) -> Program {
    Program::start(command(kperf, sim))
}

/// A point in the progress of a run.
#[derive(Clone, Copy, Debug)]
enum Moment {
    /// The run has printed its ID.
    Begun,
    /// This many of the run's ConfigMaps exist.
    Created(usize),
    /// This many of the run's ConfigMaps have been deleted.
    Deleted(usize),
}

impl Moment {
    /// Waits until the run reaches this checkpoint or ends.
    fn come(self, run: &mut Program, sim: &SimServer) {
        if matches!(self, Self::Begun) {
            run.until_line("the run ID", |line| line.starts_with("run r"));
            return;
        }
        let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
        let mut most = 0;
        eventually(&format!("{self:?}"), || {
            let list = "/api/v1/configmaps?labelSelector=watched%3Dtrue";
            let list = client.get(list).unwrap().json();
            let there = list["items"].as_array().map_or(0, Vec::len);
            most = most.max(there);
            let is_here = match self {
                Self::Begun => true,
                Self::Created(count) => there >= count,
                Self::Deleted(count) => there + count <= most,
            };
            let is_here = is_here || run.has_ended();
            is_here
                .then_some(())
                .ok_or(format!("{there} ConfigMaps exist, the peak was {most}"))
        });
    }
}

/// An interrupt at any point leaves no leftover objects.
#[test]
fn nothing_is_left_after_an_interrupt() {
    let kperf = kperf!();
    let sim = kperf.sim(&[]);
    // Before the handler is installed, the signal has the disposition inherited from the test runner. It either ends
    // the process or is ignored, as in a background job of a shell.
    let mut run = start(&kperf, &sim);
    run.interrupt();
    let code = run.end().code;
    assert!(matches!(code, Some(130 | 0) | None), "{code:?}");
    kperf.assert_clean(sim.kubeconfig(), None);
    for moment in [
        Moment::Begun,
        Moment::Created(1),
        Moment::Created(100),
        Moment::Created(250),
        Moment::Created(390),
        Moment::Deleted(1),
        Moment::Deleted(150),
        Moment::Deleted(300),
        Moment::Deleted(380),
    ] {
        let mut run = start(&kperf, &sim);
        moment.come(&mut run, &sim);
        run.interrupt();
        let ran = run.end();
        // The run may have finished before the signal.
        assert!(matches!(ran.code, Some(130 | 0)), "{moment:?}: {ran:?}");
        kperf.assert_clean(sim.kubeconfig(), None);
    }
}

/// Pod creation would take about two minutes. The run is interrupted after some pods have started.
#[test]
fn an_interrupt_keeps_the_times_of_pods() {
    let kperf = kperf!();
    let sim = kperf.sim(&["--objects", "nodes=20,pods=0"]);
    kperf.write(
        "job.yml",
        "global: {measurements: [{name: podLatency}]}\n\
         jobs:\n- {name: j, namespace: j, qps: 20, burst: 1, objects: [{objectTemplate: pod.yml, replicas: 2000}]}\n",
    );
    kperf.write(
        "pod.yml",
        "apiVersion: v1\nkind: Pod\nmetadata: {name: 'p-{{.Replica}}'}\nspec: {containers: [{name: c, image: i}]}\n",
    );
    let of_clusterloader2 = [
        "--plugin=pod_startup_latency",
        "--set=workload.pods=2000",
        "--set=workload.ratePerSecond=20",
    ];
    let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
    for (run, name) in [
        (&of_clusterloader2[..], "pod_startup"),
        (&["job.yml"], "pod_latency"),
    ] {
        let flags = ["--kubeconfig", sim.kubeconfig(), "--output=json=r.json"];
        let mut run = kperf.start(&[&["run"], run, &flags].concat());
        run.until("ten running pods", || {
            let list = "/api/v1/pods?fieldSelector=status.phase%3DRunning";
            let list = client.get(list).unwrap().json();
            let count = list["items"].as_array().map_or(0, Vec::len);
            (count >= 10).then_some(()).ok_or(count.to_string())
        });
        run.interrupt();
        let _ = run.end().expect(130);
        let report = kperf.json("r.json");
        let times = &distribution(&report, name)["times"];
        assert!(times["count"].as_u64().unwrap() >= 5, "{name}: {times}");
        if name == "pod_startup" {
            let phases = report["phases"].as_array().unwrap();
            let created = phases
                .iter()
                .find(|phase| phase["name"] == "[step: 02] create");
            let sent = created.and_then(|phase| phase["overall"]["sent"].as_u64());
            assert!(sent >= Some(10), "{phases:#?}");
        }
        kperf.assert_clean(sim.kubeconfig(), None);
    }
}

/// After a hangup, neither `tee` nor the terminal reads the output any more.
#[test]
fn a_closed_terminal_keeps_the_report_and_leaves_nothing() {
    let kperf = kperf!();
    let sim = kperf.sim(&[]);
    let (pipe, into_pipe) = std::io::pipe().unwrap();
    let terminal = openpty(None, None).unwrap();
    for (report, reader, writer) in [
        ("pipe.json", OwnedFd::from(pipe), OwnedFd::from(into_pipe)),
        ("terminal.json", terminal.master, terminal.slave),
    ] {
        // The tests may run under `nohup`, in which case the run would ignore SIGHUP.
        let run = command(&kperf, &sim);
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
        // Enough objects for 90 s, so that the run cannot finish before the signal on a busy machine.
        command
            .args(["--set", "objects=20000"])
            .args(["--output", &format!("json={report}")])
            .stdout(writer.try_clone().unwrap())
            .stderr(writer);
        let mut run = Program::spawn(command);
        Moment::Created(1).come(&mut run, &sim);
        drop(reader);
        // Both the shell and the kernel send SIGHUP.
        while !run.has_ended() {
            signal(run.id(), "HUP");
            thread::sleep(Duration::from_millis(50));
        }
        let _ = run.end().expect(130);
        assert_eq!(kperf.json(report)["ended"], "interrupted", "{report}");
        kperf.assert_clean(sim.kubeconfig(), None);
    }
}

#[test]
fn what_a_killed_run_leaves_is_found() {
    let kperf = kperf!();
    let sim = kperf.sim(&[]);
    for moment in [Moment::Created(1), Moment::Deleted(50)] {
        let mut run = start(&kperf, &sim);
        moment.come(&mut run, &sim);
        run.kill();
        let listed = kperf
            .run(&["cleanup", "--list", "--kubeconfig", sim.kubeconfig()])
            .expect(0);
        let run = listed.stdout.split('\t').next().unwrap().to_owned();
        assert!(run.starts_with('r'), "{moment:?}: {listed:?}");
        kperf
            .run(&["cleanup", "--run", &run, "--kubeconfig", sim.kubeconfig()])
            .expect(0)
            .says(&["deleted"]);
        kperf.assert_clean(sim.kubeconfig(), Some(&run));
    }
    // An invalid run ID must never become a label selector.
    for bad in ["", "a,b", "a b", "!x"] {
        let _ = kperf
            .run(&["cleanup", "--run", bad, "--kubeconfig", sim.kubeconfig()])
            .expect(2);
    }
}

#[test]
fn a_clean_up_that_is_cut_short_says_so() {
    let kperf = kperf!();
    let sim = kperf.sim(&[]);
    // The finalizer is never removed, so the cleanup continues until it times out.
    let held = json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "held", "namespace": "held-$RUN", "finalizers": ["example.com/held"]},
    });
    let steps = json!({"steps": [
        {"op": "namespace", "name": "held-$RUN"},
        {"op": "create", "object": held},
        {"op": "sleep", "ms": 600_000},
    ]});
    kperf.write("steps.json", &steps.to_string());
    let mut run = kperf.start(&[
        "run",
        "--plugin",
        scripted("benchmark").to_str().unwrap(),
        "--config",
        "steps.json",
        "--kubeconfig",
        sim.kubeconfig(),
    ]);
    let line = run.until_line("the run ID", |line| line.starts_with("run r"));
    let id = line.split([' ', ':']).nth(1).unwrap();
    let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
    let path = format!("/api/v1/namespaces/held-{id}/configmaps/held");
    let until = |run: &mut Program, field: &str| {
        run.until(field, || {
            let object = client.get(&path).unwrap().json();
            let is_there = object["metadata"][field].is_string();
            is_there.then_some(()).ok_or(object.to_string())
        });
    };
    until(&mut run, "uid");
    run.interrupt();
    until(&mut run, "deletionTimestamp");
    run.interrupt();
    run.until_says("aborting in-flight requests");
    run.interrupt();
    let ran = run.end().expect(130);
    let last = ran.stderr.lines().last().unwrap();
    assert!(
        last.contains(&format!("delete them with `kperf-host cleanup --run {id}`")),
        "{}",
        ran.stderr
    );
}

#[test]
fn a_deaf_benchmark_ends() {
    let kperf = kperf!();
    let sim = kperf.sim(&[]);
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
    run.until("the benchmark's Deployment", || {
        let list = client.get("/apis/apps/v1/deployments").unwrap().json();
        let items = list["items"].as_array();
        let is_there = items.is_some_and(|items| !items.is_empty());
        is_there.then_some(()).ok_or(list.to_string())
    });
    run.interrupt();
    let _ = run.end().expect(130);
    kperf.assert_clean(sim.kubeconfig(), None);
}

/// Runtimes of other languages implement sleep by waiting until their clock reaches the deadline.
#[test]
fn a_benchmark_may_sleep_by_its_clock() {
    let kperf = kperf!();
    let component = hostile("benchmark");
    let slept = kperf.run(&[
        "run",
        "--plugin",
        component.to_str().unwrap(),
        "--set=misbehave=sleep-by-clock",
        "--set=ms=100",
        "--sim",
    ]);
    let _ = slept.expect(0);
}

#[test]
fn what_is_kept_stays() {
    let kperf = kperf!();
    let component = hostile("benchmark");
    let sim = kperf.sim(&[]);
    let kept = kperf
        .run(&[
            "run",
            "--plugin",
            component.to_str().unwrap(),
            "--set",
            "misbehave=no",
            "--keep",
            "--kubeconfig",
            sim.kubeconfig(),
        ])
        .expect(0);
    let run = kept.run_id();
    let listed = kperf
        .run(&["cleanup", "--list", "--kubeconfig", sim.kubeconfig()])
        .expect(0);
    assert!(listed.stdout.starts_with(&run), "{listed:?}");
    let _ = kperf
        .run(&["cleanup", "--run", &run, "--kubeconfig", sim.kubeconfig()])
        .expect(0);
    kperf.assert_clean(sim.kubeconfig(), Some(&run));
}
