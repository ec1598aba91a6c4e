//! The clocks that a benchmark reads through its language's standard library.

use std::time::UNIX_EPOCH;

use kperf_control_plane::Client;
use kperf_tests::{ChildProcess, Kperf, kperf, plugin_build::hostile, report_assertions::metric};

fn start(kperf: &Kperf, flags: &[&str]) -> ChildProcess {
    let plugin = format!("--plugin={}", hostile("benchmark").display());
    kperf.start(&[&["run", &plugin, "--output=json=r.json"], flags].concat())
}

fn unix_time() -> f64 {
    UNIX_EPOCH.elapsed().unwrap().as_secs_f64()
}

#[test]
fn clocks_show_the_real_time() {
    let kperf = kperf!();
    for (threshold, code) in [("elapsed < 200ms", 3), ("elapsed < 1h", 0)] {
        let threshold = format!("--threshold={threshold}");
        let flags = ["--set=misbehave=read-clocks", "--set=ms=300", "--sim"];
        let started = unix_time();
        let mut run = start(&kperf, &[&flags[..], &[&threshold]].concat());
        let output = run.wait().assert_exit_code(code);
        let (ended, report) = (unix_time(), kperf.json("r.json"));
        let value = |name| metric(&report, name, &[]).unwrap();
        assert!(
            (0.3..ended - started).contains(&value("elapsed")),
            "{output:?}"
        );
        assert!((started..ended).contains(&value("unix_time")), "{output:?}");
    }
}

#[test]
fn interrupt_during_a_sleep_keeps_the_results_and_cleans_up() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let flags = [
        "--set=misbehave=sleep-by-clock",
        "--set=ms=86400000",
        "--kubeconfig",
        sim.kubeconfig(),
    ];
    let mut run = start(&kperf, &flags);
    let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
    run.wait_until("the plugin's last write", || {
        let list = "/apis/apps/v1/deployments?fieldSelector=metadata.name%3Dd";
        let list = client.get(list).unwrap().json();
        list["items"].get(0).map(drop).ok_or(list.to_string())
    });
    run.interrupt();
    let output = run.wait().assert_exit_code(130);
    assert_eq!(
        metric(&kperf.json("r.json"), "before", &[]),
        Some(1.0),
        "{output:?}"
    );
    kperf.assert_no_leftovers(sim.kubeconfig(), None);
}
