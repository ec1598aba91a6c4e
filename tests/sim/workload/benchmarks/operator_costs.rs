//! The costs per object, against a controller whose counters follow the simulator's audit log.

use std::{fs, time::Duration};

use kperf_tests::{
    metrics_endpoint::MetricsEndpoint,
    report_assertions::{experiment_table, metric},
    widget_controller::Behaviour,
};
use serde_json::{Value, json};

use super::operator_benchmark::Testbed;

/// The planted CPU times, in seconds.
const SCRAPE: f64 = 0.025;
const CREATE: f64 = 0.1;
const DELETE: f64 = 0.3;
/// The additional cost of each of the first [`COLD_OBJECTS`] creates.
const COLD_START: f64 = 6.0;
const COLD_OBJECTS: f64 = 3.0;

fn is_measured(resource: &Value) -> bool {
    resource == "configmaps" || resource == "widgets"
}

/// An object takes two reconciles and three requests. Every other object also has a conflict.
fn testbed(cold_start: f64) -> (Testbed, MetricsEndpoint) {
    let mut testbed = Testbed::new();
    let log = testbed.kperf.path("audit.log");
    let endpoint = MetricsEndpoint::start(move |request| {
        let text = fs::read_to_string(&log).unwrap();
        let events = text
            .lines()
            .filter_map(|line| serde_json::from_str(line).ok());
        let events: Vec<Value> = events.collect();
        let [creates, deletes] = ["create", "delete"].map(|verb| {
            let writes = events.iter().filter(|event| event["verb"] == verb);
            let objects = writes.filter(|event| is_measured(&event["objectRef"]["resource"]));
            objects.count() as f64
        });
        let work = CREATE * creates + DELETE * deletes + cold_start * creates.min(COLD_OBJECTS);
        let cpu = work + SCRAPE * request.index as f64;
        let (reconciles, conflicts) = (creates + deletes, creates / 2.0);
        let mut body = format!(
            r#"process_cpu_seconds_total {cpu}
process_resident_memory_bytes 5e7
controller_runtime_reconcile_total{{controller="a",result="success"}} {reconciles}
rest_client_requests_total{{code="200",method="PUT"}} {reconciles}
rest_client_requests_total{{code="201",method="POST"}} {creates}
"#
        );
        // Like client-go, the endpoint has no series for a status that has not occurred.
        if conflicts > 0.0 {
            let series = r#"rest_client_requests_total{code="409",method="PUT"}"#;
            body = format!("{body}{series} {conflicts}\n");
        }
        body
    });
    testbed.file = json!({
        "operator": "test",
        "count": 4,
        "rate": 50,
        "manifest": {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "m-$index"}},
        "ready": {"field": "/metadata/uid"},
        "metrics": {"url": endpoint.url(), "interval": "100ms"},
    });
    (testbed, endpoint)
}

#[track_caller]
fn assert_near(report: &Value, name: &str, expected: f64, tolerance: f64) {
    let value = metric(report, name, &[]).unwrap_or_else(|| panic!("no {name}"));
    assert!((value - expected).abs() <= tolerance, "{name}: {value}");
}

#[test]
fn own_scrapes_are_not_the_controllers_work() {
    let (mut testbed, endpoint) = testbed(0.0);
    testbed.file["idle"] = json!("1s");
    let (_, report) = testbed.run("run", &[], 0);
    for (name, expected) in [
        ("controller_cpu_per_object", CREATE + DELETE),
        ("component_cpu_per_object", CREATE + DELETE),
        ("idle_cpu", 0.0),
        ("idle_writes", 0.0),
    ] {
        assert_near(&report, name, expected, 1e-6);
    }
    let scrapes = endpoint.requests();
    let mut pauses = scrapes
        .windows(2)
        .map(|pair| pair[1].elapsed.saturating_sub(pair[0].elapsed));
    assert!(
        pauses.any(|pause| pause > Duration::from_millis(500)),
        "the idle period was scraped"
    );
}

fn run_flow() -> Value {
    let (mut testbed, _endpoint) = testbed(COLD_START);
    let flags = ["--set=count=20", "--set=rate=4", "--set=warmUp=5s"];
    testbed.file["lifetime"] = json!("7s");
    testbed.run("run", &flags, 0).1
}

fn includes_warm_up(report: &Value) -> bool {
    report["findings"]
        .to_string()
        .contains("include the warm-up")
}

#[test]
fn warm_up_of_a_flow_is_not_a_cost() {
    // A pause of the machine can leave objects unready at the end of the warm-up.
    let mut attempts = (0..3).map(|_| run_flow());
    let report = attempts.find(|report| !includes_warm_up(report)).unwrap();
    // The cold start would add 0.45 s, and the deletions of the warm-up's objects 0.3 s.
    assert_near(&report, "controller_cpu_per_object", CREATE + DELETE, 0.15);
    assert_near(&report, "controller_reconciles_per_object", 2.0, 0.5);
}

#[test]
fn unfinished_warm_up_counts_with_its_objects() {
    let (mut testbed, _endpoint) = testbed(0.0);
    let _controller = testbed.start_controller(Behaviour::Scripted);
    let metadata = json!({"name": "w-$index", "annotations": {"ready-ms": "4000"}});
    testbed.file["manifest"] = json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": metadata, "spec": {"size": 1}});
    testbed.file["ready"] = json!({"condition": "Ready"});
    testbed.file["lifetime"] = json!("100ms");
    let (_, report) = testbed.run("run", &["--set=warmUp=200ms"], 0);
    assert!(includes_warm_up(&report), "{}", report["findings"]);
    assert_near(&report, "controller_cpu_per_object", CREATE + DELETE, 1e-6);
}

#[test]
fn views_show_the_costs_and_each_process_once() {
    let (testbed, _endpoint) = testbed(0.0);
    let (output, mut report) = testbed.run("run", &[], 0);
    let labels = [("verb", "PUT"), ("code", "409")];
    let conflicts = metric(&report, "controller_api_calls_per_object", &labels);
    assert_eq!(conflicts, Some(0.5));
    let summary = Vec::from_iter(output.stdout.split_whitespace()).join(" ");
    for text in [
        "Per object 2 reconciles, 400 ms CPU, 3.5 requests, 0.5 conflicts",
        "PUT 2.5 0.5 conflicts POST 1",
    ] {
        assert!(summary.contains(text), "{}", output.stdout);
    }

    // A started program is observed under its own name too.
    report["environment"]["sameProcess/controller"] = json!("manager");
    let metrics = report["metrics"].as_array_mut().unwrap();
    let mut copies = metrics.clone();
    copies.retain(|row| row["labels"]["component"] == "controller");
    for row in &mut copies {
        row["labels"]["component"] = json!("manager");
    }
    metrics.extend(copies);
    for (resource, code) in [("a", "200"), ("b", "200"), ("c", "403")] {
        metrics.push(json!({
            "name": "controller_api_calls_per_object", "value": 0.02, "unit": "requests",
            "labels": {"verb": "watch", "resource": resource, "code": code},
        }));
    }
    let kperf = &testbed.kperf;
    kperf.write("r.json", &report.to_string());
    let outputs = ["--output=markdown=r.md", "--output=html=r.html"];
    let output = kperf.run(&[&["report", "r.json"], &outputs[..]].concat());
    let summary = output.assert_exit_code(0).stdout;
    let read = |file| fs::read_to_string(kperf.path(file)).unwrap();
    for text in [summary, read("r.md"), read("r.html")] {
        let (totals, requests) = text.split_once("s requests").unwrap();
        assert!(
            totals.contains("Per object") && !totals.contains("PUT"),
            "{text}"
        );
        assert!(requests.contains("2 rare types"), "{text}");
        assert!(
            requests.contains("watch c") && !text.contains("watch a"),
            "{text}"
        );
    }
    assert!(read("r.md").contains("| reconciles | 2 |\n| CPU | 400 ms |"));
    for (file, process, alias) in [
        ("r.md", "| `manager` |", "| `controller` |"),
        ("r.html", "<td>manager</td>", "<td>controller</td>"),
        ("r.html", "manager: memory", "controller: memory"),
    ] {
        let text = read(file);
        assert!(text.contains("0.5 conflicts"), "{text}");
        assert!(text.contains(process) && !text.contains(alias), "{text}");
    }
}

#[test]
fn table_has_the_costs_by_default() {
    let (testbed, _endpoint) = testbed(0.0);
    let (_, report) = testbed.run("run", &["--vary=rate=40,50", "--repeat=1"], 0);
    let table = experiment_table(&report);
    let columns = table["columns"].as_array().unwrap();
    for (cost, expected) in [
        ("reconciles", 2.0),
        ("cpu", CREATE + DELETE),
        ("requests", 3.5),
        ("conflicts", 0.5),
    ] {
        let name = format!("controller_{cost}_per_object");
        let column = columns
            .iter()
            .position(|column| column["expression"] == name);
        let cell = &table["rows"][1]["cells"][column.unwrap_or_else(|| panic!("no column {name}"))];
        let value = cell["estimate"].as_f64().unwrap();
        assert!((value - expected).abs() < 1e-6, "{name}: {cell}");
    }
}
