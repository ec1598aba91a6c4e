use kperf_engine::phase_result::counter::IN_FLIGHT_AT_END;
use kperf_report::{
    Answer, Document, Finding, Interval, Milestone, ObjectTable, Phase, Series, Threshold, counts,
};
use run_result::RunResult;
use serde_json::{Value, json};

use super::*;
use crate::{
    interval_state,
    threshold::{ThresholdSpec, evaluate_stored_intervals},
};

/// Also checks that a second migration changes nothing.
#[track_caller]
fn migrated(mut report: Report) -> Report {
    let migrate = |report: &mut Report| {
        report.revision = 0;
        crate::stored_report::migration::migrate(report);
    };
    migrate(&mut report);
    let mut again = report.clone();
    migrate(&mut again);
    assert_eq!(again, report);
    report
}

fn completed_run() -> Report {
    Report {
        ended: "completed".to_owned(),
        answer: Answer::new(Outcome::Completed, ""),
        ..Report::default()
    }
}

fn metric(name: &str, value: f64, pairs: &[(&str, &str)]) -> Metric {
    Metric {
        labels: labels(pairs.iter().copied()),
        ..Metric::new(name, value, "count")
    }
}

fn phase(name: &str) -> Phase {
    Phase {
        name: name.to_owned(),
        ..Phase::default()
    }
}

fn threshold(passed: bool, reason: &str) -> Threshold {
    Threshold {
        expression: "response p99 < 1s".to_owned(),
        measured: Some(2.0),
        passed,
        reason: reason.to_owned(),
        ..Threshold::default()
    }
}

/// One second of the phase `load`.
fn interval(second: u64, counters: &[(&str, u64)]) -> Interval {
    Interval {
        phase: "load".to_owned(),
        start_unix_us: second * 1_000_000,
        length_ns: 1_000_000_000,
        counters: counts(counters.iter().copied()),
        ..Interval::default()
    }
}

#[test]
fn copies_subjects_from_their_document() {
    let report = migrated(Report {
        findings: vec![Finding::warning("a", "listed"), Finding::warning("a", "x")],
        documents: vec![Document {
            name: finding_subjects::DOCUMENT.to_owned(),
            text: json!({"listed": "dns"}).to_string(),
            ..Document::default()
        }],
        ..completed_run()
    });
    assert_eq!(report.findings[0].subject.as_deref(), Some("dns"));
    assert_eq!(report.findings[1].subject, None);
}

#[test]
fn recognises_the_simulator_by_its_description() {
    for (target, expected) in [
        ("the simulator in this process", true),
        ("context \"kperf-sim\" of kubeconfig", true),
        ("context \"prod\" of kubeconfig", false),
    ] {
        let report = migrated(Report {
            environment: labels([("target", target)]),
            ..completed_run()
        });
        assert_eq!(report.is_simulated(), expected, "{target}");
    }
}

#[test]
fn first_value_of_a_network_tool_is_the_main_metric() {
    let names = ["network_samples", "network_bandwidth", "network_latency"];
    let metrics = names.map(|name| metric(name, 1.0, &[(network::CLIENT, "a")]));
    let report = migrated(Report {
        metrics: metrics.into(),
        ..completed_run()
    });
    assert_eq!(report.environment[network::MAIN_METRIC_KEY], "bandwidth");
}

#[test]
fn memory_peak_without_scrapes_is_a_lower_bound() {
    let mut report = completed_run();
    let peak = metric(metric::SERVER_MEMORY, 1.0, &[("when", "max")]);
    report.metrics.push(peak);
    let unsampled = migrated(report.clone());
    assert_eq!(unsampled.metrics[0].label(BOUND_LABEL), Some(AT_LEAST));
    let sample = metric(metric::SERVER_INTERVAL_MEMORY, 1.0, &[]);
    report.metrics.push(sample);
    assert_eq!(migrated(report).metrics[0].label(BOUND_LABEL), None);
}

#[test]
fn search_steps_follow_from_the_bounds() {
    let names = ["setup", "8/s", "16/s", "16/s again", "11.3/s"];
    let report = migrated(Report {
        phases: names.map(phase).into(),
        metrics: vec![
            metric(HIGHEST_RATE, 8.0, &[]),
            metric(LOWEST_RATE_MISSED, 16.0, &[]),
        ],
        ..completed_run()
    });
    let steps = Step::from_report(&report);
    let results = Vec::from_iter(steps.iter().map(|step| (step.name, step.passed)));
    assert_eq!(
        results,
        [("8/s", true), ("16/s", false), ("16/s again", false)]
    );
}

#[test]
fn saturation_in_a_reason_becomes_a_code() {
    let reason = "the load generator was the limit, not the server";
    let report = migrated(Report {
        thresholds: vec![threshold(false, ""), threshold(false, reason)],
        ..completed_run()
    });
    let status = |index: usize| ThresholdStatus::of(&report.thresholds[index]);
    assert_eq!(status(0), ThresholdStatus::Failed);
    assert_eq!(status(1), ThresholdStatus::NotEvaluated);
}

#[test]
fn derives_a_missing_result() {
    let report = migrated(Report {
        answer: Answer::default(),
        thresholds: vec![threshold(false, "")],
        ..completed_run()
    });
    assert_eq!(RunResult::of(&report), RunResult::Fail);
    assert!(report.answer.derived);
    assert!(!migrated(completed_run()).answer.derived);
}

#[test]
fn failed_benchmark_is_inconclusive_unless_a_threshold_failed() {
    let mut report = Report {
        answer: Answer::new(Outcome::Failed, "no result"),
        ..completed_run()
    };
    let result = |report: &Report| RunResult::of(&migrated(report.clone()));
    assert_eq!(result(&report), RunResult::Fail);
    report.findings.push(Finding::info(code::INCONCLUSIVE, ""));
    assert_eq!(result(&report), RunResult::Inconclusive);
    report.thresholds.push(threshold(false, ""));
    assert_eq!(result(&report), RunResult::Fail);
}

#[test]
fn comparison_with_too_few_runs_has_no_passed_metric() {
    let report = migrated(Report {
        answer: Answer::new(Outcome::Inconclusive, ""),
        metrics: vec![metric(metric::BEFORE, 1.0, &[("verdict", "same")])],
        thresholds: vec![threshold(true, "")],
        ..completed_run()
    });
    let status = ThresholdStatus::of(&report.thresholds[0]);
    assert_eq!(status, ThresholdStatus::NotEvaluated);
    assert_eq!(report.metrics[0].label("verdict"), Some("cannot tell"));
}

#[test]
fn estimates_the_backlog_and_the_drain_period() {
    let report = migrated(Report {
        intervals: vec![
            interval(0, &[("intended", 10), ("sent", 10), ("in_flight", 5)]),
            interval(1, &[("intended", 10), ("sent", 2), ("in_flight", 5)]),
            interval(2, &[("sent", 8), (IN_FLIGHT_AT_END, 5)]),
        ],
        ..completed_run()
    });
    let states = Vec::from_iter(report.intervals.iter().map(|stored| {
        let state = interval_state::from_counts(&stored.counters).unwrap();
        (state.is_sending, state.backlog)
    }));
    assert_eq!(states, [(true, 1), (true, 8), (false, 0)]);
}

#[test]
fn bulk_with_the_name_of_a_load_has_no_windows() {
    let bulk = Phase {
        settings: labels([("kind", "bulk")]),
        series: vec![Series {
            sent: 1,
            ..Series::default()
        }],
        ..phase("load")
    };
    let mut report = migrated(Report {
        phases: vec![bulk, phase("load")],
        intervals: vec![interval(0, &[]), interval(1, &[])],
        ..completed_run()
    });
    let spec = ThresholdSpec::parse("errors ratio < 1% over 1s").unwrap();
    let reason = evaluate_stored_intervals(&mut report, &spec).reason;
    assert!(reason.contains("no intervals for some"), "{reason}");
}

#[test]
fn builds_pod_documents_from_object_tables() {
    let milestone = |name: &str, received_ns: [u64; 2]| Milestone {
        name: name.to_owned(),
        received_ns: received_ns.into(),
        ..Milestone::default()
    };
    let report = migrated(Report {
        run_id: "r1".to_owned(),
        start_unix_us: 1_722_281_375_000_000,
        objects: vec![ObjectTable {
            name: "podLatency of density".to_owned(),
            namespaces: vec!["a".to_owned(), "a".to_owned()],
            names: vec!["p-1".to_owned(), "unseen".to_owned()],
            milestones: vec![
                milestone("created", [1_000_000_000, 0]),
                milestone("Ready", [2_500_600_000, 5]),
                milestone("Initialized", [0, 0]),
                milestone("PodScheduled", [1_000_000_000, 0]),
            ],
            ..ObjectTable::default()
        }],
        ..completed_run()
    });
    let document = &report.documents[0];
    assert_eq!(document.labels["job"], "density");
    assert_eq!(
        serde_json::from_str::<Value>(&document.text).unwrap(),
        json!([{
            "metricName": "podLatencyMeasurement",
            "uuid": "r1",
            "timestamp": "2024-07-29T19:29:36Z",
            "jobName": "density",
            "namespace": "a",
            "podName": "p-1",
            "podReadyLatency": 1501, "podReadyLatencyNs": 1_500_600_000,
        }])
    );
}
