//! Tests the plugin through its host-facing interface.

use kperf_sdk::{report, report::labels, testing};
use roxmltree::{Document, Node};

use super::*;

fn series() -> report::Series {
    report::Series {
        succeeded: 3,
        failed: 7,
        ..report::Series::default()
    }
}

fn phase(name: &str, ended: &str) -> report::Phase {
    report::Phase {
        name: name.to_owned(),
        length_ns: 1_250_000_000,
        overall: series(),
        ended: ended.to_owned(),
        ..report::Phase::default()
    }
}

fn run_result(outcome: &str, message: &str) -> report::Answer {
    report::Answer {
        outcome: outcome.to_owned(),
        message: message.to_owned(),
        ..Default::default()
    }
}

fn threshold(expression: &str, measured: Option<f64>, passed: bool) -> report::Threshold {
    report::Threshold {
        expression: expression.to_owned(),
        measured,
        limit: 5.0,
        unit: "seconds".to_owned(),
        passed,
        reason: String::new(),
        cause: None,
        implicit: false,
    }
}

fn build_report(phases: Vec<report::Phase>, thresholds: Vec<report::Threshold>) -> Report {
    Report {
        answer: run_result("passed", ""),
        run_id: "run-1".to_owned(),
        host_version: "0.1.0".to_owned(),
        length_ns: 3_000_000_000,
        phases,
        overall: series(),
        thresholds,
        verdict: "certified".to_owned(),
        ended: "completed".to_owned(),
        ..Report::default()
    }
}

fn clusterloader2_distribution(label_pairs: report::Labels) -> report::Distribution {
    report::Distribution {
        name: "pod_startup".to_owned(),
        labels: label_pairs,
        ..report::Distribution::default()
    }
}

/// Runs the plugin as the host would and returns its output.
fn export(sink_kind: &str, config: Value, report: Report) -> String {
    testing::reset();
    let context = BeginContext {
        run_id: "run-1".to_owned(),
        sink: "out".to_owned(),
        sink_kind: sink_kind.to_owned(),
        labels: Vec::new(),
    };
    let config = kperf_sdk::config::parse(&config.to_string()).unwrap();
    JUnit::begin(context, config)
        .unwrap()
        .finish(report)
        .unwrap();
    let name = match sink_kind {
        "directory" => "out/junit.xml",
        _ => "out",
    };
    String::from_utf8(testing::sink(name).unwrap()).unwrap()
}

fn cases<'a>(document: &'a Document<'_>) -> Vec<Node<'a, 'a>> {
    document
        .root_element()
        .children()
        .filter(Node::is_element)
        .collect()
}

fn names<'a>(cases: &[Node<'a, 'a>]) -> Vec<&'a str> {
    cases
        .iter()
        .map(|case| case.attribute("name").unwrap())
        .collect()
}

fn failure<'a>(case: &Node<'a, 'a>) -> Option<&'a str> {
    let mut children = case.children();
    children.find(|child| child.has_tag_name("failure"))?.text()
}

#[test]
fn passing_run_has_no_failed_cases() {
    let report = build_report(
        vec![phase("warm-up", "completed"), phase("main", "completed")],
        vec![threshold("response p99 <= 5s", Some(0.25), true)],
    );
    let text = export("directory", json!({}), report);
    let document = Document::parse(&text).unwrap();
    let suite = document.root_element();
    for (name, value) in [
        ("name", "kperf-host"),
        ("tests", "4"),
        ("failures", "0"),
        ("errors", "0"),
        ("time", "3"),
    ] {
        assert_eq!(suite.attribute(name), Some(value), "{name}");
    }
    let cases = cases(&document);
    assert_eq!(
        names(&cases),
        [
            "run overall",
            "run: warm-up",
            "run: main",
            "run: [threshold] response p99 <= 5s"
        ]
    );
    assert_eq!(cases[1].attribute("time"), Some("1.25"));
    assert!(
        cases.iter().all(
            |case| failure(case).is_none() && case.attribute("classname") == Some("kperf-host")
        )
    );
}

#[test]
fn failed_phases_and_thresholds_fail_own_and_overall_test_cases() {
    let mut report = build_report(
        vec![phase("main", "failed"), phase("rest", "completed")],
        vec![
            threshold("pod_startup p99 <= 5s", Some(6.5), false),
            threshold("nothing p99 <= 5s", None, false),
        ],
    );
    report.ended = "failed".to_owned();
    report.answer = run_result("failed", "the run failed");
    for severity in ["error", "warning"] {
        report.findings.push(report::Finding {
            severity: severity.to_owned(),
            code: format!("plugin/{severity}"),
            message: "unexpected <value>".to_owned(),
            ..Default::default()
        });
    }
    let text = export("stdout", json!({}), report);
    let document = Document::parse(&text).unwrap();
    assert_eq!(document.root_element().attribute("tests"), Some("5"));
    assert_eq!(document.root_element().attribute("failures"), Some("4"));
    let cases = cases(&document);
    assert_eq!(
        failure(&cases[0]).unwrap().lines().collect::<Vec<_>>(),
        [
            "the run failed",
            "phase main ended early: failed",
            "plugin/error: unexpected <value>",
            "pod_startup p99 <= 5s: measured 6.5 seconds, threshold 5",
            "nothing p99 <= 5s: not evaluated: no samples",
        ]
    );
    assert_eq!(failure(&cases[1]), Some("phase main ended early: failed"));
    assert_eq!(failure(&cases[2]), None);
    assert_eq!(
        failure(&cases[4]),
        Some("nothing p99 <= 5s: not evaluated: no samples")
    );
}

#[test]
fn clusterloader2_run_uses_clusterloader2_case_names() {
    let mut report = build_report(
        vec![
            phase("[step: 02] Create deployments", "completed"),
            phase("[step: 04] Scale [them] [phase 0]", "completed"),
            phase("[step: 04] Scale [them] [phase 1]", "failed"),
            phase("lists", "completed"),
            // The benchmark stopped this phase.
            phase("lists", "interrupted"),
            phase("[step: x] mine", "completed"),
        ],
        vec![threshold("pod_startup p99 <= 20s", Some(3.4), true)],
    );
    report.answer = run_result("failed", "a step failed");
    // The phases of a step run concurrently. These two start 0.5 s apart.
    report.phases[1].start_unix_us = 7_000_000;
    report.phases[2].start_unix_us = 7_500_000;
    report.findings.push(report::Finding {
        severity: "error".to_owned(),
        code: "plugin/step-failed".to_owned(),
        message: "[step: 02] Create deployments: 1 of 3 operations failed".to_owned(),
        ..Default::default()
    });
    let pair = labels([("measurement", "PodStartupLatency"), ("test", "density")]);
    report.distributions.push(clusterloader2_distribution(pair));
    report.environment = labels([("config", "density.yaml")]);
    let case = "[step: 03] Wait [00] - Pods";
    report.metrics.push(report::Metric {
        name: "case".to_owned(),
        value: 2.5,
        unit: "seconds".to_owned(),
        labels: labels([("case", case)]),
    });
    report.findings.push(report::Finding {
        severity: "error".to_owned(),
        code: "plugin/step-failed".to_owned(),
        message: format!("{case}: timed out"),
        ..Default::default()
    });
    let text = export("file", json!({}), report);
    let document = Document::parse(&text).unwrap();
    assert_eq!(
        document.root_element().attribute("name"),
        Some("ClusterLoaderV2")
    );
    assert_eq!(
        names(&cases(&document)),
        [
            "density overall (density.yaml)",
            "density: [step: 02] Create deployments",
            "density: [step: 03] Wait [00] - Pods",
            "density: [step: 04] Scale [them]",
            "density: lists",
            "density: lists (2)",
            "density: [step: x] mine",
            "density: [threshold] pod_startup p99 <= 20s"
        ]
    );
    let cases = cases(&document);
    assert_eq!(
        failure(&cases[1]),
        Some("plugin/step-failed: [step: 02] Create deployments: 1 of 3 operations failed")
    );
    assert_eq!(cases[2].attribute("time"), Some("2.5"));
    assert_eq!(
        failure(&cases[2]),
        Some("plugin/step-failed: [step: 03] Wait [00] - Pods: timed out")
    );
    assert_eq!(failure(&cases[5]), None);
    assert_eq!(cases[3].attribute("time"), Some("1.75"));
    assert_eq!(
        failure(&cases[3]),
        Some("phase [step: 04] Scale [them] [phase 1] ended early: failed")
    );
    assert_eq!(failure(&cases[4]), None);
}

#[test]
fn detects_clusterloader2_test_name_without_latency_data() {
    let mut report = build_report(vec![phase("[step: 01] Create", "completed")], Vec::new());
    let suite_and_first = |report: &Report| {
        let text = export("file", json!({}), report.clone());
        let document = Document::parse(&text).unwrap();
        let suite = document.root_element().attribute("name").unwrap();
        (suite.to_owned(), names(&cases(&document))[0].to_owned())
    };
    let expected = |test: &str| ("ClusterLoaderV2".to_owned(), format!("{test} overall"));
    assert_eq!(suite_and_first(&report), expected("run"));
    report.metrics.push(report::Metric {
        name: "case".to_owned(),
        value: 1.0,
        unit: "seconds".to_owned(),
        labels: labels([("case", "[step: 02] Wait [00] - Pods"), ("test", "load")]),
    });
    assert_eq!(suite_and_first(&report), expected("load"));
    report.labels = labels([("test", "nightly-load")]);
    assert_eq!(suite_and_first(&report), expected("nightly-load"));
}

#[test]
fn case_names_are_unique_and_independent_of_results() {
    let case_names = |phases: &[&str], benchmark: &str| {
        let phases = phases.iter().map(|name| phase(name, "completed"));
        let passed = threshold("response p99 <= 5s", Some(0.25), true);
        let mut report = build_report(phases.collect(), vec![passed.clone(), passed]);
        report.plugins.push(report::Plugin {
            name: benchmark.to_owned(),
            version: "0.1.0".to_owned(),
            sha256: String::new(),
            world: "benchmark".to_owned(),
        });
        let text = export("file", json!({}), report);
        let document = Document::parse(&text).unwrap();
        let names: Vec<String> = names(&cases(&document))
            .iter()
            .map(|name| (*name).to_owned())
            .collect();
        names
    };
    assert_eq!(
        case_names(&["a", "a (2)", "a", "b", "a"], "mine"),
        [
            "mine overall",
            "mine: a",
            "mine: a (2)",
            "mine: a (3)",
            "mine: b",
            "mine: a (4)",
            "mine: [threshold] response p99 <= 5s",
            "mine: [threshold] response p99 <= 5s (2)",
        ]
    );
    assert_eq!(
        case_names(&["500/s", "1000/s"], "search"),
        case_names(&["500/s", "1000/s", "750/s", "750/s again"], "search"),
    );
}

#[test]
fn uses_configured_suite_and_test_names() {
    let config = json!({ "suite": "nightly", "test": "list \"pods\"\u{1}" });
    let text = export("file", config, build_report(Vec::new(), Vec::new()));
    let document = Document::parse(&text).unwrap();
    assert_eq!(document.root_element().attribute("name"), Some("nightly"));
    assert_eq!(names(&cases(&document)), ["list \"pods\"\u{fffd} overall"]);
}

#[test]
fn rejects_url_output() {
    let context = BeginContext {
        run_id: String::new(),
        sink: "out".to_owned(),
        sink_kind: "http".to_owned(),
        labels: Vec::new(),
    };
    assert_eq!(
        JUnit::begin(context, Config::default()).err().unwrap().code,
        "wrong-kind"
    );
}

/// Builds a failed report with one step, one error and one skipped measurement.
fn report_with_findings(error: &str, not_measured: &str) -> Report {
    let mut report = build_report(vec![phase("[step: 01] Create", "completed")], Vec::new());
    report.answer = run_result("failed", "a step failed");
    report.findings = vec![
        report::Finding::with_severity(report::Severity::Error, "step-failed", error.to_owned()),
        report::Finding::info("not-measured", not_measured.to_owned()),
    ];
    report
}

#[test]
fn subjects_name_skipped_cases_and_assign_errors() {
    let mut report = report_with_findings("timed out", "Prometheus is not reachable");
    report.findings[0].subject = Some("[step: 01] Create".to_owned());
    report.findings[1].subject = Some("DnsLookup".to_owned());
    let same_message = report.findings[1].clone().with_subject("EtcdMetrics");
    report.findings.push(same_message);
    let suite = crate::report_to_testcases::suite(&report, "", "t");
    assert_eq!(suite.cases[1].failures, ["step-failed: timed out"]);
    assert_eq!(suite.cases[2].name, "t: DnsLookup");
    assert_eq!(suite.cases[3].name, "t: EtcdMetrics");
}

#[test]
fn case_name_defaults_to_prefix_of_finding_message() {
    for (message, name) in [
        ("dns: Lookup is not measured: no data", "t: dns: Lookup"),
        ("DnsLookup requires Prometheus", "t: DnsLookup"),
    ] {
        let report = report_with_findings("[step: 01] Create: timed out", message);
        let suite = crate::report_to_testcases::suite(&report, "", "t");
        assert_eq!(
            suite.cases[1].failures,
            ["step-failed: [step: 01] Create: timed out"]
        );
        assert_eq!(suite.cases[2].name, name);
    }
}
