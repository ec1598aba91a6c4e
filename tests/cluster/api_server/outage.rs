//! Load tests while the API server is unreachable or stalled.

use std::{
    thread,
    time::{Duration, Instant},
};

use kperf_control_plane::{ControlPlane, Options};
use kperf_tests::{eventually, kperf};
use serde_json::{Value, json};

use super::{arguments, counter, errors, text};

fn number(report: &Value, name: &str) -> u64 {
    report["overall"][name].as_u64().expect("a number")
}

/// Asserts that every scheduled arrival was sent or dropped, and that every sent request succeeded or failed.
#[track_caller]
fn nothing_is_lost(report: &Value, arrivals: u64) {
    let (sent, dropped) = (number(report, "sent"), counter(report, "dropped"));
    assert_eq!(counter(report, "intended"), arrivals, "{report:#}");
    assert_eq!(sent + dropped, arrivals, "{report:#}");
    let ended = number(report, "succeeded") + number(report, "failed");
    assert_eq!(ended, sent, "{report:#}");
    assert!(counter(report, "late") <= sent, "{report:#}");
}

#[test]
fn a_restart_in_the_middle_loses_no_measurement() {
    const RATE: u64 = 50;
    const DURATION: Duration = Duration::from_secs(25);
    let kperf = kperf!();
    let options = Options::api_server().own();
    let Some(mut plane) = ControlPlane::start_or_skip(options).unwrap() else {
        return;
    };
    let kubeconfig = plane.kubeconfig();
    let load = format!("--rate {RATE} --duration {DURATION:?} --conns 2 --client 8");
    let mut load = kperf.start_load(&arguments(
        "quorum_list version=v1 resource=namespaces",
        &["--kubeconfig", text(&kubeconfig)],
        &load,
    ));
    let killed = Instant::now();
    plane.kill_api_server().unwrap();
    thread::sleep(Duration::from_secs(1));
    plane.start_api_server().unwrap();
    let away = killed.elapsed();
    let _ = load.end().expect(0);
    let report = kperf.json("r.json");
    nothing_is_lost(&report, RATE * DURATION.as_secs());
    assert!(number(&report, "failed") > 0, "{report:#}");
    // The load runs before and after the outage. At least half of the requests scheduled while the server was up must
    // succeed.
    let served = DURATION.saturating_sub(away);
    assert!(
        number(&report, "succeeded") >= RATE * served.as_secs() / 2,
        "down for {away:?}: {report:#}"
    );
    for (key, _) in errors(&report) {
        // A server that is starting may also reject requests or not yet recognise the user.
        let is_known = ["connection/", "http/"]
            .iter()
            .any(|class| key.starts_with(class));
        assert!(is_known, "{key}");
    }
    assert!(counter(&report, "redials") >= 2, "{report:#}");
}

#[test]
fn a_paused_etcd_shows_in_the_latency() {
    let kperf = kperf!();
    let options = Options::api_server().own();
    let Some(plane) = ControlPlane::start_or_skip(options).unwrap() else {
        return;
    };
    let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "cm-0"}});
    let configmaps = "/api/v1/namespaces/default/configmaps";
    let client = plane.client().unwrap();
    // The server creates the `default` namespace shortly after it becomes ready.
    eventually("the ConfigMap is created", || {
        let answer = client.post(configmaps, &object).unwrap();
        (answer.status == 201).then_some(()).ok_or(answer.text)
    });
    let kubeconfig = plane.kubeconfig();
    let mut load = kperf.start_load(&arguments(
        "put version=v1 resource=configmaps namespace=default name=cm keySpaceSize=1 payloadSize=16",
        &["--kubeconfig", text(&kubeconfig)],
        "--rate 20 --duration 8s --conns 1 --client 64",
    ));
    plane.pause_etcd().unwrap();
    thread::sleep(Duration::from_secs(2));
    plane.resume_etcd().unwrap();
    let _ = load.end().expect(0);
    let report = kperf.json("r.json");
    nothing_is_lost(&report, 160);
    // There are enough clients for all requests that were scheduled during the pause.
    assert_eq!(number(&report, "sent"), 160, "{report:#}");
    let slowest = report["overall"]["service_time"]["percentiles_ns"]["p100"]
        .as_u64()
        .unwrap();
    assert!(slowest > 1_500_000_000, "{report:#}");
}
