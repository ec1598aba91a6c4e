//! Any output: the summary, JUnit, Markdown and HTML have the result, the threshold results and those warnings of the
//! JSON report that bear on the result. An output may omit warnings if it says how many.

use std::{fs, time::Duration};

use kperf_report::{Outcome, Report, Severity};
use kperf_sim::{Lifecycle, Sim, SimConfig};
use kperf_tests::{Kperf, ProcessOutput, kperf, repo_root};
use run_result::{
    ThresholdStatus,
    comparison::threshold_title,
    experiment::{Table, formatting::FormattedTable},
};
use serde_json::{Value, json};

use super::{
    Violations, any_ending, check_rows,
    execution::{Execution, items},
    output_readers::{self, EXPORTERS, Reading, normalise},
    scenario::{Event::*, Kind, Scenario},
    stored_reports,
};

/// Markdown shortens a very long message.
const COMPARED_CHARS: usize = 500;
const STORED_RUNS: [&str; 5] = ["load", "benchmark", "incident", "search", "runner-group"];
const OUTCOMES: [&str; 6] = [
    "measured",
    "passed",
    "missed",
    "no-answer",
    "interrupted",
    "failed",
];

/// Runs the command of `arguments` with all outputs, and compares them.
fn check_command(kperf: &Kperf, arguments: &str, violations: &mut Violations) {
    let flags = output_flags();
    let mut arguments = Vec::from_iter(arguments.split(' '));
    arguments.extend(flags.iter().map(String::as_str));
    arguments.push("--output=json=report.json");
    let output = kperf.run(&arguments);
    violations.record(&output);
    check_outputs(kperf, &output, violations);
}

fn output_flags() -> Vec<String> {
    let compared = EXPORTERS.iter().filter(|(_, reader)| reader.is_ok());
    Vec::from_iter(compared.map(|(name, _)| format!("--output={name}=out.{name}")))
}

fn check_outputs(kperf: &Kperf, output: &ProcessOutput, violations: &mut Violations) {
    let report: Report = serde_json::from_value(kperf.json("report.json")).unwrap();
    // `bench` writes its results to standard output, and therefore its summary to standard error.
    let has_summary = output.stdout.contains("RESULT: ");
    let summary = if has_summary {
        &output.stdout
    } else {
        &output.stderr
    };
    let mut readings = vec![("summary", output_readers::summary(summary))];
    readings.extend(EXPORTERS.iter().filter_map(|(name, reader)| {
        let read = reader.ok()?;
        let text = fs::read_to_string(kperf.path(&format!("out.{name}"))).unwrap();
        Some((*name, read(&text)))
    }));
    let result = match report.answer.outcome() {
        Some(Outcome::Completed) => "completed",
        Some(Outcome::Passed) => "pass",
        Some(Outcome::Failed) => "fail",
        Some(Outcome::Inconclusive) => "inconclusive",
        _ => "error",
    };
    for (name, reading) in &readings {
        violations.require_eq(&format!("{name}: result"), &*reading.result, result);
        check_warnings(name, reading, &report, violations);
        match Table::from_report(&report) {
            Some(table) => check_gate(name, reading, &table, violations),
            None => check_thresholds(name, reading, &report, violations),
        }
    }
}

fn shows(reading: &Reading, message: &str) -> bool {
    let start = String::from_iter(message.chars().take(COMPARED_CHARS));
    reading.text.contains(&normalise(&start))
}

fn check_warnings(name: &str, reading: &Reading, report: &Report, violations: &mut Violations) {
    // The title of an HTML report already has the plugin name that starts a benchmark's conclusion.
    let is_shown = |message: &str| {
        let mut plugins = report.plugins.iter();
        let rest = plugins.find_map(|plugin| message.strip_prefix(&plugin.name));
        shows(reading, rest.unwrap_or(message))
    };
    let missing: Vec<_> = run_result::relevant_findings(report)
        .filter(|finding| finding.severity() != Some(Severity::Info))
        .filter(|finding| !is_shown(&finding.message))
        .map(|finding| &finding.code)
        .collect();
    let omitted = reading.omitted_warnings;
    violations.require(
        missing.len() <= omitted,
        format_args!("{name}: says that it omits {omitted} warnings, but omits {missing:?}"),
    );
}

fn check_thresholds(name: &str, reading: &Reading, report: &Report, violations: &mut Violations) {
    // The table of changes replaces the list of thresholds.
    if reading.thresholds.is_none() && run_result::is_comparison(report) {
        let thresholds = report.thresholds.iter();
        for regression in thresholds.filter(|threshold| !threshold.passed) {
            let title = threshold_title(regression, report);
            violations.require(
                shows(reading, &title),
                format_args!("{name}: lacks {title}"),
            );
        }
        return;
    }
    let mut rows = reading.thresholds.clone().unwrap_or_default();
    for threshold in &report.thresholds {
        let status = ThresholdStatus::of(threshold).label();
        let names = [
            threshold.expression.clone(),
            threshold_title(threshold, report),
        ];
        let starts = names.map(|name| normalise(&format!("{status} {name}")));
        let is_match = |row: &String| starts.iter().any(|start| row.starts_with(start));
        match rows.iter().position(is_match) {
            Some(index) => drop(rows.remove(index)),
            None => violations.require(
                false,
                format_args!("{name}: lacks {status} {}", threshold.expression),
            ),
        }
    }
    let is_benchmark = (report.plugins.iter()).any(|plugin| plugin.world == "benchmark");
    let count = |code: &str, severity| {
        let findings = report.findings.iter().filter(|_| is_benchmark);
        findings
            .filter(|finding| finding.code == code && finding.severity() == Some(severity))
            .count()
    };
    let statuses = [
        ("fail", "threshold-exceeded", Severity::Error),
        ("notevaluated", "threshold/not-evaluated", Severity::Warning),
        ("pass", "threshold-passed", Severity::Info),
    ];
    let expected = statuses.map(|(status, code, severity)| vec![status; count(code, severity)]);
    let status_of = |row: &String| {
        let mut labels = statuses.iter().map(|(status, ..)| *status);
        labels.find(|status| row.starts_with(status))
    };
    violations.require_eq(
        &format!("{name}: thresholds of the benchmark"),
        Vec::from_iter(rows.iter().filter_map(status_of)),
        expected.concat(),
    );
}

fn check_gate(name: &str, reading: &Reading, table: &Table, violations: &mut Violations) {
    let formatted = FormattedTable::new(table, kperf_results::terminal_summary::format_value);
    for text in formatted.columns.iter().flatten() {
        if text
            .cell
            .change
            .is_some_and(|change| change.exceeds_tolerance)
        {
            let change = &text.change;
            violations.require(
                shows(reading, change),
                format_args!("{name}: lacks {change}"),
            );
        }
    }
}

fn add_finding(report: &mut Value, severity: &str, code: &str) {
    let findings = report["findings"].as_array_mut().unwrap();
    let message = format!("planted {severity} <{}> of `{code}`", findings.len());
    findings.push(json!({"severity": severity, "code": code, "message": message}));
}

/// Adds more warnings than any output shows unfolded. The errors come last.
fn add_warnings(report: &mut Value) {
    for index in 0..20 {
        let severity = if index < 18 { "warning" } else { "error" };
        add_finding(report, severity, &format!("planted-{index}"));
    }
}

/// Returns a stored report with another outcome, and with thresholds that lead to it.
fn with_outcome(name: &str, outcome: &str) -> Value {
    let threshold = |expression: &str, measured: Option<f64>, passed: bool| json!({"expression": expression, "measured": measured, "limit": 1.0, "unit": "seconds", "passed": passed});
    let thresholds = [
        threshold("response p50 < 1s", Some(0.5), true),
        threshold("pod_startup p99 < 1s", None, false),
        threshold("response p99 < 1s", Some(2.0), false),
    ];
    let count = match outcome {
        "measured" => 0,
        "passed" => 1,
        "no-answer" => 2,
        _ => 3,
    };
    let mut report = stored_reports::read(name);
    report["thresholds"] = json!(thresholds[..count]);
    report["answer"] = json!({"outcome": outcome, "message": "the stored conclusion"});
    add_warnings(&mut report);
    report
}

#[test]
fn every_exporter_has_a_reader() {
    let output = kperf!().run(&["plugin", "list", "--output=json"]);
    let plugins: Value = serde_json::from_str(&output.stdout).unwrap();
    let exporters = items(&plugins).filter(|plugin| plugin["world"] == "exporter");
    let mut names = Vec::from_iter(exporters.map(|plugin| plugin["name"].as_str().unwrap()));
    names.sort_unstable();
    let listed = Vec::from_iter(EXPORTERS.iter().map(|(name, _)| *name));
    assert_eq!(names, listed, "add a reader, or an exemption");
}

#[test]
fn outputs_of_a_run_agree() {
    let mut rows = any_ending::rows();
    // Other events leave no final report, or change the exit code after the report is complete.
    rows.retain(|&(kind, events)| {
        let scenario = Scenario::new(kind, events);
        scenario.reaches_measurement()
            && !scenario.has_any(&[
                FailedOutput,
                SignalInCleanup,
                ThirdSignalInCleanup,
                KillInCleanup,
            ])
    });
    let sample: &[any_ending::Row] = &[
        (Kind::Profile, &[SignalInMeasurement]),
        (Kind::Loads, &[FailedPlugin]),
        (Kind::KubeBurner, &[Abort]),
        (Kind::Experiment, &[FailedThreshold]),
    ];
    check_rows(&rows, sample, |&(kind, events), violations| {
        let mut execution = Execution::prepare(Scenario::new(kind, events));
        execution.arguments.extend(output_flags());
        let outcome = execution.run(violations);
        check_outputs(&execution.kperf, &outcome.output, violations);
    });
}

#[test]
fn outputs_of_a_stored_report_agree() {
    let mut rows = Vec::new();
    for command in ["report", "merge"] {
        for name in STORED_RUNS {
            rows.extend(OUTCOMES.map(|outcome| (command, name, outcome)));
        }
    }
    let sample = [
        ("report", "load", "no-answer"),
        ("report", "benchmark", "failed"),
        ("report", "incident", "missed"),
        ("report", "search", "passed"),
        ("merge", "runner-group", "measured"),
    ];
    check_rows(&rows, &sample, |(command, name, outcome), violations| {
        let kperf = kperf!();
        kperf.write("stored.json", &with_outcome(name, outcome).to_string());
        check_command(&kperf, &format!("{command} stored.json"), violations);
    });
}

#[test]
fn outputs_of_a_comparison_or_a_table_agree() {
    const COMPARE: &str = "compare a b --tolerance=10%";
    const HISTORY: &str = "compare --history a b --tolerance=10%";
    const TABLE: &str = "report a b --by=version --baseline=version=a --tolerance=10%";
    // The slowdown, and the noise.
    let [unchanged, slower, noisy] = [(1.0, 0.01), (3.0, 0.01), (1.2, 1.0)];
    let rows = [COMPARE, HISTORY, TABLE]
        .map(|command| [unchanged, slower, noisy].map(|data| (command, data)));
    let sample = [(COMPARE, slower), (TABLE, slower), (TABLE, noisy)];
    check_rows(
        rows.as_flattened(),
        &sample,
        |&(command, (slowdown, noise)), violations| {
            let kperf = kperf!();
            stored_reports::write_versions(&kperf, slowdown, noise, add_warnings);
            check_command(&kperf, command, violations);
            let mut stored = kperf.json("report.json");
            add_warnings(&mut stored);
            kperf.write("stored.json", &stored.to_string());
            check_command(&kperf, "report stored.json --verbose", violations);
        },
    );
}

/// Outputs treat some codes specially, so this report has a warning with each code of the reference.
#[test]
fn no_finding_code_hides_a_warning() {
    let reference = fs::read_to_string(repo_root().join("docs/reference/findings.md")).unwrap();
    let rows = reference
        .lines()
        .filter_map(|line| line.strip_prefix("| `"));
    let codes = Vec::from_iter(rows.filter_map(|row| row.split('`').next()));
    assert!(codes.contains(&"target/backlog"), "{codes:?}");
    // The number of further warnings, of which the second exceeds the limits of all outputs.
    check_rows(&[0, 1_000], &[0, 1_000], |&further, violations| {
        let kperf = kperf!();
        let mut report = with_outcome("load", "passed");
        for code in codes.iter().chain(std::iter::repeat_n(&"planted", further)) {
            add_finding(&mut report, "warning", code);
        }
        kperf.write("stored.json", &report.to_string());
        let flags = if further == 0 { " --verbose" } else { "" };
        check_command(&kperf, &format!("report stored.json{flags}"), violations);
    });
}

#[test]
fn thresholds_of_a_kube_burner_file_are_in_every_output() {
    const CONFIG: &str = "
global:
  measurements:
    - name: podLatency
      thresholds:
        - {conditionType: Ready, metric: P50, threshold: 1h}
        - {conditionType: Ready, metric: P99, threshold: 1ns}
jobs:
  - {name: pods, namespace: burner, jobIterations: 2, qps: 20, burst: 20, preLoadImages: false,
     objects: [{objectTemplate: pod.yaml, replicas: 1}]}
";
    const POD: &str = "{apiVersion: v1, kind: Pod, metadata: {name: 'p-{{.Iteration}}'}, spec: {containers: [{name: c, image: pause}]}}";
    let (kperf, mut violations) = (kperf!(), Violations::default());
    kperf.write("config.yaml", CONFIG);
    kperf.write("pod.yaml", POD);
    // If the events of a pod arrive together, its latency comes from timestamps in whole seconds, and must not be 0.
    let sim = Sim::start(SimConfig {
        lifecycle: Lifecycle {
            start: Duration::from_secs(1),
            ..Lifecycle::default()
        },
        seed_objects: kperf_tests::FEW_PODS.parse().unwrap(),
        ..SimConfig::default()
    })
    .unwrap();
    kperf.write("kubeconfig", &sim.kubeconfig());
    let command = "run config.yaml --kubeconfig=kubeconfig";
    check_command(&kperf, command, &mut violations);
    let Violations {
        messages,
        transcript,
    } = violations;
    assert!(messages.is_empty(), "{messages:#?}\n{transcript}");
    assert!(
        transcript.contains("RESULT: FAIL (1 threshold failed, exit code 3)"),
        "{transcript}"
    );
    assert!(
        transcript.contains("  PASS  pods: podLatency"),
        "{transcript}"
    );
    let junit = fs::read_to_string(kperf.path("out.junit")).unwrap();
    assert!(
        junit.contains("kube_burner: [threshold] pods: podLatency\""),
        "{junit}"
    );
}

#[test]
#[cfg(target_os = "linux")]
fn every_output_names_a_failed_output() {
    let kperf = kperf!();
    kperf.write("stored.json", &with_outcome("load", "passed").to_string());
    let command = "report stored.json -o markdown -o r.json -o r.xml -o r.html -o junit=/dev/null -o csv=/dev/full";
    let output = kperf.run(&Vec::from_iter(command.split(' ')));
    let files =
        ["r.json", "r.xml", "r.html"].map(|name| fs::read_to_string(kperf.path(name)).unwrap());
    let warnings = Vec::from_iter(
        output
            .stderr
            .lines()
            .filter(|line| line.contains("does not show")),
    );
    let expected =
        "output junit does not show that output csv failed later: it cannot be written twice";
    assert!(
        matches!(warnings[..], [warning] if warning.ends_with(expected)),
        "{warnings:?}"
    );
    let retry = kperf.run(&["report", "r.json"]).assert_exit_code(0);
    for text in files
        .iter()
        .chain([&output.assert_exit_code(6).stdout, &retry.stdout])
    {
        let expected = "output csv could not be written, so the run ended with exit code 6";
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn send_lag_is_no_error_in_a_run_that_passed() {
    let kperf = kperf!();
    let mut report = stored_reports::read("load");
    report["verdict"] = json!("invalid");
    report["findings"] = json!([]);
    add_finding(&mut report, "error", "self-check/send-lag");
    report["phases"][0]["metrics"] =
        json!([{"name": "send_lag_max", "value": 0.03, "unit": "seconds"}]);
    report["thresholds"] = json!([]);
    for (outcome, has_error) in [("passed", false), ("no-answer", true)] {
        report["answer"] = json!({"outcome": outcome, "message": ""});
        kperf.write("stored.json", &report.to_string());
        let summary = kperf.run(&["report", "stored.json", "-o", "r.md"]).stdout;
        let markdown = fs::read_to_string(kperf.path("r.md")).unwrap();
        assert!(summary.contains("\n  planted"), "{summary}");
        assert_eq!(markdown.contains("**Error:**"), has_error, "{markdown}");
        assert!(summary.contains("the load was delivered"), "{summary}");
    }
}

#[test]
fn operations_that_were_not_sent_fail_their_phase() {
    let mut report = with_outcome("load", "missed");
    let mut bulk = stored_reports::read("benchmark")["phases"][0].clone();
    for (series, sent) in [
        (&mut report["phases"][0]["overall"], 240),
        (&mut bulk["overall"], 0),
    ] {
        series["sent"] = json!(sent);
        series["succeeded"] = json!(sent);
        series["failed"] = json!(40);
    }
    report["overall"] = report["phases"][0]["overall"].clone();
    report["phases"].as_array_mut().unwrap().push(bulk);
    let kperf = kperf!();
    kperf.write("stored.json", &report.to_string());
    let output = kperf.run(&[
        "report",
        "stored.json",
        "-o",
        "out.xml",
        "-o",
        "out.md",
        "-o",
        "out.html",
    ]);
    let read = |name| fs::read_to_string(kperf.path(name)).unwrap();
    for (text, expected) in [
        (output.stdout.clone(), "240 sent, 240 succeeded, 0 failed\n"),
        (output.stdout, "40 more failed before being sent"),
        (
            read("out.md"),
            "240 sent, 0 failed (0%), 40 more failed before being sent",
        ),
        (read("out.html"), "40 of 280 failed"),
        (read("out.xml"), "40 of 40 operations failed</failure>"),
    ] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
}
