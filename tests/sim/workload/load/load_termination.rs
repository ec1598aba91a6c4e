//! Stopping a load with requests in flight or at extreme rates.

use kperf_tests::{
    Kperf, ProcessOutput, kperf, report_assertions::assert_matches_schema, send_signal,
};
use serde_json::json;

const BASE_COMMAND: &str = "run --plugin=stale_get --sim --server-metrics=off --output=json=r.json";

fn arguments(flags: &str) -> Vec<&str> {
    BASE_COMMAND.split(' ').chain(flags.split(' ')).collect()
}

fn run(kperf: &Kperf, flags: &str) -> ProcessOutput {
    kperf.run(&arguments(flags))
}

#[test]
fn load_waits_for_in_flight_requests_until_their_deadline() {
    let kperf = kperf!();
    let slow = "--rate=2 --client=4 --duration=1s --sim-faults=latency=13s";
    let _ = run(&kperf, slow).assert_exit_code(0);
    assert_eq!(kperf.json("r.json")["overall"]["succeeded"], 2);
    let _ = run(&kperf, &format!("{slow} --deadline=1s")).assert_exit_code(3);
    let errors = &kperf.json("r.json")["overall"]["errors"];
    assert_eq!(*errors, json!({"connection/request deadline exceeded": 2}));
}

#[test]
fn open_watches_close_when_duration_ends() {
    let kperf = kperf!();
    let watch = "run --plugin=watch --set=holdSeconds=3600 --sim --client=3 --duration=1s --deadline=0 --output=json=r.json";
    let _ = kperf
        .run(&watch.split(' ').collect::<Vec<_>>())
        .assert_exit_code(0);
    assert_eq!(kperf.json("r.json")["overall"]["succeeded"], 3);
}

#[test]
fn sigterm_aborts_draining_of_in_flight_requests() {
    let kperf = kperf!();
    let flags = "--rate=2 --client=4 --duration=1s --deadline=1h --sim-faults=latency=3600s";
    let mut load = kperf.start(&arguments(flags));
    load.wait_for_stderr_line("a progress line after the duration has elapsed", |line| {
        (3..10).any(|seconds| line.contains(&format!(" {seconds}s ")))
    });
    send_signal(load.id(), "TERM");
    let _ = load.wait().assert_exit_code(130);
    assert_eq!(kperf.json("r.json")["phases"][0]["counters"]["given_up"], 2);
}

#[test]
fn rejects_out_of_range_rate_and_duration() {
    let kperf = kperf!();
    for rate in ["1e18", "1e308", "1e-18", "5e-324"] {
        run(&kperf, &format!("--rate={rate} --total=10"))
            .assert_exit_code(2)
            .assert_stderr_contains(&["--rate", "1e15"]);
    }
    for (spec, key) in [
        ("rate: 1.0e+18", "rate"),
        ("duration: 9000000000000000000", "duration"),
    ] {
        let requests = "requests: [{shares: 1, plugin: stale_get}]";
        kperf.write(
            "p.yaml",
            &format!("version: 1\nspecs:\n- {{{spec}, {requests}}}\n"),
        );
        kperf
            .run(&["validate", "p.yaml"])
            .assert_exit_code(2)
            .assert_stderr_contains(&[&format!("specs[0].{key}")]);
    }
}

#[test]
fn load_at_extreme_rates_respects_total_and_duration() {
    let kperf = kperf!();
    for (flags, sent, exit_code) in [
        ("--rate=1e15 --total=10", Some(10), 0),
        (
            "--rate=1e15 --duration=1s --conns=2 --client=2 --shards=2",
            None,
            3,
        ),
        ("--rate=1e-9 --duration=1s", Some(1), 0),
    ] {
        let _ = run(&kperf, flags).assert_exit_code(exit_code);
        let report = kperf.json("r.json");
        assert_matches_schema(&report);
        let actual = report["overall"]["sent"].as_u64().unwrap();
        assert!(
            sent.map_or(actual > 0, |sent| sent == actual),
            "{flags}: {actual}"
        );
    }
}

#[test]
fn load_at_extreme_rates_can_be_interrupted() {
    let kperf = kperf!();
    for flags in ["--rate=1e15 --duration=1h", "--rate=1e-9 --total=100"] {
        let mut load = kperf.start_load(&arguments(flags));
        send_signal(load.id(), "TERM");
        let _ = load.wait();
        assert_eq!(kperf.json("r.json")["ended"], "interrupted", "{flags}");
    }
}
