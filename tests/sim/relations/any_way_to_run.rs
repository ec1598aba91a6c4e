//! Any way to run: one load has the same requests, counts, threshold results and leftovers in every kind of run.

use std::{collections::BTreeSet, sync::OnceLock};

use super::{
    Violations, check_rows, differences,
    execution::{self, Counts, Outcome},
    scenario::{Kind, Requests, Scenario},
};

const LENIENT: &str = "errors ratio < 99%";

fn scenario(kind: Kind) -> Scenario {
    let mut scenario = Scenario::new(kind, &[]);
    scenario.requests = Requests::CreatesAndFailures;
    if differences::reports_thresholds(kind) {
        scenario.thresholds.push(LENIENT);
    }
    scenario
}

/// The distinct requests of the workload, without the names and labels that differ between runs.
fn distinct_requests(outcome: &Outcome) -> BTreeSet<String> {
    let requests = outcome.workload().map(|request| {
        let query = request.uri.split_once('?').unwrap_or_default().1;
        let (spec, finalizers) = (
            &request.body["spec"],
            &request.body["metadata"]["finalizers"],
        );
        format!(
            "?{query} {spec} {finalizers}, succeeded: {}",
            request.succeeded
        )
    });
    requests.collect()
}

#[test]
fn load_is_the_same_in_every_kind() {
    let kinds = Kind::ALL.iter().copied();
    let rows: Vec<Kind> = kinds.filter(|kind| kind.has_load()).collect();
    let sample = [
        Kind::Incident,
        Kind::Search,
        Kind::Profile,
        Kind::Loads,
        Kind::LocalRunners,
        Kind::RunnerGroup,
        Kind::Experiment,
        Kind::ThirdPartyBenchmark,
    ];
    let profile = OnceLock::new();
    check_rows(&rows, &sample, |&kind, violations| {
        let other = (kind != Kind::Profile).then(|| execution::run(scenario(kind), violations));
        let profile = profile.get_or_init(|| execution::run(scenario(Kind::Profile), violations));
        let outcome = other.as_ref().unwrap_or(profile);
        violations.require_eq(
            "requests",
            distinct_requests(outcome),
            distinct_requests(profile),
        );
        violations.require_eq("distinct requests", distinct_requests(outcome).len(), 2);
        violations.require_eq("exit code", outcome.output.code, Some(3));
        violations.require_eq("leftovers", &outcome.leftovers, &Vec::new());
        check_counts(&scenario(kind), outcome, violations);
    });
}

fn check_counts(scenario: &Scenario, outcome: &Outcome, violations: &mut Violations) {
    let audited = outcome.audited(scenario);
    let total = Counts::sum([&outcome.report["overall"]]);
    violations.require_eq("requests of the phases", outcome.reported(), audited);
    violations.require_eq("total", total, audited);
    if outcome.is_saturated() {
        return;
    }
    outcome.check_planned_requests(scenario, violations);
    if differences::reports_thresholds(scenario.kind) {
        let ratio = (audited.sent - audited.succeeded) as f64 / audited.sent as f64;
        for (expression, passes) in [(Scenario::NO_ERRORS, false), (LENIENT, true)] {
            let threshold = outcome.threshold(expression);
            let result = (
                threshold["passed"].as_bool(),
                threshold["measured"].as_f64(),
            );
            violations.require_eq(expression, result, (Some(passes), Some(ratio)));
        }
    }
}
