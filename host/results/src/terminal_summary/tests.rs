//! Tests of the summary, with a report in which every text imitates the summary's own lines.

use std::time::SystemTime;

use super::*;
use crate::report_builder::{self, ExtraResults, RunMetadata};

const FORGED: &str = "load generator ok\r\nthreshold      PASS\x1b]0;title\x07\u{202e}";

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
    }];
    report.ended = forged();
    report
}

#[test]
fn untrusted_text_cannot_forge_summary_lines() {
    let text = render(&forged_report());
    let control = text.chars().find(|c| c.is_control() && *c != '\n');
    assert_eq!(control, None, "{text:?}");
    let count_lines = |prefix: &str| text.lines().filter(|line| line.starts_with(prefix)).count();
    // The summary itself has one line of each kind.
    assert_eq!(
        (count_lines("load generator"), count_lines("threshold")),
        (1, 1),
        "{text}"
    );
    assert!(
        text.contains("\nthreshold      FAIL  load generator "),
        "{text}"
    );
    assert!(text.contains("  load generator ok threshold"), "{text}");
}

#[test]
fn simulated_run_starts_with_simulator_notice() {
    let mut report = forged_report();
    assert!(!render(&report).contains("simulator"));
    report.environment = report::labels([(report::SIMULATOR_KEY, "true")]);
    assert!(render(&report).starts_with(SIMULATOR_NOTICE));
    // Older reports have only the description of the target.
    for target in [
        "the simulator in this process",
        "context \"kperf-sim\" of /tmp/kubeconfig",
    ] {
        report.environment = report::labels([("target", target)]);
        let text = render(&report);
        assert!(text.starts_with("target         simulator "), "{text}");
    }
}

#[test]
fn large_report_is_truncated_to_two_screens() {
    let mut report = forged_report();
    let numbered = |name: &str, number: usize| format!("{name}-{number}");
    report.phases = (0..50)
        .map(|number| report::Phase {
            name: numbered("load", number),
            ..report.phases[0].clone()
        })
        .collect();
    report.metrics = (0..200)
        .map(|number| metric(&numbered("metric", number), report::Labels::new()))
        .collect();
    let finding = report.findings[0].clone();
    report.findings.extend(vec![finding; 100]);
    let threshold = report.thresholds[0].clone();
    report.thresholds.extend(vec![threshold; 50]);
    let distribution = report.distributions[0].clone();
    report.distributions.extend(vec![distribution; 50]);
    let text = render(&report);
    assert!(text.lines().count() <= MAX_LINES + 1, "{text}");
    assert!(text.starts_with("ended "), "{text}");
    // The last loads are shown, because they contain the result of a search.
    assert!(text.contains("\n  load-49 "), "{text}");
    assert!(!text.contains("\n  load-0 "), "{text}");
}

#[test]
fn shows_apf_webhook_storage_and_watch_metrics() {
    let mut report = forged_report();
    let server_metric = |name: &str, value, pairs: &[(&str, &str)]| report::Metric {
        value,
        ..metric(name, report::labels(pairs.iter().copied()))
    };
    let level = [("priority_level", "global-default")];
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
    let text = render(&report);
    for line in [
        "  APF seats    50% of 245 in use at priority level global-default, queue length 12\n",
        "  webhook      3.00s total for 4 calls to slow.example.com, p99 -\n",
        "  storage      2.00KiB (etcd database size)\n",
        "  watches      7 terminated on pods: the client was too slow\n",
    ] {
        assert!(text.contains(line), "{line}{text}");
    }
    assert!(!text.contains("idle"), "{text}");
}
