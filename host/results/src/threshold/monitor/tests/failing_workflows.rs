//! Stored reports of workflows whose failed requests differ from their failed iterations.

use super::{
    ramp_up_faults::{assert_stored_result_is_live_result, stored_report},
    *,
};

const LOAD_SECONDS: usize = 300;
const ITERATIONS_PER_SECOND: usize = 20;
const THINK_SECONDS: usize = 20;
const STEPS: usize = 2;

/// A request of an iteration: its step, the seconds since the previous request, and whether it fails.
type Request = (usize, usize, bool);
/// Returns the requests of the iteration with an index. The iteration fails after the last of them.
type Script = fn(usize) -> Vec<Request>;

fn load(workflows: &[(&str, Script)]) -> Vec<Interval> {
    let steps = workflows
        .iter()
        .flat_map(|(name, _)| (0..STEPS).map(move |step| Series::empty(&format!("{name}/{step}"))));
    let empty = Interval {
        workflows: Vec::from_iter(workflows.iter().map(|(name, _)| Series::empty(name))),
        ..interval(steps.collect())
    };
    // The second half holds the drain period.
    let mut load = vec![empty; 2 * LOAD_SECONDS];
    for (workflow, (_, script)) in workflows.iter().enumerate() {
        for iteration in 0..LOAD_SECONDS * ITERATIONS_PER_SECOND {
            let start = iteration / ITERATIONS_PER_SECOND;
            add_iteration(&mut load[start..], workflow, &script(iteration));
        }
    }
    load.truncate(LOAD_SECONDS);
    for (second, interval) in (0..).zip(&mut load) {
        interval.start += SECOND * second;
    }
    load
}

/// Adds an iteration that starts in the first of the intervals.
fn add_iteration(intervals: &mut [Interval], workflow: usize, requests: &[Request]) {
    let count = |counters: &mut Counters, name| *counters.entry(name).or_default() += 1;
    intervals[0].workflows[workflow].sent += 1;
    count(&mut intervals[0].counters, counter::SCHEDULED);
    let mut second = 0;
    for (index, &(step, delay, has_failed)) in requests.iter().enumerate() {
        second += delay;
        let interval = &mut intervals[second];
        let step = &mut interval.series[workflow * STEPS + step];
        step.merge(&series("", (!has_failed).into(), has_failed.into(), 2));
        count(&mut interval.counters, counter::SENT);
        if index > 0 {
            count(&mut interval.counters, counter::FOLLOW_UP_STEPS);
            count(&mut step.counters, counter::FOLLOW_UP_STEPS);
        }
    }
    intervals[second].workflows[workflow].merge(&Series {
        sent: 0,
        ..series("", 0, 1, 0)
    });
    for interval in &mut intervals[..second] {
        interval.in_flight += 1;
    }
}

fn retried_first_step(_iteration: usize) -> Vec<Request> {
    vec![(0, 0, true), (0, 0, false), (1, THINK_SECONDS, false)]
}

#[test]
fn retried_requests_do_not_end_the_ramp_up() {
    assert_stored_result_is_live_result(load(&[("flow", retried_first_step)]), "retry");
}

#[test]
fn other_requests_in_flight_are_not_iterations() {
    let mut load = load(&[("flow", early_checks)]);
    load[0].series.push(Series {
        sent: 500,
        ..Series::empty("watch")
    });
    for interval in &mut load {
        interval.in_flight += 500;
    }
    assert_shortfall_fails_live_and_stored(load);
}

#[test]
fn last_request_may_have_the_name_of_the_first() {
    let script: Script = |_| vec![(0, 0, false), (1, 0, false), (0, THINK_SECONDS, true)];
    assert_stored_result_is_live_result(load(&[("flow", script)]), "same name");
}

/// The first check fails in three of four iterations, so the ramp-up ends after 29 s.
fn early_checks(iteration: usize) -> Vec<Request> {
    let mut requests = vec![(0, 0, false)];
    if iteration.is_multiple_of(4) {
        requests.push((1, THINK_SECONDS, false));
        // For some seconds, the check of the second request fails instead of that of the last.
        if !(15..21).contains(&(iteration / ITERATIONS_PER_SECOND)) {
            requests.extend([(1, 0, false); 7]);
        }
    }
    requests
}

fn assert_shortfall_fails_live_and_stored(load: Vec<Interval>) {
    let threshold = "achieved_rate > 50 over 5s";
    let spec = ThresholdSpec::parse(threshold).unwrap();
    let stored = evaluate_stored_intervals(&mut stored_report(&load), &spec);
    for result in [result(threshold, &[load]), stored] {
        assert_eq!((result.passed, result.measured), (false, Some(25.0)));
    }
}

#[test]
fn early_checks_end_the_ramp_up_before_a_later_shortfall() {
    assert_shortfall_fails_live_and_stored(load(&[("flow", early_checks)]));
}

#[test]
fn few_failures_beside_a_fast_workflow_do_not_void_a_pass() {
    let mut load = load(&[
        ("fast", |_| vec![(0, 0, false)]),
        ("slow", |_| vec![(0, 0, false), (1, THINK_SECONDS, false)]),
    ]);
    // One iteration of each workflow fails per second, and the others succeed.
    for workflow in load.iter_mut().flat_map(|interval| &mut interval.workflows) {
        if workflow.failed > 0 {
            *workflow = series(&workflow.name, workflow.failed - 1, 1, 0);
        }
    }
    assert_stored_result_is_live_result(load, "few failures");
}

#[test]
fn several_workflows_are_inconclusive_only_if_it_matters_which_one_failed() {
    let load = load(&[
        ("fast", |_| vec![(0, 0, false)]),
        ("slow", retried_first_step),
    ]);
    let mut report = stored_report(&load);
    for (limit, expected) in [
        (50, (true, true)),
        (70, (false, false)),
        (90, (false, true)),
    ] {
        let spec = ThresholdSpec::parse(&format!("achieved_rate > {limit} over 5s")).unwrap();
        let result = evaluate_stored_intervals(&mut report, &spec);
        assert_eq!(
            (result.passed, result.measured.is_some()),
            expected,
            "{result:?}"
        );
        let is_explained = result.reason.contains("which of several workflows failed");
        assert_eq!(is_explained, result.measured.is_none(), "{result:?}");
    }
}
