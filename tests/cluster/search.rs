//! Bottleneck detection of `search` against a real API server.

use std::{
    hint,
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::{Duration, Instant},
};

use kperf_control_plane::{ControlPlane, Options, Seed};
use kperf_tests::{kperf, report::metric};

/// A server that shares its CPU cores with other processes is saturated although its own CPU usage is low.
#[test]
fn other_work_on_the_cores_is_seen() {
    let kperf = kperf!();
    let seed = Seed {
        namespaces: 4,
        configmaps: 250,
        ..Seed::default()
    };
    let options = Options::api_server().own().seed(seed);
    let Some(plane) = ControlPlane::start_or_skip(options).unwrap() else {
        return;
    };
    let kubeconfig = super::admin(&plane);
    let words = [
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
    let (is_over, end) = (
        AtomicBool::new(false),
        Instant::now() + Duration::from_secs(300),
    );
    let ran = thread::scope(|scope| {
        for _ in 0..2 * thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while !is_over.load(Ordering::Relaxed) && Instant::now() < end {
                    hint::spin_loop();
                }
            });
        }
        let ran = kperf.run(&words);
        is_over.store(true, Ordering::Relaxed);
        ran
    });
    // Either the server or the load generator is starved of CPU.
    let is_seen = ["API server CPU", "shares its CPU cores with the server"]
        .iter()
        .any(|words| ran.stdout.contains(words));
    assert!(is_seen, "{}{}", ran.stdout, ran.stderr);
    let without_core = metric(&kperf.json("r.json"), "server_without_core", &[]);
    assert!(
        without_core.is_some_and(|threads| threads > 0.1),
        "{without_core:?}"
    );
}
