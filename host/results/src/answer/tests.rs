use kperf_report::{Finding, Phase, Report, Series, Threshold, counts, labels};

use super::*;

/// A report with 100 requests, of which `succeeded` succeeded and the rest failed with `class`.
fn load(succeeded: u64, class: &str) -> Report {
    let overall = Series {
        sent: 100,
        succeeded,
        failed: 100 - succeeded,
        errors: counts([(class, 100 - succeeded)]),
        ..Series::default()
    };
    Report {
        ended: "completed".to_owned(),
        verdict: "certified".to_owned(),
        length_ns: 1_000_000_000,
        phases: vec![Phase {
            overall: overall.clone(),
            ended: "completed".to_owned(),
            ..Phase::default()
        }],
        overall,
        ..Report::default()
    }
}

fn limit(measured: Option<f64>, passed: bool) -> Threshold {
    Threshold {
        expression: "response p99 < 1s".to_owned(),
        measured,
        limit: 1.0,
        unit: "seconds".to_owned(),
        passed,
        reason: String::new(),
    }
}

fn error(code: &str, message: &str) -> Finding {
    Finding::new("error", code, message.to_owned())
}

fn given(mut report: Report) -> (Outcome, String) {
    let outcome = give(&mut report, &Circumstances::default());
    assert_eq!(report.answer.outcome, outcome.as_str());
    (outcome, report.answer.message)
}

#[test]
fn without_a_success_nothing_was_measured() {
    let (outcome, message) = given(load(0, "http/404"));
    assert_eq!(outcome, Outcome::Inconclusive);
    assert_eq!(
        message,
        "no request succeeded (100 scheduled); 100 failed with HTTP 404"
    );
    // The result is the same if some requests were dropped.
    let mut refused = load(0, "http/401");
    refused.phases[0].counters = counts([(counter::DROPPED, 5)]);
    assert_eq!(given(refused).0, Outcome::Unreachable);
    assert_eq!(given(load(1, "http/401")).0, Outcome::Completed);

    // Bulk operations of a benchmark do not count as load.
    let mut changes = load(0, "http/409");
    changes.phases[0].settings = labels([("kind", "bulk")]);
    assert_eq!(given(changes).0, Outcome::Completed);
}

#[test]
fn a_slow_load_generator_keeps_no_limit_and_misses_none() {
    for passed in [true, false] {
        let mut report = load(100, "");
        report.verdict = "invalid".to_owned();
        report.thresholds = vec![limit(Some(0.5), passed)];
        report.findings = vec![error("self-check/send-lag", "late")];
        assert_eq!(
            give(&mut report, &Circumstances::default()),
            Outcome::Inconclusive
        );
        assert!(!report.thresholds[0].passed);
        assert_eq!(report.thresholds[0].reason, GENERATOR_LIMIT);
    }
    // Pod startup latency does not depend on the load generator.
    let mut report = load(100, "");
    report.verdict = "invalid".to_owned();
    report.thresholds = vec![Threshold {
        expression: "pod_startup p99 < 1s".to_owned(),
        ..limit(Some(0.5), true)
    }];
    assert_eq!(given(report).0, Outcome::Passed);
}

#[test]
fn limits_are_kept_missed_or_not_judged() {
    let judged = |limits: &[Threshold]| {
        let mut report = load(100, "");
        report.thresholds = limits.to_vec();
        given(report)
    };
    let (kept, missed, unknown) = (
        limit(Some(0.5), true),
        limit(Some(2.0), false),
        limit(None, false),
    );
    assert_eq!(judged(&[]), (Outcome::Completed, String::new()));
    assert_eq!(judged(std::slice::from_ref(&kept)).0, Outcome::Passed);
    let (outcome, message) = judged(&[kept.clone(), unknown.clone()]);
    assert_eq!(outcome, Outcome::Inconclusive);
    assert!(message.ends_with("no samples"), "{message}");
    let (outcome, message) = judged(&[kept, missed.clone(), missed, unknown]);
    assert_eq!(outcome, Outcome::Failed);
    assert_eq!(message, "2 of 4 thresholds failed");
}

#[test]
fn the_worst_is_the_answer() {
    let ended = |ended: &str| Report {
        ended: ended.to_owned(),
        thresholds: vec![limit(Some(2.0), false)],
        ..load(100, "")
    };
    let missing = Circumstances {
        missing: Some("1 of 2 runners is missing".to_owned()),
        is_left_behind: true,
        ..Circumstances::default()
    };
    let left = Circumstances {
        is_left_behind: true,
        ..Circumstances::default()
    };
    for (mut report, circumstances, expected) in [
        (ended("failed"), &missing, Outcome::Error),
        (ended("interrupted"), &missing, Outcome::Incomplete),
        (ended("interrupted"), &left, Outcome::Interrupted),
        (ended("completed"), &left, Outcome::Leftovers),
        (
            ended("completed"),
            &Circumstances::default(),
            Outcome::Failed,
        ),
    ] {
        assert_eq!(give(&mut report, circumstances), expected);
    }
    // One runner lost its server, and another runner's plugin failed. The plugin failure takes precedence.
    let mut both = ended("failed");
    both.phases[0].ended = "failed".to_owned();
    both.findings = vec![error(AWAY, "no connection for 300 s")];
    assert_eq!(given(both).0, Outcome::Error);
    // The server became unreachable during a load, and during a benchmark that failed as a result.
    for end in ["interrupted", "failed"] {
        let mut report = ended(end);
        report.findings = vec![error(AWAY, "no connection for 300 s")];
        assert_eq!(
            given(report),
            (Outcome::Unreachable, "no connection for 300 s".to_owned())
        );
    }
}

#[test]
fn a_benchmark_answers_for_itself() {
    for (code, expected) in [
        ("benchmark/passed", Outcome::Passed),
        ("benchmark/failed", Outcome::Failed),
    ] {
        let mut report = load(100, "");
        report.findings = vec![error(code, "search: 940 req/s")];
        assert_eq!(given(report), (expected, "search: 940 req/s".to_owned()));
    }
}

#[test]
fn saturated_generator_does_not_excuse_server_errors() {
    const TIMEOUT: &str = "connection/request deadline exceeded";
    for (expression, class, expected) in [
        ("errors ratio < 1%", "http/500", Outcome::Failed),
        ("errors count == 0", "http/429", Outcome::Failed),
        ("failed <= 5", "connection/EOF", Outcome::Failed),
        ("errors ratio < 1%", TIMEOUT, Outcome::Inconclusive),
        // The threshold is met, but the server did not receive the planned load.
        ("errors ratio < 50%", "http/500", Outcome::Inconclusive),
    ] {
        let mut report = load(80, class);
        report.verdict = "invalid".to_owned();
        report.findings = vec![error("self-check/send-lag", "late")];
        let spec = ThresholdSpec::parse(expression).unwrap();
        report.thresholds = crate::threshold::evaluate(&report, &[spec]);
        assert_eq!(given(report).0, expected, "{expression} with {class}");
    }
}
