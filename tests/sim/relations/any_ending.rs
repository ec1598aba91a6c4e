//! Any ending: after the same events, every kind of run has the same exit code, report and leftovers.

use kperf_tests::Exit;
use kperf_tests::{
    metrics_endpoint::{MetricsEndpoint, Response},
    report_assertions::{finding, metric},
};

use super::{
    Violations,
    audit_log::Request,
    check_rows,
    cluster::SECONDS_PER_REQUEST,
    differences,
    execution::{Execution, Outcome, items},
    input_files::GATE,
    scenario::{Event, Event::*, Kind, Scenario},
};

pub(super) type Row = (Kind, &'static [Event]);

/// The documented order of precedence. The test does not use the binary's own function for it.
const PRECEDENCE: [Exit; 8] = [
    Exit::Usage,
    Exit::Plugin,
    Exit::Target,
    Exit::Failure,
    Exit::Interrupted,
    Exit::Leftovers,
    Exit::NotPassed,
    Exit::Output,
];

/// Besides these, each event occurs alone, and a run without events succeeds.
const COMBINATIONS: &[&[Event]] = &[
    &[FailedThreshold, FailedOutput],
    &[FailedThreshold, FailedCleanup],
    &[FailedThreshold, SignalInCleanup],
    &[FailedCleanup, SignalInCleanup],
    &[FailedCleanup, SignalInMeasurement],
    &[FailedCleanup, FailedPlugin],
    &[FailedCleanup, Timeout],
];

/// A load, a runner group and a benchmark each implement the measurement, so each has the endings that stop it.
pub(super) const SAMPLE: &[Row] = &[
    (Kind::Incident, &[SignalInMeasurement]),
    (Kind::IncidentWithRunners, &[Abort]),
    (Kind::Search, &[FailedCleanup]),
    (Kind::Profile, &[InvalidInput]),
    (Kind::Profile, &[RejectedCredentials]),
    (Kind::Profile, &[SignalInSetup]),
    (Kind::Profile, &[Timeout]),
    (Kind::Profile, &[KillInCleanup]),
    (Kind::Profile, &[FailedCleanup, FailedPlugin]),
    (Kind::Profile, &[FailedCleanup, SignalInMeasurement]),
    (Kind::Loads, &[Abort]),
    (Kind::Loads, &[FailedOutput]),
    (Kind::Loads, &[FailedThreshold, SignalInCleanup]),
    (Kind::LocalRunners, &[FailedCleanup, SignalInCleanup]),
    (Kind::LocalRunners, &[FailedPlugin]),
    (Kind::LocalRunners, &[Timeout]),
    (Kind::RunnerGroup, &[FailedSetup]),
    (Kind::RunnerGroup, &[SignalInMeasurement]),
    (Kind::RunnerGroup, &[ThirdSignalInCleanup]),
    (Kind::Experiment, &[FailedThreshold, FailedCleanup]),
    (Kind::Experiment, &[FailedCleanup, FailedPlugin]),
    (Kind::Operator, &[]),
    (Kind::Operator, &[FailedSetup]),
    (Kind::Operator, &[SignalInSetup]),
    (Kind::OperatorFlow, &[SignalInMeasurement]),
    (Kind::KubeBurner, &[Timeout]),
    (Kind::ClusterLoader2, &[FailedThreshold, FailedOutput]),
    (Kind::ClusterLoader2, &[Abort]),
    (Kind::Perfscale, &[Keep]),
    (Kind::Bench, &[SignalInCleanup]),
    (Kind::ThirdPartyBenchmark, &[FailedPlugin]),
];

pub(super) fn rows() -> Vec<Row> {
    let endings = || {
        let single_events = Event::ALL.iter().map(std::slice::from_ref);
        single_events
            .chain(COMBINATIONS.iter().copied())
            .chain([[].as_slice()])
    };
    let is_possible = |(kind, events): &Row| {
        let mut events = events.iter();
        events.all(|event| differences::impossible(*kind, *event).is_none())
    };
    Kind::ALL
        .iter()
        .flat_map(|kind| endings().map(|events| (*kind, events)))
        .filter(is_possible)
        .collect()
}

#[test]
fn every_kind_ends_in_the_same_way() {
    check_rows(&rows(), SAMPLE, |&(kind, events), violations| {
        let mut execution = Execution::prepare(Scenario::new(kind, events));
        let gateway = MetricsEndpoint::start(|_| Response::new(200, ""));
        let url = format!("http://127.0.0.1:{}", gateway.port());
        execution
            .arguments
            .push(format!("--output=pushgateway={url}"));
        let outcome = execution.run(violations);
        let scenario = &execution.scenario;
        if !scenario.has_any(&[InvalidInput, KillInCleanup]) {
            violations.require_eq("pushed results", gateway.requests().len(), 1);
        }
        check_result(scenario, &outcome, violations);
        check_order(scenario, &outcome, violations);
        if !scenario.reaches_measurement() {
            violations.require_eq("requests of the workload", outcome.workload().count(), 0);
        } else if !outcome.report.is_null() {
            check_measurement(scenario, &outcome, violations);
            check_findings(scenario, &outcome, violations);
        }
        check_leftovers(&mut execution, &outcome, violations);
    });
}

#[test]
fn every_kind_retains_its_setup_if_a_deletion_fails() {
    let mut kinds = Kind::ALL.to_vec();
    kinds.retain(|kind| kind.has_common_keys() && differences::deletes_only_in_cleanup(*kind));
    check_rows(&kinds, &[Kind::LocalRunners], |&kind, violations| {
        let mut execution = Execution::prepare(Scenario {
            fails_deletions: true,
            ..Scenario::new(kind, &[FailedCleanup])
        });
        let outcome = execution.run(violations);
        check_result(&execution.scenario, &outcome, violations);
        let has_secret = outcome
            .leftovers
            .iter()
            .any(|name| name.starts_with("secrets "));
        violations.require(
            has_secret,
            "the Secret that the finalizers need was deleted",
        );
        check_leftovers(&mut execution, &outcome, violations);
    });
}

/// The exit code of a load profile after this event alone.
pub(super) fn exit_code(event: Event) -> Exit {
    match event {
        InvalidInput => Exit::Usage,
        RejectedCredentials => Exit::Target,
        FailedSetup => Exit::Failure,
        FailedThreshold | Abort | Timeout => Exit::NotPassed,
        FailedPlugin => Exit::Plugin,
        FailedOutput => Exit::Output,
        FailedCleanup => Exit::Leftovers,
        Keep | KillInCleanup => Exit::Success,
        SignalInSetup | SignalInMeasurement | SignalInCleanup | ThirdSignalInCleanup => {
            Exit::Interrupted
        }
    }
}

fn expected_exit(scenario: &Scenario, outcome: &Outcome) -> Exit {
    let kind = scenario.kind;
    let mut codes: Vec<Exit> = scenario
        .events
        .iter()
        // Scripts run `cleanup` on exit code 7, so a signal during the cleanup does not replace it.
        .filter(|event| !(**event == SignalInCleanup && scenario.has(FailedCleanup)))
        .map(|event| differences::exit_code(kind, *event).unwrap_or(exit_code(*event)))
        .collect();
    // A saturated load generator voids no threshold if it has still delivered the load.
    let is_voided =
        outcome.is_saturated() && outcome.threshold(Scenario::NO_ERRORS)["passed"] != true;
    if is_voided || differences::is_never_conclusive(kind) {
        codes.push(Exit::NotPassed);
    }
    let first = PRECEDENCE.into_iter().find(|exit| codes.contains(exit));
    first.unwrap_or(Exit::Success)
}

fn check_result(scenario: &Scenario, outcome: &Outcome, violations: &mut Violations) {
    let exit = expected_exit(scenario, outcome);
    let code = (!scenario.has(KillInCleanup)).then_some(exit as i32);
    violations.require_eq("exit code", outcome.output.code, code);
    // An experiment stores no report for a run without results. Its output is the table.
    let needs_report =
        !matches!(exit, Exit::Usage | Exit::Plugin) && scenario.kind != Kind::Experiment;
    if outcome.report.is_null() && !scenario.reaches_measurement() && !needs_report {
        return;
    }
    let results: &[&str] = match exit {
        _ if scenario.has(KillInCleanup) => &["incomplete"],
        Exit::NotPassed if scenario.has(Timeout) => &["no-answer"],
        _ if scenario.has(FailedPlugin) && scenario.kind == Kind::Experiment => &["failed"],
        Exit::Success | Exit::Output => &["passed"],
        Exit::NotPassed if outcome.is_saturated() || scenario.kind == Kind::Search => {
            &["missed", "no-answer"]
        }
        Exit::NotPassed if scenario.has(FailedPlugin) => &["no-answer"],
        Exit::NotPassed => &["missed"],
        Exit::Leftovers => &["left-behind"],
        Exit::Interrupted => &["interrupted"],
        Exit::Target => &["unreachable"],
        _ => &["failed", "incomplete"],
    };
    let result = outcome.report["answer"]["outcome"].as_str();
    violations.require(
        result.is_some_and(|result| results.contains(&result)),
        format_args!("result: {result:?}, expected one of {results:?}"),
    );
    if scenario
        .events
        .iter()
        .all(|event| *event == SignalInCleanup)
    {
        let ended = outcome.report["ended"].as_str();
        violations.require_eq("end of the measurement", ended, Some("completed"));
    }
    // The summary of an experiment is its table.
    let has_summary = outcome.output.text().contains("RESULT: ");
    violations.require(
        has_summary
            || scenario.has(KillInCleanup)
            || !scenario.reaches_measurement()
            || scenario.kind == Kind::Experiment,
        "no summary was printed",
    );
}

/// The set-up is ready before the workload starts, and outlasts both the workload and the finalizers that may need it.
fn check_order(scenario: &Scenario, outcome: &Outcome, violations: &mut Violations) {
    if !scenario.has_setup {
        return;
    }
    let is_ready = |request: &Request| request.name == GATE && request.uri.ends_with("/status");
    let is_release =
        |request: &Request| !request.is_from_run && request.body["metadata"].is_object();
    let deletes = |request: &Request, resources: &[&str]| {
        request.is_deletion() && resources.contains(&request.resource.as_str())
    };
    let was_ready = outcome.requests.iter().any(is_ready);
    violations.require_eq(
        "the set-up became ready",
        was_ready,
        scenario.reaches_measurement(),
    );
    let mut require_order =
        |earlier: &dyn Fn(&Request) -> bool, later: &dyn Fn(&Request) -> bool, violation: &str| {
            let times = |matches: &dyn Fn(&Request) -> bool| -> Vec<_> {
                let requests = outcome.requests.iter().filter(|request| matches(request));
                requests.map(|request| request.received).collect()
            };
            let bounds = times(earlier)
                .into_iter()
                .max()
                .zip(times(later).into_iter().min());
            violations.require(bounds.is_none_or(|(last, first)| last <= first), violation);
        };
    require_order(
        &is_ready,
        &Request::is_workload,
        "the workload started before the set-up was ready",
    );
    require_order(
        &Request::is_workload,
        &|request| request.is_deletion() && request.name == GATE,
        "the cleanup started before the workload had ended",
    );
    require_order(
        &is_release,
        &|request| deletes(request, &["secrets", "namespaces"]),
        "the Secret was deleted before the finalizers that need it had completed",
    );
}

/// However the run ends, the report has all that was measured, and nothing else.
fn check_measurement(scenario: &Scenario, outcome: &Outcome, violations: &mut Violations) {
    let (reported, audited) = (outcome.reported(), outcome.audited(scenario));
    violations.require_eq("reported requests", reported, audited);
    if scenario.has_any(&[Abort, SignalInMeasurement]) {
        violations.require(reported.sent > 0, "nothing was measured");
    } else if !scenario.has_any(&[Timeout, FailedPlugin, FailedThreshold])
        && !outcome.is_saturated()
    {
        outcome.check_planned_requests(scenario, violations);
    }
    if reported.sent > 0 {
        check_monitoring(scenario, outcome, violations);
    }
}

/// The metrics of the API server and of the component cover the workload, but neither the set-up nor the cleanup.
pub(super) fn check_monitoring(
    scenario: &Scenario,
    outcome: &Outcome,
    violations: &mut Violations,
) {
    let (kind, report) = (scenario.kind, &outcome.report);
    let (measured, with_warm_up) = (
        outcome.audited(scenario).sent,
        outcome.workload().count() as u64,
    );
    let tolerance = differences::monitoring_tolerance(kind);
    let mut expected = measured.saturating_sub(tolerance)..=with_warm_up.min(measured + tolerance);
    if outcome.has_late_scrape() {
        expected = 0..=with_warm_up;
    }
    let seconds = metric(report, "component_cpu_time", &[("component", "operator")]);
    let mut counts = vec![(
        "the component's CPU time",
        seconds.map(|seconds| seconds / SECONDS_PER_REQUEST),
    )];
    // A signal cancels the last scrape of the API server.
    if kind != Kind::Bench && !scenario.has(SignalInMeasurement) {
        let labels = [("verb", "POST"), ("resource", "gadgets.example.com")];
        counts.push((
            "the server's metrics",
            metric(report, "server_requests", &labels),
        ));
    }
    for (source, count) in counts {
        let count = count.unwrap_or_default().round() as u64;
        violations.require_in(
            &format!("requests according to {source}"),
            count,
            expected.clone(),
        );
    }
}

/// The report explains each event, also if another event decides the exit code.
fn check_findings(scenario: &Scenario, outcome: &Outcome, violations: &mut Violations) {
    let reports_thresholds = differences::reports_thresholds(scenario.kind);
    for (event, code, applies) in [
        (FailedCleanup, "cleanup/left", true),
        (FailedOutput, "output/failed", true),
        (Keep, "cleanup/kept", true),
        (Abort, "threshold/aborted", reports_thresholds),
        // The limit of a search is a budget, which interrupts no step.
        (Timeout, "run/timeout", scenario.kind != Kind::Search),
    ] {
        let is_reported = finding(&outcome.report, code).is_some();
        if applies {
            violations.require_eq(code, is_reported, scenario.has(event));
        }
    }
    violations.require_eq(
        "the file's own threshold is listed as not evaluated",
        finding(&outcome.report, "threshold/not-evaluated").is_some(),
        scenario.has_pending_threshold(),
    );
    if reports_thresholds {
        for expression in &scenario.thresholds {
            let results = items(&outcome.report["thresholds"]);
            let count = results
                .filter(|result| result["expression"] == *expression)
                .count();
            violations.require_eq(&format!("results of `{expression}`"), count, 1);
        }
        let has_failed = outcome.threshold(Scenario::FEW_REQUESTS)["passed"] == false;
        violations.require_eq(
            "failed threshold",
            has_failed,
            scenario.has(FailedThreshold),
        );
    }
    let names_output = outcome.output.stderr.contains("hostile-exporter");
    violations.require(
        names_output || !scenario.has(FailedOutput),
        "the failed output is not reported",
    );
}

/// A run leaves objects only if its ending says so, and then it prints a command that deletes them.
fn check_leftovers(execution: &mut Execution, outcome: &Outcome, violations: &mut Violations) {
    let scenario = execution.scenario.clone();
    violations.require_eq("changes to existing objects", &outcome.changes, &Vec::new());
    if !scenario.has_any(&[FailedCleanup, Keep, ThirdSignalInCleanup, KillInCleanup]) {
        return violations.require_eq("leftovers", &outcome.leftovers, &Vec::new());
    }
    violations.require(!outcome.leftovers.is_empty(), "no objects remain");
    let run_id = outcome.report["run_id"].as_str().unwrap_or_default();
    let command = differences::cleanup_advice(&scenario, run_id);
    violations.require(
        outcome.output.text().contains(&command) || scenario.has(KillInCleanup),
        format_args!("`{command}` was not printed"),
    );
    let cleanup = execution.clean_up(run_id);
    violations.require_eq("exit code of `cleanup`", cleanup.code, Some(0));
    violations.require_eq(
        "leftovers after `cleanup`",
        execution.leftovers(),
        Vec::new(),
    );
}
