//! Windows on a request rate while the first iterations of a workflow think.

use super::*;

const READS: usize = 0;
const FIRST_STEP: usize = 1;
const LAST_STEP: usize = 2;
const ANY_LOOP: &[Loop] = &[Loop::Open, Loop::Closed];

fn follow_up(name: &str, succeeded: u64, failed: u64) -> Series {
    Series {
        counters: Counters::from([(counter::FOLLOW_UP_STEPS, succeeded + failed)]),
        ..series(name, succeeded, failed, 1)
    }
}

/// 100 reads and 100 iterations per second. An iteration thinks for four seconds between its two steps.
fn load() -> Vec<Interval> {
    let second = |last_steps| Interval {
        workflows: vec![Series {
            sent: 100,
            ..series("flow", last_steps, 0, 4000)
        }],
        in_flight: 400,
        ..interval(vec![
            series("get", 100, 0, 1),
            series("flow/get", 100, 0, 1),
            follow_up("flow/put", last_steps, 0),
        ])
    };
    [vec![second(0); 4], vec![second(100); 8]].concat()
}

fn result(threshold: &str, load: &[Interval], kind: Loop) -> Threshold {
    super::result(threshold, &[with_state(load.to_vec(), kind)])
}

#[track_caller]
fn assert_passes(expected: bool, kinds: &[Loop], change: impl Fn(&mut Vec<Interval>)) {
    let mut load = load();
    change(&mut load);
    for kind in kinds {
        for rate in ["request_throughput", "achieved_rate"] {
            for option in ["", " abort"] {
                let result = result(&format!("{rate} > 290 over 2s{option}"), &load, *kind);
                assert_eq!(result.passed, expected, "{kind:?}: {result:?}");
                assert!(result.measured.is_some(), "{kind:?}: {result:?}");
            }
        }
    }
}

fn fail_first_steps(interval: &mut Interval, failed: u64) {
    interval.series[FIRST_STEP] = series("flow/get", 100 - failed, failed, 1);
    interval.workflows[0].failed = failed;
}

/// Moves responses from the second interval to the third, and sets the mean latency of the third.
fn delay_first_steps(load: &mut [Interval], count: u64, latency_ms: u64) {
    load[1].series[FIRST_STEP].succeeded -= count;
    load[2].series[FIRST_STEP] = Series {
        sent: 100,
        ..series("flow/get", 100 + count, 0, latency_ms)
    };
}

#[test]
fn healthy_load_passes() {
    assert_passes(true, ANY_LOOP, |_| {});
    assert_passes(true, ANY_LOOP, |load| load.truncate(6));
}

#[test]
fn constant_latency_is_not_a_stall() {
    assert_passes(true, ANY_LOOP, |load| {
        for interval in load.iter_mut() {
            for step in &mut interval.series {
                step.service_time = series("", step.sent, 0, 400).service_time;
            }
        }
        load[0].series[READS].succeeded -= 40;
        load[0].series[FIRST_STEP].succeeded -= 40;
        load[4].series[LAST_STEP].succeeded -= 40;
    });
}

#[test]
fn short_stall_of_a_closed_loop_fails() {
    assert_passes(false, &[Loop::Closed], |load| {
        load[1].series[READS] = series("get", 70, 0, 1)
    });
    // Each client of the workflow waits for 0.3 s.
    assert_passes(false, &[Loop::Closed], |load| {
        load.iter_mut().for_each(|interval| interval.in_flight = 70);
        load[1].series[FIRST_STEP] = series("flow/get", 70, 0, 300);
    });
}

#[test]
fn clients_of_other_workflows_do_not_dilute_a_stall() {
    assert_passes(false, &[Loop::Closed], |load| {
        load.iter_mut()
            .for_each(|interval| interval.in_flight = 4000);
        load[1].series[FIRST_STEP] = series("flow/get", 100, 0, 600);
    });
}

#[test]
fn short_stall_of_an_open_loop_fails() {
    assert_passes(false, &[Loop::Open], |load| delay_first_steps(load, 30, 50));
}

#[test]
fn burst_at_the_end_of_an_interval_is_not_a_stall() {
    assert_passes(true, &[Loop::Closed], |load| delay_first_steps(load, 90, 1));
}

#[test]
fn stall_counts_in_proportion() {
    // Each stalled first step stands for two requests, in a window of two seconds.
    for (stalled, rate) in [(20, 280), (60, 240)] {
        let mut load = load();
        delay_first_steps(&mut load, stalled, 50);
        for (limit, passes) in [(rate - 5, true), (rate + 5, false)] {
            let threshold = format!("request_throughput > {limit} over 2s");
            let result = result(&threshold, &load, Loop::Open);
            assert_eq!(
                (result.passed, result.measured.is_some()),
                (passes, true),
                "{result:?}"
            );
        }
    }
}

#[test]
fn open_loop_that_ends_with_its_ramp_up_is_inconclusive() {
    let mut load = load();
    load.truncate(5);
    let last_steps = &mut load[4].series[LAST_STEP];
    (last_steps.sent, last_steps.succeeded) = (50, 50);
    let result = result("achieved_rate > 290 over 2s", &load, Loop::Open);
    assert_eq!((result.passed, result.measured), (false, None));
}

#[test]
fn failures_count_in_proportion() {
    assert_passes(true, ANY_LOOP, |load| fail_first_steps(&mut load[1], 1));
    assert_passes(false, ANY_LOOP, |load| fail_first_steps(&mut load[1], 30));
}

#[test]
fn rate_that_is_never_reached_fails() {
    assert_passes(false, ANY_LOOP, |load| load.truncate(4));
    assert_passes(false, ANY_LOOP, |load| {
        for interval in load {
            interval.series.remove(LAST_STEP);
        }
    });
}

#[test]
fn partial_stall_aborts_after_the_reference_period() {
    let mut load = load();
    load[0].series[READS].succeeded = 50;
    load[1].series.remove(READS);
    assert_eq!(
        aborted_after(
            "request_throughput > 290 over 2s abort",
            &[with_state(load, Loop::Open)]
        ),
        Some(7)
    );
}

#[test]
fn later_rise_of_the_arrivals_is_not_credited() {
    assert_passes(false, &[Loop::Open], |load| {
        for interval in &mut load[..4] {
            interval.series[FIRST_STEP] = series("flow/get", 30, 0, 1);
        }
    });
}

#[test]
fn looser_limit_never_has_a_worse_result() {
    let mut load = load();
    load[2].series[READS] = series("get", 50, 0, 1);
    for limit in (100..320).step_by(10) {
        let result = result(
            &format!("achieved_rate > {limit} over 2s"),
            &load,
            Loop::Open,
        );
        assert_eq!(result.passed, limit < 275, "{result:?}");
    }
}

#[test]
fn earlier_arrivals_do_not_hide_a_dip_of_an_open_loop() {
    assert_passes(false, &[Loop::Open], |load| {
        let mut thinking = 0;
        for (interval, arrivals) in load.iter_mut().zip([200, 200, 2, 2]) {
            thinking += arrivals;
            interval.in_flight = thinking;
            interval.series[FIRST_STEP] = series("flow/get", arrivals, 0, 1);
        }
    });
}

#[test]
fn random_excess_of_failures_does_not_abort() {
    let mut load = load();
    load[1].series[READS] = series("get", 77, 23, 1);
    assert_eq!(
        aborted_after(
            "achieved_rate > 290 over 2s abort",
            &[with_state(load, Loop::Open)]
        ),
        None
    );
}

#[test]
fn drain_period_does_not_lower_the_credit() {
    let mut load = load();
    load.truncate(8);
    let last = &mut load[7];
    last.series[FIRST_STEP] = series("flow/get", 20, 0, 1);
    last.counters = Counters::from([(counter::SCHEDULED, 60), (counter::IN_FLIGHT_AT_END, 400)]);
    assert!(result("achieved_rate > 290 over 3s", &load, Loop::Open).passed);
}

#[test]
fn other_load_that_ends_or_decreases_does_not_end_the_credit() {
    for later_reads in [0, 20] {
        let mut load = load();
        for interval in &mut load[2..] {
            interval.series[READS] = series("get", later_reads, 0, 1);
        }
        let threshold = "request_throughput > 190 over 2s";
        assert!(result(threshold, &load, Loop::Open).passed);
        fail_first_steps(&mut load[2], 40);
        assert!(!result(threshold, &load, Loop::Open).passed);
    }
}

#[test]
fn initial_burst_of_arrivals_does_not_end_the_credit() {
    assert_passes(true, ANY_LOOP, |load| {
        load[0].series[FIRST_STEP] = series("flow/get", 200, 0, 1);
    });
}

#[test]
fn threshold_is_inconclusive_if_every_window_includes_the_ramp_up() {
    for window in ["11s", "20s"] {
        let result = result(
            &format!("achieved_rate > 290 over {window}"),
            &load(),
            Loop::Open,
        );
        assert_eq!((result.passed, result.measured), (false, None));
        assert!(
            result
                .reason
                .ends_with("and 300 req/s, because a workflow was still ramping up"),
            "{result:?}"
        );
    }
    assert!(result("achieved_rate > 260 over 20s", &load(), Loop::Open).passed);
    let result = result("achieved_rate > 310 over 11s", &load(), Loop::Open);
    assert!(!result.passed && result.measured.is_some(), "{result:?}");
}

#[test]
fn outage_fails_although_the_spec_ends_with_its_backlog() {
    let mut load = load();
    load.truncate(4);
    for interval in &mut load[1..3] {
        interval.series[FIRST_STEP].succeeded = 0;
    }
    load[3].series[FIRST_STEP] = Series {
        sent: 100,
        ..series("flow/get", 300, 0, 1000)
    };
    let result = result("request_throughput > 150 over 2s", &load, Loop::Open);
    assert!(!result.passed && result.measured.is_some(), "{result:?}");
}

#[test]
fn only_an_open_loop_passes_without_a_reference_period() {
    let mut load = load();
    load.truncate(5);
    let threshold = "achieved_rate > 240 over 2s";
    let closed_loop = result(threshold, &load, Loop::Closed);
    assert_eq!((closed_loop.passed, closed_loop.measured), (false, None));
    assert!(result(threshold, &load, Loop::Open).passed);
}

#[test]
fn dip_of_the_arrivals_counts_unless_it_may_be_random() {
    for (arrivals, passes) in [(85, true), (75, false)] {
        assert_passes(passes, &[Loop::Open], |load| {
            load[1].series[FIRST_STEP] = series("flow/get", arrivals, 0, 1);
        });
    }
}

#[test]
fn note_counts_the_skipped_windows() {
    let (report, _) = run(
        "achieved_rate > 290 over 2s",
        &[with_state(load(), Loop::Open)],
    );
    assert!(report.findings[0].message.contains("skipped 4 windows"));
}

#[test]
fn estimated_backlog_shows_that_a_window_is_not_idle() {
    for (thinking, passes) in [(100, false), (0, true)] {
        let mut load = [healthy(2), idle(2), healthy(2)].concat();
        (load[3].in_flight, load[4].in_flight) = (thinking, 100);
        load[4].counters.insert(counter::SCHEDULED, 300);
        load[4].series[0].succeeded -= 1;
        let result = super::result("achieved_rate > 40 over 2s", &[load]);
        assert_eq!((result.passed, result.measured.is_some()), (passes, passes));
    }
}

#[test]
fn backlog_of_the_engine_shows_that_a_window_is_not_idle() {
    for (backlog, passes) in [(50, false), (0, true)] {
        let mut load = with_state([healthy(2), idle(2), healthy(2)].concat(), Loop::Open);
        load[3].state.as_mut().unwrap().backlog = backlog;
        let result = super::result("achieved_rate > 40 over 2s", &[load]);
        assert_eq!((result.passed, result.measured.is_some()), (passes, passes));
    }
}

#[test]
fn latency_of_several_intervals_is_not_an_outage() {
    let mut load = load();
    load.truncate(5);
    for (index, interval) in load.iter_mut().enumerate() {
        let responses = if index < 2 { 0 } else { 100 };
        interval.series[FIRST_STEP] = Series {
            sent: 100,
            ..series("flow/get", responses, 0, 2000)
        };
    }
    assert!(result("achieved_rate > 240 over 2s", &load, Loop::Open).passed);
}

#[test]
fn slow_first_step_is_not_a_stall() {
    assert_passes(true, ANY_LOOP, |load| {
        for interval in load.iter_mut() {
            interval.series[FIRST_STEP] = series("flow/get", 100, 0, 800);
        }
        load[0].series[FIRST_STEP].succeeded = 20;
    });
}

#[test]
fn ramp_up_ends_although_the_last_check_always_fails() {
    let mut load = load();
    load.resize(20, load[11].clone());
    for interval in &mut load[4..] {
        interval.workflows[0].succeeded = 0;
        interval.workflows[0].failed = 100;
    }
    let threshold = "achieved_rate > 290 over 2s abort";
    assert!(result(threshold, &load, Loop::Open).passed);
    load[15].series.remove(LAST_STEP);
    assert_eq!(
        aborted_after(threshold, &[with_state(load, Loop::Open)]),
        Some(16)
    );
}

/// Like [`load`], but with a think time of 12 s.
fn load_with_long_ramp_up() -> Vec<Interval> {
    let mut load = load();
    load.splice(0..0, vec![load[0].clone(); 8]);
    load
}

#[test]
fn frequent_failed_checks_do_not_end_the_ramp_up() {
    let mut load = load_with_long_ramp_up();
    for interval in &mut load {
        interval.workflows[0].failed = 70;
    }
    for interval in &mut load[12..] {
        interval.workflows[0].succeeded = 30;
        interval.series[LAST_STEP] = follow_up("flow/put", 30, 0);
    }
    for (limit, passes) in [(220, true), (240, false)] {
        let result = result(
            &format!("achieved_rate > {limit} over 2s"),
            &load,
            Loop::Open,
        );
        assert_eq!(result.passed, passes, "{result:?}");
    }
}

#[test]
fn brief_errors_of_a_middle_step_do_not_end_the_ramp_up() {
    for (failing_second, failures) in [(1, 75), (0, 100)] {
        let mut load = load_with_long_ramp_up();
        for (second, interval) in load.iter_mut().enumerate() {
            let failed = if second == failing_second {
                failures
            } else {
                0
            };
            interval.workflows[0].failed = failed;
            let step = follow_up("flow/list", 100 - failed, failed);
            interval.series.push(step);
        }
        let result = result("request_throughput > 330 over 3s", &load, Loop::Open);
        assert!(result.passed, "{result:?}");
    }
}

#[test]
fn workflow_that_starts_late_gets_the_credit() {
    assert_passes(true, ANY_LOOP, |load| {
        load.insert(0, seconds(1, 300, 0, 1).remove(0))
    });
}

#[test]
fn jitter_is_not_a_slowdown() {
    assert_passes(true, ANY_LOOP, |load| {
        // The first interval has only the fast responses.
        load[0].series[FIRST_STEP].succeeded = 50;
        for interval in &mut load[1..] {
            let mut step = series("flow/get", 50, 0, 1);
            step.merge(&series("", 50, 0, 1000));
            interval.series[FIRST_STEP] = step;
        }
    });
}
