//! The impact of an incident on a load.

use super::*;

/// Compares a phase with a baseline of 5 ms. Of its ten seconds, `slow_seconds` contain its slowest requests.
fn impact(
    during: &Phase,
    (median_ms, slow_seconds): (f64, u32),
    is_generator_saturated: bool,
) -> Impact {
    let before = with_metric(phase("GET", |_| 5.0, 0.0), "longest_gap", 0.06);
    let slowest = during.series[0].response_time.max_ns as f64 / 1e9;
    let period = |phase, median_ms: f64| Period {
        load: load(phase),
        medians: (0..10)
            .map(|second| (median_ms + f64::from(second % 3) * 0.1) / 1e3)
            .collect(),
        p99s: (0..10)
            .map(|second| {
                if second < slow_seconds {
                    slowest
                } else {
                    0.005
                }
            })
            .collect(),
        is_generator_saturated,
        workflows: Vec::new(),
    };
    Impact::new(&period(during, median_ms), &period(&before, 5.0))
}

#[test]
fn impact_covers_the_median_the_tail_gaps_and_unsent_requests() {
    let slow_first = |count: u32, ms: f64| {
        phase(
            "GET",
            move |index| if index < count { ms } else { 5.0 },
            0.0,
        )
    };
    let mut unsent = slow_first(2, 900.0);
    unsent.counters.insert("dropped".into(), 300);
    for (during, seconds, expected) in [
        (phase("GET", |_| 8.0, 0.0), (8.0, 0), &[][..]),
        (phase("GET", |_| 20.0, 0.0), (20.0, 0), &["p50"]),
        // The same slow requests are a few brief pauses, or a recurring delay.
        (slow_first(10, 500.0), (5.0, 3), &[]),
        (slow_first(10, 500.0), (5.0, 6), &["p99"]),
        (slow_first(60, 400.0), (5.0, 2), &["p99"]),
        (slow_first(4, 900.0), (5.0, 1), &["p99"]),
        // Seconds without responses have no median.
        (
            with_metric(slow_first(120, 3000.0), "longest_gap", 6.0),
            (5.0, 1),
            &["p50", "p99", "gap"],
        ),
        (unsent, (5.0, 1), &["p50", "p99", "errors"]),
    ] {
        assert_eq!(impact(&during, seconds, false).worsened, expected);
    }
}

#[test]
fn stray_errors_do_not_degrade_a_load() {
    for (failed, expected) in [(1, &[][..]), (8, &["errors"])] {
        let mut during = phase("GET", |_| 5.0, 0.0);
        during.series[0].failed = failed;
        assert_eq!(impact(&during, (5.0, 0), false).worsened, expected);
    }
}

#[test]
fn send_lag_invalidates_an_impact_only_if_it_is_large_next_to_the_effect() {
    let lagging = |service_ms: f64| {
        with_metric(
            phase("GET", move |_| service_ms, 40.0),
            "send_lag_mean",
            0.04,
        )
    };
    assert!(impact(&lagging(1000.0), (1040.0, 10), true).is_valid);
    assert!(!impact(&lagging(5.0), (45.0, 10), true).is_valid);
    let unchanged = phase("GET", |_| 5.0, 0.0);
    assert!(impact(&unchanged, (5.0, 0), false).is_valid);
    assert!(!impact(&unchanged, (5.0, 0), true).is_valid);
}

#[test]
fn impact_counts_failed_workflows_and_all_steps_of_dropped_iterations() {
    let mut during = phase("GET", |_| 5.0, 0.0);
    during.overall.sent = REQUESTS.into();
    during
        .counters
        .insert("follow_up_steps".into(), (REQUESTS / 2).into());
    during.counters.insert("dropped".into(), 1);
    during.metrics.push(Metric {
        labels: kperf_report::labels([("name", "w"), ("reason", "check")]),
        ..Metric::new("workflow_failed", 20.0, "count")
    });
    let impact = impact(&during, (5.0, 0), false);
    assert_eq!(
        (impact.measured.failed, impact.measured.never_sent),
        (20, 2)
    );
    assert_eq!(impact.worsened, ["errors"]);
}

#[test]
fn slow_workflow_degrades_a_load_whose_requests_are_fast() {
    let requests = phase("GET", |_| 5.0, 0.0);
    for (before_ms, during_ms, is_degraded) in
        [(300, 4000, true), (300, 400, false), (10_000, 15_000, true)]
    {
        let [before, during] = [before_ms, during_ms].map(|ms| {
            let labels = kperf_report::labels([("name", "provision")]);
            kperf_results::report_builder::distribution(
                "workflow".to_owned(),
                labels,
                vec![ms * 1_000_000; 16],
                0,
            )
        });
        let period = |workflow| Period {
            load: load(&requests),
            medians: Vec::new(),
            p99s: Vec::new(),
            is_generator_saturated: false,
            workflows: vec![workflow],
        };
        let impact = Impact::new(&period(&during), &period(&before));
        assert_eq!(impact.worsened == ["p50", "workflow"], is_degraded);
        assert_eq!(impact.measured.quantile(0.5) > Some(1.0), is_degraded);
    }
}
