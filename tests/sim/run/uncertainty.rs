//! A threshold passes or fails only if every value within its bounds does. An uncertainty that cannot change the result
//! does not void it.

use std::{thread, time::Duration};

use kperf_tests::{Kperf, eventually, kperf, repo_root, report_assertions::finding, send_signal};
use run_result::ThresholdStatus::{self, Failed, NotEvaluated, Passed};
use serde_json::{Value, json};

fn statuses(report: &Value) -> Vec<ThresholdStatus> {
    let report: kperf_report::Report = serde_json::from_value(report.clone()).unwrap();
    let thresholds = report.thresholds.iter();
    thresholds.map(ThresholdStatus::of).collect()
}

/// Evaluates thresholds on a stored report.
fn evaluate(kperf: &Kperf, report: &Value, thresholds: &[&str]) -> Value {
    kperf.write("stored.json", &report.to_string());
    let mut arguments = vec!["merge", "stored.json", "--output=json=merged.json"];
    for threshold in thresholds {
        arguments.extend(["--threshold", threshold]);
    }
    let _ = kperf.run(&arguments);
    kperf.json("merged.json")
}

#[test]
fn pause_voids_only_the_thresholds_that_it_could_have_changed() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--faults=latency=100ms"]);
    let mut load = kperf.start_load(&[
        "run",
        "--plugin=stale_get",
        "--set=name=node-0",
        "--rate=20",
        "--client=100",
        "--duration=10s",
        "--server-metrics=off",
        "--output=json=r.json",
        "--kubeconfig",
        sim.kubeconfig(),
    ]);
    send_signal(load.id(), "STOP");
    thread::sleep(Duration::from_millis(2100));
    send_signal(load.id(), "CONT");
    let _ = load.wait().assert_exit_code(0);
    let report = kperf.json("r.json");
    assert_eq!(report["verdict"], "invalid");
    assert_eq!(report["overall"]["succeeded"], 200);

    let (thresholds, expected): (Vec<_>, Vec<_>) = [
        ("response p99 < 1m", Passed),
        ("errors ratio < 1%", Passed),
        ("response p99 < 1500ms", NotEvaluated),
        ("response p99 < 50ms", Failed),
        ("response mean < 50ms", Failed),
    ]
    .into_iter()
    .unzip();
    let merged = evaluate(&kperf, &report, &thresholds);
    assert_eq!(statuses(&merged), expected, "{merged:#}");
    let explanation = finding(&merged, "threshold/inconclusive").unwrap();
    assert!(
        explanation.contains("late; give the load generator more CPU"),
        "{explanation}"
    );

    // The same latencies do not pass if the load generator has dropped a part of the load.
    let mut undelivered = report;
    undelivered["phases"][0]["counters"]["dropped"] = json!(10);
    let merged = evaluate(&kperf, &undelivered, &thresholds);
    let expected = [NotEvaluated, NotEvaluated, NotEvaluated, Failed, Failed];
    assert_eq!(statuses(&merged), expected, "{merged:#}");
}

/// The pause lasts one interval, so the interval ends on time and does not reveal it.
#[test]
fn pause_does_not_abort_a_closed_loop() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--faults=latency=200ms"]);
    let mut load = kperf.start_load(&[
        "run",
        "--plugin=stale_get",
        "--set=name=node-0",
        "--client=1",
        "--duration=9s",
        "--interval=3s",
        "--server-metrics=off",
        "--threshold=response p99 < 2500ms over 3s abort",
        "--output=json=r.json",
        "--kubeconfig",
        sim.kubeconfig(),
    ]);
    send_signal(load.id(), "STOP");
    thread::sleep(Duration::from_secs(3));
    send_signal(load.id(), "CONT");
    let _ = load.wait();
    let report = kperf.json("r.json");
    assert_eq!(report["ended"], "completed", "{}", report["thresholds"]);
}

/// The built-in simulator is paused too, so no response is read late, and no request is sent late.
#[test]
fn pause_of_the_server_and_the_load_generator_fails_no_threshold() {
    let kperf = kperf!();
    let mut load = kperf.start_load(&[
        "run",
        "--plugin=stale_get",
        "--set=name=node-0",
        "--sim=nodes=1,pods=0",
        "--sim-faults=latency=500ms",
        "--client=4",
        "--duration=10s",
        "--threshold=response max < 2500ms",
        "--threshold=response p95 < 2500ms",
        "--threshold=response max < 250ms",
        "--output=json=r.json",
    ]);
    send_signal(load.id(), "STOP");
    thread::sleep(Duration::from_secs(3));
    send_signal(load.id(), "CONT");
    let _ = load.wait().assert_exit_code(3);
    let report = kperf.json("r.json");
    let statuses = statuses(&report);
    assert!(!statuses[..2].contains(&Failed), "{report:#}");
    assert_eq!(statuses[2], Failed, "{report:#}");
}

#[test]
fn pause_does_not_void_the_top_level_thresholds_of_an_incident() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--audit-log=audit.log"]);
    kperf.write(
        "incident.yaml",
        "incident: test
periods: {before: 8s, during: 8s, after: 8s}
loads: [{name: r, rate: 5, client: 100, requests: [{request: {path: /api/v1/nodes/node-0}}]}]
disruptions: [{name: map, count: 1, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: disruption}}}]
",
    );
    let mut run = kperf.start(&[
        "run",
        "incident.yaml",
        "--threshold=response p99 < 1m",
        "--kubeconfig",
        sim.kubeconfig(),
    ]);
    eventually("the incident", || {
        let log = std::fs::read_to_string(kperf.path("audit.log")).unwrap_or_default();
        log.contains("disruption")
            .then_some(())
            .ok_or_else(String::new)
    });
    send_signal(run.id(), "STOP");
    thread::sleep(Duration::from_millis(2100));
    send_signal(run.id(), "CONT");
    let _ = run.wait().assert_exit_code(0);
}

/// Runs a file that creates pods for three seconds, pauses it, and returns its output with the lines joined.
fn run_with_pause(file: &Value, pod_name: &str) -> String {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--audit-log=audit.log", "--objects=nodes=1,pods=0"]);
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": pod_name, "labels": {"app": "timed"}},
        "spec": {"containers": [{"name": "c", "image": "pause"}]},
    });
    kperf.write("pod.yaml", &pod.to_string());
    kperf.write("f.yaml", &file.to_string());
    let mut run = kperf.start(&[
        "run",
        "f.yaml",
        "--output=json=r.json",
        "--kubeconfig",
        sim.kubeconfig(),
    ]);
    eventually("the first pod", || {
        let log = std::fs::read_to_string(kperf.path("audit.log")).unwrap_or_default();
        log.contains("timed-1")
            .then_some(())
            .ok_or_else(String::new)
    });
    send_signal(run.id(), "STOP");
    thread::sleep(Duration::from_secs(1));
    send_signal(run.id(), "CONT");
    let text = run.wait().assert_exit_code(3).text();
    let report = kperf.json("r.json");
    let merged = evaluate(&kperf, &report, &[]);
    let code = "benchmark/threshold-inconclusive";
    let explanation = finding(&report, code).unwrap();
    assert!(finding(&merged, code).unwrap().ends_with(explanation));
    Vec::from_iter(text.split_whitespace()).join(" ")
}

/// A pod of the simulator starts in 50 ms, and no pause explains a latency below that of the fastest request.
#[test]
fn pause_voids_only_the_kube_burner_thresholds_that_it_could_have_failed() {
    let thresholds = ["1ns", "45ms", "1h"]
        .map(|limit| json!({"conditionType": "Ready", "metric": "Max", "threshold": limit}));
    let file = json!({
        "global": {"measurements": [{"name": "podLatency", "thresholds": thresholds}]},
        "jobs": [{
            "name": "j", "namespace": "j", "namespacedIterations": false, "jobIterations": 30, "qps": 10, "burst": 1,
            "preLoadImages": false, "objects": [{"objectTemplate": "pod.yaml", "replicas": 1}],
        }],
    });
    let text = run_with_pause(&file, "timed-{{.Iteration}}");
    for status in ["FAIL", "NOT EVALUATED", "PASS"] {
        assert!(text.contains(&format!("{status} j: podLatency")), "{text}");
    }
    assert!(text.contains("RESULT: FAIL"), "{text}");
}

#[test]
fn pause_makes_a_clusterloader2_threshold_inconclusive() {
    let call = |method: &str, params: Value| json!({"measurements": [{"identifier": method, "method": method, "params": params}]});
    let file = json!({
        "name": "t", "namespace": {"number": 1}, "tuningSets": [{"name": "q", "qpsLoad": {"qps": 10}}],
        "steps": [
            call("PodStartupLatency", json!({"action": "start", "threshold": "45ms"})),
            {"phases": [{
                "namespaceRange": {"min": 1, "max": 1}, "replicasPerNamespace": 30, "tuningSet": "q",
                "objectBundle": [{"basename": "timed", "objectTemplatePath": "pod.yaml"}],
            }]},
            call("WaitForRunningPods", json!({"desiredPodCount": 30, "labelSelector": "app=timed", "timeout": "1m"})),
            call("PodStartupLatency", json!({"action": "gather"})),
        ],
    });
    let text = run_with_pause(&file, "{{.Name}}");
    assert!(text.contains("kperf-host was paused"), "{text}");
    assert!(text.contains("RESULT: INCONCLUSIVE"), "{text}");
}

#[test]
fn limit_inside_a_bucket_is_inconclusive() {
    let kperf = kperf!();
    let _ = kperf
        .run(&[
            "run",
            "--plugin=stale_get",
            "--set=name=node-0",
            "--sim=nodes=1,pods=0",
            "--sim-faults=latency=1100ms",
            // The median of an even number of samples can be the boundary of a bucket.
            "--total=9",
            "--client=9",
            "--output=json=r.json",
        ])
        .assert_exit_code(0);
    let report = kperf.json("r.json");
    let is_median = |metric: &&Value| {
        metric["name"] == "server_latency"
            && metric["labels"]["resource"] == "nodes"
            && metric["labels"]["quantile"] == "0.5"
    };
    let mut metrics = report["metrics"].as_array().unwrap().iter();
    let median = metrics.find(is_median).unwrap()["value"].as_f64().unwrap();
    // A busy machine may delay the requests into a later bucket than that of the planted latency.
    let boundaries = [1.0, 1.25, 1.5, 2.0, 3.0, 4.0, 5.0, 6.0, 8.0, 10.0];
    let index = boundaries.partition_point(|boundary| *boundary < median);
    let (lower, upper) = (boundaries[index - 1], boundaries[index]);
    for (operator, limit, expected) in [
        ("<", median + 0.001, NotEvaluated),
        ("<", median - 0.001, NotEvaluated),
        ("<", upper, NotEvaluated),
        ("<=", upper, Passed),
        (">", lower, Passed),
        ("<=", lower, Failed),
    ] {
        let threshold =
            format!(r#"server_latency{{resource="nodes",quantile="0.5"}} {operator} {limit}s"#);
        let merged = evaluate(&kperf, &report, &[&threshold]);
        assert_eq!(statuses(&merged), [expected], "{threshold}");
        let has_warning = finding(&merged, "threshold/inconclusive").is_some();
        assert_eq!(has_warning, expected == NotEvaluated, "{threshold}");
        let reason = merged["thresholds"][0]["reason"].as_str().unwrap();
        let bounds = format!("between {lower:.2} s and {upper:.2} s");
        assert!(reason.contains(&bounds), "{threshold}: {reason}");
    }
    let summary = kperf.run(&["report", "r.json"]).stdout;
    let range = format!("{lower:.2}–{upper:.2} s");
    assert!(summary.contains(&range), "{summary}");
}

#[test]
fn pause_does_not_fail_the_latency_of_objects() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--faults=latency=100ms", "--audit-log=audit.log"]);
    let file = repo_root().join("examples/operators/deployment.yaml");
    let mut run = kperf.start(&[
        "run",
        file.to_str().unwrap(),
        "--set=count=60",
        "--set=rate=30",
        "--threshold=response max < 2s",
        "--threshold=create_to_ready max < 2s abort",
        "--threshold=response max < 50ms",
        "--output=json=r.json",
        "--kubeconfig",
        sim.kubeconfig(),
    ]);
    eventually("the first Deployments", || {
        let log = std::fs::read_to_string(kperf.path("audit.log")).unwrap_or_default();
        let is_created = log.contains("web-10");
        is_created.then_some(()).ok_or_else(String::new)
    });
    send_signal(run.id(), "STOP");
    thread::sleep(Duration::from_millis(2500));
    send_signal(run.id(), "CONT");
    let _ = run.wait().assert_exit_code(3);
    let report = kperf.json("r.json");
    assert_eq!(report["ended"], "completed");
    let mut statuses = statuses(&report);
    assert_eq!(statuses.pop(), Some(Failed));
    assert!(!statuses.contains(&Failed), "{:#}", report["thresholds"]);
    let warning = finding(&report, "self-check/send-lag").unwrap();
    assert!(warning.contains("was paused for"), "{warning}");
    assert_ne!(report["verdict"], "certified");
}

#[test]
fn threshold_on_a_status_counts_retried_responses() {
    let kperf = kperf!();
    let _ = kperf
        .run(&[
            "run",
            "--plugin=stale_get",
            "--set=name=node-0",
            "--sim=nodes=1,pods=0",
            "--sim-faults=429=0.3:1s,seed=1",
            "--total=20",
            "--client=20",
            "--max-retries=10",
            "--threshold=status_429 == 0",
            "--output=json=r.json",
        ])
        .assert_exit_code(3);
    let report = kperf.json("r.json");
    assert_eq!(report["overall"]["failed"], 0);
    let retries = report["overall"]["counters"]["retries"].as_f64();
    assert_eq!(report["thresholds"][0]["measured"].as_f64(), retries);
}

/// The wait for the last response lowers the throughput, so its value is between 5 and 10 req/s.
#[test]
fn search_reports_an_inconclusive_threshold_as_such() {
    let kperf = kperf!();
    let command = "search --plugin=stale_get --set=name=node-0 --sim --sim-faults=latency=1s --from=10 --step=1s \
                   --timeout=1s -o r.json";
    let threshold = "--threshold=request_throughput >= 7";
    let arguments = Vec::from_iter(command.split(' ').chain([threshold]));
    let _ = kperf.run(&arguments).assert_exit_code(3);
    let report = kperf.json("r.json");
    let conclusion = report["answer"]["message"].as_str().unwrap();
    let expected = "did not pass: threshold `request_throughput >= 7` is inconclusive";
    assert!(conclusion.contains(expected), "{conclusion}");
}

/// The server completes 30 iterations per second, and each request has only half of the added delay.
#[test]
fn search_detects_the_backlog_of_a_workflow() {
    let kperf = kperf!();
    let steps = "[{name: a, path: /api/v1/namespaces/default}, {name: b, path: /api/v1/nodes}]";
    kperf.write(
        "p.yaml",
        &format!("version: 1\nspecs: [{{requests: [{{name: w, steps: {steps}}}]}}]"),
    );
    let command = "search p.yaml --sim=pods=0 --sim-faults=capacity=60 --from=36 --to=36 --step=4s --timeout=4s";
    let threshold = "--threshold=workflow p50 < 1s";
    let output = kperf.run(&Vec::from_iter(command.split(' ').chain([threshold])));
    let text = output.assert_exit_code(3).text();
    assert!(text.contains("36 iterations/s"), "{text}");
    assert!(!text.contains("all thresholds passed"), "{text}");
}
