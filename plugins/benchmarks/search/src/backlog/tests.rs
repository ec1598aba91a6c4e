use serde_json::json;

use super::*;

fn counts(unanswered: f64, dropped: f64, unanswered_halfway: f64) -> StepValues {
    StepValues {
        unanswered,
        unanswered_halfway,
        dropped,
        ..StepValues::default()
    }
}

#[test]
fn distinguishes_growing_backlog_from_high_latency() {
    let backlog =
        |pending: f64, halfway: f64| Backlog::new(&counts(pending, 0.0, halfway), 1000.0, 5.0);
    // Each request takes half a second, so 500 are always in flight.
    assert!(!backlog(500.0, 500.0).is_growing());
    // The rate is 2% above the server's capacity.
    assert!(backlog(100.0, 50.0).is_growing());
    // The same rate, after a stall at the start.
    assert!(backlog(600.0, 550.0).is_growing());
    assert!(!backlog(5.0, 1.0).is_growing());
    // A single pending request at a low rate is not a backlog.
    let low_rate = Backlog::new(&counts(1.0, 0.0, 0.0), 0.3, 60.0);
    assert!(!low_rate.is_growing());
    let one_unsent = Backlog::new(&counts(1.0, 1.0, 1.0), 20.0, 5.0);
    assert!(!one_unsent.is_growing() && !one_unsent.all_clients_busy());
    // All clients are waiting.
    let unsent = Backlog::new(&counts(1000.0, 400.0, 1000.0), 2000.0, 5.0);
    assert!(unsent.is_growing());
}

#[test]
fn short_step_fails_only_if_its_latency_rises_steadily() {
    for (case, halfway, completion, [p10, p50, p90], is_rising) in [
        ("18% overload", 8.0, 1.2, [0.044, 0.117, 0.19], true),
        ("constant latency", 11.0, 1.2, [0.2, 0.205, 0.21], false),
        ("late stall", 1.0, 1.2, [0.002, 0.003, 0.12], false),
        ("slow and fast", 8.0, 1.2, [0.002, 0.2, 0.205], false),
        ("last is fast", 8.0, 1.1, [0.044, 0.117, 0.19], false),
        ("wide but stable", 11.0, 1.2, [0.044, 0.117, 0.19], false),
        ("jitter", 11.0, 1.2, [0.16, 0.18, 0.2], false),
    ] {
        let values = [13.0, 0.0, halfway, 1.0, completion, p10, p50, p90].map(Some);
        let values = StepValues::from_evaluated(&values);
        let backlog = Backlog::new(&values, 70.7, 1.0);
        assert_eq!(is_latency_rising(&values, backlog), is_rising, "{case}");
    }
}

#[test]
fn slight_growth_is_uncertain_only_in_a_short_step() {
    let is_uncertain = |pending: f64, seconds| {
        Backlog::new(&counts(pending, 0.0, 4.0), 65.0, seconds).may_be_growing()
    };
    assert!(is_uncertain(7.0, 1.0));
    assert!(!is_uncertain(5.0, 1.0));
    assert!(!is_uncertain(7.0, 30.0));
}

#[test]
fn busy_clients_are_a_backlog_only_if_latency_rose() {
    let uniform = json!({});
    let poisson = json!({"arrivals": "poisson"});
    let steps = json!([{"path": "/a"}, {"think": "1s"}, {"path": "/b"}]);
    let thinking = json!({"requests": [{"name": "w", "steps": steps}]});
    for (case, spec, [halfway, pending], drain, [p50, p90], expected) in [
        ("overload", &uniform, [20.0, 40.0], 0.8, [0.4, 0.72], true),
        (
            "overload of a rare type",
            &uniform,
            [5.0, 11.0],
            2.0,
            [0.01, 0.01],
            true,
        ),
        (
            "held watches",
            &uniform,
            [25.0, 50.0],
            0.0,
            [0.001, 0.02],
            false,
        ),
        (
            "random overload",
            &poisson,
            [20.0, 40.0],
            0.8,
            [0.4, 0.72],
            true,
        ),
        (
            "random burst",
            &poisson,
            [12.0, 30.0],
            0.4,
            [0.4, 0.41],
            false,
        ),
        (
            "random latency",
            &poisson,
            [16.0, 24.0],
            0.55,
            [0.4, 0.56],
            false,
        ),
        (
            "slow steps",
            &thinking,
            [70.0, 90.0],
            1.8,
            [0.4, 0.72],
            true,
        ),
        (
            "think time",
            &thinking,
            [20.0, 30.0],
            1.0,
            [0.001, 0.02],
            false,
        ),
    ] {
        let values = [pending, 0.0, halfway, 4.0, 4.0 + drain, 0.0, p50, p90].map(Some);
        let values = StepValues::from_evaluated(&values);
        let backlog = Backlog::new(&values, 50.0, 4.0);
        assert!(backlog.is_growing(), "{case}");
        let (workflows, is_poisson) = (WorkflowTiming::from_spec(spec), spec == &poisson);
        assert_eq!(
            is_queued(&values, backlog, workflows, is_poisson),
            expected,
            "{case}"
        );
    }
}

#[test]
fn final_rate_excludes_a_burst() {
    // Each step sends 100 requests per second for 10 s.
    for (case, [halfway, unanswered, dropped], drain, success_ratio, [final_rate, burst]) in [
        ("keeps up", [0.0, 0.0, 0.0], 0.0, 1.0, [100.0, 0.0]),
        ("plain queue", [100.0, 200.0, 0.0], 2.5, 1.0, [80.0, 0.0]),
        ("small burst", [60.0, 160.0, 0.0], 2.0, 1.0, [80.0, 40.0]),
        ("large burst", [0.0, 40.0, 0.0], 0.49, 1.0, [80.0, 160.0]),
        ("no clients", [200.0, 200.0, 600.0], 9.99, 1.0, [20.0, 0.0]),
        ("rejections", [0.0, 0.0, 0.0], 0.0, 0.8, [80.0, 0.0]),
    ] {
        let completion = 10.0 + drain;
        let values = [
            unanswered, dropped, halfway, 10.0, completion, 0.0, 0.0, 0.0,
        ]
        .map(Some);
        let values = StepValues::from_evaluated(&values);
        let backlog = Backlog::new(&values, 100.0, 10.0);
        let throughput = values.throughput(backlog, false, success_ratio).unwrap();
        assert_eq!(throughput.final_rate.round(), final_rate, "{case}");
        assert_eq!(throughput.excess_over(final_rate).round(), burst, "{case}");
    }
}
