use std::{iter, time::UNIX_EPOCH};

use kperf_engine::phase_result::{Counters, LoadState, Series, counter};
use kperf_report::{EndState, ThresholdCause};
use run_result::ThresholdStatus;

use super::{
    window::{Rounding, Slice, Window},
    *,
};
use crate::{
    report_builder,
    stored_report::migration::revision_1::intervals as interval_migration,
    threshold::{ApiCall, Scope},
};

mod aborts;
mod concurrent_loads;
mod drain_period;
mod failing_workflows;
mod ramp_up;
mod ramp_up_faults;
mod stored_intervals;

const SECOND: Duration = Duration::from_secs(1);

/// Requests that were sent and finished within an interval.
fn series(name: &str, succeeded: u64, failed: u64, latency_ms: u64) -> Series {
    let times = || iter::repeat_n(latency_ms * 1_000_000, succeeded as usize).collect();
    Series {
        response_time: times(),
        service_time: times(),
        sent: succeeded + failed,
        succeeded,
        failed,
        errors: BTreeMap::from([("http/500".to_owned(), failed)]),
        ..Series::empty(name)
    }
}

fn interval(series: Vec<Series>) -> Interval {
    let sent = series.iter().map(|series| series.sent).sum();
    Interval {
        phase: "load".to_owned(),
        index: 0,
        start: UNIX_EPOCH,
        length: SECOND,
        series,
        workflows: Vec::new(),
        counters: Counters::from([(counter::SENT, sent), (counter::SCHEDULED, sent)]),
        in_flight: 0,
        max_send_lag: Duration::ZERO,
        sending: None,
        state: None,
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Loop {
    Open,
    Closed,
}

/// Adds the state that the engine reports.
fn with_state(mut load: Vec<Interval>, kind: Loop) -> Vec<Interval> {
    let mut first_iterations = BTreeMap::new();
    for interval in &mut load {
        for workflow in &interval.workflows {
            first_iterations
                .entry(workflow.name.clone())
                .or_insert(true);
        }
        interval.state = Some(LoadState {
            is_open_loop: kind == Loop::Open,
            is_sending: !interval.counters.contains_key(counter::IN_FLIGHT_AT_END),
            backlog: 0,
            first_iterations: first_iterations.clone(),
        });
        for workflow in interval
            .workflows
            .iter()
            .filter(|workflow| workflow.succeeded > 0)
        {
            first_iterations.insert(workflow.name.clone(), false);
        }
    }
    load
}

fn seconds(count: usize, succeeded: u64, failed: u64, latency_ms: u64) -> Vec<Interval> {
    vec![interval(vec![series("get", succeeded, failed, latency_ms)]); count]
}

fn healthy(count: usize) -> Vec<Interval> {
    seconds(count, 100, 0, 10)
}

fn idle(count: usize) -> Vec<Interval> {
    vec![interval(Vec::new()); count]
}

/// Ten requests are sent, and then nothing happens.
fn stall(name: &str, count: usize) -> Vec<Interval> {
    let sent = Series {
        sent: 10,
        ..Series::empty(name)
    };
    [vec![interval(vec![sent])], idle(count - 1)].concat()
}

fn kind_of(name: &str) -> SeriesKind {
    let call = |verb: &str, scope| {
        SeriesKind::ApiCall(ApiCall {
            verb: verb.to_owned(),
            resource: "pods".to_owned(),
            scope,
        })
    };
    match name {
        "watch" => SeriesKind::Watch { is_held: true },
        "list" => call("LIST", Scope::Cluster),
        _ => call("GET", Scope::Resource),
    }
}

/// Gives each phase without a state the state that the migration of stored reports estimates.
fn with_estimated_state(mut load: Vec<Interval>) -> Vec<Interval> {
    for phase in load.chunk_by_mut(|a, b| a.phase == b.phase) {
        if phase.iter().all(|interval| interval.state.is_none()) {
            interval_migration::estimate_states(phase, SECOND / 10);
        }
    }
    load
}

/// Returns the report, and the second after which the load was aborted.
fn run(expression: &str, parts: &[Vec<Interval>]) -> (Report, Option<usize>) {
    let mut monitor = Monitor::new(&[ThresholdSpec::parse(expression).unwrap()], SECOND);
    let load = with_estimated_state(parts.concat());
    let mut intervals = load.iter();
    let aborted = intervals.position(|interval| monitor.observe(interval, &kind_of, true));
    let ended = aborted.map_or(EndState::Completed, |_| EndState::Interrupted);
    let mut report = Report {
        ended: ended.to_string(),
        ..Report::default()
    };
    monitor.finish(&mut report);
    (report, aborted.map(|index| index + 1))
}

fn result(expression: &str, parts: &[Vec<Interval>]) -> Threshold {
    run(expression, parts).0.thresholds.remove(0)
}

fn aborted_after(expression: &str, parts: &[Vec<Interval>]) -> Option<usize> {
    run(expression, parts).1
}

#[test]
fn wait_for_the_first_response_does_not_lower_the_throughput_of_a_window() {
    let threshold = "request_throughput >= 90 over 2s abort";
    for (latency_ms, aborted) in [(300, None), (10, Some(2))] {
        let load = [
            seconds(1, 70, 0, latency_ms),
            seconds(5, 100, 0, latency_ms),
        ];
        assert_eq!(aborted_after(threshold, &load), aborted);
    }
}

#[test]
fn reports_the_worst_window() {
    let load = [
        healthy(20),
        seconds(1, 80, 20, 10),
        healthy(20),
        seconds(2, 70, 30, 10),
        healthy(200),
    ];
    let failed = result("errors ratio < 1% over 10s", &load);
    assert_eq!((failed.passed, failed.measured), (false, Some(0.06)));
    assert!(
        failed.reason.contains("from 33.0 s to 43.0 s"),
        "{failed:?}"
    );

    let (report, _) = run("errors count <= 60 over 10s", &load);
    let passed = &report.thresholds[0];
    assert_eq!((passed.passed, passed.measured), (true, Some(60.0)));
    assert!(report.findings[0].message.contains("from 33.0 s to 43.0 s"));

    let (report, _) = run("errors ratio < 1% over 10s", &[healthy(30)]);
    assert!(report.thresholds[0].passed && report.findings.is_empty());
}

#[test]
fn stalled_window_fails() {
    let load = [healthy(10), stall("get", 20)];
    let latency = result("response max < 1s over 5s", &load);
    assert!(
        latency.reason.contains("10 requests still waiting"),
        "{latency:?}"
    );
    assert_eq!(
        aborted_after("response p99 < 1500ms over 5s abort", &load),
        Some(13)
    );
    assert_eq!(
        aborted_after("achieved_rate > 50 over 5s abort", &load),
        Some(13)
    );
    assert!(result("response p99 < 30s over 5s", &load).passed);
}

#[test]
fn slow_requests_are_errors_only_when_they_fail() {
    let load = |succeeded, failed| {
        let responses = Series {
            sent: 0,
            ..series("get", succeeded, failed, 4000)
        };
        [stall("get", 4), vec![interval(vec![responses])]]
    };
    for expression in [
        "errors ratio < 1% over 1s abort",
        "errors count == 0 over 1s abort",
    ] {
        let (report, aborted) = run(expression, &load(10, 0));
        assert_eq!((report.thresholds[0].measured, aborted), (Some(0.0), None));
        assert_eq!(aborted_after(expression, &load(0, 10)), Some(5));
    }
}

#[test]
fn backlog_counts_as_latency_until_it_is_dropped() {
    // One client serves 2 of 10 arrivals per second.
    let second = |second: u64| {
        let mut interval = interval(vec![series("get", 2, 0, 800 * second)]);
        interval.counters.insert(counter::SCHEDULED, 10);
        interval
    };
    let mut load: Vec<Interval> = (1..=8).map(second).collect();
    load[7].counters.insert(counter::DROPPED, 64);
    let load = [load];
    assert_eq!(
        aborted_after("response p99 < 2s over 2s abort", &load),
        Some(3)
    );
    assert_eq!(
        aborted_after("errors ratio < 1% over 2s abort", &load),
        Some(8)
    );
}

#[test]
fn dropped_arrivals_count_in_a_window_without_requests() {
    let mut load = [healthy(3), stall("get", 4)];
    load[1][3].counters.insert(counter::DROPPED, 99);
    assert_eq!(
        result("errors count == 0 over 1s", &load).measured,
        Some(99.0)
    );
    assert!(!result("errors ratio < 1% over 1s", &load).passed);
}

#[test]
fn window_of_expected_rejections_does_not_pass_the_preset() {
    let mut rejected = seconds(1, 100, 0, 1);
    rejected[0].series[0]
        .counters
        .insert(counter::status(429), 100);
    let preset = result(
        "kubernetes-api-slos over 1s",
        &[healthy(3), rejected, healthy(3)],
    );
    assert!(
        !preset.passed && preset.reason.contains("all of the work failed"),
        "{preset:?}"
    );
}

#[test]
fn idle_windows_and_held_watches_do_not_fail() {
    for gap in [idle(20), stall("watch", 20)] {
        let load = [healthy(10), gap, healthy(10)];
        for expression in [
            "errors ratio < 1%",
            "response p99 < 1s",
            r#"response{name="get"} max < 1s"#,
        ] {
            assert!(
                result(&format!("{expression} over 5s"), &load).passed,
                "{expression}"
            );
        }
    }
}

#[test]
fn window_in_which_every_request_fails_does_not_pass() {
    let load = [healthy(3), seconds(1, 0, 100, 0), healthy(3)];
    let latency = result("response p99 < 1s over 1s", &load);
    let status = ThresholdStatus::of(&latency);
    assert_eq!(status, ThresholdStatus::Failed, "{latency:?}");
}

#[test]
fn pause_of_the_load_generator_is_not_blamed_on_the_server() {
    let with_pause = |latency_ms| {
        let mut slow = seconds(1, 100, 0, latency_ms);
        slow[0].max_send_lag = Duration::from_millis(400);
        [healthy(10), slow, healthy(10)]
    };
    let (report, aborted) = run("response p99 < 100ms over 5s abort", &with_pause(450));
    assert_eq!(aborted, None);
    assert_eq!(
        report.thresholds[0].cause(),
        Some(ThresholdCause::GeneratorSaturated)
    );
    assert_eq!(
        aborted_after("response p99 < 100ms over 5s abort", &with_pause(3000)),
        Some(11)
    );
}

#[test]
fn interval_that_ends_in_a_pause_is_evaluated_with_the_next() {
    let mut paused = [seconds(1, 5, 0, 10), seconds(1, 195, 0, 10)].concat();
    paused[0].length = Duration::from_millis(1100);
    paused[1].length = Duration::from_millis(900);
    paused[1].max_send_lag = Duration::from_millis(950);
    assert!(
        result(
            "achieved_rate > 90 over 1s",
            &[healthy(3), paused.clone(), healthy(3)]
        )
        .passed
    );
    paused.truncate(1);
    assert!(!result("achieved_rate > 90 over 1s", &[healthy(3), paused]).passed);
}

#[test]
fn rate_does_not_pass_across_a_pause_that_is_longer_than_the_window() {
    let mut paused = [seconds(1, 30, 0, 10), seconds(1, 170, 0, 10)].concat();
    paused[0].length = Duration::from_millis(1800);
    paused[1].length = Duration::from_millis(200);
    paused[1].max_send_lag = Duration::from_millis(1500);
    let load = [healthy(5), paused, healthy(5)];
    let short_window = result("achieved_rate > 90 over 1s", &load);
    assert_eq!(
        short_window.cause(),
        Some(ThresholdCause::GeneratorSaturated)
    );
    assert!(result("achieved_rate > 90 over 5s", &load).passed);
}

#[test]
fn run_shorter_than_the_window_is_left_to_the_final_evaluation() {
    let (report, aborted) = run("errors ratio < 1% over 1m abort", &[seconds(5, 50, 50, 10)]);
    assert_eq!((report.thresholds.len(), aborted), (0, None));
    assert_eq!(report.findings[0].code, "threshold/window");
}

#[test]
fn workflows_have_windows() {
    let with_workflow = |failed| {
        let workflows = vec![series("rmw", 100 - failed, failed, 200)];
        vec![
            Interval {
                workflows,
                ..interval(vec![series("rmw/read", 100, 0, 10)])
            };
            5
        ]
    };
    let load = [with_workflow(0), with_workflow(10), with_workflow(0)];
    assert_eq!(
        result("workflow_error_ratio < 1% over 5s", &load).measured,
        Some(0.1)
    );
    assert_eq!(
        result(r#"workflow_failed{name="rmw"} < 1 over 2s"#, &load).measured,
        Some(20.0)
    );
    assert!(!result("workflow p99 < 100ms over 5s", &load).passed);
}

#[test]
fn windows_do_not_pass_if_most_iterations_did_not_finish() {
    let workflows = vec![Series {
        sent: 10,
        ..Series::empty("rmw")
    }];
    let mut report = Report::default();
    report.phases.push(kperf_report::Phase {
        ended: EndState::Completed.to_string(),
        metrics: crate::workflow_results::metrics(&workflows),
        ..kperf_report::Phase::default()
    });
    report.metrics = crate::workflow_results::metrics(&workflows);
    let started = Interval {
        workflows,
        ..interval(vec![series("rmw/read", 10, 0, 10)])
    };
    let spec = ThresholdSpec::parse("workflow_failed == 0 over 1s").unwrap();
    let mut monitor = Monitor::new(&[spec], SECOND);
    monitor.observe(&started, &kind_of, true);
    monitor.finish(&mut report);
    let result = &report.thresholds[0];
    assert!(
        !result.passed && result.reason.contains("did not finish"),
        "{result:?}"
    );
}

#[test]
fn preset_has_one_result_per_api_call() {
    let load = vec![
        interval(vec![
            series("get", 10, 0, 2000),
            series("list", 10, 0, 2000)
        ]);
        5
    ];
    let (report, _) = run("kubernetes-api-slos over 2s", &[load]);
    let results: Vec<_> = report
        .thresholds
        .iter()
        .map(|result| (result.expression.as_str(), result.passed))
        .collect();
    let expected = [
        (
            r#"api_call_latency{verb="GET",resource="pods"} p99 <= 1s over 2s"#,
            false,
        ),
        (
            r#"api_call_latency{verb="LIST",resource="pods",scope="cluster"} p99 <= 30s over 2s"#,
            true,
        ),
    ];
    assert_eq!(results, expected);
}

#[test]
fn memory_does_not_grow_with_the_window() {
    for (length, max_slices) in [(None, 1), (Some(SECOND * 600), 61)] {
        let mut window = Window::new(length, Rounding::Up);
        for second in 0..2000 {
            let slice = Slice {
                phase_starts: 0,
                ends_in_pause: false,
                not_yet_due: 0.0,
                lacks_reference: false,
                follows_backlog: false,
                ends_with_requests: false,
                start: SECOND * second,
                end: SECOND * (second + 1),
                length: SECOND,
                span: SECOND,
                pause: Duration::ZERO,
                series: series("get", 1, 0, 10),
                counters: Counters::new(),
            };
            window.push(slice, SECOND / 10);
            assert!(window.slice_count() <= max_slices);
        }
        assert_eq!(
            window.sum().unwrap().series.sent,
            length.map_or(2000, |length| length.as_secs())
        );
    }
}

#[test]
fn options_round_trip_through_the_expression() {
    for suffix in [
        " over 30s",
        " abort",
        " over 5m abort after 1h",
        " over 1h30m abort after 1.5s",
    ] {
        for subject in ["dropped == 0", "errors ratio < 1%", "kubernetes-api-slos"] {
            let expression = format!("{subject}{suffix}");
            let spec = ThresholdSpec::parse(&expression).unwrap();
            assert_eq!(spec.options().to_string(), suffix);
            let own = spec.in_load("a \"b\"").unwrap();
            assert_eq!(own.load(), Some("a \"b\""));
            assert_eq!(own.without_load(), spec);
        }
    }
    for invalid in [
        "server_cpu < 1 over 5s",
        "sent > 5 abort",
        "create_to_ready p99 > 1s abort",
        "watch_delivery p99 < 1s abort",
        r#"server_cpu < 1 in "reads""#,
        "dropped == 0 over 0s",
        "dropped == 0 abort over 5s",
    ] {
        assert!(ThresholdSpec::parse(invalid).is_err(), "{invalid}");
    }
}

#[test]
fn timeouts_fail_the_preset_only_for_their_own_call() {
    let mut lists = series("list", 42, 0, 10);
    lists.merge(&Series {
        succeeded: 0,
        failed: 8,
        ..series("list", 8, 0, 3000)
    });
    let calls = vec![series("get", 50, 0, 10), lists];
    let mut report = Report {
        series: calls.iter().map(report_builder::series).collect(),
        ..Report::default()
    };
    crate::threshold::add_api_calls(&mut report, &kind_of);
    let specs = ["kubernetes-api-slos", "errors ratio < 50%"]
        .map(|expression| ThresholdSpec::parse(expression).unwrap());
    let (windowed, _) = run("kubernetes-api-slos over 1s", &[vec![interval(calls)]]);
    for results in [
        crate::threshold::evaluate(&report, &specs),
        windowed.thresholds,
    ] {
        assert!(results[0].passed && !results[1].passed, "{results:?}");
        assert!(results[1].reason.contains("16 % of the requests timed out"));
    }
}
