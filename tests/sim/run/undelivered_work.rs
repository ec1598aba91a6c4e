//! A run that did not deliver its planned work is inconclusive.

use std::sync::atomic::{AtomicU64, Ordering};

use kperf_sim::{Sim, SimConfig};
use kperf_tests::{Kperf, kperf, report_assertions::distribution};
use run_result::experiment::Table;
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
    run_with_slow_server(&load, &["--threshold=dropped >= 0"], 3);
    run_with_slow_server(&load, &["--client=20"], 0);
}

#[test]
fn total_that_is_sent_far_too_late_is_inconclusive() {
    let requests = json!([{"shares": 1, "request": {"path": "/api/v1/nodes"}}]);
    let spec = json!({"rate": 100, "total": 15, "client": 1, "requests": requests});
    let load = json!({"version": 1, "specs": [spec]});
    for flags in [&[][..], &["--threshold=errors count == 0"]] {
        let (text, report) = run_with_slow_server(&load, flags, 3);
        assert!(text.contains("RESULT: INCONCLUSIVE"), "{text}");
        let message = report["answer"]["message"].as_str().unwrap();
        assert!(message.starts_with("sending took"), "{text}");
    }
    run_with_slow_server(&load, &["--client=15"], 0);
}

#[test]
fn threshold_of_one_load_counts_only_its_own_dropped_requests() {
    let requests = json!([{"shares": 1, "request": {"path": "/api/v1/nodes"}}]);
    let spec =
        |name| json!({"name": name, "rate": 20, "duration": 1, "client": 1, "requests": requests});
    let load = json!({"version": 1, "specs": [spec("first"), spec("second")]});
    let first = r#"--threshold=dropped <= 20 in "first""#;
    let (text, report) = run_with_slow_server(&load, &[first], 3);
    let message = report["answer"]["message"].as_str().unwrap();
    assert!(message.starts_with("second: "), "{text}");
    let second = r#"--threshold=errors ratio <= 100% in "second""#;
    run_with_slow_server(&load, &[first, second], 0);
}

#[test]
fn experiment_with_dropped_requests_has_a_table_but_cannot_pass() {
    let requests = json!([{"shares": 1, "request": {"path": "/api/v1/nodes"}}]);
    let spec = json!({"rate": 20, "duration": 1, "client": 1, "requests": requests});
    let load = json!({"version": 1, "specs": [spec]});
    let mut flags = vec!["--vary=rate=1,20", "--repeat=1"];
    let (text, report) = run_with_slow_server(&load, &flags, 0);
    assert!(text.contains("RESULT: COMPLETED"), "{text}");
    let table = Table::from_report(&serde_json::from_value(report).unwrap()).unwrap();
    let overloaded = &table.rows[1];
    assert_eq!(overloaded.valid_runs(), 1, "{text}");
    assert!(overloaded.runs[0].reason.is_some(), "{text}");

    flags.push("--threshold=service p50 < 1m");
    let (text, _) = run_with_slow_server(&load, &flags, 3);
    assert!(!text.contains("RESULT: PASS"), "{text}");
}

#[test]
fn gate_fails_if_all_variants_exceed_the_limit_on_errors() {
    let gate = "run --plugin=stale_get --sim=pods=0,configmaps=0 --total=100 --client=10 --server-metrics=off \
                --sim-faults=5xx=0.2 --vary=conns=1,2 --repeat=2 --column=run_duration --tolerance=10000% \
                --fail-on-inconclusive=false";
    let gate = Vec::from_iter(gate.split_whitespace());
    let tolerance = "--tolerance=failed 50%";
    for (flags, exit_code) in [
        (&[][..], 3),
        (&[tolerance], 3),
        (&[tolerance, "--threshold=errors ratio < 50%"], 0),
    ] {
        let output = kperf!().run(&[&gate[..], flags].concat());
        let text = output.assert_exit_code(exit_code).text();
        assert_eq!(
            text.contains("4 of 4 runs failed"),
            exit_code == 3,
            "{text}"
        );
    }
}

/// A load, and a server whose webhook fails open during the first requests of each run.
struct FailOpenServer {
    kperf: Kperf,
    _sim: Sim,
}

impl FailOpenServer {
    fn start(request: &Value, total: u64, calls_per_run: u64) -> Self {
        let sim = Sim::start(SimConfig {
            tls: false,
            open: true,
            seed_objects: kperf_tests::FEW_PODS.parse().unwrap(),
            ..SimConfig::default()
        })
        .unwrap();
        let address = sim.address().to_string();
        let (requests, calls) = (AtomicU64::new(0), AtomicU64::new(0));
        let url = serve(move |request| {
            if request.line.starts_with("GET /metrics") {
                return Action::Respond(200, webhook_metrics(calls.load(Ordering::SeqCst)));
            }
            let is_load = request.head.contains("/configmaps?dryRun=All")
                || request.head.starts_with("GET /api/v1/nodes ");
            if is_load && requests.fetch_add(1, Ordering::SeqCst) % total < calls_per_run {
                calls.fetch_add(1, Ordering::SeqCst);
            }
            Action::Forward(address.clone())
        });
        let kperf = kperf!();
        kperf.write("config", &sim.kubeconfig().replace(&sim.url(), &url));
        let requests = json!([{"shares": 1, "request": request}]);
        let spec = json!({"total": total, "disableHTTP2": true, "requests": requests});
        kperf.write(
            "load.yaml",
            &json!({"version": 1, "specs": [spec]}).to_string(),
        );
        Self { kperf, _sim: sim }
    }

    #[track_caller]
    fn run(&self, flags: &[&str], exit_code: i32) -> String {
        let args = [
            "run",
            "load.yaml",
            "--kubeconfig=config",
            "--namespace=ns-0",
        ];
        let output = self.kperf.run(&[&args[..], flags].concat());
        output.assert_exit_code(exit_code).text()
    }
}

fn write() -> Value {
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "map"}});
    json!({"verb": "create", "manifest": map, "dryRun": true})
}

#[test]
fn writes_that_skip_a_webhook_are_inconclusive() {
    let read = json!({"path": "/api/v1/nodes"});
    let tolerant: &[&str] = &["--threshold=server_webhook_failed_open < 100"];
    for (request, calls_per_run, flags, exit_code) in [
        (&write(), 2, &[][..], 3),
        (&write(), 2, tolerant, 0),
        (&write(), 0, &[], 0),
        (&read, 2, &[], 0),
    ] {
        let text = FailOpenServer::start(request, 2, calls_per_run).run(flags, exit_code);
        let is_inconclusive = text.contains("RESULT: INCONCLUSIVE (a webhook failed open");
        assert_eq!(is_inconclusive, exit_code == 3, "{text}");
    }
}

#[test]
fn few_failed_open_calls_are_tolerated() {
    for (writes, calls, exit_code) in [(2, 1, 0), (200, 2, 0), (200, 3, 3)] {
        let text = FailOpenServer::start(&write(), writes, calls).run(&[], exit_code);
        assert!(text.contains("failed open"), "{text}");
    }
}

#[test]
fn runs_that_skip_a_webhook_are_invalid_in_experiments_and_comparisons() {
    let server = FailOpenServer::start(&write(), 2, 2);
    let text = server.run(&["--repeat=2", "--results-dir=runs"], 3);
    assert!(text.contains("an admission webhook failed open"), "{text}");
    let compare = ["compare", "runs", "--", "more"];
    server.run(&["--repeat=2", "--results-dir=more"], 3);
    let text = server.kperf.run(&compare).assert_exit_code(3).text();
    assert!(text.contains("an admission webhook failed open"), "{text}");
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
