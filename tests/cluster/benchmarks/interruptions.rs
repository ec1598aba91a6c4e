//! Runs that are interrupted, are killed, or temporarily lose their API server.

use std::{
    thread,
    time::{Duration, Instant},
};

use kperf_control_plane::ControlPlane;
use kperf_tests::{
    ChildProcess, Kperf, kperf, plugin_build::watch_propagation, report_assertions::distribution,
};
use serde_json::Value;

use super::{
    assert_no_leftovers,
    kubevirt_density::{PHASES, column_values, density_args},
};
use crate::{admin_kubeconfig, kwok_cluster};

fn start(kperf: &Kperf, arguments: &[String]) -> ChildProcess {
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    kperf.start(&arguments)
}

const INSTANCES: &str = "/apis/kubevirt.io/v1/virtualmachineinstances?resourceVersion=0";

/// Waits until the list at `path` has at least `count` objects, or until the run has begun to delete them. The list is
/// complete only briefly, so a poll may miss that state.
#[track_caller]
fn wait_for_objects(run: &mut ChildProcess, plane: &ControlPlane, path: &str, count: usize) {
    let client = plane.client().unwrap();
    let mut peak = 0;
    run.wait_until(&format!("{path} lists at least {count} objects"), || {
        let list = client.get(path).map_err(|error| error.to_string())?.json();
        let listed = list["items"]
            .as_array()
            .ok_or_else(|| list.to_string())?
            .len();
        peak = peak.max(listed);
        (listed >= count || listed < peak)
            .then_some(())
            .ok_or(format!("found {listed}"))
    });
}

/// Returns the number of objects with a latency sample and the number without one.
fn sample_counts(distribution: &Value) -> (u64, u64) {
    let count = distribution["times"]["count"].as_u64().unwrap();
    (count, distribution["missing"].as_u64().unwrap())
}

#[test]
#[ignore = "needs a control plane"]
fn sigint_cleans_up_and_cleanup_command_deletes_leftovers_after_sigkill() {
    let plane = kwok_cluster::lock_exclusive();
    let kperf = kperf!();
    let kubeconfig = admin_kubeconfig(&plane);
    let arguments = density_args(&kperf, &kubeconfig);
    // Interrupt while the first instances are created, halfway, and while the last become ready or the first are
    // deleted.
    for count in [1, 50, 100] {
        let mut run = start(&kperf, &arguments);
        wait_for_objects(&mut run, &plane, INSTANCES, count);
        run.interrupt();
        let interrupted_at = Instant::now();
        let _ = run.wait().assert_exit_code(130);
        println!(
            "SIGINT at {count} instances: exited after {:?}",
            interrupted_at.elapsed()
        );
        assert_no_leftovers(&plane);
        kperf.assert_no_leftovers(&kubeconfig, None);
    }

    let mut run = start(&kperf, &arguments);
    wait_for_objects(&mut run, &plane, INSTANCES, 40);
    run.kill();
    let listed = kperf
        .run(&["cleanup", "--list", "--kubeconfig", &kubeconfig])
        .assert_exit_code(0);
    let run_id = listed.stdout.split('\t').next().unwrap().to_owned();
    assert!(run_id.starts_with('r'), "{listed:?}");
    let cleaned = kperf
        .run(&["cleanup", "--run", &run_id, "--kubeconfig", &kubeconfig])
        .assert_exit_code(0);
    println!("SIGKILL: {}", cleaned.stderr);
    cleaned.assert_stderr_contains(&["deleted", "virtualmachineinstances"]);
    assert_no_leftovers(&plane);
    kperf.assert_no_leftovers(&kubeconfig, Some(&run_id));
}

#[test]
#[ignore = "needs a control plane"]
fn latency_measurement_accounts_for_every_object_after_api_server_restart() {
    let mut plane = ControlPlane::start(kwok_cluster::options()).unwrap();
    let kperf = kperf!();
    let kubeconfig = admin_kubeconfig(&plane);
    let mut run = start(&kperf, &density_args(&kperf, &kubeconfig));
    // Kill the server when some instances are already running and others have not been created yet.
    let client = plane.client().unwrap();
    run.wait_until("at least 5 instances are running", || {
        let list = client
            .get(INSTANCES)
            .map_err(|error| error.to_string())?
            .json();
        let items = list["items"].as_array().cloned().unwrap_or_default();
        let running = items
            .iter()
            .filter(|instance| instance["status"]["phase"] == "Running")
            .count();
        (running >= 5)
            .then_some(())
            .ok_or(format!("{running} running"))
    });
    plane.kill_api_server().unwrap();
    let killed_at = Instant::now();
    thread::sleep(Duration::from_secs(1));
    plane.start_api_server().unwrap();
    println!("the API server was down for {:?}", killed_at.elapsed());
    let _ = run.wait().assert_exit_code(0);
    let report = kperf.json("r.json");

    // Every object was created once, passed through every phase, and was deleted.
    let created = &report["phases"][0]["overall"];
    assert_eq!(created["succeeded"], 100, "{created:#}");
    let table = &report["objects"][0];
    let milestone = |name: &str| {
        let milestones = table["milestones"].as_array().unwrap();
        milestones
            .iter()
            .find(|milestone| milestone["name"] == name)
            .unwrap()
    };
    for name in PHASES.into_iter().chain(["deleted"]) {
        let received = column_values(&milestone(name)["received_ns"]);
        assert_eq!(received.len(), 100, "{name}");
        assert!(received.iter().all(|ns| *ns > 0), "{name}");
    }
    // A phase that was first observed after the restart has no receive timestamp, and counts as missing.
    for phase in PHASES {
        let (count, missing) = sample_counts(distribution(&report, &format!("sent_to_{phase}")));
        println!("{phase}: {count} with a receive timestamp, {missing} without");
        assert_eq!(count + missing, 100, "{phase}");
        assert!(count > 0, "{phase}");
    }
    let metrics = report["metrics"].as_array().unwrap();
    let reconnects = metrics
        .iter()
        .find(|metric| metric["name"] == "watch_reconnects");
    assert!(
        reconnects.unwrap()["value"].as_f64() >= Some(1.0),
        "{metrics:#?}"
    );
    // Latencies computed from the objects' own timestamps do not depend on the watch.
    let end_to_end = distribution(&report, "created_to_running");
    assert_eq!(sample_counts(end_to_end), (100, 0));
    assert_no_leftovers(&plane);
    kperf.assert_no_leftovers(&kubeconfig, None);
}

/// Restarts the server while requests are in flight, so that their outcome is unknown. Covers both a killed server and
/// a graceful shutdown.
#[test]
#[ignore = "needs a control plane"]
fn api_server_restart_neither_loses_nor_duplicates_creates() {
    let mut plane = ControlPlane::start(kwok_cluster::options()).unwrap();
    let kperf = kperf!();
    let component = watch_propagation();
    let kubeconfig = admin_kubeconfig(&plane);
    for gracefully in [false, true] {
        let args = [
            "run",
            "--plugin",
            component.to_str().unwrap(),
            "--set",
            "objects=1000",
            "--set",
            "ratePerSecond=200",
            "--kubeconfig",
            &kubeconfig,
            "--output",
            "json=r.json",
        ];
        let mut run = start(&kperf, &args.map(str::to_owned));
        let created = "/api/v1/configmaps?labelSelector=watched%3Dtrue&resourceVersion=0";
        wait_for_objects(&mut run, &plane, created, 300);
        if gracefully {
            plane.stop_api_server().unwrap();
        } else {
            plane.kill_api_server().unwrap();
        }
        plane.start_api_server().unwrap();
        let output = run.wait();
        let report = kperf.json("r.json");
        for phase in report["phases"].as_array().unwrap() {
            println!("{}: {}", phase["name"], phase["overall"]["errors"]);
            assert_eq!(phase["overall"]["succeeded"], 1000, "{phase:#}");
        }
        let _ = output.assert_exit_code(0);
        let propagation = distribution(&report, "propagation");
        let (count, missing) = sample_counts(propagation);
        println!("{count} with a receive timestamp, {missing} without");
        assert_eq!(count + missing, 1000, "{propagation}");
        assert_no_leftovers(&plane);
        kperf.assert_no_leftovers(&kubeconfig, None);
    }
}
