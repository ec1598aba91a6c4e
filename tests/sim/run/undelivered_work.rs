//! A run that did not deliver its planned work is inconclusive.

use std::sync::atomic::{AtomicU64, Ordering};

use kperf_sim::{Sim, SimConfig};
use kperf_tests::{kperf, report_assertions::distribution};
use serde_json::{Value, json};

use crate::compatibility::external_tool_compatibility::http_mock::{Action, serve};

/// Runs a file against a simulator whose responses take 300 ms. Returns the summary and the report.
#[track_caller]
fn run_with_slow_server(file: &Value, flags: &[&str], exit_code: i32) -> (String, Value) {
    let kperf = kperf!();
    kperf.write("file.yaml", &file.to_string());
    let args = [
        "run",
        "file.yaml",
        "--sim=nodes=1,pods=0,configmaps=0",
        "--sim-faults=latency=300ms",
        "--server-metrics=off",
        "--output=json=r.json",
    ];
    let output = kperf.run(&[&args[..], flags].concat());
    let text = output.assert_exit_code(exit_code).text();
    (text, kperf.json("r.json"))
}

fn flow() -> Value {
    json!({
        "operator": "maps", "rate": 20, "duration": "2s", "client": 1, "lifetime": "0s", "ready": {"field": "/metadata/uid"},
        "manifest": {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "map-$index"}},
    })
}

#[test]
fn duration_ends_the_arrivals_of_a_flow() {
    let created = |report: &Value| {
        let latency = distribution(report, "create_to_ready");
        latency["times"]["count"].as_u64().unwrap()
    };
    // The controller is not to blame for its low throughput.
    let flags = ["--threshold=reconcile_throughput > 10"];
    let (text, report) = run_with_slow_server(&flow(), &flags, 3);
    assert!(text.contains("RESULT: INCONCLUSIVE"), "{text}");
    assert!(text.contains("of 40 objects were never created"), "{text}");
    assert!(created(&report) < 15, "{text}");

    let (_, report) = run_with_slow_server(&flow(), &["--set=client=auto"], 0);
    assert_eq!(created(&report), 40);
}

#[test]
fn count_of_objects_that_misses_its_rate_is_inconclusive() {
    let flags = ["--set=duration=null", "--set=count=10"];
    let (text, _) = run_with_slow_server(&flow(), &flags, 3);
    assert!(text.contains("RESULT: INCONCLUSIVE"), "{text}");
    assert!(text.contains("the creates took"), "{text}");
}

#[test]
fn load_that_drops_requests_is_inconclusive_unless_a_threshold_counts_them() {
    let requests = json!([{"shares": 1, "request": {"path": "/api/v1/nodes"}}]);
    let spec = json!({"rate": 20, "duration": 1, "client": 1, "requests": requests});
    let load = json!({"version": 1, "specs": [spec]});
    let (text, _) = run_with_slow_server(&load, &[], 3);
    let result = "RESULT: INCONCLUSIVE (the load was not delivered";
    assert!(text.contains(result), "{text}");
    run_with_slow_server(&load, &["--threshold=dropped <= 20"], 0);
    run_with_slow_server(&load, &["--client=20"], 0);
}

#[test]
fn writes_that_skip_a_webhook_are_inconclusive() {
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "map"}});
    let write = json!({"verb": "create", "manifest": map, "dryRun": true});
    let read = json!({"path": "/api/v1/nodes"});
    let tolerant: &[&str] = &["--threshold=server_webhook_failed_open < 100"];
    for (request, calls_per_scrape, flags, exit_code) in [
        (&write, 1, &[][..], 3),
        (&write, 1, tolerant, 0),
        (&write, 0, &[], 0),
        (&read, 1, &[], 0),
    ] {
        let sim = Sim::start(SimConfig {
            tls: false,
            open: true,
            seed_objects: kperf_tests::FEW_PODS.parse().unwrap(),
            ..SimConfig::default()
        })
        .unwrap();
        let (address, calls) = (sim.address().to_string(), AtomicU64::new(0));
        let url = serve(move |request| {
            if request.line.starts_with("GET /metrics") {
                let calls = calls.fetch_add(calls_per_scrape, Ordering::SeqCst);
                return Action::Respond(200, webhook_metrics(calls));
            }
            Action::Forward(address.clone())
        });
        let kperf = kperf!();
        kperf.write("config", &sim.kubeconfig().replace(&sim.url(), &url));
        let requests = json!([{"shares": 1, "request": request}]);
        let spec = json!({"total": 2, "disableHTTP2": true, "requests": requests});
        let load = json!({"version": 1, "specs": [spec]});
        kperf.write("load.yaml", &load.to_string());
        let args = [
            "run",
            "load.yaml",
            "--kubeconfig=config",
            "--namespace=ns-0",
        ];
        let output = kperf.run(&[&args[..], flags].concat());
        let text = output.assert_exit_code(exit_code).text();
        let is_inconclusive = text.contains("RESULT: INCONCLUSIVE (a webhook failed open");
        assert_eq!(is_inconclusive, exit_code == 3, "{text}");
    }
}

fn webhook_metrics(calls: u64) -> String {
    let latency = "apiserver_admission_webhook_admission_duration_seconds";
    let labels = r#"name="guard",type="validating""#;
    let lines = [
        "process_start_time_seconds 1000".to_owned(),
        r#"apiserver_request_total{verb="GET",resource="pods",code="200"} 1"#.to_owned(),
        format!("apiserver_admission_webhook_fail_open_count{{{labels}}} {calls}"),
        format!(r#"{latency}_bucket{{{labels},le="+Inf"}} {calls}"#),
        format!("{latency}_sum{{{labels}}} {calls}"),
        format!("{latency}_count{{{labels}}} {calls}"),
    ];
    lines.join("\n") + "\n"
}
