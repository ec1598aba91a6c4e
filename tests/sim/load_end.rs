//! Stopping a load with requests in flight or at extreme rates.

use kperf_tests::{Kperf, Ran, kperf, report::validate, signal};
use serde_json::json;

const GET: &str = "run --plugin=stale_get --sim --server-metrics=off --output=json=r.json";

fn arguments(flags: &str) -> Vec<&str> {
    GET.split(' ').chain(flags.split(' ')).collect()
}

fn run(kperf: &Kperf, flags: &str) -> Ran {
    kperf.run(&arguments(flags))
}

#[test]
fn requests_in_flight_have_until_their_deadline() {
    let kperf = kperf!();
    let slow = "--rate=2 --client=4 --duration=1s --sim-faults=latency=13s";
    let _ = run(&kperf, slow).expect(0);
    assert_eq!(kperf.json("r.json")["overall"]["succeeded"], 2);
    let _ = run(&kperf, &format!("{slow} --deadline=1s")).expect(3);
    let errors = &kperf.json("r.json")["overall"]["errors"];
    assert_eq!(*errors, json!({"connection/request deadline exceeded": 2}));
}

#[test]
fn held_watches_end_with_the_duration() {
    let kperf = kperf!();
    let watch = "run --plugin=watch --set=holdSeconds=3600 --sim --client=3 --duration=1s --deadline=0 --output=json=r.json";
    let _ = kperf.run(&watch.split(' ').collect::<Vec<_>>()).expect(0);
    assert_eq!(kperf.json("r.json")["overall"]["succeeded"], 3);
}

#[test]
fn signal_ends_the_wait_for_requests_in_flight() {
    let kperf = kperf!();
    let flags = "--rate=2 --client=4 --duration=1s --deadline=1h --sim-faults=latency=3600s";
    let mut load = kperf.start(&arguments(flags));
    load.until_line("a progress line after the duration has elapsed", |line| {
        line.contains(" 3s ")
    });
    signal(load.id(), "TERM");
    let _ = load.end().expect(3);
    assert_eq!(kperf.json("r.json")["phases"][0]["counters"]["given_up"], 2);
}

#[test]
fn rates_out_of_range_are_rejected() {
    let kperf = kperf!();
    for rate in ["1e18", "1e308", "1e-18", "5e-324"] {
        run(&kperf, &format!("--rate={rate} --total=10"))
            .expect(2)
            .says(&["--rate", "1e15"]);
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
            .expect(2)
            .says(&[&format!("specs[0].{key}")]);
    }
}

#[test]
fn extreme_rates_end_by_total_and_by_duration() {
    let kperf = kperf!();
    for (flags, sent) in [
        ("--rate=1e15 --total=10", Some(10)),
        (
            "--rate=1e15 --duration=1s --conns=2 --client=2 --shards=2",
            None,
        ),
        ("--rate=1e-9 --duration=1s", Some(1)),
    ] {
        let _ = run(&kperf, flags).expect(0);
        let report = kperf.json("r.json");
        validate(&report);
        let actual = report["overall"]["sent"].as_u64().unwrap();
        assert!(
            sent.map_or(actual > 0, |sent| sent == actual),
            "{flags}: {actual}"
        );
    }
}

#[test]
fn extreme_rates_can_be_interrupted() {
    let kperf = kperf!();
    for flags in ["--rate=1e15 --duration=1h", "--rate=1e-9 --total=100"] {
        let mut load = kperf.start_load(&arguments(flags));
        signal(load.id(), "TERM");
        let _ = load.end();
        assert_eq!(kperf.json("r.json")["ended"], "interrupted", "{flags}");
    }
}
