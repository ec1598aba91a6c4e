use kperf_report::{Check, Finding, Phase, Report, Series, Threshold, counts, labels};

use super::*;

/// A report with 100 requests, of which `succeeded` succeeded and the rest failed with `class`.
fn load_report(succeeded: u64, class: &str) -> Report {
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

fn threshold(measured: Option<f64>, passed: bool) -> Threshold {
    Threshold {
        expression: "response p99 < 1s".to_owned(),
        measured,
        limit: 1.0,
        unit: "seconds".to_owned(),
        passed,
        reason: String::new(),
        cause: None,
        implicit: false,
    }
}

fn error(code: &str, message: &str) -> Finding {
    Finding::new("error", code, message.to_owned())
}

fn conclude_default(mut report: Report) -> (Outcome, String) {
    let outcome = conclude(&mut report, &ConclusionInputs::default());
    assert_eq!(report.answer.outcome, outcome.as_str());
    (outcome, report.answer.message)
}

#[test]
fn every_inconclusive_result_line_has_a_reason() {
    let reason = |report: &Report| crate::terminal_summary::ResultLine::from_report(report).reason;
    let mut report = load_report(100, "http/500");
    report.answer = Answer::new(Outcome::Inconclusive, "");
    assert_eq!(reason(&report), "a merged run has no valid result");
    report.facts.benchmark_result = Some(CriterionStatus::Inconclusive.to_string());
    assert_eq!(reason(&report), "the benchmark has too little evidence");
}

#[test]
fn failed_requests_are_not_blamed_on_the_load_generator() {
    use run_result::GeneratorState;

    let mut report = load_report(0, "http/403");
    report.verdict = LoadGeneratorStatus::Saturated.to_string();
    report
        .facts
        .record_self_check(Check::NoSuccess, LoadGeneratorStatus::Saturated);
    assert_eq!(GeneratorState::of(&report), Some(GeneratorState::Ok));
    report
        .facts
        .record_self_check(Check::SendLag, LoadGeneratorStatus::Degraded);
    assert_eq!(GeneratorState::of(&report), Some(GeneratorState::Degraded));
    report
        .facts
        .record_self_check(Check::Dropped, LoadGeneratorStatus::Saturated);
    assert_eq!(
        GeneratorState::of(&report),
        Some(GeneratorState::ServerBehind)
    );
}

#[test]
fn threshold_on_a_phase_after_an_abort_reports_that_it_never_started() {
    let specs = [ThresholdSpec::parse(r#"response p99 < 1s in "peak""#).unwrap()];
    let reason = |report: &Report| crate::threshold::evaluate(report, &specs).remove(0).reason;
    let mut report = load_report(100, "http/500");
    assert!(reason(&report).contains("no such phase"));
    report.ended = EndState::Interrupted.to_string();
    assert!(reason(&report).contains("never started"));
}

#[test]
fn run_with_zero_successful_requests_is_inconclusive_or_target_unreachable() {
    let (outcome, message) = conclude_default(load_report(0, "http/404"));
    assert_eq!(outcome, Outcome::Inconclusive);
    assert_eq!(
        message,
        "no request succeeded (100 scheduled); 100 failed with HTTP 404"
    );
    // The result is the same if some requests were dropped.
    let mut unauthorized = load_report(0, "http/401");
    unauthorized.phases[0].counters = counts([(counter::DROPPED, 5)]);
    assert_eq!(conclude_default(unauthorized).0, Outcome::Unreachable);
    assert_eq!(
        conclude_default(load_report(1, "http/401")).0,
        Outcome::Completed
    );

    // Bulk operations of a benchmark do not count as load.
    let mut bulk = load_report(0, "http/409");
    bulk.phases[0].settings = labels([("kind", "bulk")]);
    assert_eq!(conclude_default(bulk).0, Outcome::Completed);
}

#[test]
fn thresholds_determine_pass_fail_or_inconclusive() {
    let conclude_with = |thresholds: &[Threshold]| {
        let mut report = load_report(100, "");
        report.thresholds = thresholds.to_vec();
        conclude_default(report)
    };
    let (passed, failed, unevaluated) = (
        threshold(Some(0.5), true),
        threshold(Some(2.0), false),
        threshold(None, false),
    );
    assert_eq!(conclude_with(&[]), (Outcome::Completed, String::new()));
    assert_eq!(
        conclude_with(std::slice::from_ref(&passed)).0,
        Outcome::Passed
    );
    let (outcome, message) = conclude_with(&[passed.clone(), unevaluated.clone()]);
    assert_eq!(outcome, Outcome::Inconclusive);
    assert!(message.ends_with("no samples"), "{message}");
    let (outcome, message) = conclude_with(&[passed, failed.clone(), failed, unevaluated]);
    assert_eq!(outcome, Outcome::Failed);
    assert_eq!(message, "2 of 4 thresholds failed");
}

#[test]
fn most_severe_outcome_takes_precedence() {
    let ended = |ended: &str| Report {
        ended: ended.to_owned(),
        thresholds: vec![threshold(Some(2.0), false)],
        ..load_report(100, "")
    };
    let missing = ConclusionInputs {
        missing: Some("1 of 2 runners is missing".to_owned()),
        has_leftovers: true,
        ..ConclusionInputs::default()
    };
    let leftovers = ConclusionInputs {
        has_leftovers: true,
        ..ConclusionInputs::default()
    };
    for (mut report, inputs, expected) in [
        (ended("failed"), &missing, Outcome::Error),
        (ended("interrupted"), &missing, Outcome::Incomplete),
        (ended("interrupted"), &leftovers, Outcome::Interrupted),
        (ended("completed"), &leftovers, Outcome::Leftovers),
        (
            ended("completed"),
            &ConclusionInputs::default(),
            Outcome::Failed,
        ),
    ] {
        assert_eq!(conclude(&mut report, inputs), expected);
    }
    // One runner lost its server, and another runner's plugin failed. The plugin failure takes precedence.
    let mut both = ended("failed");
    both.phases[0].ended = "failed".to_owned();
    both.facts.record(ConditionKind::ServerUnreachable);
    assert_eq!(conclude_default(both).0, Outcome::Error);
    // The server became unreachable during a load, and during a benchmark that failed as a result.
    for end in ["interrupted", "failed"] {
        let mut report = ended(end);
        report.facts.record(ConditionKind::ServerUnreachable);
        report.findings = vec![error("target/away", "no connection for 300 s")];
        assert_eq!(
            conclude_default(report),
            (Outcome::Unreachable, "no connection for 300 s".to_owned())
        );
    }
}

#[test]
fn pass_or_fail_reported_by_benchmark_determines_result() {
    for (result, code, expected) in [
        (CriterionStatus::Passed, "benchmark/passed", Outcome::Passed),
        (
            CriterionStatus::Inconclusive,
            "benchmark/failed",
            Outcome::Inconclusive,
        ),
        (CriterionStatus::Failed, "benchmark/failed", Outcome::Failed),
    ] {
        let mut report = load_report(100, "");
        report.facts.benchmark_result = Some(result.to_string());
        report.findings = vec![error(code, "search: 940 req/s")];
        assert_eq!(
            conclude_default(report),
            (expected, "search: 940 req/s".to_owned())
        );
    }
}

#[test]
fn findings_do_not_change_the_result() {
    for code in [
        "benchmark/failed",
        "check/denied",
        "load/runners",
        "load/watches-not-held",
        "target/away",
    ] {
        let mut report = load_report(100, "");
        report.findings = vec![error(code, "text")];
        assert_eq!(conclude_default(report).0, Outcome::Completed, "{code}");
    }
}

#[test]
fn server_errors_fail_thresholds_even_if_load_generator_is_saturated() {
    const TIMEOUT: &str = "connection/request deadline exceeded";
    for (expression, class, expected) in [
        ("errors ratio < 1%", "http/500", Outcome::Failed),
        ("errors count == 0", "http/429", Outcome::Failed),
        ("failed <= 5", "connection/EOF", Outcome::Failed),
        ("errors ratio < 1%", TIMEOUT, Outcome::Inconclusive),
        // The threshold is met, but the server did not receive the planned load.
        ("errors ratio < 50%", "http/500", Outcome::Inconclusive),
    ] {
        let mut report = load_report(80, class);
        report.verdict = "invalid".to_owned();
        report
            .facts
            .record_self_check(Check::SendLag, LoadGeneratorStatus::Saturated);
        let spec = ThresholdSpec::parse(expression).unwrap();
        report.thresholds = crate::threshold::evaluate(&report, &[spec]);
        assert_eq!(
            conclude_default(report).0,
            expected,
            "{expression} with {class}"
        );
    }
}

#[test]
fn recognises_result_decided_by_thresholds_in_any_wording() {
    let passed = threshold(Some(0.5), true);
    let (failed, unevaluated) = (threshold(Some(2.0), false), threshold(None, false));
    for (succeeded, threshold, code, expected) in [
        (100, &passed, "other", true),
        (100, &failed, "benchmark/passed", true),
        (100, &unevaluated, "other", true),
        (100, &passed, "benchmark/passed", false),
        (100, &failed, "benchmark/failed", false),
        (0, &failed, "other", true),
        (0, &unevaluated, "other", false),
    ] {
        let mut report = load_report(succeeded, "http/404");
        report.thresholds = vec![threshold.clone()];
        report.findings = vec![error(code, "text")];
        crate::stored_report::infer_facts(&mut report);
        conclude(&mut report, &ConclusionInputs::default());
        report.answer.message = "the wording of another release".to_owned();
        assert_eq!(
            is_decided_by_thresholds(&report),
            expected,
            "{succeeded} {threshold:?} {code}"
        );
        assert!(contradicting_threshold(&report).is_none());
    }
}
