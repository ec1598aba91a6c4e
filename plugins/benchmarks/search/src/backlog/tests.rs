use super::*;

#[test]
fn distinguishes_growing_backlog_from_high_latency() {
    let backlog = |pending: f64, halfway: f64| {
        Backlog::new(&[Some(pending), Some(0.0), Some(halfway)], 1000.0, 5.0)
    };
    // Each request takes half a second, so 500 are always in flight.
    assert!(!backlog(500.0, 500.0).is_growing());
    // The rate is 2% above the server's capacity.
    assert!(backlog(100.0, 50.0).is_growing());
    // The same rate, after a stall at the start.
    assert!(backlog(600.0, 550.0).is_growing());
    assert!(!backlog(5.0, 1.0).is_growing());
    // A single pending request at a low rate is not a backlog.
    let low_rate = Backlog::new(&[Some(1.0), None, Some(0.0)], 0.3, 60.0);
    assert!(!low_rate.is_growing());
    let one_unsent = Backlog::new(&[Some(1.0), Some(1.0), Some(1.0)], 20.0, 5.0);
    assert!(!one_unsent.is_growing() && !one_unsent.all_clients_busy());
    // All clients are waiting.
    let unsent = Backlog::new(&[Some(1000.0), Some(400.0), Some(1000.0)], 2000.0, 5.0);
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
        let backlog = Backlog::new(&values, 70.7, 1.0);
        assert_eq!(is_latency_rising(&values, backlog), is_rising, "{case}");
    }
}

#[test]
fn slight_growth_is_uncertain_only_in_a_short_step() {
    let is_uncertain = |pending: f64, seconds| {
        Backlog::new(&[Some(pending), None, Some(4.0)], 65.0, seconds).may_be_growing()
    };
    assert!(is_uncertain(7.0, 1.0));
    assert!(!is_uncertain(5.0, 1.0));
    assert!(!is_uncertain(7.0, 30.0));
}
