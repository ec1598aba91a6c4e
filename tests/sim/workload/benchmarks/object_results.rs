//! The results of single objects, and the default views of an operator benchmark.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
};

use kperf_tests::{Kperf, kperf, report_assertions::distribution};
use serde_json::{Value, json};

use super::operator_flows::flow;

fn read(kperf: &Kperf, name: &str) -> String {
    fs::read_to_string(kperf.path(name)).unwrap_or_default()
}

/// Returns the records of `--raw-data` by the name of their object, which must be unique.
fn records(kperf: &Kperf) -> BTreeMap<String, Value> {
    let text = read(kperf, "r.objects.jsonl");
    let records = text.lines().map(|line| {
        let record: Value = serde_json::from_str(line).unwrap();
        (record["name"].as_str().unwrap().to_owned(), record)
    });
    let records = BTreeMap::from_iter(records);
    assert_eq!(records.len(), text.lines().count(), "{text}");
    records
}

/// Returns the summary, the Markdown and the HTML of `r.json`.
fn views(kperf: &Kperf) -> [String; 3] {
    let output = kperf.run(&["report", "r.json", "-o", "r.md", "-o", "r.html"]);
    [output.stdout, read(kperf, "r.md"), read(kperf, "r.html")]
}

#[test]
fn each_measured_object_has_a_record_and_the_slowest_are_named() {
    // The objects 0 to 4 are the warm-up.
    let script = json!({"fail": "7", "stall": "9", "slow": "11", "slow-ms": "3000"});
    let keys = json!({
        "warmUp": "500ms", "duration": "1s", "timeout": "6s", "failed": {"condition": "Ready", "equals": "False"},
    });
    let (testbed, _controller) = flow(&script, &keys);
    let (output, report) = testbed.run("run", &["--raw-data"], 3);
    assert!(
        output.text().contains("wrote r.json, r.objects.jsonl"),
        "{output:?}"
    );

    let records = records(&testbed.kperf);
    assert_eq!(records.len(), 10);
    let mut ready_seconds = 0.0;
    for index in 5..15 {
        let record = &records[&format!("widget-{index}")];
        let expected = match index {
            7 => "failed",
            9 => "unfinished",
            _ => "succeeded",
        };
        assert_eq!(record["outcome"], expected, "{record}");
        assert!(record["start"].as_str().unwrap().ends_with('Z'), "{record}");
        let latencies = &record["latencies"];
        assert!(latencies["delete_to_gone"].is_f64(), "{record}");
        let ready = latencies["create_to_ready"].as_f64();
        assert_eq!(ready.is_some(), expected == "succeeded", "{record}");
        assert!(index != 11 || ready >= Some(3.0), "{record}");
        ready_seconds += ready.unwrap_or(0.0);
    }
    let mean_ns = &distribution(&report, "create_to_ready")["times"]["mean_ns"];
    let ratio = ready_seconds / 8.0 * 1e9 / mean_ns.as_f64().unwrap();
    assert!((0.99..1.01).contains(&ratio), "{ratio}");

    for view in views(&testbed.kperf) {
        let (_, rows) = view.split_once("Slowest objects").unwrap();
        let positions = ["widget-9", "≥", "widget-11"].map(|text| rows.find(text).unwrap());
        assert!(positions.is_sorted(), "{rows}");
    }
}

#[test]
fn records_are_written_during_the_run_and_an_interruption_adds_the_pending_objects() {
    let (testbed, _controller) = flow(
        &json!({"stall": "1"}),
        &json!({"duration": "10m", "timeout": "10m"}),
    );
    let kperf = &testbed.kperf;
    kperf.write("operator.yaml", &testbed.file.to_string());
    let flags = [
        "--raw-data",
        "--output=json=r.json",
        "--kubeconfig",
        testbed.sim.kubeconfig(),
    ];
    let mut run = kperf.start(&[&["run", "operator.yaml"][..], &flags].concat());
    run.wait_until("the record of a finished object", || {
        let has_record = read(kperf, "r.objects.jsonl").contains("widget-3");
        has_record
            .then_some(())
            .ok_or("it has no record".to_owned())
    });
    run.interrupt();
    let _ = run.wait().assert_exit_code(130);

    let records = records(kperf);
    assert_eq!(records["widget-3"]["outcome"], "succeeded");
    let stalled = &records["widget-1"];
    assert_eq!(stalled["outcome"], "pending", "{stalled}");
    assert!(
        stalled["latencies"]["create_to_ready"].is_null(),
        "{stalled}"
    );
    let report = kperf.json("r.json");
    let ready = distribution(&report, "create_to_ready");
    let objects =
        [&ready["times"]["count"], &ready["missing"]].map(|count| count.as_u64().unwrap());
    assert_eq!(records.len() as u64, objects.iter().sum::<u64>(), "{ready}");
}

#[test]
fn unwritable_file_of_the_records_is_a_failed_output() {
    let (testbed, _controller) = flow(&json!({}), &json!({"duration": "200ms"}));
    fs::create_dir(testbed.kperf.path("r.objects.jsonl")).unwrap();
    let (output, _) = testbed.run("run", &["--raw-data"], 6);
    assert!(
        output.text().contains("cannot write r.objects.jsonl"),
        "{output:?}"
    );
}

#[test]
fn pods_of_a_kube_burner_job_have_records() {
    let kperf = kperf!();
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "pod-{{.Replica}}"},
        "spec": {"containers": [{"name": "pause", "image": "pause"}]},
    });
    kperf.write("pod.yaml", &pod.to_string());
    let config = json!({
        "global": {"measurements": [{"name": "podLatency"}]},
        "jobs": [{
            "name": "pods", "namespace": "pods", "jobIterations": 1, "qps": 50, "burst": 50, "preLoadImages": false,
            "objects": [{"objectTemplate": "pod.yaml", "replicas": 3}],
        }],
    });
    kperf.write("config.yaml", &config.to_string());
    let flags = ["--sim", "--raw-data", "--output=json=r.json"];
    kperf
        .run(&[&["run", "config.yaml"][..], &flags].concat())
        .assert_exit_code(0);
    let records = records(&kperf);
    assert_eq!(Vec::from_iter(records.keys()), ["pod-1", "pod-2", "pod-3"]);
    for record in records.values() {
        assert_eq!(record["outcome"], "succeeded", "{record}");
        assert_eq!(record["labels"]["job"], "pods", "{record}");
        assert!(
            record["latencies"].get("start_to_Ready").is_some(),
            "{record}"
        );
    }
}

#[test]
fn default_views_omit_raw_counters_and_give_each_class_one_colour() {
    let classes = json!([
        {"name": "fast", "variables": {"size": "small"}},
        {"name": "slow", "variables": {"size": "large", "ready": 300}},
    ]);
    let keys = json!({"variables": {"ready": 100}, "classes": classes, "warmUp": "400ms", "duration": "3s"});
    let (mut testbed, controller) = flow(&json!({"ready-ms": "$ready"}), &keys);
    testbed.file["manifest"]["metadata"]["name"] = json!("$size-$index");
    testbed.file["metrics"] =
        json!({"url": controller.metrics_url(), "metrics": ["workqueue_depth"]});
    let (_, report) = testbed.run("run", &[], 0);
    let kperf = &testbed.kperf;
    assert!(!kperf.path("r.objects.jsonl").exists());

    let views = views(kperf);
    let verbose = kperf.run(&["report", "r.json", "-v"]).stdout;
    for detail in [
        "controller_runtime_reconcile_total",
        "controller_reconciles",
        "unmeasured",
    ] {
        assert!(report.to_string().contains(detail), "{detail}");
        for view in &views {
            let is_shown = view.contains(detail) || view.contains(&detail.replace('_', " "));
            assert!(!is_shown, "{detail}: {view}");
        }
    }
    for detail in [
        "controller_runtime_reconcile_total",
        "controller_reconciles",
        "\n  setup ",
    ] {
        assert!(verbose.contains(detail), "{detail}: {verbose}");
    }
    for view in &views {
        assert!(view.contains("workqueue_depth"), "{view}");
    }

    let colours = ["fast", "slow"].map(|class| {
        let mut colours = BTreeSet::new();
        let mut lines = 0;
        for path in views[2].split("<path class=\"").skip(1) {
            let (tag, _) = path.split_once('>').unwrap();
            if tag.contains(class) {
                colours.insert(&tag[..2]);
                lines += 1;
            }
        }
        assert!(
            lines >= 5 && colours.len() == 1,
            "{class}: {lines} lines in {colours:?}"
        );
        colours
    });
    assert_ne!(colours[0], colours[1]);
}
