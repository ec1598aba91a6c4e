//! Runs that are interrupted, are killed, or temporarily lose their API server.

use std::{
    thread,
    time::{Duration, Instant},
};

use kperf_control_plane::ControlPlane;
use kperf_tests::{Kperf, Program, kperf, plugin::watch_propagation, report::distribution};
use serde_json::Value;

use super::{
    assert_nothing_labelled,
    density::{PHASES, arguments, numbers},
};
use crate::{admin, played};

fn start(kperf: &Kperf, arguments: &[String]) -> Program {
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    kperf.start(&arguments)
}

const INSTANCES: &str = "/apis/kubevirt.io/v1/virtualmachineinstances?resourceVersion=0";

/// Waits until the list at `path` has at least `count` objects.
#[track_caller]
fn until(run: &mut Program, plane: &ControlPlane, list: &str, count: usize) {
    let client = plane.client().unwrap();
    run.until(&format!("{list} lists at least {count} objects"), || {
        let list = client.get(list).map_err(|why| why.to_string())?.json();
        let there = list["items"].as_array().map_or(0, Vec::len);
        (there >= count)
            .then_some(())
            .ok_or(format!("found {there}"))
    });
}

/// Returns the number of objects with a latency sample and the number without one.
fn counts(distribution: &Value) -> (u64, u64) {
    let count = distribution["times"]["count"].as_u64().unwrap();
    (count, distribution["missing"].as_u64().unwrap())
}

#[test]
fn nothing_is_left_after_a_signal() {
    let Some(plane) = played::alone() else {
        return;
    };
    let kperf = kperf!();
    let kubeconfig = admin(&plane);
    let arguments = arguments(&kperf, &kubeconfig);
    // Interrupt while the first instances are created, halfway, and while the last become ready or the first are
    // deleted.
    for count in [1, 50, 100] {
        let mut run = start(&kperf, &arguments);
        until(&mut run, &plane, INSTANCES, count);
        run.interrupt();
        let told = Instant::now();
        let _ = run.end().expect(130);
        println!(
            "SIGINT at {count} instances: exited after {:?}",
            told.elapsed()
        );
        assert_nothing_labelled(&plane);
        kperf.assert_clean(&kubeconfig, None);
    }

    let mut run = start(&kperf, &arguments);
    until(&mut run, &plane, INSTANCES, 40);
    run.kill();
    let listed = kperf
        .run(&["cleanup", "--list", "--kubeconfig", &kubeconfig])
        .expect(0);
    let run = listed.stdout.split('\t').next().unwrap().to_owned();
    assert!(run.starts_with('r'), "{listed:?}");
    let cleaned = kperf
        .run(&["cleanup", "--run", &run, "--kubeconfig", &kubeconfig])
        .expect(0);
    println!("SIGKILL: {}", cleaned.stderr);
    cleaned.says(&["deleted", "virtualmachineinstances"]);
    assert_nothing_labelled(&plane);
    kperf.assert_clean(&kubeconfig, Some(&run));
}

#[test]
fn a_restart_of_the_server_loses_no_object() {
    let Some(mut plane) = ControlPlane::start_or_skip(played::options()).unwrap() else {
        return;
    };
    let kperf = kperf!();
    let kubeconfig = admin(&plane);
    let mut run = start(&kperf, &arguments(&kperf, &kubeconfig));
    // Kill the server when some instances are already running and others have not been created yet.
    let client = plane.client().unwrap();
    run.until("at least 5 instances are running", || {
        let list = client.get(INSTANCES).map_err(|why| why.to_string())?.json();
        let items = list["items"].as_array().cloned().unwrap_or_default();
        let running = items
            .iter()
            .filter(|one| one["status"]["phase"] == "Running");
        let running = running.count();
        (running >= 5)
            .then_some(())
            .ok_or(format!("{running} running"))
    });
    plane.kill_api_server().unwrap();
    let killed = Instant::now();
    thread::sleep(Duration::from_secs(1));
    plane.start_api_server().unwrap();
    println!("the API server was down for {:?}", killed.elapsed());
    let _ = run.end().expect(0);
    let report = kperf.json("r.json");

    // Every object was created once, passed through every phase, and was deleted.
    let created = &report["phases"][0]["overall"];
    assert_eq!(created["succeeded"], 100, "{created:#}");
    let table = &report["objects"][0];
    let milestone = |name: &str| {
        let milestones = table["milestones"].as_array().unwrap();
        milestones.iter().find(|m| m["name"] == name).unwrap()
    };
    for name in PHASES.into_iter().chain(["deleted"]) {
        let received = numbers(&milestone(name)["received_ns"]);
        assert_eq!(received.len(), 100, "{name}");
        assert!(received.iter().all(|ns| *ns > 0), "{name}");
    }
    // A phase that was first observed after the restart has no receive timestamp, and counts as missing.
    for phase in PHASES {
        let (count, missing) = counts(distribution(&report, &format!("sent_to_{phase}")));
        println!("{phase}: {count} with a receive timestamp, {missing} without");
        assert_eq!(count + missing, 100, "{phase}");
        assert!(count > 0, "{phase}");
    }
    let metrics = report["metrics"].as_array().unwrap();
    let reconnects = metrics.iter().find(|m| m["name"] == "watch_reconnects");
    assert!(
        reconnects.unwrap()["value"].as_f64() >= Some(1.0),
        "{metrics:#?}"
    );
    // Latencies computed from the objects' own timestamps do not depend on the watch.
    let whole = distribution(&report, "created_to_running");
    assert_eq!(counts(whole), (100, 0));
    assert_nothing_labelled(&plane);
    kperf.assert_clean(&kubeconfig, None);
}

/// Restarts the server while requests are in flight, so that their outcome is unknown. Covers both a killed server and
/// a graceful shutdown.
#[test]
fn no_creation_is_lost_or_made_twice() {
    let Some(mut plane) = ControlPlane::start_or_skip(played::options()).unwrap() else {
        return;
    };
    let kperf = kperf!();
    let component = watch_propagation();
    let kubeconfig = admin(&plane);
    for gracefully in [false, true] {
        let words = [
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
        let mut run = start(&kperf, &words.map(str::to_owned));
        let created = "/api/v1/configmaps?labelSelector=watched%3Dtrue&resourceVersion=0";
        until(&mut run, &plane, created, 300);
        if gracefully {
            plane.stop_api_server().unwrap();
        } else {
            plane.kill_api_server().unwrap();
        }
        plane.start_api_server().unwrap();
        let ran = run.end();
        let report = kperf.json("r.json");
        for phase in report["phases"].as_array().unwrap() {
            println!("{}: {}", phase["name"], phase["overall"]["errors"]);
            assert_eq!(phase["overall"]["succeeded"], 1000, "{phase:#}");
        }
        let _ = ran.expect(0);
        let propagation = distribution(&report, "propagation");
        let (count, missing) = counts(propagation);
        println!("{count} with a receive timestamp, {missing} without");
        assert_eq!(count + missing, 1000, "{propagation}");
        assert_nothing_labelled(&plane);
        kperf.assert_clean(&kubeconfig, None);
    }
}
