//! Stored reports of workflows whose failed requests differ from their failed iterations.

use super::{
    ramp_up_faults::{
        assert_stored_result_is_live_result, report_without_iteration_counters, stored_report,
    },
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

/// Turns the iterations that end in these intervals into successes.
fn make_successful(intervals: &mut [Interval]) {
    for workflow in intervals
        .iter_mut()
        .flat_map(|interval| &mut interval.workflows)
    {
        *workflow = series(&workflow.name, workflow.failed, 0, 0);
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

#[test]
fn early_checks_end_the_ramp_up_before_a_later_shortfall() {
    let load = load(&[("flow", early_checks)]);
    let threshold = "achieved_rate > 50 over 5s";
    let spec = ThresholdSpec::parse(threshold).unwrap();
    let stored = evaluate_stored_intervals(&mut stored_report(&load), &spec);
    for result in [result(threshold, &[load]), stored] {
        assert_eq!((result.passed, result.measured), (false, Some(25.0)));
    }
}

#[test]
fn occasional_failures_of_two_workflows_keep_the_live_result() {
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

const FAILING_SECONDS: usize = 15;

/// The first check of `fast` fails in the first seconds. All other iterations succeed.
fn load_with_failed_start() -> Vec<Interval> {
    let fast: Script = |iteration| match iteration / ITERATIONS_PER_SECOND < FAILING_SECONDS {
        true => vec![(0, 0, false)],
        false => vec![(0, 0, false), (1, 0, false), (1, 0, false)],
    };
    let slow: Script = |_| vec![(0, 0, false), (1, THINK_SECONDS, false)];
    let mut load = load(&[("fast", fast), ("slow", slow)]);
    make_successful(&mut load[FAILING_SECONDS..]);
    load
}

#[test]
fn failed_start_of_a_mostly_successful_workflow_fails_live_and_stored() {
    let threshold = "achieved_rate > 70 over 5s";
    let load = load_with_failed_start();
    let spec = ThresholdSpec::parse(threshold).unwrap();
    let stored = evaluate_stored_intervals(&mut stored_report(&load), &spec);
    for result in [result(threshold, &[load]), stored] {
        assert_eq!((result.passed, result.measured), (false, Some(40.0)));
    }
}

#[test]
fn earlier_report_is_inconclusive_only_if_it_matters_when_iterations_failed() {
    let mut report = report_without_iteration_counters(&load_with_failed_start());
    for (limit, expected) in [
        (50, (true, true)),
        (70, (false, false)),
        (110, (false, true)),
    ] {
        let spec = ThresholdSpec::parse(&format!("achieved_rate > {limit} over 5s")).unwrap();
        let result = evaluate_stored_intervals(&mut report, &spec);
        assert_eq!(
            (result.passed, result.measured.is_some()),
            expected,
            "{result:?}"
        );
        assert_eq!(
            result.reason.contains("whether iterations failed"),
            result.measured.is_none(),
            "{result:?}"
        );
    }
}

#[test]
fn earlier_report_of_a_healthy_workflow_gets_its_ramp_up_credit() {
    let mut load = load(&[("flow", |_| vec![(0, 0, false), (1, THINK_SECONDS, false)])]);
    make_successful(&mut load);
    let spec = ThresholdSpec::parse("achieved_rate > 30 over 5s").unwrap();
    let result = evaluate_stored_intervals(&mut report_without_iteration_counters(&load), &spec);
    assert_eq!((result.passed, result.measured), (true, Some(40.0)));
}

#[test]
fn late_failures_of_few_iterations_end_the_ramp_up() {
    // The iterations of the first 7 s fail after 4 s.
    let script: Script = |iteration| match iteration / ITERATIONS_PER_SECOND < 7 {
        true => vec![(0, 0, false), (0, 4, false)],
        false => vec![(0, 0, false), (1, THINK_SECONDS, false)],
    };
    let mut load = load(&[("flow", script)]);
    make_successful(&mut load[THINK_SECONDS..]);
    assert_stored_result_is_live_result(load, "late failures");
}

#[test]
fn name_of_a_workflow_may_start_with_that_of_another() {
    let mut load = load(&[
        ("pods/get", |_| vec![(0, 0, false)]),
        ("pods", |_| vec![(0, 0, false), (1, THINK_SECONDS, false)]),
    ]);
    make_successful(&mut load);
    assert_stored_result_is_live_result(load, "nested names");
}
