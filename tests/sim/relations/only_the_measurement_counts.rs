//! Only the measurement counts: a set-up, a warm-up and a component's earlier activity change no count, ratio, cost or
//! result. Both runs of a row must also agree with the audit log, so they cannot be wrong in the same way.

use kperf_tests::report_assertions::metric;

use super::{
    Violations,
    any_ending::check_monitoring,
    check_rows, differences,
    execution::{self, Counts, Outcome, items},
    scenario::{Kind, Requests, Scenario},
};

const RATIO: &str = "errors ratio < 99%";
const COUNT: &str = "sent < 1000";

#[test]
fn setup_and_warm_up_change_no_result() {
    let kinds = Kind::ALL.iter().copied();
    let rows: Vec<Kind> = kinds.filter(|kind| kind.has_common_keys()).collect();
    let sample = [
        Kind::Search,
        Kind::Profile,
        Kind::LocalRunners,
        Kind::Operator,
    ];
    check_rows(&rows, &sample, |&kind, violations| {
        let [bare, prepared] = [false, true].map(|is_prepared| {
            let mut scenario = Scenario {
                requests: Requests::CreatesAndFailures,
                has_setup: is_prepared,
                has_warm_up: is_prepared && differences::has_one_warm_up(kind),
                ..Scenario::new(kind, &[])
            };
            if differences::reports_thresholds(kind) {
                scenario.thresholds = vec![RATIO, COUNT];
            }
            let outcome = execution::run(scenario.clone(), violations);
            check_against_audit_log(&scenario, &outcome, violations);
            outcome
        });
        if bare.is_saturated() || prepared.is_saturated() {
            return;
        }
        violations.require_eq("exit code", prepared.output.code, bare.output.code);
        let [actual, expected] = [&prepared, &bare].map(|run| &run.report["answer"]["outcome"]);
        violations.require_eq("result", actual, expected);
        if differences::monitoring_tolerance(kind) > 0
            || bare.has_late_scrape()
            || prepared.has_late_scrape()
        {
            return;
        }
        let [actual, expected] = [&prepared, &bare].map(cost_in_microseconds);
        violations.require(expected.is_some(), "the report has no cost");
        violations.require_eq("cost in microseconds", actual, expected);
    });
}

/// The cost of each sent request. The report divides by the successful ones, whose share differs between runs.
fn cost_in_microseconds(outcome: &Outcome) -> Option<f64> {
    let Counts { sent, succeeded } = outcome.reported();
    let per_success = metric(&outcome.report, "component_cpu_per_request", &[]).or(metric(
        &outcome.report,
        "component_cpu_per_object",
        &[],
    ))?;
    Some((per_success * succeeded as f64 / sent as f64 * 1e6).round())
}

fn check_against_audit_log(scenario: &Scenario, outcome: &Outcome, violations: &mut Violations) {
    let audited = outcome.audited(scenario);
    violations.require_eq("requests of the phases", outcome.reported(), audited);
    if !outcome.is_saturated() {
        outcome.check_planned_requests(scenario, violations);
    }
    if scenario.has_warm_up {
        let has_warmed_up = outcome.workload().count() as u64 > audited.sent;
        violations.require(has_warmed_up, "the warm-up sent nothing");
    }
    check_monitoring(scenario, outcome, violations);

    let other_phases = items(&outcome.report["phases"]).filter(|phase| {
        differences::OTHER_MEASURED_PHASES.contains(&phase["name"].as_str().unwrap())
    });
    let sent = audited.sent + Counts::sum(other_phases.map(|phase| &phase["overall"])).sent;
    violations.require_eq(
        "total",
        outcome.report["overall"]["sent"].as_u64(),
        Some(sent),
    );
    // The requests that a saturated load generator has dropped count as errors, but never reach the server.
    if differences::reports_thresholds(scenario.kind) && !outcome.is_saturated() {
        let failed = audited.sent - audited.succeeded;
        for (expression, value) in [(COUNT, sent as f64), (RATIO, failed as f64 / sent as f64)] {
            let measured = outcome.threshold(expression)["measured"].as_f64();
            violations.require_eq(expression, measured, Some(value));
        }
    }
}
