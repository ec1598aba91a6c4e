//! Load tests while the API server is unreachable or stalled.

use std::{
    thread,
    time::{Duration, Instant},
};

use kperf_control_plane::{ControlPlane, Options, Seed};
use kperf_tests::kperf;
use serde_json::Value;

use super::{counter, error_counts, path_str, run_args};

fn overall_count(report: &Value, name: &str) -> u64 {
    report["overall"][name].as_u64().expect("a number")
}

/// Asserts that every scheduled arrival was sent or dropped, and that every sent request succeeded or failed.
#[track_caller]
fn assert_all_arrivals_counted(report: &Value, arrivals: u64) {
    let (sent, dropped) = (overall_count(report, "sent"), counter(report, "dropped"));
    assert_eq!(counter(report, "intended"), arrivals, "{report:#}");
    assert_eq!(sent + dropped, arrivals, "{report:#}");
    let completed = overall_count(report, "succeeded") + overall_count(report, "failed");
    assert_eq!(completed, sent, "{report:#}");
    assert!(counter(report, "late") <= sent, "{report:#}");
}

#[test]
#[ignore = "needs a control plane"]
fn every_scheduled_request_is_counted_across_api_server_restart() {
    const RATE: u64 = 50;
    let kperf = kperf!();
    let options = Options::api_server().dedicated();
    let started = Instant::now();
    let mut plane = ControlPlane::start(options).unwrap();
    // The load must outlast the restart, which takes about as long as the first start.
    let duration = Duration::from_secs((2 * started.elapsed().as_secs()).max(25));
    let kubeconfig = plane.kubeconfig();
    let flags = format!("--rate {RATE} --duration {duration:?} --conns 2 --client 8");
    let mut load = kperf.start_load(&run_args(
        "quorum_list version=v1 resource=namespaces",
        &["--kubeconfig", path_str(&kubeconfig)],
        &flags,
    ));
    let killed_at = Instant::now();
    plane.kill_api_server().unwrap();
    thread::sleep(Duration::from_secs(1));
    plane.start_api_server().unwrap();
    let downtime = killed_at.elapsed();
    let _ = load.wait().assert_exit_code(3);
    let report = kperf.json("r.json");
    assert_all_arrivals_counted(&report, RATE * duration.as_secs());
    assert!(overall_count(&report, "failed") > 0, "{report:#}");
    // The load runs before and after the outage. At least half of the requests scheduled while the server was up must
    // succeed.
    let uptime = duration.saturating_sub(downtime);
    assert!(
        overall_count(&report, "succeeded") >= RATE * uptime.as_secs() / 2,
        "down for {downtime:?}: {report:#}"
    );
    for (key, _) in error_counts(&report) {
        // A server that is starting may also reject requests or not yet recognise the user.
        let is_expected = ["connection/", "http/"]
            .iter()
            .any(|class| key.starts_with(class));
        assert!(is_expected, "{key}");
    }
    assert!(counter(&report, "redials") >= 2, "{report:#}");
}

#[test]
#[ignore = "needs a control plane"]
fn paused_etcd_increases_max_latency() {
    let kperf = kperf!();
    // After the pause, concurrent writes of a single object would conflict, and the server would keep retrying them.
    let seed = Seed {
        namespaces: 1,
        configmaps: 100,
        ..Seed::default()
    };
    let plane = ControlPlane::start(Options::api_server().dedicated().seed(seed)).unwrap();
    let kubeconfig = plane.kubeconfig();
    let mut load = kperf.start_load(&run_args(
        "put version=v1 resource=configmaps namespace=ns-0 name=cm keySpaceSize=100 payloadSize=16",
        &["--kubeconfig", path_str(&kubeconfig)],
        "--rate 20 --total 160 --conns 2 --client 160 --yes",
    ));
    plane.pause_etcd().unwrap();
    thread::sleep(Duration::from_secs(2));
    plane.resume_etcd().unwrap();
    let _ = load.wait().assert_exit_code(0);
    let report = kperf.json("r.json");
    assert_all_arrivals_counted(&report, 160);
    // There is a client for every request, however slow the server is.
    assert_eq!(overall_count(&report, "sent"), 160, "{report:#}");
    let max_ns = report["overall"]["service_time"]["percentiles_ns"]["p100"]
        .as_u64()
        .unwrap();
    assert!(max_ns > 1_500_000_000, "{report:#}");
}
