//! Evaluates the run of a generator or a benchmark against the simulator.
//!
//! Only a crash or invalid output fails the check. A correct plugin may return an error, time out or get error
//! responses here, because the simulator lacks objects and controllers of the cluster that the plugin is written for.

use kperf_cluster::access::authorization_gate::MissingGrants;
use kperf_engine::phase_result::counter;
use kperf_process::exit_code::{Exit, ExitError};
use kperf_report::{ConditionKind, CriterionStatus, Report};
use kperf_results::report_builder::PLUGIN_FAILURE_PREFIX;
use kperf_run::FinishedRun;
use kperf_sim::ScriptedResponse;
use kperf_text::count;

use super::{Checks, Outcome, Simulation};

const SETUP_HINT: &str =
    "to create the objects that the plugin needs, use --setup FILE or --sim=OBJECTS";

/// Returns the grants that the run needed, if it started. `describe` evaluates a run that the plugin has completed.
pub(super) fn check(
    checks: &mut Checks,
    simulation: &Simulation,
    run: impl FnOnce() -> Result<FinishedRun, ExitError>,
    describe: fn(&Report) -> Outcome,
) -> Option<MissingGrants> {
    let mut needed = None;
    checks.add("full run", || match run() {
        Ok(FinishedRun {
            report: Some(report),
            missing_grants,
            ..
        }) => {
            needed = Some(missing_grants);
            early_end(&report, simulation).unwrap_or_else(|| describe(&report))
        }
        Ok(_) => Outcome::Skipped("the run has no report".to_owned()),
        Err(error) if error.exit == Exit::Interrupted => Outcome::Skipped(error.to_string()),
        Err(error) if simulation.setup.is_empty() => {
            Outcome::Skipped(format!("{error}; {SETUP_HINT}"))
        }
        Err(error) => Outcome::Failed(error.to_string()),
    });
    let scripted = &simulation.simulator.faults.scripted_responses;
    let unmatched: Vec<_> = scripted
        .iter()
        .filter_map(ScriptedResponse::unmatched)
        .collect();
    if needed.is_some() && !unmatched.is_empty() {
        checks.add("responses", || {
            Outcome::Warning(format!(
                "no request matched respond={}; check the verb and the plural resource name",
                unmatched.join(", respond=")
            ))
        });
    }
    needed
}

/// Returns the outcome of a run that the plugin has not completed.
fn early_end(report: &Report, simulation: &Simulation) -> Option<Outcome> {
    let facts = &report.facts;
    let errors = report
        .findings
        .iter()
        .filter(|finding| finding.is_error() && finding.code.starts_with(PLUGIN_FAILURE_PREFIX));
    let message = Vec::from_iter(errors.map(|finding| finding.message.as_str())).join("; ");
    if facts.has(ConditionKind::PluginCrashed) {
        Some(Outcome::Failed(message))
    } else if facts.has(ConditionKind::TimedOut) || facts.has(ConditionKind::PluginTimedOut) {
        Some(Outcome::Warning(format!(
            "stopped after {} without a crash; to test the rest, raise --timeout or configure a shorter run",
            kperf_text::seconds(simulation.timeout.as_secs_f64())
        )))
    } else {
        facts
            .has(ConditionKind::PluginFailed)
            .then_some(Outcome::Warning(message))
    }
}

pub(super) fn describe_load(report: &Report) -> Outcome {
    let overall = &report.overall;
    let mut text = format!(
        "{} sent to the simulator, {} succeeded",
        count(overall.sent, "request"),
        overall.succeeded
    );
    for (class, requests) in &overall.errors {
        text.push_str(&format!(", {requests} failed with {class}"));
    }
    let phases = report.phases.iter();
    let steps: u64 = phases
        .map(|phase| phase.counter(counter::FOLLOW_UP_STEPS))
        .sum();
    if steps > 0 {
        text.push_str(&format!(
            "; includes {} of workflows",
            count(steps, "later step")
        ));
    }
    if overall.succeeded == 0 {
        return Outcome::Warning(format!("{text}; {SETUP_HINT}"));
    }
    Outcome::Passed(text)
}

/// The result of a benchmark is about the server, so a failure is no defect of the plugin.
pub(super) fn describe_benchmark(report: &Report) -> Outcome {
    let message = &report.answer.message;
    let is_worse_than_passed = report.facts.benchmark_result() > Some(CriterionStatus::Passed);
    if is_worse_than_passed {
        Outcome::Warning(format!("the benchmark failed on the simulator: {message}"))
    } else {
        Outcome::Passed(format!("completed on the simulator: {message}"))
    }
}
