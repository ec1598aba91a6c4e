//! The latency breakdown and its details, against a server whose metrics state known times.

use std::{sync::Mutex, thread, time::Duration};

use kperf_sim::{Sim, SimConfig};
use kperf_tests::{
    kperf,
    report_assertions::{finding, metric},
};
use serde_json::json;

use crate::compatibility::external_tool_compatibility::http_mock::{Action, serve};

/// Each request takes 600 ms within the server's timer, and 300 ms after it.
const TIMERS: [(&str, &str, f64); 5] = [
    ("apiserver_request", r#"verb="GET",resource="nodes""#, 0.6),
    (
        "etcd_request",
        r#"operation="getCurrentResourceVersion",resource="nodes""#,
        0.098,
    ),
    ("apiserver_request_filter", r#"filter="authorization""#, 0.5),
    (
        "rest_client_request",
        r#"host="authorizer",verb="POST""#,
        0.5,
    ),
    ("rest_client_request", r#"host="sink",verb="POST""#, 0.3),
];

/// The start time shifts by a second with the first request.
fn metrics_text(requests: f64) -> String {
    let mut lines = vec![
        format!("process_start_time_seconds {}", 1000.37 + requests.min(1.0)),
        format!(r#"apiserver_request_total{{verb="GET",resource="nodes",code="200"}} {requests}"#),
        format!("apiserver_audit_event_total {requests}"),
        format!(r#"apiserver_admission_webhook_fail_open_count{{name="guard"}} {requests}"#),
        format!(r#"apiserver_admission_webhook_fail_open_total{{name="guard"}} {requests}"#),
        "kubelet_running_pods 3".to_owned(),
    ];
    for (name, labels, seconds) in TIMERS {
        lines.extend([
            format!(r#"{name}_duration_seconds_bucket{{{labels},le="+Inf"}} {requests}"#),
            format!(
                "{name}_duration_seconds_sum{{{labels}}} {}",
                seconds * requests
            ),
            format!("{name}_duration_seconds_count{{{labels}}} {requests}"),
        ]);
    }
    lines.join("\n") + "\n"
}

#[test]
fn reports_stages_and_findings_of_a_server_whose_start_time_shifts() {
    let config = SimConfig {
        tls: false,
        open: true,
        seed_objects: kperf_tests::FEW_PODS.parse().unwrap(),
        ..SimConfig::default()
    };
    let sim = Sim::start(config).unwrap();
    let (address, requests) = (sim.address().to_string(), Mutex::new(0.0));
    let url = serve(move |request| {
        if request.line.starts_with("GET /metrics") {
            return Action::Respond(200, metrics_text(*requests.lock().unwrap()));
        }
        if request.line == "GET /api/v1/nodes/a" {
            thread::sleep(Duration::from_millis(900));
            *requests.lock().unwrap() += 1.0;
            return Action::Respond(200, "{}".to_owned());
        }
        Action::Forward(address.clone())
    });
    let kperf = kperf!();
    kperf.write("config", &sim.kubeconfig().replace(&sim.url(), &url));
    let get =
        json!({"shares": 1, "quorumGet": {"version": "v1", "resource": "nodes", "name": "a"}});
    let spec = json!({"total": 2, "disableHTTP2": true, "requests": [get]});
    kperf.write(
        "load.yaml",
        &json!({"version": 1, "spec": spec}).to_string(),
    );
    let flags = ["load.yaml", "--kubeconfig=config", "--output=json=r.json"];
    let run = [
        "run",
        "--server-metrics=ends",
        r#"--threshold=added_latency{component="etcd"} < 1s"#,
        r#"--threshold=added_latency_detail{detail="audit"} < 200ms"#,
    ];
    let output = kperf.run(&[&run[..], &flags].concat()).assert_exit_code(3);
    let report = kperf.json("r.json");
    for (name, label, expected) in [
        ("added_latency", ("component", "etcd"), 0.098),
        ("added_latency_detail", ("detail", "authorization"), 0.5),
        ("added_latency_detail", ("detail", "audit"), 0.3),
    ] {
        let found = metric(&report, name, &[label]).unwrap();
        assert!((found - expected).abs() < 0.005, "{label:?}: {found}");
    }
    assert!(
        output.stdout.contains("(authorization"),
        "{}",
        output.stdout
    );
    assert_eq!(metric(&report, "server_answered", &[]), Some(2.0));
    assert!(finding(&report, "server/instance-changed").is_none());
    assert!(finding(&report, "server/shared-process").is_some());
    let failed_open = finding(&report, "server/webhook-failed-open").unwrap();
    assert!(failed_open.contains("`guard` failed open in 2 calls"));

    // A benchmark plugin reports the details too.
    let search = [
        "search",
        "--from=1",
        "--step=2s",
        "--timeout=16s",
        "--threshold=response p50 < 100ms",
    ];
    kperf
        .run(&[&search[..], &flags].concat())
        .assert_exit_code(3);
    let labels = [("detail", "authorization")];
    assert!(metric(&kperf.json("r.json"), "added_latency_detail", &labels) > Some(0.3));
}
