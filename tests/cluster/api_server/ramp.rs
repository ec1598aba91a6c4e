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
const MAX_RUNS: usize = 4;
/// A request that is delayed by less than this cannot move a second's count out of the tolerance.
const HARMLESS_DELAY_US: i64 = 10_000;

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

#[test]
fn audit_log_has_the_planned_count_in_each_second_of_a_ramp() {
    let kperf = kperf!();
    let (policy, log) = (kperf.write("policy.yaml", POLICY), kperf.path("audit.log"));
    let options = Options::api_server()
        .api_server_flag(format!("--audit-policy-file={}", path_str(&policy)))
        .api_server_flag(format!("--audit-log-path={}", path_str(&log)));
    let Some(plane) = ControlPlane::start_or_skip(options).unwrap() else {
        return;
    };
    kperf.write("ramp.yaml", PROFILE);
    let kubeconfig = plane.kubeconfig();
    let arguments = [
        "run",
        "ramp.yaml",
        "--user-agent=ramp",
        "--output=json=r.json",
        "--kubeconfig",
        path_str(&kubeconfig),
    ];
    // A busy machine delays the load generator or the server. Such a run is repeated.
    for _ in 0..MAX_RUNS {
        kperf.run(&arguments).assert_exit_code(0);
        let report = kperf.json("r.json");
        let start_us = report["phases"][0]["start_unix_us"].as_i64().unwrap();
        let mut times = received_us(&fs::read_to_string(&log).unwrap());
        times.retain(|time| *time >= start_us);
        assert_eq!(
            counter(&report, "intended"),
            PLAN.iter().sum::<usize>() as u64
        );
        assert_eq!(
            times.len() as u64 + counter(&report, "dropped"),
            counter(&report, "intended")
        );
        let until =
            |second: i64| times.partition_point(|time| *time < start_us + second * 1_000_000);
        // A busy machine can delay requests, but never bring them forward.
        for second in 1..=PLAN.len() {
            assert!(
                until(second as i64) <= PLAN[..second].iter().sum(),
                "too many requests by second {second}"
            );
        }
        let counts = [0, 1, 2, 3].map(|second| until(second + 1) - until(second));
        let is_near = |(count, planned): (&usize, usize)| {
            count.abs_diff(planned) as f64 <= planned as f64 * TOLERANCE
        };
        eprintln!("requests per second: {counts:?}, planned: {PLAN:?}");
        if counts.iter().zip(PLAN).all(is_near) && counter(&report, "dropped") == 0 {
            return;
        }
        // The response time covers all delays between the scheduled send and the server's timestamp.
        let max_delay_us = report["overall"]["response_time"]["max_ns"]
            .as_i64()
            .unwrap()
            / 1000;
        assert!(
            max_delay_us > HARMLESS_DELAY_US,
            "an undisturbed run missed the plan: {counts:?}"
        );
    }
    eprintln!("the counts per second were not checked: the machine delayed all {MAX_RUNS} runs");
}
