//! Compares a ramp with the API server's audit log.

use std::{fs, time::UNIX_EPOCH};

use kperf_control_plane::{ControlPlane, Options};
use kperf_tests::kperf;
use serde_json::Value;

use super::{counter, path_str};

const POLICY: &str = "
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- level: Metadata
  resources: [{group: '', resources: [podtemplates]}]
";
/// The final pause lets a delayed load generator send its backlog.
const PROFILE: &str = "
version: 1
specs:
- rate: 100
  stages: [{duration: 3s, rate: 250}, {duration: 1s, rate: 150}, {duration: 0, rate: 0}, {duration: 1s, rate: 0}]
  requests: [{shares: 1, staleList: {version: v1, resource: podtemplates, namespace: default}}]
";
const PLAN: [usize; 4] = [125, 175, 225, 200];
const TOLERANCE: f64 = 0.02;

/// Returns the times at which the server received the load's requests, in microseconds, in ascending order.
fn received_us(log: &str) -> Vec<i64> {
    let events = log
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap());
    let mut times: Vec<i64> = events
        .filter(|event| event["userAgent"] == "ramp")
        .map(|event| {
            let text = event["requestReceivedTimestamp"].as_str().unwrap();
            let time = humantime::parse_rfc3339(text).unwrap();
            time.duration_since(UNIX_EPOCH).unwrap().as_micros() as i64
        })
        .collect();
    times.sort_unstable();
    times
}

/// Returns the number of requests that were due before `instant_us`, and had no response by then. The server may have
/// received these requests after that instant.
fn delayed_across(raw: &Value, instant_us: i64) -> usize {
    let column = |name: &str| {
        let values = raw[name].as_array().unwrap().iter();
        values.map(|value| value.as_i64().unwrap())
    };
    column("intended_unix_us")
        .zip(column("response_ns"))
        .filter(|(due_us, response_ns)| {
            *due_us < instant_us && due_us + response_ns / 1000 >= instant_us
        })
        .count()
}

#[test]
#[ignore = "needs a control plane"]
fn audit_log_has_the_planned_count_in_each_second_of_a_ramp() {
    let kperf = kperf!();
    let (policy, log) = (kperf.write("policy.yaml", POLICY), kperf.path("audit.log"));
    let options = Options::api_server()
        .api_server_flag(format!("--audit-policy-file={}", path_str(&policy)))
        .api_server_flag(format!("--audit-log-path={}", path_str(&log)));
    let plane = ControlPlane::start(options).unwrap();
    kperf.write("ramp.yaml", PROFILE);
    let kubeconfig = plane.kubeconfig();
    let arguments = [
        "run",
        "ramp.yaml",
        "--user-agent=ramp",
        "--raw-data",
        "--output=json=r.json",
        "--kubeconfig",
        path_str(&kubeconfig),
    ];
    kperf.run(&arguments).assert_exit_code(0);
    let report = kperf.json("r.json");
    let phase = &report["phases"][0];
    let start_us = phase["start_unix_us"].as_i64().unwrap();
    let mut times = received_us(&fs::read_to_string(&log).unwrap());
    times.retain(|time| *time >= start_us);
    let planned_by = |second: usize| PLAN[..second].iter().sum::<usize>();
    let total = planned_by(PLAN.len());
    assert_eq!(counter(&report, "intended"), total as u64);
    assert_eq!(
        times.len() as u64 + counter(&report, "dropped"),
        total as u64
    );

    let instant_us = |second: usize| start_us + second as i64 * 1_000_000;
    let received_by = |second| times.partition_point(|time| *time < instant_us(second));
    // Dropped requests have no raw data. They are the last requests of the plan.
    let delayed = |second| {
        delayed_across(&phase["raw"], instant_us(second))
            + planned_by(second).saturating_sub(times.len())
    };
    for (second, planned) in PLAN.into_iter().enumerate() {
        // A busy machine can delay requests, but never bring them forward.
        assert!(
            received_by(second + 1) <= planned_by(second + 1),
            "too many requests by the end of second {second}"
        );
        let count = received_by(second + 1) - received_by(second);
        let (delayed_in, delayed_out) = (delayed(second), delayed(second + 1));
        let tolerance = (planned as f64 * TOLERANCE) as usize;
        let allowed =
            planned.saturating_sub(tolerance + delayed_out)..=planned + tolerance + delayed_in;
        assert!(
            allowed.contains(&count),
            "second {second} has {count} requests; planned: {planned}, allowed: {allowed:?}"
        );
    }
}
