use kperf_report::{Metric, Phase};

use super::*;

#[test]
fn clock_skew_warning_names_runners_and_offsets() {
    let clocks = |offsets: &[(&str, i64)]| {
        let offsets: Vec<_> = offsets
            .iter()
            .map(|(name, ms)| ((*name).to_owned(), *ms))
            .collect();
        describe_clock_skew(&offsets)
    };
    assert_eq!(clocks(&[]), None);
    assert_eq!(clocks(&[("a", 3_600_000), ("b", 3_599_000)]), None);
    let text = clocks(&[("a", -400), ("b", 9_000), ("c", 100)]).unwrap();
    for part in ["9.4 s", "b +9.0 s", "a -0.4 s"] {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn reports_clock_skew_of_failed_runners() {
    let plan = Plan::new("g", "r", 2, 1);
    let mut collector = ReportCollector::new(&plan);
    for (index, clock_ahead_ms) in [(0, Some(0)), (1, Some(60_000))] {
        collector.add(CollectedRunner {
            index,
            name: format!("g-{index}"),
            node: String::new(),
            clock_ahead_ms,
            series_classes: serde_json::Value::Null,
            outcome: RunnerOutcome::Failed("the others started 60000 ms ago".to_owned()),
        });
    }
    let error = collector.finish(plan, None).into_report().unwrap_err();
    assert!(
        error.to_string().contains("clocks of the runners differ"),
        "{error}"
    );
}

#[test]
fn start_skew_is_flagged_relative_to_phase_duration() {
    let flagged = |skew_seconds, phase_ms: u64| {
        let mut report = Report {
            verdict: LoadGeneratorStatus::Ok.to_string(),
            metrics: vec![Metric::new("start_skew", skew_seconds, "seconds")],
            phases: vec![Phase {
                length_ns: phase_ms * 1_000_000,
                ..Phase::default()
            }],
            ..Report::default()
        };
        flag_start_skew(&mut report);
        let is_degraded = report.load_generator_status() == Some(LoadGeneratorStatus::Degraded);
        assert_eq!(is_degraded, !report.findings.is_empty());
        report.findings.pop().map(|finding| finding.message)
    };
    assert_eq!(flagged(0.4, 60_400), None);
    assert_eq!(flagged(0.02, 100), None);
    let message = flagged(0.4, 2_000).unwrap();
    assert!(message.contains("up to 20%"), "{message}");
}

#[test]
fn prints_reason_once_and_only_last_log_lines() {
    let plan = Plan::new("g", "r", 2, 1);
    let mut collector = ReportCollector::new(&plan);
    for index in 0..2 {
        let runner = CollectedRunner {
            index,
            name: String::new(),
            node: String::new(),
            clock_ahead_ms: None,
            series_classes: serde_json::Value::Null,
            outcome: RunnerOutcome::NoReport { was_ready: true },
        };
        let details = MissingRunner {
            name: format!("pod-{index}"),
            node: "n".to_owned(),
            reason: "OOMKilled".to_owned(),
            has_exited: true,
            log: "1\n2\n3\n4\n\n5\n6\n7\n".to_owned(),
        };
        collector.add_missing(runner, Some(&details), false);
    }
    let result = collector.finish(plan, None);
    assert_eq!(
        result.log_excerpts()[1],
        "last log lines of runner pod-1 on n:\n3\n4\n5\n6\n7"
    );
    assert_eq!(
        result.into_report().unwrap_err().to_string(),
        "no runner of group g delivered a report: pod-0 on n, pod-1 on n: exited without a report: OOMKilled"
    );
}
