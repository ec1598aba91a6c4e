//! The operator benchmark against the Deployment controller of kube-controller-manager.

use std::{fs, time::SystemTime};

use kperf_control_plane::{Component, ControlPlane, Options};
use kperf_tests::{kperf, repo_root, report_assertions::distribution};
use serde_json::Value;

const POLICY: &str = "
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- level: RequestResponse
  verbs: [create, update, patch, delete]
  resources: [{group: apps, resources: [deployments, deployments/status]}]
";
const COUNT: u32 = 10;
/// The mean time that the audit log does not cover: the way to the server, and the delivery of the watch event. It is
/// below the 1.5 s that measuring from the first request instead of each object's own would add, and above the 0.7 s that
/// a server adds by reading no request for 2 s.
const MAX_UNLOGGED_SECONDS: f64 = 0.8;
/// The same for the fastest object. Overload delays some objects, but a constant error delays all of them.
const MAX_UNLOGGED_SECONDS_OF_MIN: f64 = 0.15;

fn timestamp(event: &Value, key: &str) -> SystemTime {
    humantime::parse_rfc3339(event[key].as_str().unwrap()).unwrap()
}

/// Returns each object's time from the request with this verb to the start, and to the end, of the first request whose
/// response satisfies `is_done`.
fn audited_seconds(
    events: &[Value],
    verb: &str,
    is_done: impl Fn(&Value) -> bool,
) -> [Vec<f64>; 2] {
    let mut bounds = [Vec::new(), Vec::new()];
    for index in 0..COUNT {
        let name = format!("web-{index}");
        let mut events = events.iter().filter(|event| {
            event["objectRef"]["name"] == *name
                && event["responseStatus"]["code"].as_u64() < Some(300)
        });
        let write = events.clone().find(|event| event["verb"] == verb).unwrap();
        let done = events
            .find(|event| is_done(&event["responseObject"]))
            .unwrap();
        let start = timestamp(write, "requestReceivedTimestamp");
        for (seconds, key) in bounds
            .iter_mut()
            .zip(["requestReceivedTimestamp", "stageTimestamp"])
        {
            let elapsed = timestamp(done, key)
                .duration_since(start)
                .unwrap_or_default();
            seconds.push(elapsed.as_secs_f64());
        }
    }
    bounds
}

/// The example's `ready`, for a Deployment without replicas.
fn is_rolled_out(deployment: &Value) -> bool {
    let conditions = deployment["status"]["conditions"].as_array();
    ["MinimumReplicasAvailable", "NewReplicaSetAvailable"]
        .into_iter()
        .all(|reason| {
            (conditions.into_iter().flatten()).any(|condition| condition["reason"] == reason)
        })
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

fn min(values: &[f64]) -> f64 {
    values.iter().copied().fold(f64::INFINITY, f64::min)
}

#[test]
#[ignore = "needs a control plane"]
fn deployment_latencies_agree_with_the_audit_log() {
    let kperf = kperf!();
    let (policy, log) = (kperf.write("policy.yaml", POLICY), kperf.path("audit.log"));
    let options = Options::api_server()
        .with(Component::ControllerManager)
        .api_server_flag(format!("--audit-policy-file={}", policy.display()))
        .api_server_flag(format!("--audit-log-path={}", log.display()));
    let plane = ControlPlane::start(options).unwrap();
    let example =
        fs::read_to_string(repo_root().join("examples/operators/deployment.yaml")).unwrap();
    // The example's thresholds would assert speed.
    kperf.write(
        "operator.yaml",
        example.split_once("thresholds:").unwrap().0,
    );
    let (kubeconfig, count) = (super::admin_kubeconfig(&plane), format!("count={COUNT}"));
    let run = [
        "run",
        "operator.yaml",
        "--kubeconfig",
        &kubeconfig,
        "--namespace",
        "default",
    ];
    let flags = [
        "--set",
        &count,
        "--set",
        "rate=3",
        "--output",
        "json=r.json",
    ];
    kperf.run(&[run, flags].concat()).assert_exit_code(0);

    let report = kperf.json("r.json");
    let log = fs::read_to_string(log).unwrap();
    let mut events: Vec<Value> = log
        .lines()
        .filter_map(|line| serde_json::from_str(line).ok())
        .collect();
    events.sort_by_key(|event| timestamp(event, "requestReceivedTimestamp"));
    let is_reconciled =
        |object: &Value| object["status"]["observedGeneration"] == 2 && is_rolled_out(object);
    let is_gone = |object: &Value| object["kind"] == "Status";
    for (name, [earliest, latest]) in [
        (
            "create_to_ready",
            audited_seconds(&events, "create", is_rolled_out),
        ),
        (
            "update_to_reconciled",
            audited_seconds(&events, "patch", is_reconciled),
        ),
        (
            "delete_to_gone",
            audited_seconds(&events, "delete", is_gone),
        ),
    ] {
        let times = &distribution(&report, name)["times"];
        assert_eq!(times["count"], COUNT, "{name}");
        for (key, earliest, latest, margin) in [
            (
                "mean_ns",
                mean(&earliest),
                mean(&latest),
                MAX_UNLOGGED_SECONDS,
            ),
            (
                "min_ns",
                min(&earliest),
                min(&latest),
                MAX_UNLOGGED_SECONDS_OF_MIN,
            ),
        ] {
            let measured = times[key].as_f64().unwrap() / 1e9;
            eprintln!(
                "{name} {key}: measured {measured:.4} s, audit log {earliest:.4} s to {latest:.4} s"
            );
            assert!(
                (earliest..latest + margin).contains(&measured),
                "{name} {key}"
            );
        }
    }
}

#[test]
#[ignore = "needs a control plane"]
fn flows_of_jobs_pass_every_milestone() {
    let kperf = kperf!();
    let plane = ControlPlane::start(Options::full().nodes(2)).unwrap();
    let kubeconfig = super::admin_kubeconfig(&plane);
    let start_up = [
        "create_to_pod",
        "pod_to_scheduled",
        "scheduled_to_succeeded",
        "succeeded_to_ready",
    ];
    for (example, length, milestones) in [
        ("start-up", "duration=6s", &start_up[..]),
        ("concurrency", "count=12", &[]),
    ] {
        let file = repo_root().join(format!("examples/operators/jobs/{example}.yaml"));
        // The examples' thresholds would assert speed.
        let flags = [
            "--set",
            length,
            "--set=thresholds=[]",
            "--output=json=r.json",
        ];
        kperf
            .run(
                &[
                    &["run", file.to_str().unwrap(), "--kubeconfig", &kubeconfig][..],
                    &flags,
                ]
                .concat(),
            )
            .assert_exit_code(0);
        let report = kperf.json("r.json");
        for name in milestones
            .iter()
            .chain(&["create_to_ready", "delete_to_gone"])
        {
            let latency = distribution(&report, name);
            assert!(
                latency["times"]["count"] == 12 && latency["missing"] == 0,
                "{latency}"
            );
        }
        kperf.assert_no_leftovers(&kubeconfig, report["run_id"].as_str());
    }
}
