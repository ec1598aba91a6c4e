//! Bottleneck detection of `search` against a real API server.

use std::{
    hint,
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::{Duration, Instant},
};

use kperf_control_plane::{ControlPlane, Options, Seed};
use kperf_tests::{kperf, report_assertions::metric};

/// A server that shares its CPU cores with other processes is saturated although its own CPU usage is low.
#[test]
#[ignore = "needs a control plane"]
fn detects_cpu_contention_as_bottleneck() {
    let kperf = kperf!();
    let seed = Seed {
        namespaces: 4,
        configmaps: 250,
        ..Seed::default()
    };
    let options = Options::api_server().dedicated().seed(seed);
    let plane = ControlPlane::start(options).unwrap();
    let kubeconfig = super::admin_kubeconfig(&plane);
    let args = [
        "search",
        "--plugin=quorum_list",
        "--set=resource=configmaps",
        "--from=4",
        "--precision=100",
        "--threshold=response p50 < 500ms",
        "--output=json=r.json",
        "--kubeconfig",
        &kubeconfig,
    ];
    let (is_finished, deadline) = (
        AtomicBool::new(false),
        Instant::now() + Duration::from_secs(300),
    );
    let output = thread::scope(|scope| {
        for _ in 0..2 * thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while !is_finished.load(Ordering::Relaxed) && Instant::now() < deadline {
                    hint::spin_loop();
                }
            });
        }
        let output = kperf.run(&args);
        is_finished.store(true, Ordering::Relaxed);
        output
    });
    // The server, etcd or the load generator is starved of CPU.
    let report = kperf.json("r.json");
    let conclusion = report["answer"]["message"].as_str().unwrap();
    for innocent in ["network", "webhook"] {
        let share = metric(&report, "latency_cause", &[("component", innocent)]);
        assert_eq!(share, None, "{conclusion}");
    }
    let is_detected = ["CPU cores", "waited for a CPU", "waiting for a CPU"]
        .iter()
        .any(|fragment| conclusion.contains(fragment));
    assert!(is_detected, "{}{}", output.stdout, output.stderr);
    let waiting_threads = metric(&report, "server_without_core", &[]);
    assert!(
        waiting_threads.is_some_and(|threads| threads > 0.1),
        "{waiting_threads:?}"
    );
}
