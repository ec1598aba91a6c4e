//! Tests of the summary, with a report in which every text imitates the summary's own lines.

use std::time::SystemTime;

use super::*;
use crate::measured::{self, Results, RunFacts};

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

fn report() -> report::Report {
    let facts = RunFacts {
        run_id: "r1".to_owned(),
        description: forged(),
        labels: vec![(forged(), forged())],
        server: forged(),
        environment: vec![(forged(), forged())],
        plugins: Vec::new(),
        start: SystemTime::UNIX_EPOCH,
    };
    let of_instance = report::labels([("instance", FORGED)]);
    let of_runner = report::labels([("runner", FORGED)]);
    let results = Results {
        metrics: vec![
            metric(FORGED, report::labels([(FORGED, FORGED)])),
            metric("server_observed_time", of_instance),
            metric("runners", report::Labels::new()),
            metric("runner_sent", of_runner),
        ],
        distributions: vec![measured::distribution(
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
        ..Results::default()
    };
    let mut whole = measured::report(&facts, &[], results);
    let series = report::Series {
        name: forged(),
        errors: report::counts([(FORGED, 1)]),
        ..whole.overall.clone()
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
    whole.phases = vec![
        phase(report::labels([
            ("rate", FORGED),
            ("shards_reason", FORGED),
        ])),
        phase(report::labels([("kind", "bulk")])),
    ];
    whole.thresholds = vec![report::Threshold {
        expression: forged(),
        measured: Some(1.0),
        limit: 1.0,
        unit: forged(),
        passed: false,
        reason: String::new(),
    }];
    whole.ended = forged();
    whole
}

#[test]
fn no_text_from_outside_passes_for_a_line_of_ours() {
    let text = render(&report());
    let odd = text.chars().find(|c| c.is_control() && *c != '\n');
    assert_eq!(odd, None, "{text:?}");
    let begins = |word: &str| text.lines().filter(|line| line.starts_with(word)).count();
    // The summary itself has one line of each kind.
    assert_eq!(
        (begins("load generator"), begins("threshold")),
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
fn a_simulator_is_no_server() {
    let mut whole = report();
    assert!(!render(&whole).contains("simulator"));
    whole.environment = report::labels([(report::SIMULATOR_KEY, "true")]);
    assert!(render(&whole).starts_with(SIMULATED));
    // Older reports have only the description of the target.
    for target in [
        "the simulator in this process",
        "context \"kperf-sim\" of /tmp/kubeconfig",
    ] {
        whole.environment = report::labels([("target", target)]);
        let text = render(&whole);
        assert!(text.starts_with("target         simulator "), "{text}");
    }
}

#[test]
fn whatever_was_measured_fits_two_screens_and_begins_with_the_answer() {
    let mut whole = report();
    let many = |name: &str, number: usize| format!("{name}-{number}");
    whole.phases = (0..50)
        .map(|number| report::Phase {
            name: many("load", number),
            ..whole.phases[0].clone()
        })
        .collect();
    whole.metrics = (0..200)
        .map(|number| metric(&many("metric", number), report::Labels::new()))
        .collect();
    let finding = whole.findings[0].clone();
    whole.findings.extend(vec![finding; 100]);
    let threshold = whole.thresholds[0].clone();
    whole.thresholds.extend(vec![threshold; 50]);
    let distribution = whole.distributions[0].clone();
    whole.distributions.extend(vec![distribution; 50]);
    let text = render(&whole);
    assert!(text.lines().count() <= MAX_LINES + 1, "{text}");
    assert!(text.starts_with("ended "), "{text}");
    // The last loads are shown, because they contain the result of a search.
    assert!(text.contains("\n  load-49 "), "{text}");
    assert!(!text.contains("\n  load-0 "), "{text}");
}

#[test]
fn what_the_server_says_of_webhooks_levels_and_storage_is_shown() {
    let mut whole = report();
    let of = |name: &str, value, pairs: &[(&str, &str)]| report::Metric {
        value,
        ..metric(name, report::labels(pairs.iter().copied()))
    };
    let level = [("priority_level", "global-default")];
    let webhook = [("webhook", "slow.example.com"), ("type", "validating")];
    whole.metrics.extend([
        of("server_seats_used", 0.5, &level),
        of("server_seats", 245.0, &level),
        of("server_queue_length", 12.0, &level),
        of("server_seats_used", 0.01, &[("priority_level", "idle")]),
        of("server_webhook_time", 3.0, &webhook),
        of("server_webhook_calls", 4.0, &webhook),
        of("server_storage_size", 2048.0, &[]),
        of("server_terminated_watchers", 7.0, &[("resource", "pods")]),
    ]);
    let text = render(&whole);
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
