//! Only the measured work counts: the totals, rates and costs of a report exclude whatever precedes it.

use std::time::{Duration, UNIX_EPOCH};

use kperf_tests::{kperf, metrics_endpoint::MetricsEndpoint, report_assertions::metric};
use serde_json::{Value, json};

use crate::workload::load::concurrent_loads::run;

fn seconds(value: &Value) -> f64 {
    value.as_f64().unwrap() / 1e9
}

fn phase<'a>(report: &'a Value, name: &str) -> &'a Value {
    let mut phases = report["phases"].as_array().unwrap().iter();
    phases.find(|phase| phase["name"] == name).unwrap()
}

fn manifest(kind: &str, name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name}})
}

#[test]
fn setup_is_outside_the_totals_of_a_benchmark_and_of_its_merge() {
    let kperf = kperf!();
    let endpoint = MetricsEndpoint::planted(1.0, 1);
    let file = json!({
        "operator": "test",
        "setup": [
            {"count": 20, "manifest": manifest("ConfigMap", "setup-$index")},
            {"count": 5, "manifest": manifest("ServiceAccount", "setup-$index")},
        ],
        "count": 3,
        "manifest": manifest("ConfigMap", "measured-$index"),
        "ready": {"field": "/metadata/uid"},
        "observe": [{"name": "x", "url": endpoint.url()}],
        "thresholds": ["sent == 6", "intended == 6", "sent == 25 in \"setup\""],
    });
    kperf.write("f.yaml", &file.to_string());
    let _ = run(&kperf, "run f.yaml --sim --output=json=r.json").assert_exit_code(0);
    let report = kperf.json("r.json");
    let cpu = metric(&report, "component_cpu_time", &[]).unwrap();
    for (name, count) in [
        ("component_cpu_per_object", 3.0),
        ("component_cpu_per_request", 6.0),
    ] {
        assert!(
            (metric(&report, name, &[]).unwrap() * count - cpu).abs() < 1e-9,
            "{name}"
        );
    }

    let series = report["series"].as_array().unwrap();
    let sent = Vec::from_iter(series.iter().map(|series| &series["sent"]));
    assert_eq!(sent, [3, 3, 5], "{series:?}");
    let on_setup = format!("--threshold=sent{{name={}}} == 5", series[2]["name"]);
    let _ = kperf
        .run(&["merge", "r.json", &on_setup, "--output=json=m.json"])
        .assert_exit_code(0);
    let merged = kperf.json("m.json");
    assert_eq!(merged["overall"]["sent"], 6);
    let rate = |report| metric(report, "achieved_rate", &[]).unwrap();
    assert!((rate(&merged) / rate(&report) - 1.0).abs() < 1e-6);
}

/// Returns the report of a closed and an open loop that hold watches, after a warm-up.
fn run_watch_loads() -> Value {
    let kperf = kperf!();
    let watch = |key: &str, value: u32| json!([{"shares": 1, "plugin": "watch", "config": {"version": "v1", "resource": "configmaps", key: value}}]);
    let profile = json!({"version": 1, "warmUp": 1, "loads": [
        {"name": "closed", "duration": 2, "client": 4, "requests": watch("watchers", 4)},
        {"name": "open", "rate": 10, "total": 4, "client": 4, "requests": watch("holdSeconds", 2)},
    ]});
    kperf.write("f.yaml", &profile.to_string());
    let _ = run(&kperf, "run f.yaml --sim --output=json=r.json").assert_exit_code(0);
    kperf.json("r.json")
}

#[test]
fn measured_period_excludes_the_warm_up() {
    let report = run_watch_loads();
    let (closed, open) = (phase(&report, "closed"), phase(&report, "open"));
    assert_eq!(seconds(&closed["length_ns"]), 2.0);
    assert_eq!(metric(closed, "achieved_rate", &[]), Some(2.0));
    let starts = [closed, open].map(|phase| phase["start_unix_us"].as_u64());
    assert_eq!(report["start_unix_us"].as_u64(), starts[0].min(starts[1]));
}

#[test]
fn held_watches_lengthen_an_open_loop_without_lowering_its_rate() {
    let report = run_watch_loads();
    let open = phase(&report, "open");
    let length = seconds(&open["length_ns"]);
    let sending = 4.0 / metric(open, "achieved_rate", &[]).unwrap();
    assert!(length >= 2.3 && sending < length - 1.0, "{open}");
}

#[test]
fn cached_sample_from_before_the_run_does_not_count() {
    let kperf = kperf!();
    let unix_ms = |age: Duration| (UNIX_EPOCH.elapsed().unwrap() - age).as_millis();
    let early_ms = unix_ms(Duration::from_secs(7));
    let endpoint = MetricsEndpoint::start(move |request| {
        let (cpu, memory, timestamp) = match request.index {
            0 | 1 => (0, 400, early_ms),
            _ => (100, 64, unix_ms(Duration::ZERO)),
        };
        format!(
            "process_cpu_seconds_total {cpu} {timestamp}\nprocess_resident_memory_bytes {memory} {timestamp}\n"
        )
    });
    let url = endpoint.url();
    let command = format!(
        "run --plugin=stale_get --set=name=node-1 --sim --rate=2 --total=6 --observe=x={url} --output=json=r.json"
    );
    let _ = run(&kperf, &command).assert_exit_code(0);
    let report = kperf.json("r.json");
    let peak = |name| metric(&report, name, &[("statistic", "max")]);
    assert_eq!(peak("component_memory"), Some(64.0));
    assert_eq!(peak("component_cpu").unwrap_or_default(), 0.0);
}

#[test]
fn incident_waits_for_a_baseline_that_ends_in_a_stall() {
    let kperf = kperf!();
    let requests = json!([{"request": {"path": "/api/v1/nodes"}}]);
    let file = json!({
        "incident": "stall",
        "periods": {"before": 8, "during": 8, "after": 8},
        "loads": [{"name": "reads", "rate": 5, "requests": requests}],
        "disruptions": [{"name": "more", "rate": 1, "requests": requests}],
    });
    kperf.write("f.yaml", &file.to_string());
    run(
        &kperf,
        "run f.yaml --sim --sim-faults=stall=8s@6s --output=json=r.json",
    );
    let report = kperf.json("r.json");
    let start = |part: &Value| part["start_unix_us"].as_f64().unwrap() / 1e6;
    let incident = start(&report) + metric(&report, "incident_begin", &[]).unwrap();
    let skew = start(phase(&report, "reads during")) - incident;
    assert!(skew.abs() < 2.0, "{skew}");
}
