//! Outputs for humans list only the findings that bear on the result. `-v`, JUnit and the JSON report have all warnings.

use std::fs;

use kperf_tests::{Kperf, kperf, repo_root};
use serde_json::{Value, json};

const SEND_LAG: &str = "self-check/send-lag";

/// Returns a load without thresholds, whose p99 latency is 998 ms. Its findings have the message `planted finding`.
fn load(findings: &[(&str, &str)]) -> Value {
    let path = repo_root().join("tests/data/summary/load.json");
    let mut report: Value = serde_json::from_slice(&fs::read(path).unwrap()).unwrap();
    let findings = findings.iter().map(|(severity, code)| json!({"severity": severity, "code": code, "message": "planted finding"}));
    report["findings"] = findings.collect();
    report["thresholds"] = json!([]);
    report["answer"] = json!({"outcome": "measured", "message": ""});
    report
}

fn with_lag(mut report: Value, verdict: &str, seconds: f64) -> Value {
    let metrics = report["phases"][0]["metrics"].as_array_mut().unwrap();
    for metric in metrics {
        if metric["name"] == "send_lag_p99" || metric["name"] == "send_lag_max" {
            metric["value"] = json!(seconds);
        }
    }
    report["verdict"] = json!(verdict);
    report
}

fn threshold(expression: &str, measured: Option<f64>, reason: &str) -> Value {
    json!({"expression": expression, "measured": measured, "limit": 0.99, "unit": "seconds", "passed": false, "reason": reason})
}

/// Asserts how often each output lists the planted findings, and returns the summary on one line.
#[track_caller]
fn assert_listed(kperf: &Kperf, inputs: &[&str], expected: usize) -> String {
    let files = ["out.md", "out.html"];
    let mut arguments = [inputs, &["-o", "out.xml"]].concat();
    arguments.extend(files.iter().flat_map(|file| ["-o", file]));
    let summary = kperf.run(&arguments).stdout;
    let summary = Vec::from_iter(summary.split_whitespace()).join(" ");
    let exported = files.map(|file| fs::read_to_string(kperf.path(file)).unwrap());
    for text in exported.iter().chain([&summary]) {
        assert_eq!(text.matches("planted finding").count(), expected, "{text}");
    }
    let junit = fs::read_to_string(kperf.path("out.xml")).unwrap();
    assert!(junit.contains("planted finding"), "{junit}");
    let verbose = kperf.run(&[inputs, &["-v"]].concat()).stdout;
    assert!(verbose.contains("planted"), "{verbose}");
    summary
}

#[track_caller]
fn summarise(report: &Value, listed: usize) -> String {
    let kperf = kperf!();
    kperf.write("stored.json", &report.to_string());
    assert_listed(&kperf, &["report", "stored.json"], listed)
}

#[test]
fn status_line_has_a_send_lag_that_decides_nothing() {
    for (seconds, expected) in [
        (
            0.0025,
            "Load generator degraded (send lag p99 2.50 ms may explain 5.00 ms of latency)",
        ),
        (
            0.2,
            "Load generator degraded (send lag p99 200 ms may explain 400 ms of latency)",
        ),
    ] {
        let summary = summarise(
            &with_lag(load(&[("warning", SEND_LAG)]), "suspect", seconds),
            0,
        );
        assert!(summary.contains(expected), "{summary}");
    }
}

#[test]
fn send_lag_that_matters_is_one_warning() {
    let saturated = with_lag(
        load(&[
            ("warning", SEND_LAG),
            ("error", SEND_LAG),
            ("error", SEND_LAG),
        ]),
        "invalid",
        0.6,
    );
    let mut undecided = with_lag(load(&[("warning", SEND_LAG); 2]), "suspect", 0.015);
    undecided["thresholds"] = json!([threshold(
        "response p99 < 990ms",
        Some(0.998),
        kperf_report::ThresholdCause::GeneratorSaturated.reason()
    )]);
    undecided["answer"] = json!({"outcome": "no-answer", "message": ""});
    let mut search = with_lag(load(&[("warning", SEND_LAG)]), "suspect", 0.015);
    search["findings"].as_array_mut().unwrap().push(json!({"severity": "warning", "code": "benchmark/threshold-inconclusive", "message": "a step"}));
    for report in [saturated, undecided, search] {
        let summary = summarise(&report, 1);
        assert!(!summary.contains("send lag p99"), "{summary}");
        assert!(!summary.contains("Load generator ok"), "{summary}");
    }
}

#[test]
fn table_lists_send_lag_only_if_a_run_does() {
    for (severity, verdict, listed) in [("warning", "suspect", 0), ("error", "invalid", 1)] {
        let kperf = kperf!();
        for version in ["a", "b"] {
            let mut report = with_lag(load(&[(severity, SEND_LAG)]), verdict, 0.025);
            report["run_id"] = json!(version);
            report["labels"] = json!({"version": version});
            kperf.write(&format!("runs/{version}.json"), &report.to_string());
        }
        assert_listed(
            &kperf,
            &["report", "runs", "--by=version", "-o", "table.json"],
            listed,
        );
        assert!(
            kperf_tests::report_assertions::finding(&kperf.json("table.json"), SEND_LAG).is_some()
        );
    }
}

#[test]
fn comparison_and_history_omit_send_lag_that_decides_nothing() {
    let kperf = kperf!();
    for run in 0..6 {
        let mut report = with_lag(load(&[("warning", SEND_LAG)]), "suspect", 0.0025);
        report["run_id"] = json!(run.to_string());
        report["start"] = json!(format!("2026-01-0{}T00:00:00Z", run + 1));
        let side = ["before", "after"][run / 3];
        kperf.write(&format!("{side}/{run}.json"), &report.to_string());
    }
    for command in [
        &["compare", "before", "after"][..],
        &["compare", "--history", "before", "after"],
    ] {
        assert_listed(&kperf, command, 0);
        let text = kperf.run(&[command, &["--markdown"]].concat()).text();
        assert!(!text.contains("planted finding"), "{text}");
    }
}

#[test]
fn detail_subject_hides_no_error() {
    for (severity, listed) in [("warning", 0), ("error", 1)] {
        let mut report = load(&[(severity, "controller-metrics")]);
        let subjects = json!({"planted finding": "kperf-host.io/detail"});
        report["documents"] =
            json!([{"name": "finding-subjects", "labels": {}, "text": subjects.to_string()}]);
        summarise(&report, listed);
    }
}

#[test]
fn early_end_shows_its_cause_first_and_omits_its_consequences() {
    let mut report = load(&[
        ("warning", "threshold/inconclusive"),
        ("warning", "target/backlog"),
    ]);
    report["thresholds"] = json!([threshold("pod_startup p99 < 990ms", None, "")]);
    report["answer"] = json!({"outcome": "no-answer", "message": ""});
    summarise(&report, 2);
    for ended in ["failed", "interrupted"] {
        report["ended"] = json!(ended);
        report["answer"] = json!({"outcome": ended, "message": "the cause"});
        let summary = summarise(&report, 1);
        assert!(
            summary.find("the cause").unwrap() < summary.find("Requests").unwrap(),
            "{summary}"
        );
    }
}

#[test]
fn notes_about_server_metrics_need_a_threshold_on_them() {
    let kperf = kperf!();
    for code in ["server/metrics-forbidden", "server/window-begins-early"] {
        for (expression, is_listed) in [
            ("response p99 < 990ms", false),
            ("server_cores_used < 0.99", true),
            ("server-latency p99 < 990ms", true),
        ] {
            let mut report = load(&[("info", code)]);
            report["thresholds"] = json!([threshold(expression, Some(1.0), "")]);
            report["answer"] = json!({"outcome": "missed", "message": ""});
            kperf.write("stored.json", &report.to_string());
            let summary = kperf.run(&["report", "stored.json"]).stdout;
            assert_eq!(summary.contains("planted finding"), is_listed, "{summary}");
            assert_eq!(
                summary.contains("needs the permission to get /metrics (see -v)\n"),
                code == "server/metrics-forbidden" && !is_listed,
                "{summary}"
            );
        }
    }
}
