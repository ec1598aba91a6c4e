//! Windows on loads that run concurrently.

use super::*;

/// Runs loads, each with its name and its start in milliseconds, and delivers their intervals in the order of their ends.
fn run_concurrently(expression: &str, loads: &[(&str, u64, Vec<Interval>)]) -> Threshold {
    let mut monitor = Monitor::new(&[ThresholdSpec::parse(expression).unwrap()], SECOND);
    let mut events = Vec::new();
    for (name, start_ms, intervals) in loads {
        let id = monitor.start_load();
        let mut start = UNIX_EPOCH + Duration::from_millis(*start_ms);
        for (index, interval) in with_estimated_state(intervals.clone()).iter().enumerate() {
            let jitter = Duration::from_millis(index as u64 % 2 * *start_ms / 100);
            let interval = Interval {
                phase: (*name).to_owned(),
                start: start + jitter,
                ..interval.clone()
            };
            start += interval.length;
            events.push((start, id, Some(interval)));
        }
        events.push((start, id, None));
    }
    events.sort_by_key(|(time, ..)| *time);
    for (_, id, interval) in events {
        match interval {
            Some(interval) => monitor.observe_load(id, &interval, &kind_of, false),
            None => monitor.end_load(id, &kind_of, false),
        };
    }
    let mut report = Report::default();
    monitor.finish(&mut report);
    report.thresholds.remove(0)
}

#[test]
fn rates_of_unaligned_loads_add_up_in_every_window() {
    let fragment = Interval {
        length: SECOND / 100,
        ..interval(Vec::new())
    };
    let two_phases = [healthy(5), vec![fragment], healthy(5)].concat();
    for start_ms in [0, 200, 499] {
        let loads = [("a", 0, two_phases.clone()), ("b", start_ms, healthy(10))];
        for expression in [
            "achieved_rate >= 200 over 1s",
            "achieved_rate <= 200 over 1s",
        ] {
            assert_eq!(
                run_concurrently(expression, &loads).measured,
                Some(200.0),
                "{start_ms}"
            );
        }
    }
}

#[test]
fn window_covers_all_loads_unless_it_names_one() {
    let loads = [("a", 0, healthy(30)), ("b", 20_300, seconds(3, 0, 100, 10))];
    for (suffix, ratio) in [("", 0.5), (r#" in "a""#, 0.0), (r#" in "b""#, 1.0)] {
        let result = run_concurrently(&format!("errors ratio < 1% over 2s{suffix}"), &loads);
        assert_eq!(result.measured, Some(ratio), "{suffix}");
    }
}

#[test]
fn drops_count_only_against_the_series_and_workflows_of_their_load() {
    let mut flood = healthy(4);
    flood[3].counters.insert(counter::DROPPED, 200);
    let mut good = interval(vec![series("wf/a", 10, 0, 10)]);
    good.workflows.push(series("wf", 10, 0, 10));
    let loads = [("flood", 0, flood), ("good", 0, vec![good; 4])];
    for (subject, passes) in [
        (r#"errors{name="wf/a"} ratio"#, true),
        (r#"workflow_error_ratio{name="wf"}"#, true),
        (r#"errors{name="get"} ratio"#, false),
        ("errors ratio", false),
    ] {
        let result = run_concurrently(&format!("{subject} < 1% over 2s"), &loads);
        assert_eq!(result.passed, passes, "{result:?}");
    }
}

#[test]
fn silent_load_delays_an_abort_only_for_a_while() {
    let mut monitor = Monitor::new(
        &[ThresholdSpec::parse("failed == 0 abort").unwrap()],
        SECOND,
    );
    let (_silent, failing) = (monitor.start_load(), monitor.start_load());
    let aborted = seconds(60, 0, 1, 10)
        .iter()
        .position(|interval| monitor.observe_load(failing, interval, &kind_of, true));
    assert_eq!(aborted, Some(11));
}

#[test]
fn responses_of_another_series_or_load_do_not_hide_a_stall() {
    let mut mixed = stall("create", 20);
    for interval in &mut mixed {
        interval.series.push(series("get", 100, 0, 10));
    }
    assert_eq!(
        aborted_after("response max < 1500ms abort", &[mixed]),
        Some(3)
    );
    let loads = [("a", 0, healthy(9)), ("b", 0, stall("get", 9))];
    let stalled = run_concurrently("response p99 < 1s over 5s", &loads);
    assert!(
        stalled.reason.contains("measured at least 8"),
        "{stalled:?}"
    );
}
