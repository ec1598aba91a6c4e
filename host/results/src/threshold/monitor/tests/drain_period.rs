//! Windows at the end of a load.

use super::*;

#[test]
fn drain_period_has_no_window_of_its_own() {
    let mut last = interval(vec![Series {
        sent: 32,
        ..series("get", 30, 0, 10)
    }]);
    last.counters.insert(counter::IN_FLIGHT_AT_END, 2);
    let stragglers = interval(vec![Series {
        sent: 0,
        ..series("get", 2, 0, 1500)
    }]);
    let load = [healthy(5), vec![last, stragglers]];
    assert!(result("achieved_rate >= 99 over 1s", &load).passed);
    assert!(result("response p50 < 100ms over 1s", &load).passed);
    assert!(!result("response max < 1s over 1s", &load).passed);
}

/// The interval in which a phase closes, with requests that get no response.
fn closing(sent: u64, sending_ms: u64) -> Vec<Interval> {
    let mut last = interval(vec![Series {
        sent,
        ..Series::empty("get")
    }]);
    last.counters.insert(counter::IN_FLIGHT_AT_END, 2);
    last.sending = Some(Duration::from_millis(sending_ms));
    vec![last]
}

#[test]
fn outage_at_the_end_of_a_load_fills_a_window() {
    // A closed loop, a uniform open loop that closes at its last arrival, and few random arrivals.
    for (sent, sending_ms) in [(0, 1000), (8, 800), (3, 1000)] {
        let load = [healthy(5), stall("get", 1), closing(sent, sending_ms)];
        let result = result("request_throughput > 1 over 2s", &load);
        assert_eq!(result.measured, Some(0.0), "{sent}: {result:?}");
    }
}

#[test]
fn last_interval_keeps_the_rate_of_a_slow_load() {
    // The last row is the pause between two bursts of a closed loop.
    for (sent, sending_ms) in [(4, 1000), (4, 800), (2, 400), (0, 0), (0, 500)] {
        let load = [seconds(5, 5, 0, 10), closing(sent, sending_ms)];
        let result = result("achieved_rate > 4.9 over 1s", &load);
        assert!(result.passed, "{sent} in {sending_ms} ms: {result:?}");
    }
}

#[test]
fn wait_for_only_the_last_request_is_a_drain_period() {
    let mut drain = idle(2);
    for interval in &mut drain {
        interval.sending = Some(Duration::ZERO);
    }
    let load = [seconds(5, 1, 0, 10), stall("get", 1), drain];
    assert!(result("achieved_rate > 0.1 over 1s", &load).passed);
}
