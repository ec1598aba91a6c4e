//! A watch that stays open, but delivers nothing, neither passes a run nor fails its target.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::{Duration, Instant},
};

use kperf_control_plane::Client;
use kperf_tests::{
    Kperf, SimServer, kperf,
    report_assertions::{distribution, metric},
};
use serde_json::{Value, json};

use super::watches::{Fault, faulty_proxy};

const STALLED: Fault = Fault::Stall(0);
const HEALTHY: Fault = Fault::Stall(u64::MAX);

/// Runs a file through a proxy, and returns the report. Nothing is cleaned up, because cleanup watches too.
fn run(kperf: &Kperf, sim: &SimServer, fault: Fault, file: &Value) -> Value {
    let proxy = faulty_proxy(&sim.kubeconfig, fault);
    kperf.write("file.yaml", &file.to_string());
    let server = format!("--server=http://127.0.0.1:{}", proxy.port());
    let flags = ["--namespace=ns-0", "--keep", "--server-metrics=off"];
    let _ = kperf.run(&[&["run", "file.yaml", &server, "-o", "r.json"], &flags[..]].concat());
    kperf.json("r.json")
}

fn config_map() -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "map-$index"}})
}

#[test]
fn objects_time_out_only_if_a_list_confirms_it() {
    for (fault, ready, timeout, outcome, unfinished) in [
        (HEALTHY, "/metadata/uid", "1m", "passed", 0.0),
        (STALLED, "/metadata/uid", "1s", "no-answer", 0.0),
        (STALLED, "/data/never", "1s", "missed", 3.0),
    ] {
        for lifetime in [json!("0s"), Value::Null] {
            let kperf = kperf!();
            let sim = kperf.start_sim(&[]);
            let file = json!({
                "operator": "maps", "manifest": config_map(), "count": 3, "rate": 0, "client": 3,
                "lifetime": lifetime, "timeout": timeout, "ready": {"field": ready},
            });
            let report = run(&kperf, &sim, fault, &file);
            let case = format!("{fault:?} {ready} {lifetime}: {}", report["answer"]);
            assert_eq!(report["answer"]["outcome"], outcome, "{case}");
            let counted = metric(&report, "objects_unfinished", &[]);
            assert_eq!(counted, Some(unfinished), "{case}");
        }
    }
}

#[test]
fn idle_period_is_inconclusive_if_the_watch_missed_changes() {
    // The limit admits the event of the create, but not that of a patch.
    let stalled = Fault::Stall(2000);
    for (fault, thresholds, outcome) in [
        (stalled, &["idle_changes < 1"][..], "no-answer"),
        (HEALTHY, &["idle_changes < 1"], "missed"),
        (stalled, &[], "no-answer"),
        (HEALTHY, &[], "passed"),
    ] {
        let kperf = kperf!();
        let sim = kperf.start_sim(&[]);
        let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
        let file = json!({
            "operator": "idle", "manifest": config_map(), "count": 1, "ready": {"field": "/metadata/uid"},
            "idle": "2s", "timeout": "3s", "thresholds": thresholds,
        });
        let has_ended = AtomicBool::new(false);
        let deadline = Instant::now() + Duration::from_secs(120);
        let report = thread::scope(|scope| {
            scope.spawn(|| {
                while !has_ended.load(Ordering::SeqCst) && Instant::now() < deadline {
                    let text = format!("{:?}{}", Instant::now(), "x".repeat(2000));
                    let patch = json!({"data": {"text": text}}).to_string();
                    let _ = client.open(
                        "PATCH",
                        "/api/v1/namespaces/ns-0/configmaps/map-0",
                        &[("content-type", "application/merge-patch+json")],
                        Some(patch.as_bytes()),
                        Duration::from_secs(60),
                    );
                    thread::sleep(Duration::from_millis(100));
                }
            });
            let report = run(&kperf, &sim, fault, &file);
            has_ended.store(true, Ordering::SeqCst);
            report
        });
        assert_eq!(report["answer"]["outcome"], outcome, "{}", report["answer"]);
        assert_ne!(report["thresholds"][0]["passed"], true, "{fault:?}");
        let is_reported = report["facts"].to_string().contains("in the idle period");
        assert_eq!(is_reported, outcome == "no-answer", "{}", report["facts"]);
    }
}

#[test]
fn few_writes_reveal_a_stalled_watch_of_the_runs_objects() {
    for (fault, is_stalled) in [(STALLED, true), (HEALTHY, false)] {
        let kperf = kperf!();
        let sim = kperf.start_sim(&[]);
        let watch = json!({
            "version": "v1", "resource": "configmaps", "namespace": "ns-0", "selector": "kperf-host.io/run=$run", "watchers": 1,
        });
        let requests = json!([
            {"shares": 1, "request": {"verb": "create", "manifest": config_map()}},
            {"shares": 999, "plugin": "watch", "config": watch},
        ]);
        let spec = json!({"rate": 3, "duration": 3, "client": 5, "disableHTTP2": true, "requests": requests});
        let report = run(&kperf, &sim, fault, &json!({"version": 1, "specs": [spec]}));
        let missing = distribution(&report, "watch_delivery")["missing"].as_u64();
        assert_eq!(missing > Some(0), is_stalled, "{fault:?}");
    }
}

#[test]
fn wait_of_another_tool_finds_its_objects_with_a_list() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let container = json!({"name": "pause", "image": "registry.k8s.io/pause:3.10"});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "pod"}, "spec": {"containers": [container]}});
    kperf.write("pod.yaml", &pod.to_string());
    let job = json!({
        "name": "pods", "namespace": "ns-0", "namespacedIterations": false, "jobIterations": 1, "qps": 10, "burst": 10, "preLoadImages": false,
        "maxWaitTimeout": "1m", "objects": [{"objectTemplate": "pod.yaml", "replicas": 1}],
    });
    let report = run(&kperf, &sim, STALLED, &json!({"jobs": [job]}));
    assert_eq!(
        report["answer"]["outcome"], "passed",
        "{}",
        report["answer"]
    );
}
