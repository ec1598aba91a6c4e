//! The same fault during and after the ramp-up of a workflow, in a model of three API servers.

use super::*;
use crate::workflow_results;

const STEPS: usize = 3;
const REPLICAS: usize = 3;
const LOAD_MS: usize = 60_000;
const THINK_MS: usize = 5_000;
/// 20 iterations, and thus 60 requests, per second.
const ARRIVAL_MS: usize = 50;
const LATENCY_MS: usize = 2;
const AFTER_RAMP_UP_MS: usize = 20_000;
const WINDOWS: [(&str, &str); 3] = [
    ("request_throughput", "2s"),
    ("request_throughput", "5s"),
    ("achieved_rate", "5s"),
];

#[derive(Clone, Copy, Debug)]
enum Effect {
    Stall,
    Errors,
}

#[derive(Clone, Copy, Debug)]
struct Fault {
    effect: Effect,
    replicas: usize,
    start_ms: usize,
    length_ms: usize,
}

impl Fault {
    fn all() -> Vec<Self> {
        let mut faults = Vec::new();
        for effect in [Effect::Stall, Effect::Errors] {
            for replicas in [1, REPLICAS] {
                for start_ms in [1_200, 4_500, 8_900] {
                    faults.extend([2_000, 4_000, 12_000].map(|length_ms| Self {
                        effect,
                        replicas,
                        start_ms,
                        length_ms,
                    }));
                }
            }
        }
        faults
    }

    /// Returns when the response arrives, and whether it is an error.
    fn respond(self, replica: usize, sent_ms: usize) -> (usize, bool) {
        let period = self.start_ms..self.start_ms + self.length_ms;
        let is_affected = replica < self.replicas && period.contains(&sent_ms);
        match self.effect {
            Effect::Stall if is_affected => (period.end + LATENCY_MS, false),
            _ => (sent_ms + LATENCY_MS, is_affected),
        }
    }

    fn load(self) -> Vec<Interval> {
        let steps = (0..STEPS).map(|step| Series::empty(&format!("flow/{step}")));
        let empty = Interval {
            workflows: vec![Series::empty("flow")],
            ..interval(steps.collect())
        };
        // The second half holds the drain period.
        let mut load = vec![empty; 2 * LOAD_MS / 1000];
        for iteration in 0..LOAD_MS / ARRIVAL_MS {
            self.add_iteration(&mut load, iteration);
        }
        load.truncate(LOAD_MS / 1000);
        for (second, interval) in (0..).zip(&mut load) {
            interval.start += SECOND * second;
        }
        with_state(load, Loop::Open)
    }

    fn add_iteration(self, load: &mut [Interval], iteration: usize) {
        let count = |counters: &mut Counters, name| *counters.entry(name).or_default() += 1;
        let mut sent_ms = iteration * ARRIVAL_MS;
        let first = sent_ms / 1000;
        load[first].workflows[0].sent += 1;
        count(&mut load[first].counters, counter::SCHEDULED);
        for step in 0..STEPS {
            let sending = &mut load[sent_ms / 1000];
            sending.series[step].sent += 1;
            count(&mut sending.counters, counter::SENT);
            if step > 0 {
                count(&mut sending.counters, counter::FOLLOW_UP_STEPS);
                count(&mut sending.series[step].counters, counter::FOLLOW_UP_STEPS);
            }
            let (end_ms, has_failed) = self.respond(iteration % REPLICAS, sent_ms);
            let latency_ms = (end_ms - sent_ms) as u64;
            let response = Series {
                sent: 0,
                ..series("", (!has_failed).into(), has_failed.into(), latency_ms)
            };
            let last = end_ms / 1000;
            load[last].series[step].merge(&response);
            if has_failed || step == STEPS - 1 {
                load[last].workflows[0].merge(&response);
                for interval in &mut load[first..last] {
                    interval.in_flight += 1;
                }
                return;
            }
            sent_ms = end_ms + THINK_MS;
        }
    }
}

fn decision(result: &Threshold) -> Decision {
    match (result.passed, result.measured) {
        (true, _) => Decision::Pass,
        (false, None) => Decision::Inconclusive,
        (false, Some(_)) => Decision::Fail,
    }
}

/// A fault in the ramp-up may also lower the reference, and then counts twice. It never counts much less than a later fault.
#[test]
fn result_does_not_contradict_that_of_a_later_fault() {
    let mut violations = Vec::new();
    for fault in Fault::all() {
        let later = Fault {
            start_ms: fault.start_ms + AFTER_RAMP_UP_MS,
            ..fault
        };
        let (load, later_load) = ([fault.load()], [later.load()]);
        for (rate, window) in WINDOWS {
            let threshold = |limit: f64| format!("{rate} >= {} over {window}", limit.max(0.0));
            let lowest = result(&threshold(0.0), &later_load).measured.unwrap();
            for (limit, wrong) in [
                (lowest / 2.0 - 6.0, Decision::Fail),
                (lowest + 7.0, Decision::Pass),
            ] {
                let result = result(&threshold(limit), &load);
                if decision(&result) == wrong {
                    violations.push(format!("{fault:?}: {result:?}"));
                }
            }
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
}

#[test]
fn abort_does_not_change_the_result() {
    for fault in Fault::all() {
        let load = [fault.load()];
        for (rate, window) in WINDOWS {
            for limit in [10, 30, 50] {
                let [without, with] = ["", " abort"].map(|option| {
                    result(&format!("{rate} > {limit} over {window}{option}"), &load)
                });
                assert_eq!(decision(&with), decision(&without), "{fault:?}: {with:?}");
            }
        }
    }
}

#[test]
fn outage_aborts_after_one_window() {
    for effect in [Effect::Stall, Effect::Errors] {
        let fault = Fault {
            effect,
            replicas: REPLICAS,
            start_ms: 2_200,
            length_ms: 30_000,
        };
        let (report, aborted) = run("request_throughput > 30 over 5s abort", &[fault.load()]);
        assert_eq!(
            (report.thresholds[0].measured, aborted),
            (Some(0.0), Some(8))
        );
    }
}

#[test]
fn result_is_conclusive_far_from_the_limit() {
    for start_ms in [200, 2_200, 6_200] {
        let fault = Fault {
            effect: Effect::Errors,
            replicas: REPLICAS,
            start_ms,
            length_ms: 1_000,
        };
        for (limit, expected) in [(30, Decision::Pass), (55, Decision::Fail)] {
            let result = result(
                &format!("request_throughput > {limit} over 5s"),
                &[fault.load()],
            );
            assert_eq!(decision(&result), expected, "{fault:?}: {result:?}");
        }
    }
}

pub(super) fn stored_report(load: &[Interval]) -> Report {
    let mut report = unmigrated_report(load);
    interval_migration::migrate(&mut report);
    report
}

fn unmigrated_report(load: &[Interval]) -> Report {
    let mut total = load[0].clone();
    for interval in &load[1..] {
        for (sum, workflow) in total.workflows.iter_mut().zip(&interval.workflows) {
            sum.merge(workflow);
        }
        for (sum, step) in total.series.iter_mut().zip(&interval.series) {
            sum.merge(step);
        }
    }
    let phase = kperf_report::Phase {
        name: total.phase,
        series: total.series.iter().map(report_builder::series).collect(),
        metrics: workflow_results::metrics(&total.workflows),
        ..Default::default()
    };
    Report {
        phases: vec![phase],
        distributions: workflow_results::distributions(&total.workflows),
        intervals: load.iter().map(report_builder::interval).collect(),
        ..Report::default()
    }
}

/// A migrated report whose stored intervals had no state and did not count iterations.
pub(super) fn report_without_iteration_counters(load: &[Interval]) -> Report {
    let without_state = load.iter().map(|interval| Interval {
        state: None,
        ..interval.clone()
    });
    let mut report = unmigrated_report(&Vec::from_iter(without_state));
    for step in report
        .intervals
        .iter_mut()
        .flat_map(|interval| &mut interval.series)
    {
        step.counters
            .retain(|name, _| !name.contains("_iterations:"));
    }
    interval_migration::migrate(&mut report);
    report
}

pub(super) fn assert_stored_result_is_live_result(load: Vec<Interval>, case: &str) {
    let mut report = stored_report(&load);
    let mut earlier_report = report_without_iteration_counters(&load);
    let load = [load];
    for (rate, window) in WINDOWS {
        for limit in [5, 30, 50] {
            let threshold = format!("{rate} > {limit} over {window}");
            let spec = ThresholdSpec::parse(&threshold).unwrap();
            let stored = evaluate_stored_intervals(&mut report, &spec);
            let live = result(&threshold, &load);
            assert_eq!(
                decision(&stored),
                decision(&live),
                "{case}: {stored:?}, {live:?}"
            );
            let earlier = evaluate_stored_intervals(&mut earlier_report, &spec);
            assert!(
                decision(&earlier) == decision(&live) || earlier.measured.is_none(),
                "{case}, without iteration counters: {earlier:?}, {live:?}"
            );
        }
    }
}

#[test]
fn stored_report_has_the_live_result() {
    for fault in Fault::all() {
        assert_stored_result_is_live_result(fault.load(), &format!("{fault:?}"));
    }
}

/// Turns every failed request into a failed check, and also fails the last check. Such requests count as successful.
fn with_failed_checks(mut load: Vec<Interval>) -> Vec<Interval> {
    for interval in &mut load {
        for step in &mut interval.series {
            step.succeeded += std::mem::take(&mut step.failed);
            step.errors.clear();
        }
        let workflow = &mut interval.workflows[0];
        workflow.failed += std::mem::take(&mut workflow.succeeded);
        workflow.errors = [("check".to_owned(), workflow.failed)].into();
    }
    with_state(load, Loop::Open)
}

#[test]
fn stored_report_has_the_live_result_if_the_first_and_the_last_check_fail() {
    let fault = Fault {
        effect: Effect::Errors,
        replicas: 1,
        start_ms: 0,
        length_ms: LOAD_MS,
    };
    let mut load = with_failed_checks(fault.load());
    assert_stored_result_is_live_result(load.clone(), "two checks");
    // The later steps pause long after the ramp-up, so they must get no credit.
    for interval in &mut load[30..40] {
        interval.series.truncate(1);
        interval.workflows[0].failed /= 3;
    }
    assert_stored_result_is_live_result(load, "two checks and a pause");
}

#[test]
fn stored_report_has_the_live_result_if_the_last_check_always_fails() {
    for start_ms in [12_000, 16_000, 40_000] {
        let fault = Fault {
            effect: Effect::Stall,
            replicas: 1,
            start_ms,
            length_ms: 4_000,
        };
        let load = with_failed_checks(fault.load());
        for seconds in [11, 12, 15, 20, 60] {
            let case = format!("{fault:?}, {seconds} s");
            assert_stored_result_is_live_result(load[..seconds].to_vec(), &case);
        }
    }
}
