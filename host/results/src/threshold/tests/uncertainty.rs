//! Thresholds on values that have bounds.

use kperf_report::{Check, Facts, LoadGeneratorStatus};

use super::*;
use crate::{
    estimate::Decision,
    lower_bound::{LOAD_BEFORE_SCRAPE, UNCOUNTED_LOAD},
};

/// Ten seconds of an open loop whose requests take `service_ms`. The last 2 % were sent `lag_ms` late.
fn lagging_report(service_ms: u64, lag_ms: u64) -> Report {
    let service = [service_ms * 1_000_000; 1000];
    let mut response = service;
    response[980..].fill((service_ms + lag_ms) * 1_000_000);
    let mut overall = series("overall", &response, 0);
    overall.service_time = exact_histogram(&service);
    let lag = |name, ms: u64| metric(name, ms as f64 / 1e3, "seconds", &[]);
    let lags = vec![
        lag("send_lag_p50", 0),
        lag("send_lag_p99", lag_ms),
        lag("send_lag_max", lag_ms),
    ];
    let mut load = phase(&[], lags);
    (load.overall, load.length_ns) = (overall.clone(), 10_000_000_000);
    let mut facts = Facts::default();
    facts.record_self_check(Check::SendLag, LoadGeneratorStatus::Saturated);
    Report {
        verdict: "invalid".to_owned(),
        facts,
        overall,
        phases: vec![load],
        metrics: vec![metric("server_cores_used", 0.5, "cores", &[])],
        distributions: vec![distribution("pod_startup", &[], &[1_000_000_000], 0)],
        ..Report::default()
    }
}

#[track_caller]
fn assert_statuses(report: &Report, cases: &[(&str, run_result::ThresholdStatus)]) {
    for (expression, expected) in cases {
        let result = &evaluate(report, &[ThresholdSpec::parse(expression).unwrap()])[0];
        let status = run_result::ThresholdStatus::of(result);
        assert_eq!(status, *expected, "{result:?}");
    }
}

#[test]
fn send_lag_voids_only_a_failure_that_it_explains() {
    use run_result::ThresholdStatus::{Failed, NotEvaluated, Passed};
    let mut report = lagging_report(100, 60);
    assert_statuses(
        &report,
        &[
            ("response p99 < 200ms", Passed),
            ("response p99 < 150ms", NotEvaluated),
            ("response max < 150ms", NotEvaluated),
            ("response p99 < 90ms", Failed),
            ("errors count == 0", Passed),
            ("succeeded == 1000", Passed),
            ("server_cores_used < 1", Passed),
        ],
    );
    // The server has not received the planned load. Pods do not depend on the load generator.
    report.phases[0].counters = counts([("dropped", 500)]);
    assert_statuses(
        &report,
        &[
            ("response p50 < 10s", NotEvaluated),
            ("response p99 < 90ms", Failed),
            ("errors ratio < 1%", NotEvaluated),
            ("errors ratio < 90%", NotEvaluated),
            ("server_cores_used < 1", NotEvaluated),
            ("server_cores_used < 0.1", Failed),
            ("pod_startup p99 < 5s", Passed),
        ],
    );
}

#[test]
fn few_waits_for_credentials_void_only_a_failure_that_they_explain() {
    use run_result::ThresholdStatus::{Failed, NotEvaluated, Passed};
    let mut report = lagging_report(100, 900);
    (report.verdict, report.facts) = ("certified".to_owned(), Facts::default());
    report.phases[0].metrics = lagging_report(100, 0).phases.remove(0).metrics;
    assert_statuses(&report, &[("response p99 < 500ms", Failed)]);

    report.phases[0].overall.counters = counts([("credential_waits", 2)]);
    report.phases[0].counters = counts([("late", 18)]);
    report.metrics = vec![metric(
        "request_throughput",
        100.0,
        "requests-per-second",
        &[],
    )];
    let wait = metric("credential_wait_max", 0.9, "seconds", &[]);
    report.phases[0].metrics.push(wait);
    assert_statuses(
        &report,
        &[
            ("response p99 < 2s", Passed),
            ("response p99 < 500ms", NotEvaluated),
            ("response p99 < 50ms", Failed),
            ("request_throughput > 105", NotEvaluated),
            ("request_throughput > 200", Failed),
        ],
    );
}

#[test]
fn wait_for_credentials_does_not_void_a_failed_workflow_latency() {
    use run_result::ThresholdStatus::{Failed, NotEvaluated};
    let mut report = lagging_report(100, 0);
    (report.verdict, report.facts) = ("certified".to_owned(), Facts::default());
    report.phases[0].overall.counters = counts([("credential_waits", 1)]);
    let wait = metric("credential_wait_max", 5.0, "seconds", &[]);
    report.phases[0].metrics.push(wait);
    // Each iteration takes 2 s, and one has also waited for 5 s.
    let mut times = [2_000_000_000; 1000];
    times[0] = 7_000_000_000;
    report.distributions = vec![distribution("workflow", &[("name", "w")], &times, 0)];
    assert_statuses(
        &report,
        &[
            ("workflow p99 < 1s", Failed),
            ("workflow mean < 1s", Failed),
            ("workflow max < 1s", Failed),
            ("workflow max < 3s", NotEvaluated),
        ],
    );
    // The wait may have caused a backlog that delayed all other iterations.
    report.phases[0].counters = counts([("late", 999)]);
    assert_statuses(&report, &[("workflow p99 < 1s", NotEvaluated)]);
}

#[test]
fn load_before_the_first_scrape_raises_the_upper_bound_of_server_totals() {
    use run_result::ThresholdStatus::{Failed, NotEvaluated, Passed};
    let with_missed_load = |ratio| Report {
        metrics: vec![
            metric("server_cpu", 9.0, "seconds", &[]),
            metric("server_cores_used", 0.5, "cores", &[]),
            metric(LOAD_BEFORE_SCRAPE, ratio, "ratio", &[]),
            metric(UNCOUNTED_LOAD, ratio, "ratio", &[]),
        ],
        ..Report::default()
    };
    assert_statuses(
        &with_missed_load(0.1),
        &[
            ("server_cpu < 8s", Failed),
            ("server_cpu < 9.9s", NotEvaluated),
            ("server_cpu < 10.1s", Passed),
            ("server_cores_used < 0.51", Passed),
        ],
    );
    assert_statuses(
        &with_missed_load(0.3),
        &[
            ("server_cpu < 8s", Failed),
            ("server_cores_used < 1", NotEvaluated),
        ],
    );
}

#[test]
fn saturation_in_one_phase_voids_no_threshold_of_another() {
    use run_result::ThresholdStatus::{NotEvaluated, Passed};
    let mut report = lagging_report(100, 0);
    report.phases[0].series = vec![report.overall.clone()];
    report.phases.push(report.phases[0].clone());
    (report.phases[0].name, report.phases[1].name) = ("reads".to_owned(), "peak".to_owned());
    let mut facts = Facts::default();
    facts.record_self_check(Check::StreamWait, LoadGeneratorStatus::Saturated);
    report.facts = facts.attributed_to(Some("peak"));
    assert_statuses(
        &report,
        &[
            (r#"response p99 < 5s in "reads""#, Passed),
            (r#"response p99 < 5s in "peak""#, NotEvaluated),
        ],
    );
}

#[test]
fn thresholds_fail_if_more_requests_are_dropped_than_send_lag_explains() {
    use run_result::ThresholdStatus::{Failed, NotEvaluated};
    let mut report = lagging_report(30, 100);
    (report.verdict, report.facts) = ("suspect".to_owned(), Facts::default());
    for (dropped, expected) in [(15, NotEvaluated), (300, Failed)] {
        report.phases[0].counters = counts([("dropped", dropped)]);
        assert_statuses(
            &report,
            &[
                ("errors ratio < 1%", expected),
                ("response p99 < 1s", expected),
            ],
        );
    }
}

#[test]
fn few_drops_count_unless_they_are_the_last_arrivals_or_lag_explains_them() {
    use run_result::ThresholdStatus::{Failed, Passed};
    for (dropped, lag_ms, expected) in [
        (5, 1, Passed),
        (8, 50, Passed),
        (8, 1, Failed),
        (8, 25, Failed),
    ] {
        let mut report = lagging_report(30, lag_ms);
        (report.verdict, report.facts) = ("suspect".to_owned(), Facts::default());
        report.phases[0].counters = counts([("dropped", dropped)]);
        let expressions = [
            "errors count == 0",
            "errors ratio < 0.1%",
            "response p99.9 < 200ms",
        ];
        assert_statuses(
            &report,
            &expressions.map(|expression| (expression, expected)),
        );
    }
}

#[test]
fn windows_do_not_pass_on_an_undelivered_load() {
    let window = "succeeded <= 200 over 1s";
    let spec = ThresholdSpec::parse(window).unwrap();
    // A merged report does not evaluate its windows again.
    for specs in [&[spec][..], &[]] {
        for (dropped, passes) in [(0, true), (500, false)] {
            let mut report = lagging_report(100, 60);
            report.phases[0].counters = counts([("dropped", dropped)]);
            report.thresholds = vec![Threshold {
                expression: window.to_owned(),
                measured: Some(100.0),
                passed: true,
                ..Threshold::default()
            }];
            add_results(&mut report, specs);
            assert_eq!(report.thresholds[0].passed, passes, "{dropped} dropped");
        }
    }
}

#[test]
fn untimed_objects_void_only_the_limits_that_they_could_exceed() {
    use run_result::ThresholdStatus::{Failed, NotEvaluated, Passed};
    let mut report = Report {
        length_ns: 10_000_000_000,
        distributions: vec![distribution("d", &[], &[1_000_000_000; 14], 6)],
        ..Report::default()
    };
    assert_statuses(
        &report,
        &[
            ("d p50 < 2s", Passed),
            ("d p99 < 2s", NotEvaluated),
            ("d p99 < 500ms", Failed),
            // No object can have taken longer than the run.
            ("d max < 1m", Passed),
        ],
    );
    report.metrics = vec![metric(
        "untimed_upper_bound",
        1.5,
        "seconds",
        &[("transition", "d")],
    )];
    assert_statuses(
        &report,
        &[("d p99 < 2s", Passed), ("d p99 < 1.2s", NotEvaluated)],
    );
}

#[test]
fn latency_fails_if_every_request_failed() {
    use run_result::ThresholdStatus::{Failed, NotEvaluated};
    for (failed, expected) in [(10, Failed), (0, NotEvaluated)] {
        let report = Report {
            overall: series("overall", &[], failed),
            ..Report::default()
        };
        assert_statuses(&report, &[("response p99 < 1s", expected)]);
    }
}

/// The samples of `d` take one second each. `description` explains its missing objects.
fn object_report(samples: usize, missing: u64, mut description: serde_json::Value) -> Report {
    description["distribution"] = "d".into();
    Report {
        length_ns: 10_000_000_000,
        distributions: vec![distribution(
            "d",
            &[],
            &vec![1_000_000_000; samples],
            missing,
        )],
        documents: vec![kperf_report::Document {
            name: kperf_formats::missing_samples::DOCUMENT.to_owned(),
            labels: kperf_report::Labels::new(),
            text: format!("[{description}]"),
        }],
        ..Report::default()
    }
}

#[test]
fn latency_from_whole_seconds_may_be_a_second_off() {
    use run_result::ThresholdStatus::{Failed, NotEvaluated, Passed};
    let api = [("clock", "api")];
    let report = Report {
        distributions: vec![
            distribution("whole", &api, &[0, 0, 0, 2_000_000_000], 0),
            distribution("precise", &api, &[30_000_000], 0),
        ],
        ..Report::default()
    };
    assert_statuses(
        &report,
        &[
            ("whole p50 < 50ms", NotEvaluated),
            ("whole p50 < 1s", Passed),
            ("whole max < 1s", Failed),
            ("whole max < 1900ms", NotEvaluated),
            ("whole max < 3s", Passed),
            ("precise max < 50ms", Passed),
        ],
    );
}

#[test]
fn objects_in_progress_are_slow_only_beyond_their_age() {
    use run_result::ThresholdStatus::{Failed, NotEvaluated, Passed};
    let pending = serde_json::json!({"pending": {"100": 2, "3000": 1}});
    assert_statuses(
        &object_report(17, 3, pending.clone()),
        &[
            ("d p80 < 2s", Passed),
            ("d p90 < 2s", NotEvaluated),
            ("d p99 < 2s", Failed),
            ("d p99 < 5s", NotEvaluated),
            ("d mean < 2s", NotEvaluated),
            ("d mean < 900ms", Failed),
        ],
    );
    assert_statuses(
        &object_report(0, 3, pending),
        &[("d p50 < 2s", NotEvaluated), ("d p99 < 2s", Failed)],
    );
}

#[test]
fn untimed_objects_may_be_fast() {
    use run_result::ThresholdStatus::{Failed, NotEvaluated, Passed};
    assert_statuses(
        &object_report(4, 6, serde_json::json!({})),
        &[
            ("d p25 < 2s", Passed),
            ("d p50 < 500ms", NotEvaluated),
            ("d p99 < 500ms", Failed),
            ("d p99 < 1m", Passed),
        ],
    );
    assert_statuses(
        &object_report(4, 6, serde_json::json!({"max_untimed_ns": 1_500_000_000})),
        &[("d p99 < 2s", Passed), ("d p99 < 1.2s", NotEvaluated)],
    );
}

#[test]
fn untimed_objects_are_not_errors() {
    let errors = |report: &Report| {
        run_result::missing_objects::count_incomplete(&report.distributions[0], report)
    };
    assert_eq!(errors(&object_report(4, 6, serde_json::json!({}))), 0);
    let stuck = serde_json::json!({"unfinished": 1, "pending": {"100": 2}});
    assert_eq!(errors(&object_report(4, 6, stuck)), 3);

    // Without a description, the objects may be unfinished, also after a merge.
    let mut unknown = object_report(9, 1, serde_json::json!({}));
    unknown.documents.clear();
    assert_eq!(errors(&unknown), 1);
    unknown.documents = missing_sample_documents(&unknown);
    assert_eq!(errors(&unknown), 1);
}

#[test]
fn distribution_without_samples_counts_among_the_others() {
    use run_result::ThresholdStatus::Failed;
    let mut report = object_report(0, 0, serde_json::json!({"failed": 3}));
    let healthy = distribution("d", &[("job", "healthy")], &[1_000_000_000], 0);
    report.distributions.push(healthy);
    assert_statuses(&report, &[("d p99 < 2s", Failed)]);
}

#[test]
fn restart_of_an_api_server_leaves_only_lower_bounds() {
    let report = |restarts| Report {
        metrics: vec![
            metric("server_latency", 0.4, "seconds", &[]),
            metric("server_cpu", 1.0, "seconds", &[("instance", "other")]),
            metric("server_objects", 5.0, "count", &[]),
            metric("server_restarted", restarts, "count", &[("instance", "a")]),
        ],
        ..Report::default()
    };
    for (restarts, expression, decision) in [
        (0.0, "server_latency < 1s", Decision::Pass),
        (1.0, "server_latency < 1s", Decision::Inconclusive),
        (1.0, "server_latency < 100ms", Decision::Fail),
        (1.0, "server_cpu < 2s", Decision::Pass),
        (1.0, "server_objects < 9", Decision::Pass),
    ] {
        let spec = ThresholdSpec::parse(expression).unwrap();
        let evaluation = spec.evaluate(&report(restarts));
        assert_eq!(evaluation.decision, decision, "{restarts}: {expression}");
    }
}

#[test]
fn rate_that_the_load_generator_limited_does_not_fail() {
    use run_result::ThresholdStatus::{Failed, NotEvaluated, Passed};
    let mut report = Report {
        metrics: vec![metric("creation_rate", 150.0, "objects-per-second", &[])],
        ..Report::default()
    };
    assert_statuses(&report, &[("creation_rate >= 400", Failed)]);
    report
        .facts
        .record_self_check(Check::BulkRate, LoadGeneratorStatus::Degraded);
    assert_statuses(
        &report,
        &[
            ("creation_rate >= 400", NotEvaluated),
            ("creation_rate >= 100", Passed),
        ],
    );
}

#[test]
fn pause_of_a_load_bounds_the_gap_of_an_incident() {
    use run_result::ThresholdStatus::{Failed, NotEvaluated, Passed};
    let report = Report {
        metrics: vec![
            metric(
                "impact_longest_gap",
                12.0,
                "seconds",
                &[("load", "reads"), ("bound", "at-most")],
            ),
            metric("impact_pause", 5.0, "seconds", &[("load", "reads")]),
        ],
        ..Report::default()
    };
    assert_statuses(
        &report,
        &[
            ("impact_longest_gap < 6s", Failed),
            ("impact_longest_gap < 10s", NotEvaluated),
            ("impact_longest_gap < 13s", Passed),
        ],
    );
}
