//! The admission and conflict examples, whose counts by status must equal those in the API server's audit log.

use std::{collections::BTreeMap, fs, path::Path};

use kperf_control_plane::{Client, Component, ControlPlane, Options};
use kperf_tests::{Kperf, eventually, kperf, repo_root, report_assertions::metric};
use serde_json::Value;

use crate::admin_kubeconfig;

const AUDIT_POLICY: &str = "
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- level: RequestResponse
  resources: [{group: '', resources: [pods]}, {group: example.com}]
";

type CountsByStatus = BTreeMap<u64, u64>;

/// The two examples share a control plane and run concurrently, because both mostly wait.
#[test]
#[ignore = "needs a control plane"]
fn admission_and_conflict_examples_agree_with_audit_log() {
    let kperf = kperf!();
    let (policy, log) = (
        kperf.write("policy.yaml", AUDIT_POLICY),
        kperf.path("audit.log"),
    );
    let options = Options::api_server()
        .with(Component::ControllerManager)
        .api_server_flag(format!("--audit-policy-file={}", policy.display()))
        .api_server_flag(format!("--audit-log-path={}", log.display()));
    let plane = ControlPlane::start(options).unwrap();
    let kubeconfig = admin_kubeconfig(&plane);
    let (admission, conflicts) = std::thread::scope(|scope| {
        let admission = scope.spawn(|| run_example(&kperf, &kubeconfig, "admission-webhook"));
        let conflicts = run_example(&kperf, &kubeconfig, "conflicts");
        (admission.join().unwrap(), conflicts)
    });
    let sent = |report: &Value| report["overall"]["sent"].as_u64().unwrap() as usize;
    // The server may log a request just after it has responded.
    let events = eventually("the audit log has all requests", || {
        let events = load_events(&log);
        (events.len() >= sent(&admission) + sent(&conflicts))
            .then_some(events)
            .ok_or_else(|| "events are missing".to_owned())
    });
    assert_eq!(events.len(), sent(&admission) + sent(&conflicts));
    assert_admission(&admission, &events);
    assert_conflicts(&conflicts, &events);
    assert_no_setup_objects(plane.client().unwrap());
    kperf.assert_no_leftovers(&kubeconfig, None);
}

fn run_example(kperf: &Kperf, kubeconfig: &str, name: &str) -> Value {
    let profile = repo_root().join(format!("examples/{name}/profile.yaml"));
    let output = kperf.run(&[
        "run",
        profile.to_str().unwrap(),
        "--total=300",
        "--client=20",
        &format!("--kubeconfig={kubeconfig}"),
        &format!("--output=json={name}.json"),
    ]);
    // A busy machine may fail the latency thresholds.
    assert!(matches!(output.code, Some(0 | 3)), "{}", output.stderr);
    kperf.json(&format!("{name}.json"))
}

/// Returns the events of the loads: all writes of pods, and the reads and updates of single widgets.
fn load_events(log: &Path) -> Vec<Value> {
    let log = fs::read_to_string(log).unwrap();
    let events = log
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let is_load = |event: &Value| {
        let request = (
            event["objectRef"]["resource"].as_str(),
            event["verb"].as_str(),
        );
        matches!(
            request,
            (Some("pods"), Some("create")) | (Some("widgets"), Some("get" | "update"))
        )
    };
    events.filter(is_load).collect()
}

fn audited(events: &[Value], is_match: impl Fn(&Value) -> bool) -> CountsByStatus {
    let mut counts = CountsByStatus::new();
    for event in events.iter().filter(|event| is_match(event)) {
        *counts
            .entry(event["responseStatus"]["code"].as_u64().unwrap())
            .or_default() += 1;
    }
    counts
}

/// Counts the successes and failures of a series by status. Successes without `expect` count as 200.
fn reported(report: &Value, name: &str) -> CountsByStatus {
    let mut all_series = report["series"].as_array().unwrap().iter();
    let series = all_series.find(|series| series["name"] == name).unwrap();
    let with_prefix = |field: &str, prefix: &str| -> CountsByStatus {
        let counts = series[field].as_object().unwrap().iter();
        counts
            .filter_map(|(key, count)| {
                Some((key.strip_prefix(prefix)?.parse().ok()?, count.as_u64()?))
            })
            .collect()
    };
    let mut counts = with_prefix("counters", "status_");
    if counts.is_empty() {
        counts.insert(200, series["succeeded"].as_u64().unwrap());
    }
    counts.extend(with_prefix("errors", "http/"));
    counts
}

fn assert_admission(report: &Value, events: &[Value]) {
    for (prefix, status) in [("compliant", 201), ("violating", 403)] {
        let counts = reported(report, &format!("{prefix} pod"));
        let is_match = |event: &Value| {
            let name = event["objectRef"]["name"].as_str();
            name.is_some_and(|name| name.starts_with(prefix))
        };
        assert_eq!(counts, audited(events, is_match), "{prefix}");
        assert!(counts.contains_key(&status), "{prefix}: {counts:?}");
    }
    let pods = || {
        events
            .iter()
            .filter(|event| event["objectRef"]["resource"] == "pods")
    };
    for event in pods() {
        assert!(
            event["requestURI"].as_str().unwrap().contains("dryRun=All"),
            "{event}"
        );
        // Only a stored object has a resource version.
        assert!(
            event["responseObject"]["metadata"]["resourceVersion"].is_null(),
            "{event}"
        );
    }
    let is_denied_by_policy = |event: &Value| {
        let message = event["responseStatus"]["message"].as_str();
        message.is_some_and(|message| message.contains("ValidatingAdmissionPolicy"))
    };
    assert!(pods().any(is_denied_by_policy));
}

fn assert_conflicts(report: &Value, events: &[Value]) {
    for (step, verb) in [("read", "get"), ("update", "update")] {
        let counts = reported(report, &format!("read-modify-write/{step}"));
        assert_eq!(
            counts,
            audited(events, |event| event["verb"] == verb),
            "{step}"
        );
    }
    let updates = reported(report, "read-modify-write/update");
    assert_eq!(Vec::from_iter(updates.keys().copied()), [200, 409]);

    // Each stored update raises the generation of its widget, which starts at 1.
    let mut generations: BTreeMap<&str, u64> = BTreeMap::new();
    for event in events.iter().filter(|event| event["verb"] == "update") {
        let metadata = &event["responseObject"]["metadata"];
        if let Some((name, generation)) = metadata["name"]
            .as_str()
            .zip(metadata["generation"].as_u64())
        {
            let latest = generations.entry(name).or_default();
            *latest = generation.max(*latest);
        }
    }
    let stored_updates: u64 = generations.values().map(|generation| generation - 1).sum();
    assert_eq!(stored_updates, updates[&200]);
    assert_eq!(
        metric(report, "workflow_succeeded", &[]),
        Some(stored_updates as f64)
    );
}

fn assert_no_setup_objects(client: &Client) {
    for path in [
        "/api/v1/pods",
        "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies",
        "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings",
        "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
        "/api/v1/namespaces?labelSelector=kperf-host.io/run",
    ] {
        let list = client.get(path).unwrap().error_for_status().unwrap().json();
        assert_eq!(
            list["items"].as_array().map_or(0, Vec::len),
            0,
            "{path}: {list}"
        );
    }
}
