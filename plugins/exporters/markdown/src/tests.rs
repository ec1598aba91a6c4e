use kperf_sdk::{
    report::{
        Answer, Finding, Metric, Outcome, Quantiles, Threshold, ThresholdCause, counts, labels,
    },
    testing,
};

use super::*;

const GITHUB_COMMENT_LIMIT: usize = 65_536;

fn series(name: &str, p50_ms: u64) -> Series {
    let quantiles = [(0.5, 1), (0.9, 2), (0.99, 3), (1.0, 4)];
    let histogram = Histogram {
        count: 2_360,
        percentiles_ns: Quantiles::new(&quantiles.map(|(q, n)| (q, n * p50_ms * 1_000_000))),
        ..Histogram::default()
    };
    Series {
        name: name.to_owned(),
        sent: 2_400,
        succeeded: 2_360,
        failed: 40,
        errors: counts([("http/429", 40)]),
        response_time: histogram.clone(),
        service_time: histogram,
        ..Series::default()
    }
}

fn phase(name: &str, p50_ms: u64) -> Phase {
    Phase {
        name: name.to_owned(),
        overall: series(name, p50_ms),
        length_ns: 11_800_000_000,
        ..Phase::default()
    }
}

fn metric(name: &str, value: f64, unit: &str, pairs: &[(&str, &str)]) -> Metric {
    Metric {
        labels: labels(pairs.iter().copied()),
        ..Metric::new(name, value, unit)
    }
}

fn threshold(expression: &str, measured: Option<f64>, passed: bool) -> Threshold {
    Threshold {
        expression: expression.to_owned(),
        measured,
        limit: 0.1,
        unit: "seconds".to_owned(),
        passed,
        reason: String::new(),
        cause: None,
        implicit: false,
    }
}

fn load_report() -> Report {
    Report {
        run_id: "r1".to_owned(),
        host_version: "0.1.0".to_owned(),
        length_ns: 12_000_000_000,
        ended: "completed".to_owned(),
        verdict: "certified".to_owned(),
        answer: Answer::new(Outcome::Completed, ""),
        overall: series("", 10),
        phases: vec![phase("load", 10)],
        metrics: vec![metric("achieved_rate", 200.0, "requests-per-second", &[])],
        ..Report::default()
    }
}

/// A report in which every text is `text`, with `rows` rows in every table.
fn report_with_text(text: &str, rows: usize) -> Report {
    let metrics = (0..rows).flat_map(|index| {
        let name = format!("{index}{text}");
        [
            metric(text, 1.0, text, &[(text, text)]),
            metric(
                "search_step",
                1.0,
                text,
                &[("step", text), ("reason", text)],
            ),
            metric("incident_slowdown", 1.0, text, &[("load", text)]),
            metric("before", 1.0, text, &[("number", &name), ("measure", text)]),
            metric(
                "network_error",
                1.0,
                text,
                &[("client_worker", &name), ("class", text)],
            ),
        ]
    });
    let distribution = Distribution {
        name: text.to_owned(),
        missing: 1,
        ..Distribution::default()
    };
    let threshold = Threshold {
        unit: text.to_owned(),
        reason: text.to_owned(),
        ..threshold(text, Some(1.0), false)
    };
    Report {
        run_id: text.to_owned(),
        host_version: text.to_owned(),
        answer: Answer::new(Outcome::Failed, format!("x {text}")),
        environment: labels([("target", text), ("main_metric", text)]),
        findings: vec![Finding::warning("code", text); rows],
        thresholds: vec![threshold; rows],
        distributions: vec![distribution; rows],
        metrics: metrics.collect(),
        ..load_report()
    }
}

#[track_caller]
fn assert_renders(report: &Report, expected: &str) {
    let text = render(report, "", false);
    assert!(text.contains(expected), "{text}");
}

#[test]
fn renders_result_thresholds_warnings_and_latency_in_order() {
    let report = Report {
        answer: Answer::new(Outcome::Failed, "threshold `response p99 <= 100ms` failed"),
        thresholds: vec![
            threshold("response p50 <= 100ms", Some(0.01), true),
            threshold("pod_startup p99 <= 100ms", None, false),
            threshold("response p99 <= 100ms", Some(0.1002), false),
        ],
        findings: vec![
            Finding::info("note", "not listed"),
            Finding::warning("stall", "the server stalled"),
        ],
        series: vec![series("GET /a", 10), series("GET /b", 20)],
        ..load_report()
    };
    let expected = "\
## ❌ FAIL: load test

- **Conclusion:** threshold `response p99 <= 100ms` failed
- **Target:** simulator (not representative of a real cluster)
- **Requests:** 2,400 sent, 40 failed (1.67%), 200 req/s
- **Load generator:** ok

### Thresholds

| Result | Threshold | Measured |
| --- | --- | ---: |
| ❌ FAIL | `response p99 <= 100ms` | 100.2 ms |
| ⚠️ NOT EVALUATED | `pod_startup p99 <= 100ms` | no samples |
| ✅ PASS | `response p50 <= 100ms` | 10.0 ms |

### Warnings

- **Warning:** the server stalled

### Latency

| All requests | p50 | p90 | p99 | max |
| --- | ---: | ---: | ---: | ---: |
| response (from scheduled send) | 10.0 ms | 20.0 ms | 30.0 ms | 40.0 ms |
| service (from actual send) | 10.0 ms | 20.0 ms | 30.0 ms | 40.0 ms |

### Response time by request

| Request | Sent | Failed | p50 | p90 | p99 | max |
| --- | ---: | ---: | ---: | ---: | ---: | ---: |
| `GET /a` | 2,400 | 40 | 10.0 ms | 20.0 ms | 30.0 ms | 40.0 ms |
| `GET /b` | 2,400 | 40 | 20.0 ms | 40.0 ms | 60.0 ms | 80.0 ms |

### Errors

| Error | Requests |
| --- | ---: |
| `http/429` | 40 |

<sub>kperf-host `0.1.0`, run `r1`, duration 12.0 s</sub>

";
    assert_eq!(render(&report, "", true), expected);
}

#[test]
fn heading_has_the_result() {
    let mut report = load_report();
    for (outcome, label) in [
        ("passed", "PASS"),
        ("missed", "FAIL"),
        ("no-answer", "INCONCLUSIVE"),
        ("measured", "COMPLETED"),
        ("left-behind", "ERROR"),
        ("from-a-later-release", "ERROR"),
        ("", "ERROR"),
    ] {
        report.answer.outcome = outcome.to_owned();
        assert_renders(&report, &format!(" {label}: load test\n"));
    }
}

#[test]
fn saturated_load_generator_leaves_threshold_unevaluated() {
    let report = Report {
        verdict: "invalid".to_owned(),
        thresholds: vec![Threshold {
            reason: ThresholdCause::GeneratorSaturated.reason().to_owned(),
            cause: Some(ThresholdCause::GeneratorSaturated.to_string()),
            ..threshold("a", Some(0.01), false)
        }],
        ..load_report()
    };
    assert_renders(
        &report,
        "| ⚠️ NOT EVALUATED | `a` | 10.0 ms | the load generator was saturated or late |",
    );
}

#[test]
fn lists_search_steps() {
    let step = |name, result, reason| {
        let labels = [("step", name), ("result", result), ("reason", reason)];
        metric("search_step", 8.0, "requests-per-second", &labels)
    };
    let report = Report {
        phases: vec![phase("8/s", 10), phase("16/s", 100)],
        metrics: vec![step("8/s", "pass", ""), step("16/s", "fail", "too slow")],
        ..load_report()
    };
    assert_renders(
        &report,
        "| ✅ PASS | `8/s` | 2,400 | 40 | 10.0 ms | 30.0 ms |  |\n\
         | ❌ FAIL | `16/s` | 2,400 | 40 | 100 ms | 300 ms | too slow |\n\n### Errors",
    );
}

#[test]
fn shows_incident_impact() {
    let report = Report {
        phases: vec![phase("reads before", 10), phase("reads during", 50)],
        metrics: vec![metric(
            "incident_slowdown",
            5.0,
            "times",
            &[("load", "reads")],
        )],
        ..load_report()
    };
    assert_renders(
        &report,
        "| `reads` | 5.0× | not recovered |\n\n### Response time by phase",
    );
}

#[test]
fn shows_changes_of_a_comparison() {
    let labels = [("number", "load"), ("measure", "p50")];
    let metrics = [
        ("change", 1.0),
        ("change_low", 0.5),
        ("change_high", f64::MAX),
        ("before", 0.01),
        ("after", 0.02),
    ];
    let report = Report {
        metrics: metrics
            .map(|(name, value)| metric(name, value, "seconds", &labels))
            .to_vec(),
        ..Report::default()
    };
    assert_renders(&report, ": comparison\n");
    assert_renders(
        &report,
        "| `load p50` | 10.0 ms | 20.0 ms | 2.0× higher | +50% or more |\n\n<sub>",
    );
}

#[test]
fn lists_failed_and_slowest_worker_pairs_first() {
    let pair = |name, client, value| {
        let labels = [("client_worker", client), ("class", "timeout")];
        metric(name, value, "bits-per-second", &labels)
    };
    let report = Report {
        environment: labels([("main_metric", "bandwidth")]),
        metrics: vec![
            pair("network_bandwidth", "a", 2e9),
            pair("network_bandwidth", "b", 1e9),
            pair("network_bandwidth_ci95", "b", 1e8),
            pair("network_samples", "b", 3.0),
            pair("network_error", "c", 1.0),
        ],
        ..Report::default()
    };
    assert_renders(
        &report,
        "| `c` | - | 0 | `timeout` |\n| `b` | 1.00 ±0.10 Gbit/s | 3 |  |\n| `a` | 2.00 Gbit/s |",
    );
}

#[test]
fn folds_long_tables_after_the_failures() {
    let mut report = load_report();
    report.thresholds = vec![threshold("good", Some(0.01), true); 19];
    report.thresholds.push(threshold("bad", Some(1.0), false));
    assert_renders(&report, "| --- | --- | ---: |\n| ❌ FAIL | `bad` |");
    assert_renders(
        &report,
        "|\n\n<details><summary>Show 5 more</summary>\n\n| Result |",
    );
}

#[test]
fn large_report_fits_into_a_comment() {
    let backticks = format!("{} {}", "`".repeat(500), "@ ".repeat(2_000));
    for (text, rows) in [("a", 2_000), (&"@|".repeat(2_000), 40), (&backticks, 40)] {
        let markdown = render(&report_with_text(text, rows), text, false);
        assert!(markdown.len() < GITHUB_COMMENT_LIMIT, "{}", markdown.len());
        assert!(markdown.contains("_Not shown: "));
        assert!(markdown.ends_with("</sub>\n\n"));
        let [opened, closed] = ["<details>", "</details>"].map(|tag| markdown.matches(tag).count());
        assert_eq!(opened, closed);
    }
}

#[test]
fn markup_in_any_text_appears_only_in_code_spans() {
    let markup = ["@team", "<img>", "#12", "[a](b)", "~x~", "www.example.com"];
    for separator in [" ", "\n\n", "|", "\\|", "\u{1b}"] {
        let text = markup.join(separator);
        let markdown = render(&report_with_text(&text, 1), &text, false);
        assert!(!markdown.contains('\u{1b}'));
        let mut columns = None;
        for line in markdown.lines() {
            let outside_code: String = line.split('`').step_by(2).collect();
            assert!(
                !markup.iter().any(|word| outside_code.contains(word)),
                "{line}"
            );
            // Each row has as many cells as the header of its table.
            let pipes = line
                .starts_with('|')
                .then(|| line.replace("\\|", "").matches('|').count());
            assert!(columns.zip(pipes).is_none_or(|(a, b)| a == b), "{line}");
            columns = pipes;
        }
    }
}

#[test]
fn backticks_in_messages_do_not_end_the_escaping() {
    for (text, expected) in [
        ("run `a b`, @me", "run `a b`, `@me`"),
        ("@a`b`@c", "`@a` `b` `@c`"),
        ("`@a", "`` `@a ``"),
        ("www``.example.com", "```www``.example.com```"),
    ] {
        assert_eq!(inline::message(text), expected);
    }
}

#[test]
fn writes_into_a_directory_and_rejects_urls() {
    testing::reset();
    let begin = |kind: &str| {
        let context = BeginContext {
            run_id: "r1".to_owned(),
            sink: "out".to_owned(),
            sink_kind: kind.to_owned(),
            labels: Vec::new(),
        };
        let title = "nightly".to_owned();
        Markdown::begin(context, Config { title })
    };
    begin("directory").unwrap().finish(load_report()).unwrap();
    let text = String::from_utf8(testing::sink("out/summary.md").unwrap()).unwrap();
    assert!(text.starts_with("## ☑️ COMPLETED: nightly\n"), "{text}");
    assert_eq!(begin("http").err().unwrap().code, "wrong-kind");
}

#[test]
fn experiment_lists_named_values_versions_and_hardware() {
    let table = kperf_sdk::serde_json::json!({
        "factors": [{"name": "dataset", "levels": ["small", "large"]}],
        "rows": [{"levels": ["small"], "runs": [], "cells": []}],
        "provenance": {"versions": {"server": ["v1.36.3"]}},
    });
    let report = Report {
        documents: vec![kperf_sdk::report::Document {
            name: "experiment".to_owned(),
            labels: labels([
                ("settings.dataset=small", ""),
                ("settings.dataset=large", "pods=500\nnote=<img>"),
                ("hardware.load generator", "2-core x86_64"),
            ]),
            text: table.to_string(),
        }],
        ..Report::default()
    };
    let text = render(&report, "", false);
    for part in [
        "- `dataset=small`: the defaults\n- `dataset=large`: `pods=500`, `note=<img>`\n",
        "- **server:** `v1.36.3`\n- **load generator:** `2-core x86_64`\n",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
}
