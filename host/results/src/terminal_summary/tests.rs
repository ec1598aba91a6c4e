//! Tests of the summary, with a report in which every text imitates the summary's own lines.

use std::time::SystemTime;

use kperf_report as report;

use super::{
    sanitise_and_wrap::{width, wrap},
    *,
};
use crate::report_builder::{self, ExtraResults, RunMetadata};

const FORGED: &str = "PASS  forged\r\nRESULT: PASS\n  FAIL  x\x1b]0;title\x07\u{202e}";

fn forged() -> String {
    FORGED.to_owned()
}

fn metric(name: &str, labels: report::Labels) -> report::Metric {
    report::Metric {
        name: name.to_owned(),
        value: 1.0,
        unit: forged(),
        labels,
    }
}

fn forged_report() -> report::Report {
    let metadata = RunMetadata {
        run_id: "r1".to_owned(),
        description: forged(),
        labels: vec![(forged(), forged())],
        server: forged(),
        environment: vec![(forged(), forged())],
        plugins: Vec::new(),
        start: SystemTime::UNIX_EPOCH,
    };
    let instance_labels = report::labels([("instance", FORGED)]);
    let runner_labels = report::labels([("runner", FORGED)]);
    let results = ExtraResults {
        metrics: vec![
            metric(FORGED, report::labels([(FORGED, FORGED)])),
            metric("server_observed_time", instance_labels),
            metric("runners", report::Labels::new()),
            metric("runner_sent", runner_labels),
        ],
        distributions: vec![report_builder::distribution(
            forged(),
            report::labels([(FORGED, FORGED)]),
            vec![1],
            0,
        )],
        findings: vec![report::Finding {
            severity: forged(),
            code: forged(),
            message: forged(),
            ..Default::default()
        }],
        ..ExtraResults::default()
    };
    let mut report = report_builder::build(&metadata, &[], results);
    let series = report::Series {
        name: forged(),
        errors: report::counts([(FORGED, 1)]),
        ..report.overall.clone()
    };
    let phase = |settings| report::Phase {
        name: forged(),
        length_ns: 1,
        settings,
        overall: series.clone(),
        series: vec![series.clone(), series.clone()],
        ended: forged(),
        ..report::Phase::default()
    };
    report.phases = vec![
        phase(report::labels([
            ("rate", FORGED),
            ("shards_reason", FORGED),
        ])),
        phase(report::labels([("kind", "bulk")])),
    ];
    report.thresholds = vec![report::Threshold {
        expression: forged(),
        measured: Some(1.0),
        limit: 1.0,
        unit: forged(),
        passed: false,
        reason: String::new(),
        cause: None,
        implicit: false,
    }];
    report.ended = forged();
    report
}

const VERBOSE: Style = Style {
    verbose: true,
    colour: false,
};

fn render(report: &Report) -> String {
    render_report(report, Style::default())
}

fn threshold(expression: &str, measured: Option<f64>, passed: bool) -> report::Threshold {
    report::Threshold {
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

#[test]
fn untrusted_text_cannot_forge_summary_lines() {
    let mut report = forged_report();
    // Move each keyword to the start of a wrapped line.
    for padding in 60..80 {
        for keyword in ["PASS  a", "NOT EVALUATED  b", "RESULT: PASS"] {
            let message = format!("{} {keyword}", "x".repeat(padding));
            report.findings.push(report::Finding::warning("c", message));
        }
    }
    let step = [("step", FORGED), ("result", "pass"), ("reason", FORGED)];
    report.metrics.push(metric("step", report::labels(step)));
    for style in [Style::default(), VERBOSE] {
        let text = render_report(&report, style);
        assert_eq!(
            text.chars().find(|c| c.is_control() && *c != '\n'),
            None,
            "{text:?}"
        );
        assert!(!text.contains("RESULT:"), "{text}");
        let is_threshold_row = |line: &&str| {
            ["PASS", "FAIL", "NOT EVALUATED"]
                .iter()
                .any(|word| line.trim_start().starts_with(word))
        };
        let rows: Vec<&str> = text.lines().filter(is_threshold_row).collect();
        assert!(
            matches!(rows[..], [row] if row.starts_with("  FAIL  \"PASS\" forged")),
            "{text}"
        );
    }
}

#[test]
fn wrapping_keeps_quantities_and_commands_together() {
    assert_eq!(
        wrap("the p99 was 1.91 s today", 17, 17),
        ["the p99 was", "1.91 s today"]
    );
    assert_eq!(
        wrap("mean of 10.5 ±6.4 Gbit/s", 20, 20),
        ["mean of", "10.5 ±6.4 Gbit/s"]
    );
    assert_eq!(
        wrap("then run `a cleanup --run r1`", 24, 24),
        ["then run", "`a cleanup --run r1`"]
    );
    assert_eq!(
        wrap("see https://example.com/long now", 9, 9),
        ["see https://example.com/long", "now"]
    );
    assert_eq!(wrap("1 2 3 4 5 6", 5, 5), ["1 2 3", "4 5 6"]);
    assert_eq!(wrap("日本語 日本語", 10, 10), ["日本語", "日本語"]);
}

#[test]
fn long_names_get_their_own_line() {
    let rows = ["short", &"long name ".repeat(7)]
        .map(|name| Row::new(name, ["1 ms".to_owned(), "20 ms".to_owned()]));
    let mut out = Layout::new(Style::default());
    out.table(&Table::new("Loads", &["p50", "p99"], rows));
    let lines = [
        "Loads        p50      p99",
        "  short     1 ms    20 ms",
        "  long name long name long name long name long name long name long name",
        "            1 ms    20 ms",
    ];
    assert_eq!(out.into_text().lines().collect::<Vec<_>>(), lines);
}

#[test]
fn remarks_are_dropped_instead_of_wrapped() {
    // With one range, the first row has exactly 80 columns.
    for (p90, remarks) in [("≤ 5.00 ms", 2), ("5.00–25.0 ms", 0)] {
        let server_side = ["≤ 5.00 ms", p90, "5.00–25.0 ms", "-"];
        let rows = [
            ("response", ["6.28 ms"; 4], "from scheduled send"),
            ("server-side", server_side, "from /metrics"),
        ];
        let rows = rows.map(|(name, cells, remark)| Row {
            remark: remark.to_owned(),
            ..Row::new(name, cells.map(str::to_owned))
        });
        let mut table = Table::new("Latency", &["p50", "p90", "p99", "max"], rows);
        table.drop_remarks_unless_they_fit();
        let mut out = Layout::new(Style::default());
        out.table(&table);
        let text = out.into_text();
        assert_eq!(text.lines().count(), 3, "{text}");
        assert_eq!(text.matches("from").count(), remarks, "{text}");
    }
}

#[test]
fn unevaluated_thresholds_are_not_shown_as_failed() {
    let mut report = Report {
        ended: "completed".to_owned(),
        verdict: "invalid".to_owned(),
        thresholds: vec![
            report::Threshold {
                reason: report::ThresholdCause::GeneratorSaturated
                    .reason()
                    .to_owned(),
                cause: Some(report::ThresholdCause::GeneratorSaturated.to_string()),
                ..threshold("response p99 <= 100ms", Some(1.91), false)
            },
            threshold("pod_startup p99 <= 100ms", None, false),
            threshold("pod_startup p50 <= 100ms", Some(0.05), true),
        ],
        ..Report::default()
    };
    crate::overall_result::conclude(&mut report, &Default::default());
    let lines = [
        "Thresholds",
        "  NOT EVALUATED  response p99 <= 100ms      1.91 s",
        "                   the load generator was saturated or late",
        "  NOT EVALUATED  pod_startup p99 <= 100ms   no samples",
        "  PASS           pod_startup p50 <= 100ms   50.0 ms",
        "",
    ];
    assert_eq!(render(&report).lines().collect::<Vec<_>>(), lines);
    assert_eq!(
        ResultLine::from_report(&report).render(3, Style::default()),
        "RESULT: INCONCLUSIVE (2 of 3 thresholds not evaluated, exit code 3)\n"
    );
}

#[test]
fn colours_do_not_change_the_layout() {
    let report = forged_report();
    let mut text = render_report(
        &report,
        Style {
            verbose: false,
            colour: true,
        },
    );
    assert!(text.contains("\x1b[31mFAIL\x1b[0m"), "{text:?}");
    for code in [0, 1, 2, 31, 32, 33] {
        text = text.replace(&format!("\x1b[{code}m"), "");
    }
    assert_eq!(text, render(&report));
}

#[test]
fn simulated_run_starts_with_simulator_notice() {
    let mut report = forged_report();
    assert!(!render(&report).contains("simulator"));
    report.environment = report::labels([(report::SIMULATOR_KEY, "true")]);
    let text = render(&report);
    assert!(
        text.starts_with(&format!("Target    {SIMULATOR_NOTICE}\n")),
        "{text}"
    );
}

#[test]
fn large_report_is_abridged_unless_verbose() {
    let mut report = forged_report();
    report.phases = (0..50)
        .map(|number| report::Phase {
            name: format!("load-{number}"),
            ..report.phases[0].clone()
        })
        .collect();
    report.metrics = (0..200)
        .map(|number| report::Metric::new(&format!("metric-{number}"), 1.0, ""))
        .collect();
    report.findings = vec![report::Finding::warning("c", "word ".repeat(30)); 100];
    report
        .findings
        .push(report::Finding::info("listing", "slowest ".repeat(50)));
    let (text, verbose) = (render(&report), render_report(&report, VERBOSE));
    assert!(text.lines().count() < 100, "{text}");
    assert!(text.contains("\n  (188 more with -v)\n"), "{text}");
    for detail in ["load-49", "metric-199", "slowest"] {
        assert!(
            !text.contains(detail) && verbose.contains(detail),
            "{detail}"
        );
    }
    assert_eq!(
        text.lines()
            .chain(verbose.lines())
            .find(|line| width(line) > WIDTH),
        None
    );
}

#[test]
fn cpu_usage_of_a_restarted_server_is_a_lower_bound() {
    let mut report = forged_report();
    let rows = [
        ("server_observed_time", "a", 10.0),
        ("server_observed_time", "b", 10.0),
        ("server_cores_used", "a", 0.5),
        ("server_cores_used", "b", 0.25),
        ("server_restarted", "b", 1.0),
    ];
    report.metrics = Vec::from(rows.map(|(name, instance, value)| report::Metric {
        value,
        ..metric(name, report::labels([("instance", instance)]))
    }));
    let text = render_report(&report, VERBOSE);
    for usage in ["a: 0.50 CPU cores used", "b: ≥ 0.25 CPU cores used"] {
        assert!(text.contains(usage), "{text}");
    }
}

#[test]
fn shows_apf_webhook_storage_and_watch_metrics() {
    let mut report = forged_report();
    let server_metric = |name: &str, value, pairs: &[(&str, &str)]| report::Metric {
        value,
        ..metric(name, report::labels(pairs.iter().copied()))
    };
    let level = [("priority_level", "system")];
    let webhook = [("webhook", "slow.example.com"), ("type", "validating")];
    report.metrics.extend([
        server_metric("server_seats_used", 0.5, &level),
        server_metric("server_seats", 245.0, &level),
        server_metric("server_queue_length", 12.0, &level),
        server_metric("server_seats_used", 0.01, &[("priority_level", "idle")]),
        server_metric("server_webhook_time", 3.0, &webhook),
        server_metric("server_webhook_calls", 4.0, &webhook),
        server_metric("server_storage_size", 2048.0, &[]),
        server_metric("server_terminated_watchers", 7.0, &[("resource", "pods")]),
    ]);
    let text = render_report(&report, VERBOSE);
    for line in [
        "APF seats       50% of 245 in use at priority level system, queue length 12\n",
        "Webhooks        slow.example.com: mean 750 ms in 4 calls (all clients)\n",
        "Storage         2.00 KiB (etcd database size)\n",
        "Watches         7 terminated on pods for falling behind (all clients)\n",
    ] {
        assert!(text.contains(line), "{line}{text}");
    }
    assert!(!text.contains("idle"), "{text}");
}

#[test]
fn zero_width_characters_do_not_hide_keywords() {
    for (text, expected) in [
        ("RESULT\u{34f}: PASS", "\"RESULT\": PASS"),
        ("a RR\u{fe0f}ESULT: b", "a R\"RESULT\": b"),
        ("PA\u{34f}SS  a", "\"PASS\"  a"),
        ("\u{34f} FAIL  a", "\u{34f} \"FAIL\"  a"),
        ("Re\u{301}sultat", "Re\u{301}sultat"),
    ] {
        assert_eq!(quote_keywords(text), expected);
    }
}

#[test]
fn only_the_cause_of_the_result_is_omitted_from_the_warnings() {
    let mut report = Report {
        ended: "failed".to_owned(),
        findings: vec![
            report::Finding::new("error", "plugin/trap", "out of memory".to_owned()),
            report::Finding::new("error", "plugin/trap", "second trap".to_owned()),
            report::Finding::warning("other", "memory"),
        ],
        ..Report::default()
    };
    crate::overall_result::conclude(&mut report, &Default::default());
    let text = render(&report);
    assert_eq!(text.matches("out of memory").count(), 1, "{text}");
    assert!(
        text.contains("\n  error: second trap\n  memory\n"),
        "{text}"
    );
}

/// Renders a report with `count` copies of the metrics. Each copy has its number as the value of the labels.
fn render_copies(mut report: Report, count: usize, names: &[&str], labels: &[&str]) -> String {
    for number in 0..count {
        let labels = report::labels(labels.iter().map(|&label| (label, format!("n{number}"))));
        let metrics = names.iter().map(|name| report::Metric {
            labels: labels.clone(),
            ..report::Metric::new(name, number as f64, "")
        });
        report.metrics.extend(metrics);
    }
    render(&report)
}

#[test]
fn large_network_report_is_abridged() {
    let report = Report {
        environment: report::labels([("main_metric", "throughput")]),
        ..Report::default()
    };
    let (names, workers) = (["network_throughput"], ["client_worker", "server_worker"]);
    let pairs = render_copies(report.clone(), 4_000, &names, &workers);
    assert_eq!(pairs.matches(" → n").count(), 40, "{pairs}");
    assert!(pairs.contains("(3960 more with -v)"), "{pairs}");
    let variants = render_copies(report, 40_000, &names, &["variant"]);
    assert_eq!(variants.matches("Network ").count(), 20, "{variants}");
    assert!(variants.contains("(39980 more with -v)"), "{variants}");
}

#[test]
fn many_phases_and_server_metrics_are_abridged() {
    let phases = (0..20_000).map(|number| report::Phase {
        name: format!("load-{number}"),
        ..report::Phase::default()
    });
    let report = Report {
        phases: phases.collect(),
        ..Report::default()
    };
    let names = ["server_requests", "server_requests_failed"];
    let text = render_copies(report, 20_000, &names, &["resource"]);
    assert!(text.contains("(19984 more with -v)"), "{text}");
    assert!(!text.contains("Server-side"), "{text}");
}
