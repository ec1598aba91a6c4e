//! Flows of objects against a controller with planted delays, stalls and failures.

use std::fs;

use kperf_tests::{
    report_assertions::{assert_matches_schema, distribution, finding, metric},
    widget_controller::{Behaviour, WidgetController},
};
use serde_json::{Value, json};

use super::operator_benchmark::{Testbed, assert_all_delayed};

/// A flow of 20 Widgets in two seconds. See [`Behaviour::Scripted`] for `script`.
pub(super) fn flow(script: &Value, keys: &Value) -> (Testbed, WidgetController) {
    let mut testbed = Testbed::new();
    let controller = testbed.start_controller(Behaviour::Scripted);
    let mut manifest = testbed.file["manifest"].take();
    manifest["metadata"]["annotations"] = script.clone();
    testbed.file = json!({
        "operator": "flow", "manifest": manifest, "rate": 10, "duration": "2s", "lifetime": "100ms",
        "milestones": [{"name": "scheduled", "condition": "Scheduled"}], "ready": {"condition": "Ready"},
    });
    for (key, value) in keys.as_object().unwrap() {
        testbed.file[key] = value.clone();
    }
    (testbed, controller)
}

/// Like [`flow`], but creates the 20 Widgets at once. A pause of the machine can make a paced run inconclusive.
fn unpaced_flow(script: &Value, keys: &Value) -> (Testbed, WidgetController) {
    let mut keys = keys.clone();
    (keys["rate"], keys["count"], keys["duration"]) = (json!(0), json!(20), Value::Null);
    flow(script, &keys)
}

#[track_caller]
fn of_class<'a>(report: &'a Value, name: &str, class: &str) -> &'a Value {
    let mut distributions = report["distributions"].as_array().unwrap().iter();
    let found = distributions
        .find(|latency| latency["name"] == name && latency["labels"]["class"] == class);
    found.unwrap_or_else(|| panic!("no {name} of class {class}"))
}

fn counts(latency: &Value) -> (u64, u64) {
    (
        latency["times"]["count"].as_u64().unwrap(),
        latency["missing"].as_u64().unwrap(),
    )
}

fn millis(latency: &Value, key: &str) -> f64 {
    latency["times"][key].as_f64().unwrap() / 1e6
}

/// Returns the verb and the name of each create and delete of a Widget, in the order of the audit log.
fn writes(testbed: &Testbed) -> Vec<(String, String)> {
    let log = fs::read_to_string(testbed.kperf.path("audit.log")).unwrap();
    let events = log
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    events
        .filter(|event| {
            event["objectRef"]["resource"] == "widgets"
                && (event["verb"] == "create" || event["verb"] == "delete")
        })
        .map(|event| (text(&event["verb"]), text(&event["objectRef"]["name"])))
        .collect()
}

#[test]
fn healthy_flow_passes_and_deletes_objects_while_others_arrive() {
    let thresholds = json!([
        "create_to_ready p99 < 1m over 1s",
        "scheduled_to_ready max < 1m abort"
    ]);
    let (testbed, _controller) = flow(
        &json!({}),
        &json!({"duration": "5s", "rate": 4, "thresholds": thresholds}),
    );
    let (_, report) = testbed.run("run", &[], 0);
    assert_matches_schema(&report);
    for name in [
        "create_to_scheduled",
        "scheduled_to_ready",
        "create_to_ready",
        "delete_to_gone",
    ] {
        assert_eq!(counts(distribution(&report, name)), (20, 0), "{name}");
    }
    // The controller sets both milestones in one write.
    assert!(millis(distribution(&report, "scheduled_to_ready"), "max_ns") == 0.0);
    for name in ["objects_failed", "objects_unfinished"] {
        assert_eq!(metric(&report, name, &[]), Some(0.0), "{name}");
    }
    let writes = writes(&testbed);
    let first_delete = writes.iter().position(|(verb, _)| verb == "delete");
    assert!(
        first_delete < writes.iter().rposition(|(verb, _)| verb == "create"),
        "{writes:?}"
    );
    // The unit of the backlog's growth is that of a throughput.
    let mut report = report;
    for metric in report["metrics"].as_array_mut().unwrap() {
        if metric["name"] == "backlog_growth" {
            metric["value"] = json!(1.0);
        }
    }
    testbed.kperf.write("before.json", &report.to_string());
    report["run_id"] = json!("other");
    testbed.kperf.write("after.json", &report.to_string());
    let compared = testbed
        .kperf
        .run(&["compare", "-v", "before.json", "after.json"])
        .text();
    assert!(
        compared.contains("create_to_ready") && !compared.contains("backlog"),
        "{compared}"
    );
}

#[test]
fn each_class_has_its_own_delays_and_lifetime() {
    let script = json!({"schedule-ms": "$schedule", "ready-ms": "$ready"});
    let classes = json!([
        {"name": "queued", "shares": 3, "variables": {"size": "small", "schedule": 3500}},
        {"name": "starting", "lifetime": "3s", "variables": {"size": "large", "ready": 3000}},
    ]);
    let keys = json!({"variables": {"schedule": 0, "ready": 0}, "classes": classes});
    let (mut testbed, _controller) = unpaced_flow(&script, &keys);
    testbed.file["manifest"]["metadata"]["name"] = json!("$size-$index");
    testbed.file["thresholds"] = json!([r#"scheduled_to_ready{class="queued"} max < 1s"#]);
    let (_, report) = testbed.run("run", &[], 0);

    let latency = |name, class| of_class(&report, name, class);
    assert_eq!(counts(latency("create_to_ready", "queued")), (15, 0));
    assert_eq!(counts(latency("create_to_ready", "starting")), (5, 0));
    assert!(millis(latency("create_to_scheduled", "queued"), "min_ns") >= 3500.0);
    assert!(millis(latency("create_to_ready", "starting"), "min_ns") >= 3000.0);
    let [scheduling, starting] = ["create_to_scheduled", "scheduled_to_ready"]
        .map(|name| millis(latency(name, "starting"), "mean_ns"));
    assert!(scheduling < starting, "{scheduling}, {starting}");
    // The large objects are ready first, so only their lifetime makes their deletes the last writes.
    let writes = writes(&testbed);
    let mut last_writes = writes[writes.len() - 5..].to_vec();
    last_writes.sort();
    let deletes = (0..5).map(|index| ("delete".to_owned(), format!("large-{index}")));
    assert_eq!(last_writes, Vec::from_iter(deletes), "{writes:?}");
}

#[test]
fn stalled_objects_are_unfinished_and_name_their_milestone_and_reason() {
    let keys = json!({"timeout": "4s", "thresholds": ["create_to_ready p90 < 1m", "create_to_scheduled max < 1m"]});
    let (testbed, _controller) = flow(&json!({"stall": "4 5 6"}), &keys);
    let (_, report) = testbed.run("run", &[], 3);
    assert_eq!(counts(distribution(&report, "create_to_ready")), (17, 3));
    assert_eq!(
        counts(distribution(&report, "create_to_scheduled")),
        (20, 0)
    );
    assert_eq!(counts(distribution(&report, "delete_to_gone")), (20, 0));
    assert_eq!(metric(&report, "objects_unfinished", &[]), Some(3.0));
    assert_eq!(
        [0, 1].map(|index| &report["thresholds"][index]["passed"]),
        [false, true]
    );
    let message = finding(&report, "objects-missing").unwrap();
    for part in [
        "3 of 20",
        "stopped before `ready`",
        "widget-4",
        "NoCapacity: the pool is full",
    ] {
        assert!(message.contains(part), "{message}");
    }
}

#[test]
fn failures_fail_the_run_unless_a_threshold_allows_them() {
    let keys = json!({"failed": [{"condition": "Ready", "equals": false}], "timeout": "10m"});
    let (testbed, _controller) = unpaced_flow(&json!({"fail": "0 10"}), &keys);
    for (threshold, exit_code) in [
        ("create_to_ready p50 < 1m", 3),
        ("objects_failed <= 1", 3),
        ("objects_failed <= 2", 0),
    ] {
        let (_, report) = testbed.run("run", &["--threshold", threshold], exit_code);
        assert_eq!(counts(distribution(&report, "create_to_ready")), (18, 2));
        assert_eq!(metric(&report, "objects_failed", &[]), Some(2.0));
        let message = finding(&report, "objects-missing").unwrap();
        assert!(
            message.contains("2 of 20") && message.contains("ImageMissing"),
            "{message}"
        );
    }
}

#[test]
fn limit_on_failures_applies_to_all_classes_together() {
    let classes = json!([{"name": "a", "variables": {"size": "a"}}, {"name": "b", "variables": {"size": "b"}}]);
    let keys = json!({"failed": {"condition": "Ready", "equals": false}, "classes": classes});
    let (mut testbed, _controller) = unpaced_flow(&json!({"fail": "0 1"}), &keys);
    testbed.file["manifest"]["metadata"]["name"] = json!("$size-$index");
    testbed.run("run", &["--threshold=objects_failed <= 3"], 3);
    testbed.run("run", &["--threshold=objects_failed <= 4"], 0);
    testbed.run("run", &[r#"--threshold=objects_failed{class="a"} <= 4"#], 3);
}

#[test]
fn failed_object_that_does_not_go_is_unfinished_too() {
    let keys = json!({"failed": {"condition": "Ready", "equals": false}, "duration": null, "count": 1, "timeout": "4s"});
    let (mut testbed, _controller) = flow(&json!({"fail": "0"}), &keys);
    testbed.file["manifest"]["metadata"]["finalizers"] = json!(["example.com/held"]);
    testbed.file["manifest"]["metadata"]["annotations"]["keep"] = json!("true");
    let limits = [
        "--threshold=objects_failed <= 1",
        "--threshold=objects_unfinished <= 0",
        "--cleanup-timeout=1s",
    ];
    let (_, report) = testbed.run("run", &limits, 7);
    assert_eq!(report["thresholds"][1]["passed"], false);
    assert_eq!(metric(&report, "objects_unfinished", &[]), Some(1.0));
}

#[test]
fn failures_abort_a_flow_whose_counts_are_then_lower_bounds() {
    let thresholds = json!(["create_to_ready p99 < 1m abort", "objects_unfinished <= 0"]);
    let keys =
        json!({"failed": {"condition": "Scheduled"}, "duration": "10m", "thresholds": thresholds});
    let (testbed, _controller) = flow(&json!({}), &keys);
    let (_, report) = testbed.run("run", &[], 3);
    assert!(
        finding(&report, "threshold/aborted").is_some(),
        "{}",
        report["findings"]
    );
    assert_eq!(report["thresholds"][1]["passed"], false);
}

#[test]
fn rejected_creates_count_as_failed() {
    let (mut testbed, _controller) = flow(&json!({}), &json!({"duration": null, "count": 4}));
    testbed.file["manifest"]["metadata"]["namespace"] = json!("absent");
    let (_, report) = testbed.run("run", &[], 3);
    assert_eq!(counts(distribution(&report, "create_to_ready")), (0, 4));
    assert_eq!(metric(&report, "objects_failed", &[]), Some(4.0));
}

#[test]
fn window_and_outputs_show_a_delay_at_the_arrival_of_its_objects() {
    let script = json!({"slow": "21 22 23 24 25 26 27 28", "slow-ms": "8000"});
    let thresholds = json!([
        "create_to_ready p50 < 5s",
        "create_to_ready p50 < 5s over 1s"
    ]);
    let (testbed, _controller) = flow(
        &script,
        &json!({"duration": "5s", "thresholds": thresholds}),
    );
    let outputs = [
        "--output=csv=r.csv",
        "--output-set=csv.table=arrivals",
        "--output=html=r.html",
    ];
    let (_, report) = testbed.run("run", &outputs, 3);
    assert_eq!(
        [0, 1].map(|index| &report["thresholds"][index]["passed"]),
        [true, false]
    );

    let read = |name| fs::read_to_string(testbed.kperf.path(name)).unwrap();
    let csv = read("r.csv");
    let rows = csv
        .lines()
        .filter(|row| row.starts_with(r#""create_to_ready""#));
    let rows = Vec::from_iter(
        rows.map(|row| Vec::from_iter(row.split(',').map(|cell| cell.parse().unwrap_or(0.0)))),
    );
    let (start, count, max) = (2, 4, 9);
    assert!(
        rows.iter().map(|row| row[count]).sum::<f64>() == 50.0,
        "{csv}"
    );
    // These objects finish after 10 s. A busy machine may send them late.
    let first_slow = rows.iter().find(|row| row[max] >= 8.0).unwrap();
    assert!(
        (1.0..6.0).contains(&(first_slow[start] - rows[0][start])),
        "{csv}"
    );
    let page = read("r.html");
    assert!(page.contains("Latency by arrival") && page.contains("before scheduled"));
    assert!(!page.contains("by offered rate"));
}

#[test]
fn window_aborts_a_flow() {
    let thresholds = json!(["create_to_ready p50 < 1ms over 1s abort"]);
    let (testbed, _controller) = flow(
        &json!({"schedule-ms": "2000"}),
        &json!({"duration": "10m", "thresholds": thresholds}),
    );
    let (_, report) = testbed.run("run", &[], 3);
    assert!(
        finding(&report, "threshold/aborted").is_some(),
        "{}",
        report["findings"]
    );
}

#[test]
fn stages_shape_a_batch_and_have_a_chart() {
    let stages = json!([{"duration": "4s", "rate": "600/m"}]);
    let (testbed, _controller) = flow(
        &json!({}),
        &json!({"stages": stages, "duration": null, "rate": null, "lifetime": null}),
    );
    let (_, report) = testbed.run("run", &["--output=html=r.html"], 0);
    assert_eq!(counts(distribution(&report, "create_to_ready")), (20, 0));
    assert!(
        writes(&testbed)[..20]
            .iter()
            .all(|(verb, _)| verb == "create")
    );
    assert!(
        fs::read_to_string(testbed.kperf.path("r.html"))
            .unwrap()
            .contains("Latency by offered rate")
    );
}

#[test]
fn clients_limit_the_objects_that_exist_even_if_some_fail() {
    let keys = json!({"client": 3, "count": 12, "rate": null, "duration": null, "failed": {"condition": "Ready", "equals": "False"}});
    let (testbed, _controller) = flow(&json!({"schedule-ms": "300", "fail": "0 1 2"}), &keys);
    testbed.run("run", &["--threshold=objects_failed <= 3"], 0);
    let existing = writes(&testbed).into_iter().scan(0, |existing, (verb, _)| {
        *existing += if verb == "create" { 1 } else { -1 };
        Some(*existing)
    });
    assert_eq!(existing.max(), Some(3));
}

#[test]
fn warm_up_is_not_measured() {
    for lifetime in [json!("100ms"), json!(null)] {
        let (testbed, _controller) = flow(
            &json!({"fail": "0"}),
            &json!({"warmUp": 1, "lifetime": lifetime}),
        );
        let (_, report) = testbed.run(
            "run",
            &[
                "--set",
                r#"failed={"condition": "Ready", "equals": "False"}"#,
            ],
            0,
        );
        assert_eq!(counts(distribution(&report, "create_to_ready")), (20, 0));
        assert_eq!(
            (writes(&testbed).len(), &report["overall"]["sent"]),
            (60, &json!(40))
        );
        assert!(
            finding(&report, "not-measured")
                .unwrap()
                .contains("1 unmeasured write")
        );
    }
}

#[test]
fn flow_updates_each_object_before_its_lifetime() {
    let mut testbed = Testbed::new();
    let _controller = testbed.start_controller(Behaviour::GenerationInStatus);
    testbed.file["lifetime"] = json!(0);
    assert_all_delayed(&testbed.run("run", &[], 0).1, 6);
    // The first object is ready before the controller has written a generation.
    testbed.file["ready"] = json!({"field": "/metadata/uid"});
    let (_, report) = testbed.run("run", &[], 0);
    assert_eq!(
        counts(distribution(&report, "update_to_reconciled")),
        (6, 0)
    );
}

#[test]
fn skipped_milestone_is_neither_slow_nor_silent() {
    let (testbed, _controller) = unpaced_flow(
        &json!({}),
        &json!({"milestones": [{"name": "bound", "condition": "Bound"}]}),
    );
    let (_, report) = testbed.run("run", &[], 0);
    assert_eq!(counts(distribution(&report, "create_to_bound")), (0, 20));
    let message = finding(&report, "not-measured").unwrap();
    assert!(
        message.contains("20 of 20 objects were ready without the milestone `bound`"),
        "{message}"
    );
}

#[test]
fn search_confirms_an_overloaded_flow_with_one_longer_step() {
    let mut testbed = Testbed::new();
    let _controller = testbed.start_controller(Behaviour::OneWorker);
    (testbed.file["lifetime"], testbed.file["update"]) = (json!("200ms"), json!(null));
    testbed.file["thresholds"] = json!(["create_to_ready p99 < 1m"]);
    // The capacity is 20 per second.
    let (_, report) = testbed.run(
        "search",
        &["--from=10", "--to=40", "--step=2s", "--precision=100"],
        0,
    );
    let (passed, failed) = (
        metric(&report, "highest_rate", &[]),
        metric(&report, "lowest_rate_missed", &[]),
    );
    assert!(
        passed <= Some(20.0) && failed >= Some(20.0),
        "{passed:?}, {failed:?}"
    );
    let steps = kperf_tests::report_assertions::metrics(&report, "search_step");
    assert!(steps.len() <= 6, "{steps:?}");
    let message = report["answer"]["message"].as_str().unwrap();
    assert!(
        message.contains("backlog of creates is growing")
            && message.contains("`create_to_ready` rose"),
        "{message}"
    );
}
